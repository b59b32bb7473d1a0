"""`CibResult`, which `operations.apply` and `patchset.apply_patchset` return: an exit code, and either an error or the
changes made.
"""

from __future__ import annotations

import msgspec

from quorate.model.reports import Diagnostic
from quorate.model.sentences import LocalizedText
from quorate.model.words import in_words


class CibResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of an operation on the CIB."""

    rc: int  # The exit code of Pacemaker's tools. Unless it is 0 (OK), the document is unchanged.
    localized_message: LocalizedText = msgspec.field(
        default="", name="said"
    )  # The error message, in a form that can be translated.
    patch: bytes | None = None  # The version 2 patch set of the changes; None if nothing changed.
    # The configuration, its epochs or its schema changed, so it must be on disk before it is acknowledged.
    config_changed: bool = False
    changed: bool = False
    reports: tuple[Diagnostic, ...] = ()  # The diagnostics that explain a failure.

    @property
    def message(self) -> str:
        """Return the error message in English."""
        return in_words(self.localized_message)


def failure_result(rc: int, message: LocalizedText, *diagnostics: Diagnostic) -> CibResult:
    return CibResult(rc=int(rc), localized_message=message, reports=diagnostics)
