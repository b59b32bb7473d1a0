"""The findings of `quorate doctor` about `overlap=harmless`, and the findings that harmless services do not need."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from quorate.model.cib.overlap import overlap_declarations
from quorate.model.words import problem_and_remedy

from .facts import DoctorFacts
from .findings import Finding, Severity, as_sentence, location_in_configuration

REFUSED_CODE = "overlap-refused"
# These findings say that a service could run twice, or would wait for fencing or quorum.
_NEEDLESS_CODES = frozenset(
    {
        *("no-fencing", "fencing-disabled", "no-watchdog", "node-without-device", "shared-power"),
        *("policy-ignore", "policy-overrides-arbiter", "no-deciding-arbiter", "no-majority-of-two", "even-votes"),
        "one-path",
    }
)
# A fence device that is configured should work, but no harmless service depends on it.
_DEVICE_CODES = frozenset({"device-stopped", "fencing-failed"})


def refusal_findings(facts: DoctorFacts) -> Iterator[Finding]:
    """Yield a finding for each `overlap=harmless` that has no effect."""
    for refusal in overlap_declarations(facts.cib.root).refusals if facts.cib is not None else ():
        problem, remedy = problem_and_remedy(refusal.message)
        yield Finding(
            code=REFUSED_CODE,
            severity=Severity.WARNING,
            problem=problem,
            location=location_in_configuration(refusal.object_id),
            remedy=as_sentence(remedy),
            remedy_lines=("crm configure edit",),
        )


def without_needless(findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings that matter in a cluster whose services are all harmless."""
    return [
        replace(finding, severity=min(finding.severity, Severity.WARNING)) if finding.code in _DEVICE_CODES else finding
        for finding in findings
        if finding.code not in _NEEDLESS_CODES
    ]
