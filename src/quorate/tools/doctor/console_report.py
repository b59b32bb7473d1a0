"""Builds the doctor's report for the web console, masked and in all languages.

The console gets finished texts, so that it need not keep all of the doctor's message tables in memory.
"""

from __future__ import annotations

from quorate.diagnosis.doctor import DoctorDiagnosis, Finding, Severity, format_unmeasured
from quorate.diagnosis.doctor.failover_verdict import NO_VERDICT, FailoverVerdict
from quorate.diagnosis.doctor.verdict_sentences import VerdictParagraph, arrange_verdict
from quorate.model.masking.masks import mask_message, mask_secrets
from quorate.model.messages.doctor_report import (
    DoctorReport,
    ReportedFailover,
    ReportedFinding,
    SeverityName,
    Translations,
)
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import LANGUAGES, can_localize, in_words

from .gathering import GatheredFacts
from .verdict_text import SHOWN_GAPS_MAX


def build_report(
    diagnosis: DoctorDiagnosis, gathered: GatheredFacts, failover: FailoverVerdict = NO_VERDICT
) -> DoctorReport:
    return DoctorReport(
        at=int(gathered.facts.now),
        findings=tuple(map(_reported_finding, diagnosis.findings)),
        accepted=tuple((finding.code, mask_secrets(reason)) for finding, reason in diagnosis.accepted_findings),
        uninspected=tuple(map(mask_secrets, gathered.uninspected)),
        unmeasured=(*map(mask_secrets, gathered.unchecked), *format_unmeasured(gathered.unmeasured)),
        failover=tuple(map(_reported_failover, arrange_verdict(failover))),
        coverage=_translate(say("verdict.coverage", what=failover.coverage)) if failover.coverage else None,
        is_unprotected=failover.is_unprotected,
    )


def _reported_failover(paragraph: VerdictParagraph) -> ReportedFailover:
    return ReportedFailover(
        services=paragraph.services,
        answer=paragraph.answer,
        is_at_risk=paragraph.is_at_risk,
        may_run_twice=paragraph.may_run_twice,
        sentences=tuple(map(_translate, paragraph.sentences)),
        gaps=tuple(_reported_finding(gap.finding) for gap in paragraph.gaps[:SHOWN_GAPS_MAX]),
    )


def _reported_finding(finding: Finding) -> ReportedFinding:
    remedy = in_words(finding.remedy)
    return ReportedFinding(
        code=finding.code,
        severity=_severity_name(finding),
        problem=_translate(finding.problem),
        location=_translate(finding.location),
        remedy=_translate(finding.remedy),
        lines=tuple(mask_secrets(line) for line in finding.remedy_lines if line not in remedy),
        is_consequence=bool(finding.caused_by),
    )


def _severity_name(finding: Finding) -> SeverityName:
    """Return how serious a finding is. As in the doctor's exit code, transient and intended states are no warnings."""
    if finding.is_down:
        return "down"
    if finding.is_transient or finding.is_intended or finding.severity is Severity.ADVICE:
        return "advice"
    if finding.severity is Severity.WARNING:
        return "warning"
    return "unsafe" if finding.severity is Severity.UNSAFE else "broken"


def _translate(message: LocalizedText) -> Translations:
    return {
        language: mask_secrets(in_words(mask_message(message), language))
        for language in LANGUAGES
        if language == LANGUAGES[0] or (isinstance(message, Sentence) and can_localize(message, language))
    }
