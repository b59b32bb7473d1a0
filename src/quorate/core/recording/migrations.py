"""Migrates the manager state that an earlier release recorded to the classes of this release.

A recording holds the saved state of a manager (a node's main cluster process), so that its events can be replayed. In
it, each class is identified by a tag, a fixed name from the module `tags`. A part is one of the manager's state
machines. After changing a recorded class, do the following:

| Change | What to do |
|---|---|
| rename or move a class or a method | nothing here: its tag stays |
| remove a class, an event or a method | move its tag from `tags` to `RETIRED_TAGS` |
| add a part, or an attribute of a part or of the log's replica | nothing: it is taken from a new manager |
| add an attribute that depends on the recorded state, or to an object that a new manager does not have | add it to `ADDED_ATTRIBUTES` |
| add a field to a struct | give it a default |
| reorder fields; add or remove a timer | nothing |
| remove an attribute or a field | add it to `REMOVED_ATTRIBUTES` |
| rename a field of a struct | keep its encoded name with `msgspec.field(name=...)` |
| rename an attribute | add it to `RENAMED_ATTRIBUTES` |
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from quorate.core.manager import Manager

# The tags of classes, events and methods that no longer exist. A replay skips a retired event. A value of a retired
# class is left out of the list, set, dict, attribute or field that held it. If a tuple held it, or a struct field
# without a default, the whole tuple or struct is left out too.
RETIRED_TAGS: set[str] = {"had-quorum", "self-fence"}

# Attributes and fields that no longer exist, by the tag of their class. Their values are dropped.
REMOVED_ATTRIBUTES: dict[str, tuple[str, ...]] = {
    "arbiter-line": ("renewals_due", "renewals_until"),
    "arbitration-inputs": ("_effective_token", "_stop_at", "_stop_ms", "keepless_since", "unmoved"),
    "boot-facts": ("keepless_since", "quorum"),
    "fencer": ("_races",),
    "situation": ("unrivalled",),
}

# Attributes that an earlier release did not have, by the tag of their class. The function gets the restored object and its manager.
ADDED_ATTRIBUTES: dict[str, dict[str, Callable[[Any, Manager], object]]] = {}

# Renamed attributes and fields, by the tag of their class, as {former name: present name}. The former names only have
# to match old recordings. A present name of the form `part.name` moves the attribute into that part.
RENAMED_ATTRIBUTES: dict[str, dict[str, str]] = {
    "absence": {
        "_gained_at": "_fence_permitted_at", "_out": "_effects", "_patience_set": "_deadtime_timer_at",
        "began": "started_at",
    },
    "absent": {"_called": "_pending_calls", "_calls": "_last_call", "_pauses": "_backoff_ns"},
    "acknowledgements": {"_hurries": "_is_urgent", "_is_under_way": "_is_in_flight"},
    "action-timeouts": {"_at": "_timer_at", "_out": "_effects", "_watched": "_deadlines"},
    "activity": {"_doubtful": "_uncertain", "_holdings": "_held_resources", "_last_seen": "_last_requests"},
    "agreed-settings": {"_local": "_local_configuration", "_told": "_published_settings"},
    "alerts": {"_has_begun": "_has_journal", "_told": "_last_reported", "_told_at": "_reported_at"},
    "arbitration": {
        "_alarmed": "_alerted", "_armed": "_is_grace_available", "_counted": "_last_result",
        "_given": "_initial_arbiters", "_lines": "_states", "_moved": "_reassigned_names", "_out": "_effects",
        "_place": "_epoch_and_lineage", "_second": "_aliases", "_serves": "_is_active_member", "_wall": "_wall_clock",
        "coming": "incoming_votes",
    },
    "arbitration-inputs": {
        "_awaited": "_awaited_nodes", "_patience": "_effective_token", "_serving": "_last_owners",
        "_voters": "_last_man_standing", "returning": "engine_restarts",
    },
    "attributes": {"_on_way": "_in_flight"},
    "awaiting-metadata": {"_lacking": "_unavailable", "_out": "_effects"},
    "backoff": {"_habits": "_attempts", "_tell": "_report"},
    "by-node-name": {"_spelt": "_spellings"},
    "continuity": {"_by_nodes": "_has_node_quorum"},
    "controller": {
        "_active": "_is_dc", "_dirty": "_schedule_reason", "_ended": "_completed_keys",
        "_gathering_since": "_transition_delay_start", "_guard": "_timeouts", "_is_calm": "_is_batchable",
        "_moment_at": "_abort_deadline", "_outdated": "_is_run_outdated", "_pauses": "_backoff",
        "_returning": "_rejoin_wait", "_running": "_is_scheduler_running", "_stream": "_write_run_times",
        "_transitions": "_transition_count", "_warned": "_last_warnings",
    },
    "departure": {
        "_goes_by": "_leave_deadline", "_is_awaited": "_has_requested_leave", "_judge": "_arbitration_inputs",
        "_memory": "_restart_facts", "_out": "_outputs", "has_gone": "has_left", "is_wanted": "is_stop_requested",
    },
    "disk-writes": {"_doubted": "_overdue_key", "_since": "_started_at"},
    "doubts": {"_held": "_held_requests"},
    "effective-token": {"_until": "_longer_token_until"},
    "engine-restarts": {"latest": "latest_deadlines", "names": "spared_nodes"},
    "executor": {
        "_afterwards": "_after_stop_all", "_calls": "_last_call_id", "_counted": "_limited_runs",
        "_instances": "_queues", "_news": "_early_monitors", "_only_tells": "_tolerates_timeout",
        "_outdated": "_outdated_members", "_refused": "_refused_results", "_seen": "_seen_keys",
        "_unapplied": "_unapplied_results", "_withheld": "_awaiting_metadata", "active": "active_resources",
    },
    "feeder-link": {"_activity_seen": "_activity_cache_key"},
    "fence-execution": {"_leaves_ns": "_leave_view_ns", "_listless": "_without_host_list", "_lists": "_host_lists"},
    "fence-requests": {"_open": "_open_requests"},
    "fencer": {
        "_asked": "_operator_requests", "_configuration_at": "_configuration_changes", "_due": "_due_requests",
        "_faults": "_links._faults", "_given_up": "_expired_requests", "_late": "_late_orders",
        "_liars": "_refuted_devices", "_metadata_asked": "_metadata_requested", "_number": "_request_count",
        "_sent": "_submitted_requests", "_wants": "_due_requests", "_words": "_confirmations", "serving": "last_owners",
        "takeovers": "failover_reporter",
    },
    "firing": {"_out": "_effects", "_pauses": "_backoff", "pause_at": "pause_timer_at"},
    "hosts": {
        "_calls": "_last_call", "_logged": "_pending_results", "_new_call": "_allocate_call_id",
        "_number": "_id_counter", "_out": "_outputs", "_refused": "_refused_entries", "_wall": "_wall_clock",
    },
    "known-cluster": {"local": "local_time"},
    "last-man-standing": {"_away_since": "_offline_since"},
    "last-owners": {
        "_counted": "_counters", "_heard": "_changed_resources", "_seen": "_cib_version", "_steps": "_snapshots",
        "met": "seen_members", "parted": "lost_members", "shared": "shared_loads",
    },
    "link-facts": {"_out": "_outputs", "turns": "link_changes"},
    "logged": {"_open": "_open_requests"},
    "losses": {"_known": "_losses"},
    "manager": {
        "_departure": "departure", "_losses": "losses", "_members": "members", "_memory": "restart_facts",
        "_no_view_at": "no_view._timer_at", "_out": "_outputs", "_requests": "requests", "_safety": "safety",
        "_situation_seen": "_last_situation_inputs", "_told_quorate": "_reported_quorate",
        "_turn_at": "option_dates._next_change_at", "_viewless_since": "no_view._no_view_since", "_wire": "link_facts",
        "judge": "arbitration_inputs", "patience": "effective_token", "standstill": "waiting_for",
    },
    "manager-grace": {"_out": "_effects", "_since": "_grace_started_at"},
    "members": {"_seen": "_last_inputs"},
    "news": {"_begun": "_run_times", "_started": "_started_at"},
    "no-view": {"_out": "_outputs", "_since": "_no_view_since"},
    "open-requests": {"_open": "_requests"},
    "option-dates": {"_out": "_outputs", "_turn_at": "_next_change_at"},
    "outbox": {"_courier": "_envelopes", "_out": "_outputs", "room": "room_bytes"},
    "outputs": {"inner": "inner_queue"},
    "own-links": {
        "_doubt_ns": "_withdrawal_hold_ns", "_doubted_until": "_faulty_until", "_number": "_update_count",
        "_said_at": "_submitted_at",
    },
    "own-promise": {
        "_chosen": "_choice_cache", "_desired": "_desired_promise", "leaves_serving": "leaves_with_services",
    },
    "promise-records": {
        "_acknowledged": "_acknowledged_index", "_assumed_for": "_assumed_cache_key", "_leavers": "_leaving_members",
        "_stored": "_stored_indexes", "_written": "_saved_table",
    },
    "queries": {"_looks": "_deferred_status_requests"},
    "questions": {"_keep": "_store", "_tell": "_send"},
    "queue": {"_keep": "_store", "_make": "_make_dropped_event"},
    "rejoin-wait": {"_until": "_deadlines"},
    "replication": {
        "_check": "_digest_check", "_heard_at": "_last_message_at", "_running": "_running_keys",
        "_without": "_excluded_ids", "active": "active_resources", "agrees": "uses_agreed_settings",
        "counts": "voting_settings_by_node", "file": "file_settings", "outdated": "outdated_hellos",
        "proposal": "proposed_settings", "serves": "is_serving", "strangers": "foreign_members",
    },
    "requests": {
        "_beside": "_unversioned", "_doubts": "_liveness_checks", "_fencings": "_fence_requests",
        "_logged": "_logged_requests", "_metadata": "_metadata_waiters", "_open": "_open_requests",
    },
    "restart-facts": {
        "_activity_seen": "_last_activity_changes", "_is_due": "_is_save_scheduled", "_judge": "_arbitration_inputs",
        "_kept": "_saved_facts", "_out": "_outputs", "_patience": "_effective_token",
    },
    "safety": {"_refused": "_blocked_cache", "_seen": "_last_inputs"},
    "saving": {"_out": "_outputs", "_presences_seen": "_holders_checked_at", "marked": "saved_marks"},
    "search": {
        "_changes": "_switch_count", "_look_at": "_timer_at", "_said_at": "_requested_at",
        "_viewed_at": "_view_began_at", "_visits": "_is_visiting", "_waits": "_withholds_quorum",
        "between": "engine_change",
    },
    "settings-files": {
        "_before": "_last_agreed", "_edited": "_edited_file", "_told": "_announced_files", "passed": "obsolete_edit",
    },
    "settings-requests": {"_open": "_pending_changes"},
    "status-page": {"_moments": "_wall_times", "_standstill": "_waiting_for", "_wire": "_link_facts"},
    "steps": {"_last": "_last_step"},
    "switching": {
        "_returning": "_engine_restarts", "_trial": "_change", "_word": "_announced_engine",
        "away_until": "engine_change_until",
    },
    "taken-ticket-order": {"granted": "last_granted"},
    "takeovers": {"_downs": "_link_down_at", "stories": "timelines"},
    "ticket-orders": {"_said_in": "_repeated_epoch", "_taken": "_withdrawals"},
    "transition": {
        "_missing": "_missing_inputs", "_points": "_ready_pseudo", "beside": "external", "confirmed": "confirmed_count",
        "failed": "failed_count",
    },
    "unversioned-state": {
        "_entries": "_entry_count", "_seen": "_last_snapshot", "_standstill": "_waiting_for", "_wire": "_link_facts",
    },
    "updating": {"_seen": "_last_inputs", "_told": "_reported_step", "_written": "_last_write"},
    "waiting-for": {"_returning": "_engine_restarts", "_since": "_began_at", "_told": "_reported_waits"},
    "waits": {"_own": "_local_waits", "_told": "_announced_waits"},
    "wall-times": {"_known": "_cache"},
    "writes": {"_logged": "_logged_requests", "_open": "_open_requests"},
}  # fmt: skip


def migrate_names(tag: str, state: Mapping[str, object]) -> dict[str, object]:
    """Return the recorded attributes or fields of a class under their present names, without the removed ones."""
    renamed, removed = RENAMED_ATTRIBUTES.get(tag, {}), REMOVED_ATTRIBUTES.get(tag, ())
    migrated = {renamed.get(name, name): value for name, value in state.items()}
    return {name: value for name, value in migrated.items() if name not in removed}
