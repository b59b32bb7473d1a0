"""Sums the doctor's stored verdict up in one line, for the status, the console and the metrics.

A verdict holds only for the state in which it was made. After a change, the answer is unknown.
"""

from __future__ import annotations

import math
import zlib
from collections.abc import Sequence

import msgspec

from quorate.core.scheduler import unpack
from quorate.core.scheduler.constraints import read_constraints
from quorate.model.cib import Cib
from quorate.model.fencing.trust import DOUBTED_DEVICE_MESSAGES
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import Sentence, say
from quorate.model.state.failover_verdict import FailoverAnswer, StoredServiceVerdict
from quorate.model.values import INFINITY, boolean

from .findings import HealthStatement, VerdictRank
from .service_list import list_services

_AGE_UNITS = (("days", 86_400), ("hours", 3600), ("minutes", 60))


class VerdictSummary(msgspec.Struct, frozen=True, kw_only=True):
    """What is known now about the next failover."""

    answer: FailoverAnswer  # This is the worst answer of any service.
    message: Sentence
    checked_at: int | None = None  # None if the doctor has stored no verdict.
    is_current: bool = False
    services: tuple[StoredServiceVerdict, ...] = ()  # Empty unless the verdict is current.

    @property
    def may_run_twice(self) -> bool:
        return any(service.may_run_twice for service in self.services)


def digest_state(cib: Cib, now: int, reply: StatusReply, points: Sequence[HealthStatement]) -> int:
    """Return a checksum of what a verdict depends on and the cluster knows. `points` is the health summary."""
    state = (
        (cib.version.admin_epoch, cib.version.epoch),
        sorted((node.name, node.boot_id) for node in reply.nodes if node.has_manager),
        sorted(arbiter.name for arbiter in reply.arbiters if arbiter.is_silent),
        sorted((entry.node, entry.promise.off_ms) for entry in reply.promises),
        sorted(
            (service.name, service.nodes, service.promoted_nodes) for service in list_services(cib, now, points) or ()
        ),
        sorted(
            (point.code, point.services) for point in points if point.rank is VerdictRank.RISK or point.is_service_down
        ),
        _list_placement_marks(cib),
        _list_rule_results(cib, now),
        sorted(fence.id for fence in reply.fences if fence.state == "failed"),
        sorted(message.code for message in reply.banner_messages if message.code in DOUBTED_DEVICE_MESSAGES),
    )
    return zlib.crc32(repr(state).encode())


def _list_placement_marks(cib: Cib) -> list[tuple[str, str]]:
    """Return the transient attributes that can make the cluster choose another node, or another fence device."""
    return sorted(
        (state.get("uname", ""), name)
        for state in cib.status.iterchildren("node_state")
        for pair in state.iterfind("transient_attributes/instance_attributes/nvpair")
        if (name := pair.get("name", "")).startswith("fail-count-")
        or (name in ("standby", "maintenance") and boolean(pair.get("value")))
        or (name.startswith("#health") and pair.get("value") == "red")
        or (name == "shutdown" and pair.get("value", "0") != "0")
    )


def _list_rule_results(cib: Cib, now: int) -> list[tuple[str, str, str, bool, bool]]:
    """Return the nodes that each location with a rule bans, prefers or avoids. An attribute or the time can change them.

    The scores themselves are left out, because one that comes from an attribute may change all the time.
    """
    ids = {element.get("id", "") for element in cib.root.iterfind("configuration/constraints/rsc_location[rule]")}
    locations = read_constraints(unpack(cib.root, now)).locations if ids else {}
    return sorted(
        (location.id, rsc.id, node.name, score > 0, score <= -INFINITY)
        for rsc, own_locations in locations.items()
        for location in own_locations
        if location.id in ids
        for node, score in location.scores.items()
        if score
    )


def summarize_verdict(cib: Cib, now: int, reply: StatusReply, points: Sequence[HealthStatement]) -> VerdictSummary:
    """Return the summary of the verdict in a status reply. `points` is the health summary."""
    verdict = reply.failover_verdict
    if verdict is None:
        return VerdictSummary(answer=FailoverAnswer.UNKNOWN, message=say("verdict.unchecked"))
    age = _describe_age(now - verdict.checked_at)
    twice_names = tuple(service.service for service in verdict.services if service.may_run_twice)
    if verdict.state_digest != digest_state(cib, now, reply, points):
        if blocked_names := tuple(
            entry.service for entry in verdict.services if entry.answer is FailoverAnswer.NOT_READY
        ):
            twice = say("verdict.line-twice", names=twice_names) if twice_names else ""
            message = say("verdict.outdated-not-ready", age=age, names=blocked_names, twice=twice)
        else:
            message = say("verdict.outdated-twice" if twice_names else "verdict.outdated", age=age, names=twice_names)
        return VerdictSummary(answer=FailoverAnswer.UNKNOWN, message=message, checked_at=verdict.checked_at)
    answer = min(
        (service.answer for service in verdict.services), key=lambda answer: answer.rank, default=FailoverAnswer.UNKNOWN
    )
    message = say(
        "verdict.line" if answer is FailoverAnswer.READY and not twice_names else "verdict.line-with-gaps",
        answer=_describe_answer(answer, verdict.services),
        twice=say("verdict.line-twice", names=twice_names) if twice_names else "",
        age=age,
    )
    return VerdictSummary(
        answer=answer, message=message, checked_at=verdict.checked_at, is_current=True, services=verdict.services
    )


def round_up_to_seconds(milliseconds: int) -> int:
    return max(1, math.ceil(milliseconds / 1000))


def _describe_answer(answer: FailoverAnswer, services: Sequence[StoredServiceVerdict]) -> Sentence:
    if not services:
        return say("verdict.line-no-services")
    if answer is not FailoverAnswer.READY:
        names = tuple(service.service for service in services if service.answer is answer)
        return say(
            "verdict.line-not-ready" if answer is FailoverAnswer.NOT_READY else "verdict.line-unknown", names=names
        )
    outages_ms = [service.outage_ms for service in services if service.outage_ms is not None]
    if len(outages_ms) < len(services) or not any(outages_ms):
        return say("verdict.line-ready")
    return say("verdict.line-ready-in", seconds=round_up_to_seconds(max(outages_ms)))


def _describe_age(seconds: int) -> Sentence:
    for unit, unit_s in _AGE_UNITS:
        if seconds >= 2 * unit_s:
            return say(f"verdict.{unit}-ago", count=seconds // unit_s)
    return say("verdict.seconds-ago", count=max(0, seconds))
