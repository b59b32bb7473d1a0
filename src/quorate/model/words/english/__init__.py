"""English formats for lists and times. The message templates are in this package's modules, one per component."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

NAMED_MAX = 6


def listed(names: Sequence[str]) -> str:
    """Join names into a list: `a`, `a and b`, `a, b and c`."""
    return names[0] if len(names) == 1 else f"{', '.join(names[:-1])} and {names[-1]}" if names else "nobody"


def several(names: Sequence[str]) -> str:
    """Join names like `listed`, but name at most `NAMED_MAX` and count the rest."""
    return listed([*names[:NAMED_MAX], *([f"{len(names) - NAMED_MAX} more"] if len(names) > NAMED_MAX else [])])


def any_of(names: Sequence[str]) -> str:
    """Join names as alternatives: `a`, `a or b`, or `one of them` if there are too many."""
    return " or ".join(names) if len(names) <= NAMED_MAX else "one of them"


def seconds(milliseconds: int) -> str:
    return f"{milliseconds / 1000:g} s"


def with_article(word: str) -> str:
    """Prefix the indefinite article, chosen by the first letter: `a link`, `an arbiter`."""
    return f"{'an' if word[:1].lower() in 'aeio' else 'a'} {word}"


def begun(text: str) -> str:
    """Capitalize the first letter, unless the text begins with a name."""
    return text[:1].upper() + text[1:] if text.split(" ", 1)[0].isalpha() else text


# The format specs that templates can use, as in `{names:listed}`.
FORMATS: Mapping[str, Callable[[Any], str]] = {
    "listed": listed,
    "several": several,
    "and": " and ".join,
    "or": " or ".join,
    "any": any_of,
    "spaced": " ".join,
    "clauses": "; ".join,
    "lines": "\n".join,
    "row": ", ".join,
    "seconds": seconds,
    "an": with_article,
    "begun": begun,
}
