"""Gives a status reply the verdict without which its summary does not say that all is well."""

from __future__ import annotations

from msgspec.structs import replace

from quorate.diagnosis.doctor import list_services, summarize_health
from quorate.diagnosis.doctor.verdict_summary import digest_state
from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.state.failover_verdict import FailoverAnswer, StoredServiceVerdict, StoredVerdict


def with_ready_verdict(reply: StatusReply, now: int) -> StatusReply:
    cib = Cib.parse(reply.cib or b"")
    points = summarize_health(cib, now, reply)
    verdict = StoredVerdict(
        checked_at=now,
        stored_at=now,
        state_digest=digest_state(cib, now, reply, points),
        services=tuple(
            StoredServiceVerdict(service=service.name, answer=FailoverAnswer.READY)
            for service in list_services(cib, now, points) or ()
        ),
        is_tested=True,
    )
    return replace(reply, failover_verdict=verdict)
