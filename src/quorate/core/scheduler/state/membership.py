"""Decides from its `node_state` whether a cluster node is up, down, joining or to be fenced.

Source: docs/dev/scheduler/state.md, "Cluster nodes".
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from quorate.model.sentences import LocalizedText, say
from quorate.model.values import is_true, parse_integer

from ..cluster import ClusterSettings
from ..configuration.options import ms_to_seconds
from .tables import look_up


class Membership(NamedTuple):
    online: bool
    pending: bool = False
    fence_reason: LocalizedText | None = None


LOST_REASON = say("reasons.peer-gone")
_UP, _DOWN, _JOINING = Membership(True), Membership(False), Membership(True, pending=True)

# A text is a reason for fencing. Such a node still counts as online while it is a member.
_Rows = tuple[tuple[str, str, Membership | LocalizedText], ...]
_WITH_FENCING: _Rows = (
    ("leaving controller", "", _UP),
    ("leaving", "", _DOWN),
    ("unheard", "", say("reasons.peer-unseen")),
    ("join=banned", "", say("reasons.peer-failed")),
    ("terminate join=down", "member controller", _DOWN),
    ("terminate", "", say("reasons.peer-requested")),
    ("expected", "member", LOST_REASON),
    ("expected", "controller", say("reasons.peer-process")),
    ("expected join=member", "", _UP),
    ("expected", "join=pending join=down", say("reasons.peer-unknown")),
    ("overdue", "", say("reasons.peer-joining")),
    ("member", "", _JOINING),
    ("controller", "", Membership(False, pending=True)),
    ("", "", _DOWN),
)
_WITHOUT_FENCING: _Rows = (
    ("member controller join=member", "", _UP),
    ("member controller join=pending live", "", _JOINING),
    ("member expected", "controller leaving", Membership(False, fence_reason=say("reasons.peer-down"))),
    ("", "", _DOWN),
)


def judge_membership(cluster: ClusterSettings, state: Mapping[str, str], attributes: Mapping[str, str]) -> Membership:
    """Return the node's state. `state` has the XML attributes of its `node_state`."""
    member, deadline = _read_since(state.get("in_ccm")), find_join_deadline(cluster, state)
    signs = {
        "unheard": member is None,
        "member": member,
        "controller": _has_controller(state),
        **{f"join={step}": state.get("join", "").lower() == step for step in ("down", "pending", "member", "banned")},
        "expected": state.get("expected", "").lower() == "member",
        "leaving": is_leaving(attributes),
        "terminate": _read_since(attributes.get("terminate")),
        "overdue": deadline is not None and cluster.now >= deadline,
        "live": cluster.policy.joining_node,
    }
    result = look_up(_WITH_FENCING if cluster.fencing_enabled else _WITHOUT_FENCING, signs)
    return result if isinstance(result, Membership) else Membership(bool(member), fence_reason=result)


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
