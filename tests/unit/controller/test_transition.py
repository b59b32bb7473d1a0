"""The controller: how it carries a graph out, what it awaits, and what aborts it."""

from __future__ import annotations

import pytest

from quorate.model import entries

from .bench import (
    Bench,
    change,
    cib_with,
    event,
    operation,
    pseudo,
    synapse,
)


def test_actions_wait_for_their_inputs() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(
        synapse(operation(1, "stop", "a", "n2")),
        synapse(pseudo(2), 1),
        synapse(operation(3, "start", "a", "n1"), 2),
        synapse(operation(4, "monitor", "a", "n1", 10_000), 3),
    )
    first = bench.requests()
    assert [(request.operation, request.node) for request in first] == [("stop", "n2")]
    assert bench.controller.state_name == "S_TRANSITION_ENGINE"
    bench.result(first[0].key)
    assert [request.operation for request in bench.requests()] == ["stop", "start"]
    bench.result(bench.requests()[-1].key)
    bench.result(bench.requests()[-1].key)
    assert bench.requests()[-1].interval_ms == 10_000
    assert bench.controller.is_idle
    assert bench.runs() == [1]  # own results that the graph expected abort nothing


def test_transition_keys_are_pacemakers() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(5, "monitor", "a", "n2", CRM_meta_op_target_rc="7")))
    key = bench.requests()[0].key
    number, transition, target, uuid = key.split(":")
    assert (number, transition, target) == ("5", "1", "7")
    assert [len(part) for part in uuid.split("-")] == [8, 4, 4, 4, 12]
    assert bench.requests()[0].target_rc == 7


def test_parameters_and_meta_are_kept_apart() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(1, "start", "a", "n1", ip="10.0.0.1", CRM_meta_timeout="5000")))
    request = bench.requests()[0]
    assert request.parameters == {"ip": "10.0.0.1"}
    assert request.timeout_ms == 5000
    assert request.meta["on_node"] == "n1"


def test_batch_limit() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(*(synapse(operation(n, "start", f"r{n}", "n1")) for n in range(1, 6)), batch_limit=2)
    assert len(bench.requests()) == 2
    bench.result(bench.requests()[0].key)
    assert len(bench.requests()) == 3


@pytest.mark.parametrize(("options", "limit"), [({}, 64), ({"node-action-limit": "2"}, 2), ({"node-action-limit": "999"}, 64)])
def test_a_node_is_given_no_more_than_it_runs_at_once(options: dict[str, str], limit: int) -> None:
    """What waits in the executor's queue would be taken for an action without an answer."""
    bench = Bench(cib_with(options))
    bench.all_online()
    starts = [synapse(operation(n, "start", f"r{n}", "n1")) for n in range(1, 71)]
    stops = [synapse(operation(n, "stop", f"r{n}", "n1")) for n in range(71, 141)]
    bench.schedule(*starts, *stops, synapse(operation(141, "start", "other", "n2")))

    def asked() -> tuple[int, ...]:
        places = [(request.node, request.operation) for request in bench.requests()]
        return tuple(places.count(place) for place in (("n1", "start"), ("n1", "stop"), ("n2", "start")))

    assert asked() == (limit, limit, 1)
    bench.result(bench.requests()[0].key)
    assert asked() == (limit + 1, limit, 1)


def test_nothing_waits_for_a_monitor_that_begins_later() -> None:
    """With interval-origin its first run may be a day away."""
    bench = Bench()
    bench.all_online()
    daily = synapse(operation(1, "monitor", "a", "n1", 86_400_000, CRM_meta_start_delay="40000000"))
    bench.schedule(daily, synapse(operation(2, "start", "b", "n1"), 1))
    assert [request.resource for request in bench.requests()] == ["a", "b"]
    bench.result(bench.requests()[1].key)
    assert bench.controller.is_idle
    bench.foreign(change())
    bench.schedule(daily)  # the next graph has it again: it is under way
    assert len(bench.requests()) == 2 and bench.controller.is_idle


def test_migration_limit_counts_by_node() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(
        synapse(operation(1, "migrate_to", "a", "n1")),
        synapse(operation(2, "migrate_to", "b", "n1")),
        synapse(operation(3, "migrate_to", "c", "n2")),
        migration_limit=1,
    )
    assert [request.resource for request in bench.requests()] == ["a", "c"]


def test_an_unexpected_probe_is_awaited_by_nobody_and_computed_anew() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(
        synapse(operation(1, "monitor", "a", "n1", CRM_meta_op_target_rc="7")),
        synapse(operation(2, "start", "a", "n2"), 1),
    )
    bench.result(bench.requests()[0].key, rc=0)
    assert len(bench.requests()) == 1
    assert bench.runs() == [1, 2]


def test_a_failure_lets_what_is_under_way_end_before_computing_anew() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(
        synapse(operation(1, "start", "a", "n1")),
        synapse(operation(2, "start", "b", "n2")),
        synapse(operation(3, "start", "c", "n2"), 2),
    )
    first, second = bench.requests()
    bench.result(first.key, rc=1)
    assert bench.runs() == [1]
    assert "action-failed" in bench.codes()
    bench.result(second.key)
    assert len(bench.requests()) == 2  # c is not begun any more
    assert bench.runs() == [1, 2]


def test_after_a_failure_what_is_more_important_still_begins() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(
        synapse(operation(1, "start", "a", "n1")),
        synapse(operation(2, "start", "b", "n1")),
        synapse(operation(3, "notify", "b", "n1"), 2, priority=1_000_000),
    )
    first, second = bench.requests()
    bench.result(first.key, rc=1)
    bench.result(second.key)
    assert bench.requests()[-1].operation == "notify"


@pytest.mark.parametrize(("interval_ms", "runs"), [(0, [1, 2]), (10_000, [1])])
def test_a_new_role_without_a_monitor_is_looked_at_again(interval_ms: int, runs: list[int]) -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(
        synapse(operation(1, "demote", "a", "n1")),
        synapse(operation(2, "promote", "a", "n1"), 1),
        synapse(operation(3, "monitor" if interval_ms else "notify", "a", "n1", interval_ms), 2),
    )
    for _ in range(3):
        bench.result(bench.requests()[-1].key)
    assert bench.runs() == runs


def test_a_change_of_configuration_aborts() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(1, "start", "a", "n1")), synapse(operation(2, "start", "b", "n1"), 1))
    bench.foreign(change())
    assert bench.runs() == [1]
    bench.result(bench.requests()[0].key)
    assert len(bench.requests()) == 1
    assert bench.runs() == [1, 2]


def test_a_monitor_that_fails_later_is_acted_on() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(1, "monitor", "a", "n1", 10_000)))
    key = bench.requests()[0].key
    bench.result(key)
    assert bench.controller.is_idle
    bench.result(key, rc=7)
    assert bench.runs() == [1, 2]


def test_degraded_counts_as_expected() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(1, "monitor", "a", "n1", 10_000)))
    bench.result(bench.requests()[0].key, rc=190)
    assert bench.controller.is_idle


def test_cancel_and_history_and_shutdown() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(
        synapse(operation(1, "cancel", "a", "n1", CRM_meta_operation="monitor", CRM_meta_interval="10000")),
        synapse(operation(2, "delete", "old", "n1"), 1),
        synapse(event(3, "clear_failcount", "n1", "a"), 2),
        synapse(event(4, "do_shutdown", "n3"), 3),
    )
    kinds = [type(entry) for entry in bench.logged]
    assert kinds == [entries.ActionCancel, entries.HistoryCleared, entries.HistoryCleared, entries.ShutdownDone]
    cancel, deleted, cleared, left = bench.logged
    assert isinstance(cancel, entries.ActionCancel) and cancel.interval_ms == 10_000 and cancel.operation == "monitor"
    assert isinstance(deleted, entries.HistoryCleared) and deleted.history and not deleted.failcounts
    assert isinstance(cleared, entries.HistoryCleared) and cleared.failcounts and not cleared.history
    assert isinstance(left, entries.ShutdownDone) and left.node == "n3"
    assert bench.state.nodes["n3"].leaving
    assert bench.controller.is_idle


def test_a_node_is_let_go_only_when_its_probes_are_known() -> None:
    """A manager that has just begun knows nothing of what runs: leaving then would leave services behind."""
    bench = Bench()
    bench.all_online()
    bench.schedule(
        synapse(operation(1, "monitor", "a", "n3", CRM_meta_op_target_rc="7")), synapse(event(2, "do_shutdown", "n3"))
    )
    assert not any(isinstance(entry, entries.ShutdownDone) for entry in bench.logged)
    bench.result(bench.requests()[0].key, rc=0)  # it runs there
    assert not any(isinstance(entry, entries.ShutdownDone) for entry in bench.logged)
    assert bench.runs() == [1, 2]
    bench.schedule(synapse(operation(1, "stop", "a", "n3")), synapse(event(2, "do_shutdown", "n3"), 1))
    bench.result(bench.requests()[-1].key)
    assert isinstance(bench.logged[-1], entries.ShutdownDone)


def test_a_request_for_a_node_that_is_away_is_held() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule()
    bench.presence(n2="joining")
    bench.situation()
    bench.schedule(synapse(operation(1, "start", "a", "n2")), synapse(operation(2, "start", "b", "n1")))
    assert [request.node for request in bench.requests()] == ["n1"]
    assert not bench.controller.is_idle
