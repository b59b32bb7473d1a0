"""Suggests the known name that a user has probably meant."""

from __future__ import annotations

import difflib
from collections.abc import Iterable

from quorate.model.sentences import LocalizedText, say


def spelling_hint(name: str, known_names: Iterable[str]) -> LocalizedText:
    """Return a "did you mean" message suffix with the closest known name, or "".

    `name` itself is never suggested: if it is known, the problem is not its spelling.
    """
    matches = difflib.get_close_matches(
        name, [candidate for candidate in known_names if candidate != name], n=1, cutoff=0.6
    )
    return say("checks.did-you-mean", name=matches[0]) if matches else ""
