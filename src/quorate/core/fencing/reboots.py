"""Decides whether a single trusted device gets one `reboot`, as in Pacemaker, or `off` and then `on`.

Source: docs/decisions/0011-a-node-counts-as-fenced-when-it-is-off.md.
"""

from __future__ import annotations

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.status import find_node_state
from quorate.model.cib.status_marks import is_never_seen

from .plan import RebootSplit


def choose_reboot_split(target: str, state: ReplicatedState, *, has_node: bool) -> RebootSplit:
    """Return which devices get `off` and `on`. The `on` of a member waits until it has left the view.

    `has_node` says that the device is known to control the node. The BMC of a dead, replaced machine would confirm
    every `off`, but no `reboot`.
    """
    if state.presence(target) is Presence.ONLINE and state.record(target).id:
        return RebootSplit.IF_POSSIBLE if _has_failed_since_boot(target, state) else RebootSplit.IF_EQUIVALENT
    return RebootSplit.IF_EQUIVALENT if has_node else RebootSplit.NEVER


def _has_failed_since_boot(target: str, state: ReplicatedState) -> bool:
    """Return whether an agent has only failed there. A quick return of the node would block the failover again."""
    node_state = find_node_state(state.cib, target)
    return node_state is not None and any(map(is_never_seen, node_state.iterfind("lrm/lrm_resources/lrm_resource")))
