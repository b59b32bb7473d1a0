"""The command line of a change, as the history of the configuration keeps it: without values that look like secrets."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence

from .report.masks import HIDDEN, Masks

CHARACTERS_MAX = 1_000


def typed(name: str, args: Sequence[str]) -> str:
    """Where a word is itself the name of a secret, its value stands somewhere in the others: then none of them is kept."""
    masks, program = Masks(), os.path.basename(name)
    args = [word.encode(errors="replace").decode() for word in args]  # file names need not be UTF-8, the history is
    if program == "cibsecret" or any(_names_a_secret(part, masks) for word in args for part in word.split()):
        return f"{program} {HIDDEN}"
    return " ".join((program, *(_masked(word, masks) for word in args)))[:CHARACTERS_MAX]


def _names_a_secret(word: str, masks: Masks) -> bool:
    """Whether a word names a secret, as `passwd`, `--parameter=passwd` and `-ppasswd` do; not `passwd=VALUE`."""
    option, equals, value = word.partition("=")
    if not equals:
        return masks.hides(word) or (word.startswith("-") and masks.hides(word[2:]))
    return option.startswith("-") and masks.hides(value)


def _masked(word: str, masks: Masks) -> str:
    name, equals, _ = word.partition("=")
    if equals and masks.hides(name.lstrip("-")):
        return f"{name}={HIDDEN}"
    text = masks.text(word)
    return text if text != word else shlex.quote(word)
