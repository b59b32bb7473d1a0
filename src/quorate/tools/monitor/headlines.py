"""Builds the warning lines at the top of the cluster status: what is down, and what the loss of one more node would
take down.

The lines have two sources:

- Banners are the warnings of the manager, including what it is waiting for. They arrive in its `StatusReply`.
- Headlines show the findings of the health check, called *points* (`HealthStatement`, from `summarize_health`). Each
  has a rank: `OUTAGE` for a current outage, `RISK` for one that the next node failure would cause, and `OTHER` for the
  rest.

A point gets no headline if a banner covers it in more detail. A service that is down always gets one.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from lxml import etree
from msgspec.structs import replace

from quorate.model.cib import Cib
from quorate.model.fencing.trust import DOUBTED_DEVICE_MESSAGES
from quorate.model.messages.protocol import StatusReply
from quorate.model.words import in_words

if TYPE_CHECKING:
    from quorate.diagnosis.doctor import HealthStatement

# The codes of the points that the manager's own warnings already cover.
_COVERED_BY_MANAGER = (
    "arbiter",  # the quorum tie-breaker
    "at-work",  # services are being started, stopped or the like
    "being-fenced",
    "lost",
    "no-quorum",
    "no-quorum-harmless",
    "not-joined",
    "question",  # a question to the operator is unanswered
    "quorum-ignored",
    "stands-still",  # the cluster starts, moves and recovers nothing
    "update",  # a rolling update
    "waits-harmless",  # only harmless services are started
    "warned",  # all services run, but there are warnings
)
# Monitoring systems are told of these banners, which never clear by themselves.
_FAILOVER_RISKS = (
    *DOUBTED_DEVICE_MESSAGES,
    "manager.arbiter-refuses-node",
    "manager.arbiter-stale",
    "manager.disk-stale",
)
# With these banners, the cluster refuses to start services that nothing protects against a split brain.
_UNPROTECTED = ("manager.two-undefended", "manager.nodes-undefended")
# These notices say why a service is shown as stopped, or why "Started" may be out of date.
_SHOWN_NOTICES = ("served-there", "in-part", "unmanaged", "unwatched")


def headlines(cib: etree._Element, now: int, reply: StatusReply, *, outages_only: bool = False) -> tuple[str, ...]:
    """Return the headlines, the most important first. With `outages_only`, only those for monitoring systems."""
    # imported late: it loads much of the core, and only a live status needs it
    from quorate.diagnosis.doctor import summarize_health

    points = summarize_health(Cib(cib), now, _without_slow_starts(reply) if outages_only else reply)
    # A node whose shutdown is blocked stays online, and nothing ends that state without an operator.
    risk_points = [
        point
        for point in points
        if outages_only and (point.is_unfit_node or point.code == "shutdown-blocked" or _lacks_needed_arbiter(point))
    ]
    risk_lines = failover_risk_lines(reply) if outages_only else ()
    return format_points(points, now, outages_only=outages_only) + format_points(risk_points, now) + risk_lines


def _lacks_needed_arbiter(point: HealthStatement) -> bool:
    """Return whether the point says that an arbiter is silent, and that the next failover needs it."""
    return point.code == "arbiter" and bool(point.message.fields["risk"])


def failover_risk_lines(reply: StatusReply) -> tuple[str, ...]:
    """Return the manager's warnings about fence devices and arbiters that the next failover may not get past."""
    return tuple(in_words(message) for message in reply.banner_messages if message.code in _FAILOVER_RISKS)


def is_service_down(cib: etree._Element, now: int, reply: StatusReply) -> bool:
    from quorate.diagnosis.doctor import summarize_health

    return any(point.is_service_down for point in summarize_health(Cib(cib), now, _without_slow_starts(reply)))


def _without_slow_starts(reply: StatusReply) -> StatusReply:
    """Return the reply for monitoring systems. A requested start may be healthy until its timeout, so it is no alarm."""
    return replace(
        reply, incidents=reply.incidents and tuple(item for item in reply.incidents if not item.is_slow_start)
    )


def top_lines(cib: etree._Element, now: int, reply: StatusReply, extra_lines: Iterable[str] = ()) -> tuple[str, ...]:
    """Return all lines at the top of a status.

    They say what is down, what the manager waits for, and what the next loss would take down. The manager's other
    warnings follow, and then `extra_lines`.
    """
    from quorate.diagnosis.doctor import summarize_health

    return (*format_top_lines(summarize_health(Cib(cib), now, reply), now, reply), *extra_lines)


def format_fixed_line(reply: StatusReply) -> str:
    """Return the line that a pipe, and so `pcs status`, gets in place of the top lines.

    It says why the cluster holds back services that Pacemaker might run. Scripts search the status for names and for
    states such as "Started" or "OFFLINE", so the line has neither.
    """
    line = "See `crm_mon -1V` for what needs attention"
    if any(message.code in _UNPROTECTED for message in reply.banner_messages):
        return f"{line}: fencing is off and there is no arbiter, so services that could run twice may be held back"
    if reply.pending_decisions:
        return f"{line}: the cluster is waiting for an administrator's answer"
    if any(wait.code == "nodes" and wait.blocks_all_starts for wait in reply.wait_reasons):
        return f"{line}: services are held back until the absent nodes have joined or are known to be off"
    if any(wait.blocks_all_starts for wait in reply.wait_reasons):
        return f"{line}: the cluster is waiting, and holds services back"
    return line


def format_top_lines(points: Sequence[HealthStatement], now: int, reply: StatusReply) -> tuple[str, ...]:
    """Return the lines of `top_lines` for a health summary that the caller already has."""
    from quorate.diagnosis.doctor import VerdictRank
    from quorate.diagnosis.doctor.crash_points import is_pause_of_loop

    outage_lines, main_lines = (
        format_points(points, now, outages_only=True),
        format_points([point for point in points if point.rank is not VerdictRank.OTHER], now),
    )
    minor_lines = format_points([point for point in points if point.rank is VerdictRank.OTHER], now)
    wait_lines = tuple(wait.text for wait in reply.wait_reasons)
    # these come before the other waits, because they block everything else
    blocking_lines = tuple(wait.text for wait in reply.wait_reasons if wait.blocks_all_starts)
    # The "thin-quorum" banner warns that one more lost node costs the quorum. It is dropped if there is a headline
    # about the next loss, which says the same.
    thin_quorum_warnings = {
        in_words(message) for message in reply.banner_messages if message.code == "manager.thin-quorum"
    }
    # The headline of an outage already says why its action is slow.
    actions = (point.pending_action for point in points if point.is_service_down)
    explained_names = {action.resource for action in actions if action is not None and action.delay_cause}
    covered_lines = {*wait_lines, *(in_words(text) for name, text in reply.slow_actions if name in explained_names)}
    other_banners = tuple(
        text
        for text in reply.banners
        if text not in covered_lines and not (text in thin_quorum_warnings and len(main_lines) > len(outage_lines))
    )
    other_wait_lines = tuple(
        wait.text for wait in reply.wait_reasons if not (wait.blocks_all_starts or is_pause_of_loop(wait, points))
    )
    return (
        *outage_lines,
        *blocking_lines,
        *other_wait_lines,
        *(line for line in main_lines if line not in outage_lines),
        *other_banners,
        *minor_lines,
    )


def format_points(points: Iterable[HealthStatement], now: int, *, outages_only: bool = False) -> tuple[str, ...]:
    """Return a line for each warning or error among `points` that the manager does not report itself."""
    from quorate.diagnosis.doctor import UNKNOWN_STATE_CODES, VerdictRank, format_point_with_command

    lines, ranks = [], (VerdictRank.OUTAGE,) if outages_only else tuple(VerdictRank)
    for point in points:
        # The manager's banner says only that the arbiter (the quorum tie-breaker) does not answer. The point is
        # therefore kept if it also names a risk.
        is_covered = point.code in _COVERED_BY_MANAGER and not _lacks_needed_arbiter(point)
        is_important = point.level in ("warning", "error") or point.code in _SHOWN_NOTICES
        if point.rank in ranks and is_important and not is_covered:
            # The advice about a lost node is in the manager's line, which follows.
            shown_point = replace(point, next_step="", commands=()) if point.code in UNKNOWN_STATE_CODES else point
            lines.append(in_words(format_point_with_command(shown_point, now)))
    return tuple(lines)
