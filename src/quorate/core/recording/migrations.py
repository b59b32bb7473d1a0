"""Migrates the manager state that an earlier release recorded to the classes of this release.

Classes are identified by their tags (`tags`). A part is one of the manager's state machines. After changing a recorded
class, do the following:

| Change | What to do |
|---|---|
| rename or move a class or a method | nothing here: its tag stays |
| remove a class, an event or a method | move its tag from `tags` to `RETIRED` |
| add a part, or an attribute of a part or of the log's replica | nothing: it is taken from a new manager |
| add an attribute that depends on the recorded state, or to an object that a new manager does not have | add it to `ADDED` |
| add a field to a struct | give it a default |
| reorder fields; add or remove a timer | nothing |
| remove an attribute or a field | add it to `REMOVED` |
| rename an attribute or a field | add it to `RENAMED` |
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from quorate.core.manager import Manager

# The tags of classes, events and methods that no longer exist. A replay skips such an event. Such a value is left out of the list, set,
# dict, attribute or field that held it. A tuple that held it, or a struct that has no default for the field, is left out with it.
RETIRED: set[str] = {"had-quorum", "self-fence"}

# Attributes and fields that no longer exist, by the tag of their class. Their values are dropped.
REMOVED: dict[str, tuple[str, ...]] = {
    "arbiter-line": ("renewals_due", "renewals_until"),
    "arbitration-inputs": ("_effective_token", "_stop_at", "_stop_ms", "keepless_since", "unmoved"),
    "boot-facts": ("keepless_since", "quorum"),
    "fencer": ("_races",),
    "situation": ("unrivalled",),
}

# Attributes that an earlier release did not have, by the tag of their class. The function gets the restored object and its manager.
ADDED: dict[str, dict[str, Callable[[Any, Manager], object]]] = {}

# The former and the present name of attributes and fields, by the tag of their class. `part.name` moves an attribute into that part.
RENAMED: dict[str, dict[str, str]] = {
    "absence": {"_patience_set": "_deadtime_timer_at", "began": "started_at"},
    "activity": {"_doubtful": "_uncertain", "_holdings": "_held_resources"},
    "alerts": {"_has_begun": "_has_journal", "_told": "_last_reported", "_told_at": "_reported_at"},
    "arbitration": {
        "_alarmed": "_alerted", "_armed": "_is_grace_available", "_counted": "_last_result",
        "_given": "_initial_arbiters", "_lines": "_states", "_moved": "_reassigned_names",
        "_place": "_epoch_and_lineage", "_second": "_aliases", "_serves": "_is_active_member", "_wall": "_wall_clock",
    },
    "arbitration-inputs": {
        "_patience": "_effective_token", "_serving": "_last_owners", "_voters": "_last_man_standing",
        "returning": "engine_restarts",
    },
    "attributes": {"_on_way": "_in_flight"},
    "awaiting-metadata": {"_lacking": "_unavailable"},
    "backoff": {"_habits": "_attempts", "_tell": "_report"},
    "by-node-name": {"_spelt": "_spellings"},
    "controller": {
        "_ended": "_completed_keys", "_guard": "_timeouts", "_is_calm": "_is_batchable",
        "_moment_at": "_abort_deadline", "_pauses": "_backoff", "_returning": "_rejoin_wait",
        "_warned": "_last_warnings",
    },
    "departure": {"_judge": "_arbitration_inputs", "_memory": "_restart_facts"},
    "disk-writes": {"_doubted": "_overdue_key"},
    "executor": {
        "_afterwards": "_after_stop_all", "_counted": "_limited_runs", "_instances": "_queues",
        "_news": "_early_monitors", "_only_tells": "_tolerates_timeout", "_seen": "_seen_keys",
        "_withheld": "_awaiting_metadata",
    },
    "fence-execution": {"_listless": "_without_host_list", "_lists": "_host_lists"},
    "fencer": {
        "_asked": "_operator_requests", "_faults": "_links._faults", "_late": "_late_orders",
        "_liars": "_refuted_devices", "_number": "_request_count", "_wants": "_due", "_words": "_confirmations",
        "serving": "last_owners",
    },
    "firing": {"_pauses": "_backoff"},
    "last-owners": {
        "_counted": "_counters", "_heard": "_changed_resources", "_seen": "_cib_version", "_steps": "_snapshots",
    },
    "manager": {
        "_departure": "departure", "_losses": "losses", "_members": "members", "_memory": "restart_facts",
        "_no_view_at": "no_view._timer_at", "_requests": "requests", "_safety": "safety",
        "_turn_at": "option_dates._turn_at", "_viewless_since": "no_view._since", "_wire": "link_facts",
        "judge": "arbitration_inputs", "patience": "effective_token", "standstill": "waiting_for",
    },
    "news": {"_begun": "_run_times"},
    "own-links": {"_number": "_update_count", "_said_at": "_submitted_at"},
    "questions": {"_keep": "_store", "_tell": "_send"},
    "queue": {"_keep": "_store", "_make": "_make_dropped_event"},
    "replication": {"_heard_at": "_last_message_at", "_without": "_excluded_ids", "strangers": "foreign_members"},
    "requests": {"_beside": "_unversioned"},
    "restart-facts": {"_judge": "_arbitration_inputs", "_patience": "_effective_token"},
    "status-page": {"_moments": "_wall_times", "_standstill": "_waiting_for", "_wire": "_link_facts"},
    "switching": {"_returning": "_engine_restarts"},
    "takeovers": {"_downs": "_link_down_at", "stories": "timelines"},
    "transition": {"_points": "_ready_pseudo", "beside": "external"},
    "unversioned-state": {"_standstill": "_waiting_for", "_wire": "_link_facts"},
    "waiting-for": {"_returning": "_engine_restarts"},
}  # fmt: skip


def migrate_names(tag: str, state: Mapping[str, object]) -> dict[str, object]:
    """Return the recorded attributes or fields of a class under their present names, without the removed ones."""
    renamed, removed = RENAMED.get(tag, {}), REMOVED.get(tag, ())
    migrated = {renamed.get(name, name): value for name, value in state.items()}
    return {name: value for name, value in migrated.items() if name not in removed}
