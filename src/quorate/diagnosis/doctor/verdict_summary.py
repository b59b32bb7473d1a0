"""Sums the doctor's stored verdict up in one line, for the status, the console and the metrics.

A verdict holds only for the state in which it was made. After a change, the answer is unknown until the next check,
unless the health summary shows by itself that a failover would fail.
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
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.state.failover_verdict import READY_AGE_S_MAX, FailoverAnswer, StoredServiceVerdict, StoredVerdict
from quorate.model.values import INFINITY, boolean

from .findings import HealthStatement, VerdictRank
from .move_obstacles import describe_age
from .service_list import list_services

# The points of the health summary with which a service would stay down, whatever the nodes have installed.
_BLOCKING_POINTS = frozenset(
    """next-alone next-resting next-quorum next-failed next-banned next-unready next-unhealthy next-apart
    next-configured next-loop""".split()
)
FAILOVER_POINTS = ("failover-not-ready", "failover-unknown")  # They take the place of "well".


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
    if verdict is not None and verdict.state_digest == digest_state(cib, now, reply, points):
        return _summarize_current(verdict, now)
    checked_at = None if verdict is None else verdict.checked_at
    # A reason with "next-quorum" says that some services need no quorum.
    if blocking := next((point for point in points if point.code in _BLOCKING_POINTS and not point.reason), None):
        message = say("verdict.line-blocked", why=blocking.message)
        return VerdictSummary(answer=FailoverAnswer.NOT_READY, message=message, checked_at=checked_at)
    message = say("verdict.unchecked") if verdict is None else _describe_outdated(verdict, now)
    return VerdictSummary(answer=FailoverAnswer.UNKNOWN, message=message, checked_at=checked_at)


def with_failover_point(
    cib: Cib, now: int, reply: StatusReply, points: tuple[HealthStatement, ...]
) -> tuple[HealthStatement, ...]:
    """Return the health summary with what only the doctor has found. It says "all is well" only if that agrees."""
    verdict, is_well = reply.failover_verdict, points[0].code == "well"
    if len(reply.nodes) < 2:
        return points
    if any(point.code in _BLOCKING_POINTS or point.is_service_down for point in points):
        return points
    if not is_well and not any(map(_is_endangered, () if verdict is None else verdict.services)):
        return points
    summary = summarize_verdict(cib, now, reply, points)
    if any(map(_is_endangered, summary.services)) or (is_well and summary.may_run_twice):
        answer = _describe_answer(summary.answer, summary.services)
        message = say("verdict.failover-not-ready", answer=answer, twice=_describe_overlaps(summary.services))
        point = HealthStatement(level="warning", message=message, rank=VerdictRank.OTHER, commands=("quorate doctor",))
        return (point,) if is_well else (*points, point)
    if is_well and summary.answer is FailoverAnswer.UNKNOWN:
        message = Sentence("verdict.failover-unknown", points[0].message.fields)
        return (HealthStatement(level="notice", message=message, rank=VerdictRank.OTHER),)
    return points


def _is_endangered(service: StoredServiceVerdict) -> bool:
    return service.answer is FailoverAnswer.NOT_READY or service.is_at_risk


def _summarize_current(verdict: StoredVerdict, now: int) -> VerdictSummary:
    """A "ready" that is too old, or lacks the tests, becomes "unknown". A gap that was found stays."""
    services = verdict.services
    if not verdict.is_tested or abs(now - verdict.checked_at) > READY_AGE_S_MAX:
        services = tuple(
            msgspec.structs.replace(service, answer=FailoverAnswer.UNKNOWN)
            if service.answer is FailoverAnswer.READY
            else service
            for service in services
        )
    answer = min((service.answer for service in services), key=lambda one: one.rank, default=FailoverAnswer.UNKNOWN)
    twice = _describe_overlaps(services)
    message = say(
        "verdict.line" if answer is FailoverAnswer.READY and not twice else "verdict.line-with-gaps",
        answer=_describe_answer(answer, services),
        twice=twice,
        age=describe_age(now - verdict.checked_at),
    )
    return VerdictSummary(
        answer=answer, message=message, checked_at=verdict.checked_at, is_current=True, services=services
    )


def _describe_outdated(verdict: StoredVerdict, now: int) -> Sentence:
    age, services = describe_age(now - verdict.checked_at), verdict.services
    if names := tuple(service.service for service in services if service.answer is FailoverAnswer.NOT_READY):
        return say("verdict.outdated-not-ready", age=age, names=names, twice=_describe_overlaps(services))
    names = tuple(service.service for service in services if service.may_run_twice)
    return say("verdict.outdated-twice" if names else "verdict.outdated", age=age, names=names)


def _describe_overlaps(services: Sequence[StoredServiceVerdict]) -> LocalizedText:
    names = tuple(service.service for service in services if service.may_run_twice)
    return say("verdict.line-twice", names=names) if names else ""


def round_up_to_seconds(milliseconds: int) -> int:
    return max(1, math.ceil(milliseconds / 1000))


def _describe_answer(answer: FailoverAnswer, services: Sequence[StoredServiceVerdict]) -> Sentence:
    if not services:
        return say("verdict.line-no-services")
    if answer is FailoverAnswer.UNKNOWN and (names := tuple(one.service for one in services if one.is_at_risk)):
        return say("verdict.line-at-risk", names=names)
    if answer is not FailoverAnswer.READY:
        names = tuple(service.service for service in services if service.answer is answer)
        return say(
            "verdict.line-not-ready" if answer is FailoverAnswer.NOT_READY else "verdict.line-unknown", names=names
        )
    outages_ms = [service.outage_ms for service in services if service.outage_ms is not None]
    if len(outages_ms) < len(services) or not any(outages_ms):
        return say("verdict.line-ready")
    return say("verdict.line-ready-in", seconds=round_up_to_seconds(max(outages_ms)))
