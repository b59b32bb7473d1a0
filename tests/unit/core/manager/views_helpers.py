"""Finds the read-only views of the manager's parts, and checks that reading them leaves a manager unchanged."""

from __future__ import annotations

import functools
import inspect
import itertools
import sys
from collections.abc import Iterator, Sequence

from quorate.core.manager import Manager
from quorate.core.recording.checkpoint import take_checkpoint
from quorate.model.rule_versions import RULES


@functools.cache
def find_views() -> dict[str, type]:
    return {
        name: value
        for module_name, module in list(sys.modules.items())
        if module_name.startswith("quorate.core.")
        for name, value in vars(module).items()
        if name.endswith("View") and getattr(value, "_is_protocol", False)
    }


def list_members(view: type) -> dict[str, object]:
    return {name: member for name, member in vars(view).items() if not name.startswith("_")}


def find_parts(manager: Manager) -> dict[str, Sequence[object]]:
    """Return the objects behind each view."""
    inputs = manager.arbitration_inputs
    return {
        "ArbiterStateView": inputs.arbitration.states,
        "ArbitrationInputsView": [inputs],
        "ArbitrationView": [inputs.arbitration],
        "AttributesView": [manager.attributes],
        "ClusterView": [manager._cluster],
        "ControllerView": [manager.controller],
        "DepartureView": [manager.departure],
        "EffectiveTokenView": [manager.effective_token],
        "EngineRestartsView": [inputs.engine_restarts],
        "ExecutorView": [manager.executor],
        "FeederLinkView": [manager.feeder_link],
        "FencerView": [manager.fencer],
        "IncidentsView": [manager.incidents],
        "LinkReportsView": [manager.link_facts],
        "LoadTrackerView": [manager.fencer.load_tracker],
        "LossHistoryView": [manager.losses],
        "OwnPromiseView": [manager.own_promise],
        "PromiseRecordsView": [manager.promise_records],
        "RemoteConnectionsView": [manager.hosts],
        "ReplicaView": [manager.replication],
        "RestOfTokenView": [inputs.rest_of_token],
        "RollingUpdateView": [manager.updating],
        "CarrierView": [manager.fencer.carrier],
        "SettingsView": [manager.settings],
        "SilencesView": [manager.silences],
        "SplitBrainGuardView": [manager.safety],
        "VotequorumWaitView": [manager.votequorum_wait],
        "WaitsView": [manager.waiting_for],
        "WatchdogWaitsView": [manager.watchdog_waits],
    }


def _list_arguments(manager: Manager, now: int) -> dict[str, Sequence[object]]:
    """Return the values to try for each parameter of the views' methods."""
    state, arbitration = manager.state, manager.arbitration_inputs.arbitration
    nodes = tuple(manager.electorate.votes)
    return {
        **dict.fromkeys(("node", "name", "target"), nodes),
        **dict.fromkeys(("nodes", "names", "unproven_nodes"), [nodes[:1], nodes]),
        **dict.fromkeys(("is_complete", "is_fencing_enabled"), [False, True]),
        "action": ["reboot", "on"],
        "arbiter": [arbiter_state.arbiter for arbiter_state in arbitration.states],
        "expiries": [manager.watchdog_waits.expiries(manager.situation.rights, now)],
        "index": [0, manager.replication.applied_index],
        "leaving_arbiters": [None, frozenset(arbiter.name for arbiter in arbitration.arbiters)],
        "lineage": [None, state.position.lineage],
        "lost_node": arbitration.facts.lost_nodes,
        "node_id": [node_id for _, node_id, _ in manager.configuration.nodes],
        "now": [now],
        "request": ["unknown"],
        "resource": [primitive.get("id") for primitive in state.cib.root.iter("primitive")],
        "result": [fence.result for fence in state.fences.values() if fence.result is not None],
        "rights": [manager.situation.rights],
        "rules_version": [RULES],
        "set_type": ["instance_attributes"],
        "since": [0, now],
        "state": [state],
    }


def read_views(manager: Manager, now: int) -> set[tuple[str, str]]:
    """Read all views, and fail if that changes the manager's checkpoint. Return the members that could be read."""
    for draft in manager.incidents._record._drafts:
        draft.has_open_gap()  # The first query drops closed gaps from an index whose readers skip them anyway.
    checkpoint, blocked_cache = take_checkpoint(manager), manager.safety._blocked_cache
    arguments, parts, read_members = _list_arguments(manager, now), find_parts(manager), set()
    for view_name, view in find_views().items():
        for part, (name, member) in itertools.product(parts[view_name], list_members(view).items()):
            value = getattr(part, name)
            if isinstance(member, property):
                read_members.add((view_name, name))
                continue
            parameters = list(inspect.signature(member).parameters)[1:]
            for values in itertools.product(*(arguments[parameter] for parameter in parameters)):
                result = value(**dict(zip(parameters, values, strict=True)))
                if isinstance(result, Iterator):
                    list(result)
                read_members.add((view_name, name))
        manager.safety._blocked_cache = blocked_cache  # `banner` may fill this cache, which nothing else reads.
        assert take_checkpoint(manager) == checkpoint, f"{view_name} changes the manager"
    return read_members
