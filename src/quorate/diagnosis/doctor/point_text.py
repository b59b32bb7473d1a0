"""Formats a point of the health summary: the statement and its age, the cause, what is going on, and the next step."""

from __future__ import annotations

from quorate.model.sentences import LocalizedText, Sentence, say

from .findings import HealthStatement, PendingAction

_MINUTE_S, _HOUR_S, _DAY_S = 60, 3600, 86_400
UNKNOWN_STATE_CODES = ("down-unseen", "down-fencing", "down-asked")  # The services were running on a lost node.


def format_point(point: HealthStatement, now: int, *, with_seconds: bool = True) -> Sentence:
    """Return a point as one message. Pass `with_seconds=False` for a text that is refreshed only once a minute."""
    message, downtime = point.message, _format_downtime(point, now, with_seconds)
    if downtime is not None and point.code == "down":
        message = downtime
    elif downtime is not None and point.code == "down-part":
        message = say("outage.without-member", downtime=downtime, part=message.fields["part"])
    elif downtime is not None and point.code == "unpromoted":
        message = say("outage.unpromoted", downtime=downtime)
    elif downtime is not None and point.code == "down-lost":
        message = join_sentences(downtime, say("cluster.absent-lost", nodes=message.fields["nodes"]))
    elif downtime is not None:
        message = join_sentences(downtime, message)
    message = _append_capitalized(join_sentences(message, point.cause), point.reason)
    message = join_sentences(message, _format_progress(point.pending_action, now if with_seconds else None))
    return _append_capitalized(message if downtime else _with_age(message, point, now), point.next_step)


def format_point_with_command(point: HealthStatement, now: int) -> Sentence:
    """Return the message of `format_point`, followed by the point's command."""
    message = format_point(point, now)
    if not point.commands:
        return message
    return say("cluster.then-do" if point.has_condition else "cluster.see", said=message, command=point.command_line)


def format_details(point: HealthStatement, now: int) -> list[LocalizedText]:
    """Return the downtime, the cause, the reason and the progress as separate messages, without counts of seconds."""
    downtime, progress = _format_downtime(point, now, False), _format_progress(point.pending_action, None)
    return [message for message in (downtime, point.cause, point.reason, progress) if message]


def join_sentences(first: Sentence, second: LocalizedText) -> Sentence:
    """Append a sentence as it is, because it may begin with a name."""
    return say("outage.sentences", first=first, second=second) if second else first


def _append_capitalized(first: Sentence, second: LocalizedText) -> Sentence:
    return say("cluster.because", problem=first, why=second) if second else first


def _format_downtime(point: HealthStatement, now: int, with_seconds: bool) -> Sentence | None:
    if not point.since or not point.is_service_down:
        return None
    seconds = max(0, now - point.since)
    if seconds < _MINUTE_S and not with_seconds:
        return None
    age = _format_age(seconds)
    if point.code in (*UNKNOWN_STATE_CODES, "down-here"):
        return say("outage.unreachable-for", names=point.services, age=age)
    if point.code == "stuck":
        return say("outage.failed-for", names=point.services, age=age)
    return say("outage.down-for", names=point.services, age=age)


def _format_age(seconds: int) -> Sentence:
    if seconds >= 2 * _DAY_S:
        return say("outage.days", count=seconds // _DAY_S)
    if seconds >= 2 * _HOUR_S:
        return say("outage.hours", count=seconds // _HOUR_S)
    if seconds >= _MINUTE_S:
        return say("outage.minutes", count=seconds // _MINUTE_S)
    return say("outage.seconds", count=seconds)


def _format_progress(action: PendingAction | None, now: int | None) -> LocalizedText:
    if action is None:
        return ""
    subject = say("outage.action", operation=action.operation, name=action.resource, node=action.node)
    detail = say("outage.detail", text=action.delay_cause) if action.delay_cause else ""
    if now is None or not action.began_at:
        return say("outage.in-progress", action=subject, timeout_ms=action.timeout_ms, detail=detail)
    return say(
        "outage.has-used",
        action=subject,
        used=max(0, now - action.began_at),
        timeout_ms=action.timeout_ms,
        detail=detail,
    )


def _with_age(message: Sentence, point: HealthStatement, now: int) -> Sentence:
    seconds = now - point.since if point.since else 0
    if seconds >= 2 * _DAY_S:
        return say("cluster.since-days", problem=message, days=seconds // _DAY_S)
    if seconds >= 2 * _HOUR_S:
        return say("cluster.since-hours", problem=message, hours=seconds // _HOUR_S)
    if seconds >= _MINUTE_S:
        return say("cluster.since-minutes", problem=message, minutes=seconds // _MINUTE_S)
    return message
