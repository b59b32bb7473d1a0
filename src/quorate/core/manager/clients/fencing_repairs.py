"""Decides what happens to a configuration change in a partition that may fence, but may not write until it has.

Such a partition is a *survivor*. The usual one is a node of a pair whose peer is lost.
- A *repair* changes only the fencing, and shortens no wait for a lost node. It is written at once, as a fork.
- An agent's attribute counts as a repair, because a monitor that cannot store it fails.
- A *provisional* change of a cluster without data is written at once too, even without quorum (`provisional_changes`).
- Any other change is held while the lost nodes may soon be back or off, and is refused as soon as that is unlikely.

A change is judged by its effect on a copy of the CIB, so the tool and the kind of operation do not matter.

Source: docs/decisions/0720-a-survivor-repairs-its-fencing.md.
"""

from __future__ import annotations

from lxml import etree

from quorate.core.access.changes import ChangeRefusal
from quorate.core.arbitration.interface import ArbitrationView
from quorate.core.fencing.interface import FencerView
from quorate.core.fencing.watchdog_fencing import DISK_AGENT, WATCHDOG_AGENT
from quorate.core.quorum.conditions import Presence, blocks_failover
from quorate.core.quorum.stop_timeouts import longest_configured_stop_ms
from quorate.core.replication.agent_attributes import is_agent_attribute
from quorate.core.replication.apply import cib_operation_for
from quorate.core.replication.guard import apply_guarded, hide_internal_sets
from quorate.core.replication.provisional import is_in_scope
from quorate.core.replication.provisional_scope import WRITE_ATTRIBUTES
from quorate.model import entries
from quorate.model.cib import Cib, CibResult
from quorate.model.cib.document import attributes_of
from quorate.model.cib.resolved import resolved
from quorate.model.fencing.configuration import disabled_devices, read_devices
from quorate.model.fencing.scope import changes_only_fencing
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages.reply_codes import RC_INTERNAL, RC_QUORUM
from quorate.model.sentences import LocalizedText, say
from quorate.model.values import parse_integer

from ..cluster import ClusterView
from ..provisional_changes import may_write_provisionally, with_quorum_remedy


def unfenced_nodes(cluster: ClusterView) -> list[str]:
    """Return the voters that are absent and not known to be stopped."""
    return [name for name in cluster.electorate.names if blocks_failover(cluster.state.presence(name))]


def is_survivor(cluster: ClusterView) -> bool:
    """Return whether this partition may fence, and only an unfenced node keeps it from writing."""
    rights = cluster.situation.rights
    return rights.may_fence and not rights.may_write and bool(unfenced_nodes(cluster))


def try_change(copy: Cib, change: entries.Change) -> CibResult | ChangeRefusal:
    """Apply a change to a copy of the CIB, and return the result, or a refusal if the change is invalid."""
    try:
        outcome = apply_guarded(copy, cib_operation_for(change))
    except MemoryError:
        raise
    except Exception as error:  # As when the log is applied, a client's input must not crash the manager.
        return ChangeRefusal(RC_INTERNAL, say("refusals.fault", kind=type(error).__name__, error=str(error)))
    if outcome.rc:
        return ChangeRefusal(outcome.rc, outcome.localized_message)
    return outcome


def judge_repair(cluster: ClusterView, change: entries.Change) -> bool | ChangeRefusal:
    """Return whether the change is a repair, or a refusal if it is invalid or would shorten a wait."""
    before, after = cluster.state.cib.copy(), cluster.state.cib.copy()
    if isinstance(outcome := try_change(after, change), ChangeRefusal):
        return outcome
    if outcome.config_changed and etree.tostring(before.configuration) == etree.tostring(after.configuration):
        return False  # It only raises the version.
    is_attribute = is_agent_attribute(before, change) and accepts_agent_attributes(cluster)
    if _header_and_status(before) != _header_and_status(after) or not (
        is_attribute or changes_only_fencing(before, after)
    ):
        return False
    if setting := _shortened_wait(cluster, before, after):
        message = say("refusals.shortens-wait", node=unfenced_nodes(cluster)[0], setting=setting)
        return ChangeRefusal(RC_QUORUM, message)
    return True


def accepts_agent_attributes(cluster: ClusterView) -> bool:
    """Return whether this partition stores the attributes of agents although it may not write.

    It does not if the absent nodes are a majority, which would discard the attributes merely by meeting first.
    """
    electorate = cluster.electorate
    return (
        is_survivor(cluster)
        and not electorate.has_majority(tuple(name for name in electorate.names if name not in cluster.log.hellos))
        and not _has_synchronous_replicas(cluster.state.cib)
    )


def _has_synchronous_replicas(cib: Cib) -> bool:
    """Return whether a `pgsql` primary would commit without its replica as soon as it has marked that as outdated.

    The lost node does not see the mark. If it won the fence race, it would be promoted without those commits.
    """
    return any(primitive.parameters().get("rep_mode") == "sync" for primitive in resolved(cib).primitives())


def judge_provisional(cluster: ClusterView, change: entries.Change) -> bool | ChangeRefusal:
    """Return whether the change can be provisional, or a refusal if it is invalid or would shorten a wait."""
    before, after = cluster.state.cib, cluster.state.cib.copy()
    if isinstance(outcome := try_change(after, change), ChangeRefusal):
        return outcome
    if not is_in_scope(before, change):
        return False
    if is_survivor(cluster) and not change.forced and (setting := _shortened_wait(cluster, before, after)):
        return ChangeRefusal(RC_QUORUM, say("refusals.shortens-wait", node=unfenced_nodes(cluster)[0], setting=setting))
    return True


def _header_and_status(cib: Cib) -> tuple[dict[str, str], bytes]:
    """Return what a client can change outside the configuration section."""
    with hide_internal_sets(cib):
        header = {name: value for name, value in attributes_of(cib.root) if name not in WRITE_ATTRIBUTES}
        return header, etree.tostring(cib.status)


def _shortened_wait(cluster: ClusterView, before: Cib, after: Cib) -> str:
    """Return the setting of a device by which the change would shorten the wait for a lost node, or "".

    A node that has stated no promise is given the longest stop timeout of all resources, including devices. Stated
    promises and the watchdog's wait do not depend on any device.
    """
    relies_on_timing = cluster.configuration.can_self_fence or not cluster.options.stonith_enabled
    if relies_on_timing and longest_configured_stop_ms(after) < longest_configured_stop_ms(before):
        return "op stop timeout"
    old_wait_ms = min(_poison_pill_waits_ms(before), default=0)
    return "letter_wait" if any(wait_ms < old_wait_ms for wait_ms in _poison_pill_waits_ms(after)) else ""


def _poison_pill_waits_ms(cib: Cib) -> list[int]:
    return [
        parse_integer(device.parameters.get("letter_wait", "")) or 0
        for device in (*read_devices(cib), *disabled_devices(cib))
        if device.agent == DISK_AGENT
    ]


def format_refusal(cluster: ClusterView, node: str) -> LocalizedText:
    """Return why a survivor refuses a change that is no repair. It names no device, because ACLs may hide them."""
    if may_write_provisionally(cluster):
        return with_quorum_remedy(cluster, say("provisional.out-of-scope"))
    return say("refusals.node-not-off" if cluster.options.stonith_enabled else "refusals.node-not-back", node=node)


def find_lasting_loss(
    cluster: ClusterView,
    fencer: FencerView,
    arbitration: ArbitrationView,
    *,
    asked_at: int,
    deadline: int,
    now: int,
) -> str:
    """Return an unfenced node that will hardly be back or off by the deadline of a held change, or "".

    A wait of unknown length counts as short unless it had already lasted longer, when the change arrived, than the
    change may be held. A configured delay that ends in time does not count towards that.
    """
    state, situation = cluster.state, cluster.situation
    expiries, recent_since = dict(situation.self_fence_deadlines), asked_at - (deadline - asked_at)
    delay_ends = {lost_node.name: arbitration.delay_ends_at(lost_node) for lost_node in arbitration.facts.lost_nodes}
    for node in unfenced_nodes(cluster):
        if node in expiries and expiries[node] <= deadline:
            continue
        since = arbitration.lost_at.get((node, state.boot_ids.get(node, "")), now)
        lost_at_wall = cluster.wall_time - (now - since) // SECOND - 1  # Both wall-clock times are rounded down.
        if since < delay_ends.get(node, 0) <= deadline:
            since = delay_ends[node]
        for fence in state.fences.values():
            request, result = fence.request, fence.result
            if request.target != node or request.action == "on" or request.at < lost_at_wall:
                continue
            if result is None:
                since = now - (cluster.wall_time - request.at) * SECOND + max(0, request.delay_ms) * MILLISECOND
            elif not result.confirmed and not result.is_obsolete:
                return node
        if since < recent_since or not _can_be_resolved(cluster, fencer, node):
            return node
    return ""


def _can_be_resolved(cluster: ClusterView, fencer: FencerView, node: str) -> bool:
    """Return whether the node is expected back, is about to be presumed off, or has a device that can run here."""
    state, situation = cluster.state, cluster.situation
    if node in situation.postponed_nodes or state.presence(node) is Presence.UNSEEN:
        return True
    if not cluster.options.stonith_enabled:
        return situation.presumed_off is None or node in situation.presumed_off
    usable_ids = fencer.device_ids(state, node)
    return any(
        device.id in usable_ids and device.agent != WATCHDOG_AGENT and {*situation.online} - device.banned_nodes
        for device in read_devices(state.cib)
    )
