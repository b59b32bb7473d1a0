"""The result of `quorate doctor` as the peer RPC service gives it to the web console. Its secrets are masked."""

from __future__ import annotations

from typing import Literal

import msgspec

from quorate.model.state.failover_verdict import FailoverAnswer

SeverityName = Literal["down", "broken", "unsafe", "warning", "advice"]
Translations = dict[str, str]  # A text by language. English is always present.


class ReportedFinding(msgspec.Struct, frozen=True, kw_only=True):
    """A finding of the doctor."""

    code: str
    severity: SeverityName
    problem: Translations
    location: Translations
    remedy: Translations
    lines: tuple[str, ...] = ()  # The commands to run or the lines to write.
    is_consequence: bool = False  # It follows from the last finding before it that is no consequence.


class ReportedFailover(msgspec.Struct, frozen=True, kw_only=True):
    """The verdict on the failover of one service, or of several for which it is the same."""

    services: tuple[str, ...]
    answer: FailoverAnswer
    is_at_risk: bool = False
    may_run_twice: bool = False
    sentences: tuple[Translations, ...] = ()
    gaps: tuple[ReportedFinding, ...] = ()


class DoctorReport(msgspec.Struct, frozen=True, kw_only=True):
    """The findings of one run of the doctor, in its order."""

    at: int
    findings: tuple[ReportedFinding, ...] = ()
    accepted: tuple[tuple[str, str], ...] = ()  # The code of each accepted finding, and the operator's reason.
    uninspected: tuple[str, ...] = ()
    unmeasured: tuple[str, ...] = ()
    failover: tuple[ReportedFailover, ...] = ()
    coverage: Translations | None = None  # What was compared for the verdict.
    is_unprotected: bool = False  # Nothing protects the cluster against split brain.
