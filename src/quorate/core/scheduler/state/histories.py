# Derived from Pacemaker (unpack.c): _note_migration, _has_failed_already.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Judges one history: finds the effect of each entry, and notes what is in flight or migrating.

Source: docs/dev/scheduler/state.md, "Verdicts" and "Migrations".
"""

from __future__ import annotations

from ..cluster import Entry, Role
from ..cluster.healing import has_default_recovery
from .entries import History, Result, classify, is_in_flight, is_last_failure
from .fail_counts import count_name, drop_expired, is_failure_outdated
from .findings import Migration
from .migrations import MIGRATION_TASKS, find_peer, find_target, has_departure_record, read_migration
from .nodes import is_fenceable
from .tallies import NodeTally, Record, ResourceTally, Tallies, Unfinished
from .verdicts import (
    ACTIVE,
    NOTHING,
    Circumstances,
    Effect,
    Effects,
    Verdict,
    find_effect,
    find_failure_effect,
    find_role,
    fold,
)


def judge_history(tallies: Tallies, rsc: ResourceTally, node: NodeTally, history: History) -> Verdict:
    entries = drop_expired(tallies, rsc, node, history.entries) if rsc.settings.failure_timeout_ms else history.entries
    effects: list[tuple[Entry, Effect]] = []
    for entry in entries:
        result = classify(entry, rsc.settings.managed, rsc.slot.number >= 0 and rsc.slot.top.parent is not None)
        if result is Result.PENDING and _has_failed_already(entry, effects):
            continue
        if result >= Result.SOFT:
            effect = find_failure_effect(entry, result, _describe(tallies, rsc, node))
        else:
            effect = find_effect(entry, result)
        if result is Result.PENDING:
            effect = _note_pending(tallies, Record(rsc, node, entry), effects) or effect
        elif result and entry.task in MIGRATION_TASKS:
            result = Result.SUCCESS if effect.is_ignored else result
            record, is_news = Record(rsc, node, entry), result >= Result.SOFT or entry.task == "migrate_to"
            if is_news and (migration := read_migration(tallies, record, history, result)):
                effects.append((entry, _note_migration(tallies, record, migration)))
        if is_last_failure(entry) and is_failure_outdated(tallies, rsc, node, entry):
            tallies.cleanups.setdefault((rsc, node), "it failed with another definition")
        effects.append((entry, effect))
    return fold(effects, rsc.settings, lowest_role(rsc))


def lowest_role(rsc: ResourceTally) -> Role:
    return Role.UNPROMOTED if rsc.slot.top.settings.promotable else Role.STARTED


def _describe(tallies: Tallies, rsc: ResourceTally, node: NodeTally) -> Circumstances:
    is_free = rsc.settings.definition.id in tallies.data_free_ids
    has_failed_start = f"fail-count-{count_name(rsc)}#start_0" in node.settings.attributes
    can_heal = is_free and has_default_recovery(rsc.settings)
    is_retried = can_heal and has_failed_start and not node.settings.is_remote_or_guest
    return Circumstances(
        rsc.settings, node.settings, rsc.slot.removed, is_fenceable(tallies, node), is_free, can_heal, is_retried
    )


def _has_failed_already(pending: Entry, earlier: Effects) -> bool:
    """Return whether a failure that counts was recorded for the pending operation without replacing its entry."""
    return (
        not is_in_flight(pending)
        and pending.last_change is not None
        and any(
            other.key == pending.key
            and (other.last_change or 0) >= pending.last_change
            and classify(other) >= Result.SOFT
            for other, effect in earlier
            if not effect.is_ignored
        )
    )


def _note_pending(tallies: Tallies, record: Record, earlier: Effects) -> Effect | None:
    """Note an operation without a result. Return its effect if a migration changes that."""
    rsc, node, entry = record
    is_lone_arrival = entry.task == "migrate_from" and is_in_flight(entry) and not has_departure_record(tallies, entry)
    rsc.unfinished += (Unfinished(node, entry, begins_run=entry.task == "start" or is_lone_arrival),)
    if (target := find_target(tallies, entry)) is not None:
        tallies.departures.append((record, target))
    if not is_in_flight(entry):
        return None
    tallies.in_flight.append(record)
    role = find_role(earlier, Role.STARTED)
    if entry.task == "stop":
        if node in rsc.sources_to_stop and role is Role.STOPPED:
            return NOTHING  # The guest has left this node, and the stop only cleans up.
        rsc.override(migratable=False)
    return ACTIVE if is_lone_arrival or (entry.task == "migrate_to" and role is Role.UNKNOWN) else None


def _note_migration(tallies: Tallies, record: Record, migration: Migration) -> Effect:
    """Note what follows for the resource and for the other end. Return the effect on the entry's own node."""
    rsc, node, entry = record
    peer = find_peer(tallies, entry)
    far, role, is_sound = migration.source, Role.STOPPED, True  # A copy that is only possible gives no role.
    if entry.task == "migrate_to":
        rsc.migrations += ((node, peer, migration),)
        if migration.is_resolved:
            return Effect(Role.STOPPED) if migration.owes_stop else NOTHING
        if migration.is_stranded:
            rsc.lost_on += (node,)
            rsc.override(migratable=False)
        far, is_sound = migration.target, migration.can_go_on or not migration.has_left
        role = Role.STARTED if migration.can_go_on else role
        tallies.departures += [(record, peer)] if peer else []
    if peer and far.may_have_copy:
        if is_sound and peer not in rsc.running_on:
            tallies.sound_copies[rsc, peer] = role
        rsc.add_copy(peer, role)
    return Effect(Role.STARTED)
