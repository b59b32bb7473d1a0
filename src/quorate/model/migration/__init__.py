"""What a cluster of Corosync and Pacemaker becomes here: its files in, ours out, with all that is different said. Pure.

This file has what all parts report: a `Difference`, or `CannotImport`.
"""

from __future__ import annotations

import msgspec

from quorate.model.sentences import Said, Sentence, say
from quorate.model.words import SaidError, in_words


class Difference(msgspec.Struct, frozen=True, kw_only=True):
    """Something that is not here as it was under Corosync and Pacemaker. `what`: what follows, and what to do if there is something to
    do."""

    place: Said
    what: Said

    def __str__(self) -> str:
        return in_words(say("flaws.at", place=self.place, problem=self.what))


class CannotImport(SaidError):
    """One sentence with the place and the remedy. Nothing was changed."""


def cannot(file: str, problem: Sentence) -> CannotImport:
    """The error for a problem that stops the import. `file`: where it is to be corrected."""
    return CannotImport(say("flaws.at", place=file, problem=problem))
