"""The controller: what is under way when a graph is made."""

from __future__ import annotations

import msgspec

from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import settle
from quorate.model.graph import Action

from .bench import (
    Bench,
    change,
    cib_with,
    operation,
    pseudo,
    result_of,
    synapse,
)

# ---- what is under way when a graph is made --------------------------------------------------------------------------


def slow_start() -> Bench:
    """`slow` is being started on n1, and something else has changed."""
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(1, "start", "slow", "n1")))
    bench.foreign(change())
    return bench


def test_a_slow_action_holds_up_nothing_else() -> None:
    bench = slow_start()
    assert bench.runs() == [1]  # most ends in a moment
    bench.wait(1_000)
    assert bench.runs() == [1, 2]
    bench.schedule(
        synapse(pseudo(1, "before")),
        synapse(bench.again(operation(2, "start", "slow", "n1")), 1),
        synapse(operation(3, "start", "follower", "n1"), 2),
        synapse(operation(4, "start", "other", "n2")),
    )
    assert [request.resource for request in bench.requests()] == ["slow", "other"]
    bench.result(bench.requests()[0].key)
    assert [request.resource for request in bench.requests()] == ["slow", "other", "follower"]
    bench.result(bench.requests()[1].key)
    bench.result(bench.requests()[2].key)
    assert bench.controller.is_idle and bench.runs() == [1, 2]


def test_a_new_plan_waits_for_what_is_looked_for_but_not_for_ever() -> None:
    """By a plan that does not know of it yet, the services that need it would be stopped."""
    bench = Bench()
    bench.all_online()
    probes = [operation(number, "monitor", name, "n1", CRM_meta_op_target_rc="7") for number, name in enumerate(("volumes", "other"), 1)]
    bench.schedule(*[synapse(probe) for probe in probes])
    volumes, other = bench.requests()
    bench.result(other.key, rc=0)
    bench.wait(1_000)
    assert bench.runs() == [1]
    bench.result(volumes.key, rc=0)
    assert bench.runs() == [1, 2]
    bench.schedule(synapse(probes[0]))
    bench.foreign(change())
    bench.wait(6_000)
    assert bench.runs() == [1, 2, 3]


def test_an_agent_that_only_fails_since_the_boot_is_asked_again_and_holds_nobody_up() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(1, "monitor", "late", "n1", CRM_meta_op_target_rc="7", CRM_meta_asked_again="true")))
    bench.foreign(change())
    bench.wait(1_000)
    assert bench.runs() == [1, 2]


def test_what_ends_while_the_scheduler_runs_is_known_to_its_graph() -> None:
    bench = slow_start()
    bench.wait(1_000)
    again = bench.again(operation(1, "start", "slow", "n1"))
    bench.result(bench.requests()[0].key)
    assert bench.runs() == [1, 2]
    bench.schedule(synapse(again), synapse(operation(2, "start", "follower", "n1"), 1))
    assert [request.resource for request in bench.requests()] == ["slow", "follower"]
    assert bench.runs() == [1, 2]


def test_a_graph_that_does_not_know_of_what_has_ended_begins_nothing() -> None:
    """The guest has moved from n1 to n3 while the scheduler ran. By its graph it would move from n1 to n2."""
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(1, "migrate_to", "vm", "n1", CRM_meta_migrate_source="n1", CRM_meta_migrate_target="n3")))
    bench.foreign(change())
    bench.wait(1_000)
    assert bench.runs() == [1, 2]
    bench.result(bench.requests()[0].key)
    bench.schedule(synapse(operation(1, "migrate_to", "vm", "n1", CRM_meta_migrate_source="n1", CRM_meta_migrate_target="n2")))
    assert len(bench.requests()) == 1
    assert bench.runs() == [1, 2, 3]


def test_what_ends_while_the_scheduler_runs_and_is_not_in_its_graph() -> None:
    bench = slow_start()
    bench.wait(1_000)
    bench.result(bench.requests()[0].key)
    bench.schedule()
    assert bench.runs() == [1, 2, 3]


def test_a_failure_while_the_scheduler_runs_voids_its_graph() -> None:
    bench = slow_start()
    bench.wait(1_000)
    again = bench.again(operation(1, "start", "slow", "n1"))
    bench.result(bench.requests()[0].key, rc=1)
    bench.schedule(synapse(again), synapse(operation(2, "start", "follower", "n1"), 1))
    assert [request.resource for request in bench.requests()] == ["slow"]
    assert bench.runs() == [1, 2, 3]


def test_nothing_overtakes_what_the_graph_has_no_use_for() -> None:
    """A start that is not wanted any more: its stop is asked for when it has ended, by a graph that knows how."""
    bench = slow_start()
    bench.wait(1_000)
    graph = (synapse(operation(1, "stop", "slow", "n1")), synapse(operation(2, "start", "slow", "n2"), 1))
    bench.schedule(*graph, synapse(operation(3, "start", "other", "n1")))
    assert [(request.resource, request.operation) for request in bench.requests()] == [("slow", "start"), ("other", "start")]
    assert not bench.controller.is_idle
    bench.result(bench.requests()[0].key)
    bench.wait(1_000)
    assert bench.runs() == [1, 2, 3]
    bench.schedule(*graph)
    assert bench.requests()[-1].operation == "stop"


def test_what_was_under_way_on_a_node_that_is_off_is_awaited_by_nobody() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(1, "start", "a", "n3")))
    bench.presence(n3="lost")
    bench.situation()
    bench.schedule(synapse(operation(1, "start", "b", "n1")))
    bench.result(bench.requests()[-1].key)
    assert not bench.controller.is_idle  # it may run there still
    settle(bench.state, "n3", Presence.DOWN)  # as its confirmed fencing does, in the transition that asked for it
    bench.give(ev.TimerFired(name="any"))
    assert bench.controller.is_idle


def test_limits_count_what_was_under_way_before() -> None:
    bench = Bench(cib_with({"node-action-limit": "2"}))
    bench.all_online()
    bench.schedule(*(synapse(operation(n, "start", f"r{n}", "n1")) for n in (1, 2)))
    bench.presence(n3="lost")
    bench.situation()
    bench.schedule(synapse(bench.again(operation(1, "start", "r1", "n1"))), synapse(operation(3, "start", "r3", "n1")))
    assert len(bench.requests()) == 2
    bench.foreign(change())
    bench.wait(1_000)
    bench.schedule(synapse(operation(3, "start", "r3", "n2")), batch_limit=2)
    assert len(bench.requests()) == 2


def test_a_migration_to_another_node_is_another_one() -> None:
    def move(target: str) -> Action:
        return operation(1, "migrate_to", "a", "n1", CRM_meta_migrate_source="n1", CRM_meta_migrate_target=target)

    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(move("n2")))
    bench.foreign(change())
    bench.wait(1_000)
    bench.schedule(synapse(move("n3")), synapse(operation(2, "migrate_from", "a", "n3"), 1))
    bench.result(bench.requests()[0].key)
    assert len(bench.requests()) == 1
    assert bench.runs() == [1, 2, 3]


# ---- losses ----------------------------------------------------------------------------------------------------------


def test_a_remote_node_that_is_connected_while_the_scheduler_runs_is_looked_into() -> None:
    bench = Bench()
    bench.all_online()
    start = msgspec.structs.replace(operation(1, "start", "far", "n1"), resource_provider="pacemaker", resource_type="remote")
    bench.schedule(synapse(start))
    bench.presence(n3="lost")
    bench.situation()
    assert bench.runs() == [1, 2]
    start = bench.again(start)
    bench.foreign(msgspec.structs.replace(result_of(bench.requests()[0]), output="boot-far"))
    bench.schedule(synapse(start))
    assert bench.runs() == [1, 2, 3]
