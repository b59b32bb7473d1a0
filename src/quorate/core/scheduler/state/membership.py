# Derived from Pacemaker (unpack.c): judge_membership, _WITH_FENCING, _WITHOUT_FENCING.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Decides from its `node_state` whether a cluster node is up, down, joining or to be fenced.

Source: docs/dev/scheduler/state.md, "Cluster nodes".
"""

from __future__ import annotations

import enum
from collections.abc import Mapping

import msgspec

from quorate.model.sentences import LocalizedText, say
from quorate.model.values import is_true, parse_integer

from ..cluster import ClusterSettings
from ..configuration.options import ms_to_seconds


class Membership(msgspec.Struct, frozen=True):
    online: bool
    pending: bool = False
    fence_reason: LocalizedText | None = None


class _Presence(enum.Enum):
    """How much of the node is there. From `IDLE` on, it is a member with a controller."""

    GONE = enum.auto()
    CONTROLLER_ONLY = enum.auto()
    MEMBER_ONLY = enum.auto()
    OVERDUE = enum.auto()  # It has been only a member for `node-pending-timeout`.
    IDLE = enum.auto()
    JOINING = enum.auto()
    JOINED = enum.auto()
    INVALID = enum.auto()


LOST_REASON = say("reasons.peer-gone")
_UP, _DOWN, _JOINING = Membership(True), Membership(False), Membership(True, pending=True)
_LOST = Membership(False, fence_reason=LOST_REASON)
_CRASHED = Membership(True, fence_reason=say("reasons.peer-process"))
_UNCLEAN = Membership(False, fence_reason=say("reasons.peer-down"))
_PRESENCE_BY_JOIN = {"down": _Presence.IDLE, "pending": _Presence.JOINING, "member": _Presence.JOINED}

_LEAVING, _EXPECTED, _UNEXPECTED = range(3)  # The columns of both grids.
_WITH_FENCING = {
    _Presence.GONE: (_DOWN, _LOST, _DOWN),
    _Presence.CONTROLLER_ONLY: (_UP, _LOST, Membership(False, pending=True)),
    _Presence.MEMBER_ONLY: (_DOWN, _CRASHED, _JOINING),
    _Presence.OVERDUE: (_DOWN, _CRASHED, Membership(True, fence_reason=say("reasons.peer-joining"))),
    _Presence.IDLE: (_UP, _JOINING, _JOINING),
    _Presence.JOINING: (_UP, _JOINING, _JOINING),
    _Presence.JOINED: (_UP, _UP, _JOINING),
    _Presence.INVALID: (_UP, Membership(True, fence_reason=say("reasons.peer-unknown")), _JOINING),
}
_WITHOUT_FENCING = dict.fromkeys(_Presence, (_DOWN, _DOWN, _DOWN)) | {
    _Presence.MEMBER_ONLY: (_DOWN, _UNCLEAN, _DOWN),
    _Presence.OVERDUE: (_DOWN, _UNCLEAN, _DOWN),
    _Presence.JOINING: (_JOINING, _JOINING, _JOINING),
    _Presence.JOINED: (_UP, _UP, _UP),
}


def judge_membership(cluster: ClusterSettings, state: Mapping[str, str], attributes: Mapping[str, str]) -> Membership:
    """Return the node's state. `state` has the XML attributes of its `node_state`."""
    presence, join = _read_presence(cluster, state), state.get("join", "").lower()
    member_since, is_doomed = _read_since(state.get("in_ccm")), _read_since(attributes.get("terminate"))
    is_expected = state.get("expected", "").lower() == "member"
    # A live cluster expects a node until its shutdown or fencing is confirmed, and lets nothing fail over before that.
    is_lost = cluster.policy.unconfirmed_exit and is_expected and presence is _Presence.GONE
    is_terminated = is_doomed and presence is _Presence.GONE and join == "down" and not is_lost
    if is_leaving(attributes) and not is_lost:
        column = _LEAVING
    else:
        column = _EXPECTED if is_expected and not is_terminated else _UNEXPECTED
    grounds = (
        (member_since is None, say("reasons.peer-unseen")),
        (join == "banned", say("reasons.peer-failed")),
        (is_doomed and not is_terminated, say("reasons.peer-requested")),
    )
    reasons = [reason for applies, reason in grounds if applies]
    if reasons and cluster.fencing_enabled and column != _LEAVING:
        return Membership(bool(member_since), fence_reason=reasons[0])
    return (_WITH_FENCING if cluster.fencing_enabled else _WITHOUT_FENCING)[presence][column]


def _read_presence(cluster: ClusterSettings, state: Mapping[str, str]) -> _Presence:
    if not _read_since(state.get("in_ccm")):
        return _Presence.CONTROLLER_ONLY if _has_controller(state) else _Presence.GONE
    if not _has_controller(state):
        deadline = find_join_deadline(cluster, state)
        return _Presence.OVERDUE if deadline is not None and cluster.now >= deadline else _Presence.MEMBER_ONLY
    presence = _PRESENCE_BY_JOIN.get(state.get("join", "").lower(), _Presence.INVALID)
    return _Presence.IDLE if presence is _Presence.JOINING and not cluster.policy.joining_node else presence


def find_join_deadline(cluster: ClusterSettings, state: Mapping[str, str]) -> int | None:
    """Return when `node-pending-timeout` ends for a member whose controller has yet to appear."""
    timeout, since = ms_to_seconds(cluster.options.node_pending_timeout_ms), _read_since(state.get("in_ccm"))
    since = cluster.now if since == 1 else since  # A truth value does not say since when.
    return since + timeout if timeout and since and not _has_controller(state) else None


def is_leaving(attributes: Mapping[str, str]) -> bool:
    return attributes.get("shutdown", "0") != "0"


def _has_controller(state: Mapping[str, str]) -> bool:
    text = state.get("crmd", "")
    return text.lower() == "online" or (parse_integer(text) or 0) > 0


def _read_since(text: str | None) -> int | None:
    """Read a time, or a truth value as 1 or 0. Return None for anything else."""
    if is_true(text) == is_true(text, True):
        return int(is_true(text))
    number = parse_integer(text or "")
    return number if number is not None and number >= 0 else None
