"""Describes a hold on a lost node: why the cluster waits, for how long, and which command ends the wait."""

from __future__ import annotations

from quorate.core.lost_nodes.outlook import NEVER, Hold, HoldReason, Outlook
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.holdings import possibly_active_resources
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import FencingHold
from quorate.model.sentences import say

from .cluster_wait import ClusterWait
from .signs_of_life import SignOfLife


def hold_wait(hold: Hold, state: ReplicatedState, sign: SignOfLife | None, now: int) -> ClusterWait:
    """Describe a hold. `sign` is a sign that the node is alive, if there is one."""
    if hold.reason is HoldReason.FAILOVER_DELAY:
        return _failover_delay_wait(hold, state, sign, now)
    message = say(hold.rule.message_code, node=hold.node, seconds=seconds_until(hold.ends_at, now))
    return ClusterWait(code=hold.rule.wait_code, localized_message=message, node=hold.node)


def holds_for_client(outlook: Outlook, now: int) -> tuple[FencingHold, ...]:
    return tuple(
        FencingHold(
            reason=hold.reason.value, left_s=None if hold.ends_at >= NEVER else seconds_until(hold.ends_at, now)
        )
        for hold in outlook.holds
    )


def seconds_until(at: int, now: int) -> int:
    """Return the time that is left, rounded up."""
    return max(0, -(-(at - now) // SECOND))


def _failover_delay_wait(hold: Hold, state: ReplicatedState, sign: SignOfLife | None, now: int) -> ClusterWait:
    """Describe a failover that is postponed or that an operator has denied."""
    node = hold.node
    if sign is not None:
        message = say("manager.alive-postponed", node=node, sign=sign.description, remedy=sign.remedy)
        return ClusterWait(code=hold.rule.wait_code, localized_message=message, node=node)
    command = f"quorate takeover now {node}"
    if state.record(node).failover_decision == "no":
        message = say("manager.takeover-refused", node=node, command=command)
    elif hold.ends_at >= NEVER:
        names = tuple(possibly_active_resources(state.cib, node))
        services = say("manager.lost-with", names=names) if names else ""
        message = say("manager.takeover-asked", node=node, held=services, command=command)
    else:
        message = say(hold.rule.message_code, node=node, seconds=seconds_until(hold.ends_at, now), command=command)
    return ClusterWait(code=hold.rule.wait_code, localized_message=message, command=command, node=node)
