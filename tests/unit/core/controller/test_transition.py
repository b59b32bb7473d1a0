"""Tests for how the controller executes a transition graph, what it waits for, and what aborts it."""

from __future__ import annotations

import pytest

from quorate.model import entries

from .rig import (
    ControllerRig,
    change,
    cib_with,
    event,
    operation,
    pseudo,
    synapse,
)


def test_actions_wait_for_their_inputs() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(
        synapse(operation(1, "stop", "a", "n2")),
        synapse(pseudo(2), 1),
        synapse(operation(3, "start", "a", "n1"), 2),
        synapse(operation(4, "monitor", "a", "n1", 10_000), 3),
    )
    first = rig.requests()
    assert [(request.operation, request.node) for request in first] == [("stop", "n2")]
    assert rig.controller.state_name == "S_TRANSITION_ENGINE"
    rig.result(first[0].key)
    assert [request.operation for request in rig.requests()] == ["stop", "start"]
    rig.result(rig.requests()[-1].key)
    rig.result(rig.requests()[-1].key)
    assert rig.requests()[-1].interval_ms == 10_000
    assert rig.controller.is_idle
    assert rig.runs() == [1]  # results that the graph expected abort nothing


def test_transition_keys_have_pacemakers_format() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(operation(5, "monitor", "a", "n2", CRM_meta_op_target_rc="7")))
    key = rig.requests()[0].key
    number, transition, target, uuid = key.split(":")
    assert (number, transition, target) == ("5", "1", "7")
    assert [len(part) for part in uuid.split("-")] == [8, 4, 4, 4, 12]
    assert rig.requests()[0].target_rc == 7


def test_parameters_and_meta_are_kept_apart() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(operation(1, "start", "a", "n1", ip="10.0.0.1", CRM_meta_timeout="5000")))
    request = rig.requests()[0]
    assert request.parameters == {"ip": "10.0.0.1"}
    assert request.timeout_ms == 5000
    assert request.meta["on_node"] == "n1"


def test_no_more_actions_run_at_once_than_the_batch_limit() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(*(synapse(operation(n, "start", f"r{n}", "n1")) for n in range(1, 6)), batch_limit=2)
    assert len(rig.requests()) == 2
    rig.result(rig.requests()[0].key)
    assert len(rig.requests()) == 3


@pytest.mark.parametrize(
    ("options", "limit"), [({}, 64), ({"node-action-limit": "2"}, 2), ({"node-action-limit": "999"}, 64)]
)
def test_a_node_is_given_no_more_than_it_runs_at_once(options: dict[str, str], limit: int) -> None:
    """An action that waits in the executor's queue would be mistaken for an unanswered one."""
    rig = ControllerRig(cib_with(options))
    rig.all_online()
    starts = [synapse(operation(n, "start", f"r{n}", "n1")) for n in range(1, 71)]
    stops = [synapse(operation(n, "stop", f"r{n}", "n1")) for n in range(71, 141)]
    rig.schedule(*starts, *stops, synapse(operation(141, "start", "other", "n2")))

    def asked() -> tuple[int, ...]:
        places = [(request.node, request.operation) for request in rig.requests()]
        return tuple(places.count(place) for place in (("n1", "start"), ("n1", "stop"), ("n2", "start")))

    assert asked() == (limit, 0, 1)
    rig.result(rig.requests()[0].key)
    assert asked() == (limit + 1, 0, 1)


def test_nothing_waits_for_a_monitor_that_begins_later() -> None:
    """With `interval-origin`, its first run may be a day away."""
    rig = ControllerRig()
    rig.all_online()
    daily = synapse(operation(1, "monitor", "a", "n1", 86_400_000, CRM_meta_start_delay="40000000"))
    rig.schedule(daily, synapse(operation(2, "start", "b", "n1"), 1))
    assert [request.resource for request in rig.requests()] == ["a", "b"]
    rig.result(rig.requests()[1].key)
    assert rig.controller.is_idle
    rig.foreign(change())
    rig.schedule(daily)  # the next graph has it again, but it is in flight
    assert len(rig.requests()) == 2 and rig.controller.is_idle


def test_migration_limit_counts_by_node() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(
        synapse(operation(1, "migrate_to", "a", "n1")),
        synapse(operation(2, "migrate_to", "b", "n1")),
        synapse(operation(3, "migrate_to", "c", "n2")),
        migration_limit=1,
    )
    assert [request.resource for request in rig.requests()] == ["a", "c"]


def test_an_unexpected_probe_result_is_not_awaited_and_causes_rescheduling() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(
        synapse(operation(1, "monitor", "a", "n1", CRM_meta_op_target_rc="7")),
        synapse(operation(2, "start", "a", "n2"), 1),
    )
    rig.result(rig.requests()[0].key, rc=0)
    assert len(rig.requests()) == 1
    assert rig.runs() == [1, 2]


def test_a_failure_lets_actions_in_flight_finish_before_rescheduling() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(
        synapse(operation(1, "start", "a", "n1")),
        synapse(operation(2, "start", "b", "n2")),
        synapse(operation(3, "start", "c", "n2"), 2),
    )
    first, second = rig.requests()
    rig.result(first.key, rc=1)
    assert rig.runs() == [1]
    assert "action-failed" in rig.codes()
    rig.result(second.key)
    assert len(rig.requests()) == 2  # c is no longer started
    assert rig.runs() == [1, 2]


def test_after_a_failure_actions_of_higher_priority_still_start() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(
        synapse(operation(1, "start", "a", "n1")),
        synapse(operation(2, "start", "b", "n1")),
        synapse(operation(3, "notify", "b", "n1"), 2, priority=1_000_000),
    )
    first, second = rig.requests()
    rig.result(first.key, rc=1)
    rig.result(second.key)
    assert rig.requests()[-1].operation == "notify"


@pytest.mark.parametrize(("interval_ms", "runs"), [(0, [1, 2]), (10_000, [1])])
def test_a_new_role_without_a_monitor_causes_rescheduling(interval_ms: int, runs: list[int]) -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(
        synapse(operation(1, "demote", "a", "n1")),
        synapse(operation(2, "promote", "a", "n1"), 1),
        synapse(operation(3, "monitor" if interval_ms else "notify", "a", "n1", interval_ms), 2),
    )
    for _ in range(3):
        rig.result(rig.requests()[-1].key)
    assert rig.runs() == runs


def test_a_change_of_configuration_aborts() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(operation(1, "start", "a", "n1")), synapse(operation(2, "start", "b", "n1"), 1))
    rig.foreign(change())
    assert rig.runs() == [1]
    rig.result(rig.requests()[0].key)
    assert len(rig.requests()) == 1
    assert rig.runs() == [1, 2]


def test_a_monitor_that_fails_later_is_acted_on() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(operation(1, "monitor", "a", "n1", 10_000)))
    key = rig.requests()[0].key
    rig.result(key)
    assert rig.controller.is_idle
    rig.result(key, rc=7)
    assert rig.runs() == [1, 2]


def test_degraded_counts_as_expected() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(operation(1, "monitor", "a", "n1", 10_000)))
    rig.result(rig.requests()[0].key, rc=190)
    assert rig.controller.is_idle


def test_cancel_and_history_and_shutdown() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(
        synapse(operation(1, "cancel", "a", "n1", CRM_meta_operation="monitor", CRM_meta_interval="10000")),
        synapse(operation(2, "delete", "old", "n1"), 1),
        synapse(event(3, "clear_failcount", "n1", "a"), 2),
        synapse(event(4, "do_shutdown", "n3"), 3),
    )
    kinds = [type(entry) for entry in rig.logged]
    assert kinds == [entries.ActionCancel, entries.HistoryCleared, entries.HistoryCleared, entries.ShutdownDone]
    cancel, deleted, cleared, left = rig.logged
    assert isinstance(cancel, entries.ActionCancel) and cancel.interval_ms == 10_000 and cancel.operation == "monitor"
    assert isinstance(deleted, entries.HistoryCleared) and deleted.history and not deleted.failcounts
    assert isinstance(cleared, entries.HistoryCleared) and cleared.failcounts and not cleared.history
    assert isinstance(left, entries.ShutdownDone) and left.node == "n3"
    assert rig.state.nodes["n3"].leaving
    assert rig.controller.is_idle


def test_a_node_may_shut_down_only_when_its_probe_results_are_known() -> None:
    """A manager that has just started does not know what is running, so leaving now would abandon services."""
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(
        synapse(operation(1, "monitor", "a", "n3", CRM_meta_op_target_rc="7")), synapse(event(2, "do_shutdown", "n3"))
    )
    assert not any(isinstance(entry, entries.ShutdownDone) for entry in rig.logged)
    rig.result(rig.requests()[0].key, rc=0)  # the resource is running there
    assert not any(isinstance(entry, entries.ShutdownDone) for entry in rig.logged)
    assert rig.runs() == [1, 2]
    rig.schedule(synapse(operation(1, "stop", "a", "n3")), synapse(event(2, "do_shutdown", "n3"), 1))
    rig.result(rig.requests()[-1].key)
    assert isinstance(rig.logged[-1], entries.ShutdownDone)


def test_a_request_for_an_offline_node_is_held() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule()
    rig.presence(n2="joining")
    rig.situation()
    rig.schedule(synapse(operation(1, "start", "a", "n2")), synapse(operation(2, "start", "b", "n1")))
    assert [request.node for request in rig.requests()] == ["n1"]
    assert not rig.controller.is_idle
