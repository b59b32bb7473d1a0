# Derived from Pacemaker (unpack.c, native.c): apply_verdict, _handle_absence, _add_failure, apply_multiple_active.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Adds the verdict on one history to the tallies of its resource and its node.

Source: docs/dev/scheduler/state.md, "Responses" and "Absent nodes".
"""

from __future__ import annotations

from quorate.model.cib.holdings import RETURN_AWAITED_ATTRIBUTE
from quorate.model.return_codes import OP_STATUS_NOT_CONNECTED
from quorate.model.sentences import say

from ..cluster import Fault, MultipleActive, OnFail, QuorumPolicy, Requires, Role
from .entries import DEGRADED_RCS
from .migrations import find_target
from .nodes import demand_fencing, is_guest_being_probed, is_guest_migrating
from .tallies import Failure, NodeTally, Record, ResourceTally, Tallies
from .verdicts import Effect, Verdict

_MIGRATING_GUEST_RECHECK_S = 2


def apply_verdict(tallies: Tallies, rsc: ResourceTally, node: NodeTally, verdict: Verdict) -> None:
    for entry, effect in verdict.failures.items():
        _note_failure(tallies, Record(rsc, node, entry), effect)
    if verdict.role_limit is not None:
        rsc.limit = verdict.role_limit, "failure" if verdict.role_limit else None
    if verdict.role:
        rsc.known_on.append(node)
    is_active, has_failed = verdict.role > Role.STOPPED, bool(verdict.response)
    if is_active and (not node.online or node.pending) and rsc.settings.managed:
        _handle_absence(tallies, rsc, node, has_failed=has_failed)
    if has_failed and not node.unclean:  # Otherwise the fencing is the response.
        _add_failure(tallies, rsc, node, verdict.response, is_active)
    if is_active and not has_failed and node not in rsc.running_on:
        tallies.sound_copies[rsc, node] = verdict.role
    if is_active:
        rsc.add_copy(node, verdict.role)


def apply_multiple_active(tallies: Tallies, rsc: ResourceTally) -> None:
    """Apply the values of `multiple-active` that keep a primitive with several copies from being recovered."""
    settings, parent = rsc.settings, rsc.slot.parent
    copies = {node for node in rsc.running_on if node.is_healthy or settings.requires >= Requires.FENCING}
    is_migrating = tallies.cluster.policy.begun_migration and copies == set(rsc.half_migration or ())
    if len(copies) < 2 or not settings.managed or settings.is_harmless or is_migrating:
        return
    if settings.multiple_active is MultipleActive.STOP_ONLY:
        tallies.bans.append((rsc.slot, None, Fault.SEVERAL_COPIES))
    elif settings.multiple_active is MultipleActive.BLOCK:
        is_shared = (
            parent is not None and not parent.settings.clone and parent.settings.multiple_active is MultipleActive.BLOCK
        )
        for slot in parent.children if parent and is_shared else [rsc.slot]:
            tallies.resources[slot.index].block()


def _note_failure(tallies: Tallies, record: Record, effect: Effect) -> None:
    rsc, node, entry = record
    if not (entry.rc in DEGRADED_RCS and entry in tallies.old_entries):
        tallies.failures.append(record)
    rsc.failure_ignored |= effect.is_ignored
    if effect.blocks:
        rsc.block()
    for reason, covers_clone, covers_all_nodes in effect.bans:
        is_shared = covers_clone and not (reason is Fault.MUST_STOP and rsc.slot.top.parent is not None)
        tallies.bans.append((rsc.error_scope if is_shared else rsc.slot, None if covers_all_nodes else node, reason))
    if entry.status == OP_STATUS_NOT_CONNECTED and node.connection is not None and node.connection.settings.managed:
        node.connection.lost_on += (node,)


def _handle_absence(tallies: Tallies, rsc: ResourceTally, node: NodeTally, *, has_failed: bool) -> None:
    """Wait for an offline or joining node on which a managed resource is active, or else have it fenced."""
    cluster, name = tallies.cluster, rsc.slot.id
    is_awaited = RETURN_AWAITED_ATTRIBUTE in node.marks and not _must_stop_at_target(tallies, rsc, node)
    is_held = node.may_hold and not cluster.fencing_enabled and not is_awaited
    if node.online and cluster.policy.joining_node:
        rsc.block(is_serving=not has_failed)
    elif node.online or node.maintenance:
        return
    elif is_guest_being_probed(tallies, node) or is_awaited or is_held or _is_in_unmanaged_guest(tallies, node):
        rsc.block()
        if is_held:
            tallies.reader.warn("held", say("warnings.held", resource=name, node=node.name), name)
    elif is_guest_migrating(tallies, node):
        rsc.block(is_serving=not has_failed)
        tallies.reader.request_recheck(cluster.now + _MIGRATING_GUEST_RECHECK_S)
    elif node.container is not None:
        rsc.lost_on += (node,)
        demand_fencing(node, say("reasons.active", resource=name))
    elif cluster.fencing_enabled and not node.unclean:
        may_reconnect = node.connection is not None and not node.connection.failed
        reason = say("reasons.active-revocable" if may_reconnect else "reasons.active", resource=name)
        demand_fencing(node, reason, is_revocable=may_reconnect)


def _must_stop_at_target(tallies: Tallies, rsc: ResourceTally, source: NodeTally) -> bool:
    """Return whether the resource may have migrated into this partition, which must stop everything."""
    if tallies.cluster.has_quorum or tallies.cluster.quorum_policy in (QuorumPolicy.IGNORE, QuorumPolicy.FREEZE):
        return False
    entries = (entry for node, history in rsc.histories if node is source for entry in history.entries)
    targets = (find_target(tallies, entry) for entry in entries)
    return any(target is not None and target.online for target in targets)


def _is_in_unmanaged_guest(tallies: Tallies, node: NodeTally) -> bool:
    container = node.container
    if container is None or container.settings.managed or not tallies.cluster.policy.unmanaged_guest:
        return False
    return any(not host.unclean for host in container.running_on)


def _add_failure(tallies: Tallies, rsc: ResourceTally, node: NodeTally, response: OnFail, is_active: bool) -> None:
    """Add the failure, and any hold, limit or demand for fencing, on which the histories after it depend."""
    if response in (OnFail.FENCE, OnFail.RESTART_CONTAINER) and _is_in_unmanaged_guest(tallies, node):
        response = OnFail.BLOCK
    rsc.failures += (Failure(node, response, is_active),)
    node.responses |= {response}
    if response is OnFail.BLOCK:
        rsc.block()
    elif response is OnFail.STOP:
        rsc.limit = Role.STOPPED, "on-fail=stop"
    elif response is OnFail.FENCE:
        demand_fencing(node, say("reasons.resource-failed", resource=rsc.slot.id))
    elif response is OnFail.RESET_REMOTE:
        if rsc.settings.remote_reconnect_ms:
            rsc.limit = Role.STOPPED, "reconnect_interval"
        if rsc.remote and tallies.cluster.fencing_enabled and not (rsc.remote.remote_was_fenced or rsc.container):
            demand_fencing(rsc.remote, say("reasons.remote-lost"))
