"""Describes a fencing that does not succeed: which resources wait for it, why it fails, what to
check, and how to confirm it by hand. The target is either a lost node or a member on which a stop has failed.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

import msgspec

from quorate.core.fencing.interface import FencerView
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.failures import describe_failure, failed_resource
from quorate.model.cib.fencing_needs import FencingNeeds, fencing_needs
from quorate.model.cib.holdings import possibly_active_resources
from quorate.model.cib.private import get_any_attribute
from quorate.model.ids import SECOND
from quorate.model.sentences import say
from quorate.model.store import won

from .cluster_wait import ClusterWait, format_with_spaces
from .fencing_hints import fencing_hint, safe_command_of
from .harmless_waits import with_exception
from .signs_of_life import SignOfLife

CONFIRM_COMMAND = "stonith_admin --confirm"
LISTED_SERVICES_MAX = 5  # the most services of a node that a message lists


def lost_node_wait(
    state: ReplicatedState,
    online: Collection[str],
    fencer: FencerView,
    node: str,
    sign: SignOfLife | None,
    now: int,
) -> ClusterWait:
    """Describe the wait for the fencing of a lost node.

    `sign` is a sign that the node is alive, if there is one. A manual confirmation does not help then; the operator has
    to fix what keeps the node out of the cluster.
    """
    needs = fencing_needs(state.cib)
    last_failure = fencer.last_failure(node, state)
    # The operator is asked only after all devices have failed.
    if last_failure is None and (devices := fencer.devices_in_use(node, state)):
        if seconds := delay_left_s(state, fencer, node, now):
            message = say("manager.fencing-delayed", node=node, devices=devices, seconds=seconds)
        else:
            message = say("manager.being-fenced", node=node, devices=devices)
        return except_harmless(ClusterWait(code="device", localized_message=message), needs)
    running_elsewhere = resources_active_on(state, online)
    waiting_services = tuple(
        resource
        for resource in possibly_active_resources(state.cib, node)
        if resource not in running_elsewhere and not needs.is_exempt(resource)
    )
    hint = fencing_hint(state, fencer, node, last_failure[1] if last_failure else "")
    if sign is not None:
        services = (
            say("manager.alive-serving", services=format_with_spaces(waiting_services, LISTED_SERVICES_MAX))
            if waiting_services
            else ""
        )
        message = say(
            "manager.alive-lost", node=node, sign=sign.description, services=services, look=hint, remedy=sign.remedy
        )
        return except_harmless(ClusterWait(code="fencing", localized_message=message), needs)
    # The lost node may hold keys in quorate's key-value store: leader keys (such as Patroni's), or claims made with
    # `quorate claim`. The hint then mentions them.
    store_holdings = won.parse_attribute(get_any_attribute(state.cib, node, won.ATTRIBUTE))
    if store_holdings.won_keys:
        hint = say("manager.primary-by-store", node=node, look=hint)
    elif store_holdings.claims:
        hint = say("manager.claims-by-store", node=node, look=hint)
    command = f"{CONFIRM_COMMAND} {node}"
    if waiting_services:
        message = say(
            "manager.unfenced",
            node=node,
            services=format_with_spaces(waiting_services, LISTED_SERVICES_MAX),
            look=hint,
            command=command,
        )
    elif needs.exempt_ids:
        message = say("harmless.unfenced-idle", node=node, look=hint, command=command)
    else:
        message = say("manager.unfenced-idle", node=node, look=hint, command=command)
    return ClusterWait(code="fencing", localized_message=message, command=safe_command_of(hint) or command)


def planning_wait(node: str) -> ClusterWait:
    """Describe the wait for the transition that deals with a lost node."""
    return ClusterWait(code="planning", localized_message=say("manager.planning", node=node), node=node)


def delay_left_s(state: ReplicatedState, fencer: FencerView, node: str, now: int) -> int:
    """Return what is left of the delay before a lost node is fenced, rounded up."""
    return -(-fencer.delay_left_ns(node, now, state) // SECOND)


def resources_active_on(state: ReplicatedState, nodes: Collection[str]) -> set[str]:
    return {resource for node in nodes for resource in possibly_active_resources(state.cib, node)}


def except_harmless(wait: ClusterWait, needs: FencingNeeds) -> ClusterWait:
    """Return the wait with a note that harmless services do not wait, if there are any."""
    if not needs.exempt_ids:
        return wait
    return msgspec.structs.replace(wait, localized_message=with_exception(wait.localized_message))


def member_fencing_waits(state: ReplicatedState, fencer: FencerView) -> Iterator[ClusterWait]:
    """Yield a wait for each member that must be fenced after a failed stop, and whose fencing has failed."""
    for name, presence in state.presences.items():
        last_failure = fencer.last_failure(name, state) if presence is Presence.ONLINE else None
        resource = failed_resource(last_failure[0]) if last_failure else ""
        cause = (
            describe_failure(state.cib, name, resource)
            if resource and resource in possibly_active_resources(state.cib, name)
            else ""
        )
        if last_failure is None or not cause:
            continue
        command = f"{CONFIRM_COMMAND} {name}"
        hint = fencing_hint(state, fencer, name, last_failure[1])
        message = say("manager.unfenced-member", node=name, resource=resource, cause=cause, look=hint, command=command)
        yield ClusterWait(code="fencing", localized_message=message, command=safe_command_of(hint) or command)
