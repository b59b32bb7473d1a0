# Derived from Pacemaker (unpack.c, native.c): record_verdict.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Adds the events of a history and its verdict to the tallies, where the histories after it see them.

Source: docs/dev/scheduler/state.md, "Failures", "Responses" and "Absent nodes".
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Sequence

from quorate.model.cib.holdings import RETURN_AWAITED_ATTRIBUTE
from quorate.model.return_codes import OP_STATUS_NOT_CONNECTED
from quorate.model.sentences import say

from ..cluster import Entry, Fault, OnFail, QuorumPolicy, Role
from .entries import ANSWERED_STATUSES, DEGRADED_RCS, Result, is_in_flight
from .findings import Migration
from .histories import is_self_healing
from .measures import MEASURES, Measure
from .migrations import find_peer, find_target
from .nodes import demand_fencing, is_fenceable, is_guest_being_probed, is_guest_migrating
from .tallies import NO_LIMIT, Failure, NodeTally, Record, ResourceTally, Tallies, Unfinished
from .verdicts import UNCHANGED, Event, Verdict

_MIGRATION_RECHECK_S = 2
_CLUSTER_WIDE_FAULTS = (Fault.CONFIGURATION_ERROR, Fault.MUST_STOP)
_LIMIT_REASONS = {OnFail.STOP: "on-fail=stop", OnFail.RESET_REMOTE: "reconnect_interval"}


class _Guard(enum.Enum):
    """What keeps a copy that is out of reach from running beside a new one."""

    SERVE = enum.auto()  # The node is about to answer, so dependents may rely on the copy meanwhile.
    WAIT = enum.auto()  # The copy is blocked until the node answers.
    ASK = enum.auto()  # It is blocked until an administrator brings the node back, or confirms that it is off.
    RESTART_GUEST = enum.auto()
    RECONNECT_OR_FENCE = enum.auto()
    FENCE = enum.auto()


def record_events(
    tallies: Tallies, rsc: ResourceTally, node: NodeTally, events: Sequence[Event], old_entries: Collection[Entry]
) -> None:
    """Add what single events leave behind, whatever the verdict is."""
    for event in events:
        entry = event.entry
        if event.result is Result.PENDING:
            _record_pending(tallies, Record(rsc, node, entry), shows_role=event.effect is not UNCHANGED)
        elif event.result > Result.SUCCESS or entry.rc in DEGRADED_RCS:
            if entry.rc not in DEGRADED_RCS or entry not in old_entries:
                tallies.failures.append(Record(rsc, node, entry))
            _record_failure(tallies, rsc, node, event)
        if event.migration is not None:
            _record_migration(tallies, Record(rsc, node, entry), event.migration)


def record_verdict(tallies: Tallies, rsc: ResourceTally, node: NodeTally, verdict: Verdict) -> None:
    """Add what a history says as a whole.

    A copy that the cluster cannot reach never just counts as stopped: it stays where it is, or its node is fenced.
    """
    is_active, is_sound = verdict.role > Role.STOPPED, not verdict.response
    if verdict.role:
        rsc.known_on.append(node)
    if is_active:
        if rsc.settings.managed and (node.pending or not node.online):
            _secure_copy(tallies, rsc, node, is_sound)
        _add_copy(tallies, rsc, node, verdict.role, is_sound)
    response = OnFail.IGNORE if is_sound or node.unclean else verdict.response
    if response:
        _take_measures(tallies, rsc, Failure(node, MEASURES[response], is_active))
    if verdict.role_limit is not None:
        rsc.limit = (verdict.role_limit, _LIMIT_REASONS.get(response, "failure")) if verdict.role_limit else NO_LIMIT


def _record_pending(tallies: Tallies, record: Record, shows_role: bool) -> None:
    rsc, node, entry = record
    rsc.unfinished += (Unfinished(node, entry, begins_run=shows_role and entry.task in ("start", "migrate_from")),)
    if not entry.is_probe:
        tallies.take_seat(rsc, node)
    if shows_role and entry.task == "stop":
        rsc.override(migratable=False)
    if is_in_flight(entry):
        tallies.in_flight.append(record)
    if target := find_target(tallies, entry):
        tallies.departures.append((record, target))


def _record_failure(tallies: Tallies, rsc: ResourceTally, node: NodeTally, event: Event) -> None:
    entry, connection = event.entry, node.connection
    rsc.failure_ignored |= event.is_ignored
    for fault in event.faults:
        is_own = (fault is Fault.FAILED_STOP and event.response) or (fault is Fault.MUST_STOP and rsc.is_bundled)
        scope = rsc.slot if is_own else rsc.error_scope
        tallies.bans.append((scope, None if fault in _CLUSTER_WIDE_FAULTS else node, fault))
    if entry.status == OP_STATUS_NOT_CONNECTED and connection is not None and connection.settings.managed:
        connection.lost_on += (node,)
    cannot_stop = entry.task == "stop" and event.result is Result.HARD and entry.status in ANSWERED_STATUSES
    if cannot_stop and not (is_fenceable(tallies, node) or is_self_healing(tallies, rsc)):
        _block(tallies, rsc, node)


def _record_migration(tallies: Tallies, record: Record, migration: Migration) -> None:
    rsc, node, entry = record
    peer = find_peer(tallies, entry)
    if entry.task == "migrate_from":
        if peer is not None and migration.source.may_have_copy:
            _add_copy(tallies, rsc, peer, Role.UNKNOWN, is_sound=True)
        return
    rsc.migrations += ((node, peer, migration),)
    if migration.is_stranded:
        rsc.lost_on += (node,)
        rsc.override(migratable=False)
    if peer is not None and not migration.is_resolved:
        tallies.departures.append((record, peer))
        if migration.target.may_have_copy:
            role = Role.STARTED if migration.can_go_on else Role.UNKNOWN
            _add_copy(tallies, rsc, peer, role, is_sound=migration.can_go_on or not migration.has_left)


def _add_copy(tallies: Tallies, rsc: ResourceTally, node: NodeTally, role: Role, is_sound: bool) -> None:
    """Count the primitive as active on the node. A migration may have done that before the node's own history."""
    rsc.role = max(rsc.role, role)
    if node not in rsc.running_on:
        rsc.running_on.append(node)
        node.running.append(rsc)
        tallies.take_seat(rsc, node)
        if is_sound:
            node.sound_copies[rsc] = role
    if node.maintenance:
        rsc.override(managed=False, maintenance=True)


def _take_measures(tallies: Tallies, rsc: ResourceTally, failure: Failure) -> None:
    """Add an open failure, and take those of its measures that later histories must see. `tallies` derives the rest."""
    node, measures, _ = failure
    if Measure.FENCING in measures and _is_protected(tallies, node):
        measures = Measure.BLOCK
    rsc.failures += (failure._replace(measures=measures),)
    node.standby_onfail |= Measure.STANDBY in measures
    if Measure.BLOCK in measures:
        _block(tallies, rsc, node)
    if Measure.FENCING in measures:
        demand_fencing(node, say("reasons.resource-failed", resource=rsc.slot.id))
    if Measure.REMOTE_FENCING in measures and (remote := rsc.remote) is not None:
        if (
            tallies.cluster.fencing_enabled
            and rsc.settings.managed
            and not (remote.container or remote.remote_was_fenced)
        ):
            demand_fencing(remote, say("reasons.remote-lost"))


def _block(tallies: Tallies, rsc: ResourceTally, node: NodeTally) -> None:
    rsc.block()
    tallies.take_seat(rsc, node)


def _secure_copy(tallies: Tallies, rsc: ResourceTally, node: NodeTally, is_sound: bool) -> None:
    """Keep a copy on an offline or joining node from getting a rival."""
    match _choose_guard(tallies, rsc, node):
        case _Guard.SERVE:
            rsc.block(is_serving=is_sound)
            if node.is_guest_interrupted:
                tallies.reader.request_recheck(tallies.cluster.now + _MIGRATION_RECHECK_S)
        case _Guard.WAIT:
            rsc.block()
        case _Guard.ASK:
            rsc.block()
            tallies.reader.warn("held", say("warnings.held", resource=rsc.slot.id, node=node.name), rsc.slot.id)
        case _Guard.RESTART_GUEST:
            rsc.lost_on += (node,)
            demand_fencing(node, say("reasons.active", resource=rsc.slot.id))
        case _Guard.FENCE:
            demand_fencing(node, say("reasons.active", resource=rsc.slot.id))
        case _Guard.RECONNECT_OR_FENCE:
            demand_fencing(node, say("reasons.active-revocable", resource=rsc.slot.id), is_revocable=True)
        case None:
            pass


def _choose_guard(tallies: Tallies, rsc: ResourceTally, node: NodeTally) -> _Guard | None:
    """Return the first guard that applies. A node in maintenance needs none, nor one that is doomed or counts as off."""
    cluster, connection = tallies.cluster, node.connection
    if node.online:
        return _Guard.SERVE if cluster.policy.joining_node else None
    if node.maintenance:
        return None
    is_probed, may_fence = is_guest_being_probed(tallies, node), cluster.fencing_enabled and not node.unclean
    guards = (
        (_Guard.SERVE, is_guest_migrating(tallies, node) and not is_probed),
        (_Guard.WAIT, is_probed or _is_protected(tallies, node) or _is_awaited(tallies, rsc, node)),
        (_Guard.ASK, node.may_hold and not cluster.fencing_enabled),
        (_Guard.RESTART_GUEST, node.container is not None),
        (_Guard.RECONNECT_OR_FENCE, may_fence and connection is not None and not connection.failed),
        (_Guard.FENCE, may_fence),
    )
    return next((guard for guard, applies in guards if applies), None)


def _is_protected(tallies: Tallies, node: NodeTally) -> bool:
    """Return whether this is a guest whose container runs, and must not be restarted because it is unmanaged."""
    container = node.container
    if container is None or container.settings.managed or not tallies.cluster.policy.unmanaged_guest:
        return False
    return any(not host.unclean for host in container.running_on)


def _is_awaited(tallies: Tallies, rsc: ResourceTally, node: NodeTally) -> bool:
    """Return whether the resource waits for the node's return. It cannot if it may have migrated to where it must stop."""
    cluster = tallies.cluster
    may_run = cluster.has_quorum or cluster.quorum_policy in (QuorumPolicy.IGNORE, QuorumPolicy.FREEZE)
    entries = (entry for host, history in rsc.histories if host is node for entry in history.entries)
    targets = filter(None, (find_target(tallies, entry) for entry in entries))
    return RETURN_AWAITED_ATTRIBUTE in node.marks and (may_run or not any(target.online for target in targets))
