"""Hands the doctor's verdict on a failover to the cluster, for the status, the console and the metrics."""

from __future__ import annotations

import os

import msgspec

from quorate.diagnosis.doctor import DoctorFacts, summarize_health
from quorate.diagnosis.doctor.drills import TEST_CODES, list_failing_starts
from quorate.diagnosis.doctor.failover_verdict import FailoverVerdict, Overlap
from quorate.diagnosis.doctor.verdict_summary import digest_state
from quorate.model.messages import protocol
from quorate.model.state.failover_verdict import ATTRIBUTE, StoredServiceVerdict, StoredVerdict, format_verdict

from ..client import Connection
from ..failure import CommandFailed

_TIMEOUT_SECONDS = 5.0


def condense_verdict(facts: DoctorFacts, verdict: FailoverVerdict) -> StoredVerdict | None:
    """Return the verdict in the form that is published, or None if it is not about a running cluster."""
    status = facts.present_status
    if status is None or facts.cib is None:
        return None
    return StoredVerdict(
        checked_at=int(facts.comparison.at or facts.now),
        # The latest verdict counts, so this one must follow the last even if another node's clock is ahead.
        stored_at=max(int(facts.now), status.failover_verdict.stored_at + 1 if status.failover_verdict else 0),
        state_digest=digest_state(facts.cib, facts.now, status, summarize_health(facts.cib, facts.now, status)),
        services=tuple(
            StoredServiceVerdict(
                service=service.service,
                answer=service.answer,
                outage_ms=service.outage_ms,
                may_run_twice=service.overlap is Overlap.POSSIBLE,
                is_at_risk=service.is_at_risk,
                is_compared=service.is_compared,
            )
            for service in verdict.services
        ),
        coverage=verdict.coverage,
        is_tested=True,
        failing_starts=list_failing_starts(facts.readiness_problems),
        failing_tests=list_failing_starts(
            problem for problem in facts.readiness_problems if problem.localized_message.code in TEST_CODES
        ),
    )


def publish_verdict(facts: DoctorFacts, verdict: FailoverVerdict) -> None:
    """Publish the verdict, unless the cluster has the same one. Raises CommandFailed.

    Only root publishes, because other users cannot check everything.
    """
    stored, status = condense_verdict(facts, verdict), facts.present_status
    if stored is None or status is None or not status.configuration_synced or os.geteuid() != 0:
        return
    value, known = format_verdict(stored), status.failover_verdict
    if known is not None and format_verdict(msgspec.structs.replace(known, stored_at=stored.stored_at)) == value:
        return
    key = f"doctor-{os.urandom(8).hex()}"
    with Connection(facts.settings.run_dir, client="quorate doctor", time_limit_seconds=_TIMEOUT_SECONDS) as connection:
        serial = connection.next_serial()
        reply = connection.change(
            protocol.AttributeSet(serial=serial, request=key, name=ATTRIBUTE, value=value, private=True), key
        )
    if reply.rc != 0:
        raise CommandFailed(reply.rc, reply.message)
