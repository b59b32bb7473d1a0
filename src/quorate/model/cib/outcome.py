"""What became of an operation."""

from __future__ import annotations

import msgspec

from quorate.model.reports import Flaw
from quorate.model.sentences import Said
from quorate.model.words import in_words


class CibResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of an operation on the CIB. `rc` is the exit code of Pacemaker's tools (0 is OK); on any other value the document is
    unchanged.

    `patch` is the version 2 patch set of what changed, None where nothing did. `config_changed` also covers the epochs
    and the schema: it tells what must be on disk before it is acknowledged.
    """

    rc: int
    said: Said = ""
    patch: bytes | None = None
    config_changed: bool = False
    changed: bool = False
    reports: tuple[Flaw, ...] = ()

    @property
    def message(self) -> str:
        """`said` in English."""
        return in_words(self.said)


def failure(rc: int, said: Said, *reports: Flaw) -> CibResult:
    return CibResult(rc=int(rc), said=said, reports=reports)
