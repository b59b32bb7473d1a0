"""English formats for lists and times. The message templates are in this package's modules, one per component."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

LISTED_NAMES_MAX = 6


def format_list(names: Sequence[str]) -> str:
    """Join names into a list: `a`, `a and b`, `a, b and c`."""
    return names[0] if len(names) == 1 else f"{', '.join(names[:-1])} and {names[-1]}" if names else "nobody"


def format_short_list(names: Sequence[str]) -> str:
    """Join names like `format_list`, but name at most `LISTED_NAMES_MAX` and count the rest."""
    return format_list(
        [
            *names[:LISTED_NAMES_MAX],
            *([f"{len(names) - LISTED_NAMES_MAX} more"] if len(names) > LISTED_NAMES_MAX else []),
        ]
    )


def format_alternatives(names: Sequence[str]) -> str:
    """Join names as alternatives: `a`, `a or b`, or `one of them` if there are too many."""
    return " or ".join(names) if len(names) <= LISTED_NAMES_MAX else "one of them"


def format_seconds(milliseconds: int) -> str:
    return f"{milliseconds / 1000:g} s"


def with_article(word: str) -> str:
    """Prefix the indefinite article, chosen by the first letter: `a link`, `an arbiter`."""
    return f"{'an' if word[:1].lower() in 'aeio' else 'a'} {word}"


def capitalize_first(text: str) -> str:
    """Capitalize the first letter, unless the text begins with a name."""
    return text[:1].upper() + text[1:] if text.split(" ", 1)[0].isalpha() else text


# The format specs that templates can use, as in `{names:listed}`.
FORMATS: Mapping[str, Callable[[Any], str]] = {
    "listed": format_list,
    "several": format_short_list,
    "and": " and ".join,
    "or": " or ".join,
    "any": format_alternatives,
    "spaced": " ".join,
    "clauses": "; ".join,
    "lines": "\n".join,
    "row": ", ".join,
    "seconds": format_seconds,
    "an": with_article,
    "begun": capitalize_first,
    "open": lambda text: text.removesuffix("."),  # The template adds the full stop.
}
