"""Status replies that carry a failover verdict."""

from __future__ import annotations

from msgspec.structs import replace

from quorate.diagnosis.doctor import summarize_health
from quorate.diagnosis.doctor.verdict_summary import digest_state
from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.state.failover_verdict import FailoverAnswer, StoredServiceVerdict, StoredVerdict

from .clusters import NOW


def with_verdict(
    reply: StatusReply,
    answer: FailoverAnswer = FailoverAnswer.READY,
    *,
    may_run_twice: bool = False,
    checked_at: int = NOW,
) -> StatusReply:
    """Return the reply with a current verdict, in which `web` has this answer and `pg` is ready without an estimate."""
    cib = Cib.parse(reply.cib or b"")
    verdict = StoredVerdict(
        checked_at=int(checked_at),
        stored_at=int(checked_at),
        state_digest=digest_state(cib, NOW, reply, summarize_health(cib, NOW, reply)),
        services=(
            StoredServiceVerdict(service="web", answer=answer, outage_ms=7500, may_run_twice=may_run_twice),
            StoredServiceVerdict(service="pg", answer=FailoverAnswer.READY),
        ),
        is_tested=True,
    )
    return replace(reply, failover_verdict=verdict)
