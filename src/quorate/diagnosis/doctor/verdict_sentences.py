"""Puts the verdict on a failover into sentences, for the doctor's report and the console."""

from __future__ import annotations

import msgspec

from quorate.model.sentences import Sentence, say
from quorate.model.state.failover_verdict import FailoverAnswer

from .failover_verdict import FailoverVerdict, Overlap, ServiceVerdict
from .verdict_gaps import Gap
from .verdict_summary import round_up_to_seconds


class VerdictParagraph(msgspec.Struct, frozen=True, kw_only=True):
    """What is said about one service, or about several for which it is the same."""

    services: tuple[str, ...]
    answer: FailoverAnswer
    is_at_risk: bool
    may_run_twice: bool
    sentences: tuple[Sentence, ...]
    gaps: tuple[Gap, ...]


def arrange_verdict(verdict: FailoverVerdict) -> list[VerdictParagraph]:
    """Return the paragraphs of a verdict, the worst first."""
    paragraphs: list[VerdictParagraph] = []
    for service in verdict.services:
        paragraph = VerdictParagraph(
            services=(service.service,),
            answer=service.answer,
            is_at_risk=service.is_at_risk,
            may_run_twice=service.overlap is Overlap.POSSIBLE,
            sentences=describe_service(service),
            gaps=service.gaps,
        )
        for index, other in enumerate(paragraphs):
            if msgspec.structs.replace(other, services=paragraph.services) == paragraph:
                paragraphs[index] = msgspec.structs.replace(other, services=(*other.services, service.service))
                break
        else:
            paragraphs.append(paragraph)
    return paragraphs


def describe_service(verdict: ServiceVerdict) -> tuple[Sentence, ...]:
    """Return what happens to a service if its node is lost, and whether it could run twice."""
    overlap = () if verdict.overlap is Overlap.INTENDED else (say(f"verdict.overlap-{verdict.overlap.value}"),)
    return (*filter(None, [_describe_takeover(verdict)]), *overlap)


def _describe_takeover(verdict: ServiceVerdict) -> Sentence | None:
    if (takeover := verdict.takeover) is None:
        return None
    node, targets = takeover.lost_node, takeover.target_nodes
    if takeover.obstacle is not None:
        return say("verdict.stays-down", node=node, why=say(takeover.obstacle.value, node=node))
    if verdict.answer is FailoverAnswer.NOT_READY:
        return say("verdict.fails", node=node)
    if takeover.keeps_running:
        return say("verdict.keeps-running")
    if takeover.outage_ms is None:
        when = say("verdict.untimed")
    else:
        code = "verdict.in-assumed-time" if takeover.is_device_untimed else "verdict.in-time"
        when = say(code, seconds=round_up_to_seconds(takeover.outage_ms))
    if not targets:
        return say("verdict.restarts", node=node, when=when)
    code = "verdict.takes-over" if verdict.answer is FailoverAnswer.READY else "verdict.may-take-over"
    return say(code, node=node, targets=targets, when=when)
