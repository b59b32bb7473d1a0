"""The findings of `quorate doctor` about `overlap=harmless`, and the findings that harmless services do not need."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from quorate.core.scheduler import unpack
from quorate.model.cib.overlap import has_only_harmless_services, overlap_declarations
from quorate.model.words import problem_and_remedy

from .facts import DoctorFacts
from .findings import Finding, Severity, as_sentence, location_in_configuration

REFUSED_CODE = "overlap-refused"
# These findings say that a service could run twice, or would wait for fencing.
_FENCING_CODES = frozenset(
    {
        "no-fencing",
        "fencing-disabled",
        "no-watchdog",
        "watchdog-not-fencing",
        "node-without-device",
        "shared-power",
        "fencing-delay-long",
    }
)
# These matter for a harmless service only if it has `requires=quorum`.
_QUORUM_CODES = frozenset(
    {"policy-ignore", "policy-overrides-arbiter", "no-deciding-arbiter", "no-majority-of-two", "even-votes", "one-path"}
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


def unfenced_ids(facts: DoctorFacts) -> frozenset[str]:
    """Return the primitives that fail over without fencing: the harmless ones, unless they have `requires=fencing`."""
    if facts.cib is None or not overlap_declarations(facts.cib.root).harmless_ids:
        return frozenset()
    cluster = unpack(facts.cib.root, facts.now)
    return frozenset(rsc.id.partition(":")[0] for rsc in cluster.all_resources if rsc.skips_fencing)


def services_if_all_unfenced(facts: DoctorFacts) -> tuple[str, ...]:
    """Return all services if none of them needs fencing, and otherwise nothing."""
    if facts.cib is None or not has_only_harmless_services(facts.cib.root):
        return ()
    harmless_ids = overlap_declarations(facts.cib.root).harmless_ids
    return tuple(sorted(harmless_ids)) if harmless_ids <= unfenced_ids(facts) else ()


def without_needless(findings: Iterable[Finding], *, needs_quorum: bool) -> list[Finding]:
    """Return the findings that matter in a cluster in which no service needs fencing."""
    needless_codes = _FENCING_CODES if needs_quorum else _FENCING_CODES | _QUORUM_CODES
    return [
        replace(finding, severity=min(finding.severity, Severity.WARNING)) if finding.code in _DEVICE_CODES else finding
        for finding in findings
        if finding.code not in needless_codes
    ]
