"""Tests for how the controller adopts the actions that are in flight when a new graph is computed."""

from __future__ import annotations

import msgspec

from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import mark_stopped
from quorate.model.graph import Action

from .rig import (
    ControllerRig,
    change,
    cib_with,
    operation,
    pseudo,
    result_of,
    synapse,
)


def slow_start() -> ControllerRig:
    """Return a rig in which `slow` is starting on n1 and something else has changed."""
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(operation(1, "start", "slow", "n1")))
    rig.foreign(change())
    return rig


def test_a_slow_action_blocks_nothing_else() -> None:
    rig = slow_start()
    assert rig.runs() == [1]  # most actions finish in a moment
    rig.wait(1_000)
    assert rig.runs() == [1, 2]
    rig.schedule(
        synapse(pseudo(1, "before")),
        synapse(rig.again(operation(2, "start", "slow", "n1")), 1),
        synapse(operation(3, "start", "follower", "n1"), 2),
        synapse(operation(4, "start", "other", "n2")),
    )
    assert [request.resource for request in rig.requests()] == ["slow", "other"]
    rig.result(rig.requests()[0].key)
    assert [request.resource for request in rig.requests()] == ["slow", "other", "follower"]
    rig.result(rig.requests()[1].key)
    rig.result(rig.requests()[2].key)
    assert rig.controller.is_idle and rig.runs() == [1, 2]


def test_a_new_plan_waits_for_what_is_looked_for_but_not_for_ever() -> None:
    """A plan that does not know the probe's result yet would stop the services that depend on the resource."""
    rig = ControllerRig()
    rig.all_online()
    probes = [
        operation(number, "monitor", name, "n1", CRM_meta_op_target_rc="7")
        for number, name in enumerate(("volumes", "other"), 1)
    ]
    rig.schedule(*[synapse(probe) for probe in probes])
    volumes, other = rig.requests()
    rig.result(other.key, rc=0)
    rig.wait(1_000)
    assert rig.runs() == [1]
    rig.result(volumes.key, rc=0)
    assert rig.runs() == [1, 2]
    rig.schedule(synapse(probes[0]))
    rig.foreign(change())
    rig.wait(6_000)
    assert rig.runs() == [1, 2, 3]


def test_an_agent_that_has_always_failed_since_boot_is_retried_and_blocks_nothing() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(operation(1, "monitor", "late", "n1", CRM_meta_op_target_rc="7", CRM_meta_asked_again="true")))
    rig.foreign(change())
    rig.wait(1_000)
    assert rig.runs() == [1, 2]


def test_an_action_that_finishes_during_a_scheduler_run_is_known_to_the_graph() -> None:
    rig = slow_start()
    rig.wait(1_000)
    again = rig.again(operation(1, "start", "slow", "n1"))
    rig.result(rig.requests()[0].key)
    assert rig.runs() == [1, 2]
    rig.schedule(synapse(again), synapse(operation(2, "start", "follower", "n1"), 1))
    assert [request.resource for request in rig.requests()] == ["slow", "follower"]
    assert rig.runs() == [1, 2]


def test_a_graph_that_missed_a_finished_action_starts_nothing() -> None:
    """The guest moved from n1 to n3 while the scheduler ran. The new graph would move it from n1 to n2."""
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(
        synapse(operation(1, "migrate_to", "vm", "n1", CRM_meta_migrate_source="n1", CRM_meta_migrate_target="n3"))
    )
    rig.foreign(change())
    rig.wait(1_000)
    assert rig.runs() == [1, 2]
    rig.result(rig.requests()[0].key)
    rig.schedule(
        synapse(operation(1, "migrate_to", "vm", "n1", CRM_meta_migrate_source="n1", CRM_meta_migrate_target="n2"))
    )
    assert len(rig.requests()) == 1
    assert rig.runs() == [1, 2, 3]


def test_an_action_that_finishes_during_a_scheduler_run_and_is_not_in_the_graph() -> None:
    rig = slow_start()
    rig.wait(1_000)
    rig.result(rig.requests()[0].key)
    rig.schedule()
    assert rig.runs() == [1, 2, 3]


def test_a_failure_while_the_scheduler_runs_voids_its_graph() -> None:
    rig = slow_start()
    rig.wait(1_000)
    again = rig.again(operation(1, "start", "slow", "n1"))
    rig.result(rig.requests()[0].key, rc=1)
    rig.schedule(synapse(again), synapse(operation(2, "start", "follower", "n1"), 1))
    assert [request.resource for request in rig.requests()] == ["slow"]
    assert rig.runs() == [1, 2, 3]


def test_nothing_overtakes_what_the_graph_has_no_use_for() -> None:
    """A start is no longer wanted. The stop is requested only after the start has finished, by a graph that knows its
    result.
    """
    rig = slow_start()
    rig.wait(1_000)
    graph = (synapse(operation(1, "stop", "slow", "n1")), synapse(operation(2, "start", "slow", "n2"), 1))
    rig.schedule(*graph, synapse(operation(3, "start", "other", "n1")))
    assert [(request.resource, request.operation) for request in rig.requests()] == [
        ("slow", "start"),
        ("other", "start"),
    ]
    assert not rig.controller.is_idle
    rig.result(rig.requests()[0].key)
    rig.wait(1_000)
    assert rig.runs() == [1, 2, 3]
    rig.schedule(*graph)
    assert rig.requests()[-1].operation == "stop"


def test_actions_in_flight_on_a_node_that_is_off_are_not_awaited() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(operation(1, "start", "a", "n3")))
    rig.presence(n3="lost")
    rig.situation()
    rig.schedule(synapse(operation(1, "start", "b", "n1")))
    rig.result(rig.requests()[-1].key)
    assert not rig.controller.is_idle  # it may still be running there
    mark_stopped(rig.state, "n3", Presence.DOWN)  # as the confirmed fencing does in the transition that requested it
    rig.give(ev.TimerFired(name="any"))
    assert rig.controller.is_idle


def test_limits_include_actions_that_were_already_in_flight() -> None:
    rig = ControllerRig(cib_with({"node-action-limit": "2"}))
    rig.all_online()
    rig.schedule(*(synapse(operation(n, "start", f"r{n}", "n1")) for n in (1, 2)))
    rig.presence(n3="lost")
    rig.situation()
    rig.schedule(synapse(rig.again(operation(1, "start", "r1", "n1"))), synapse(operation(3, "start", "r3", "n1")))
    assert len(rig.requests()) == 2
    rig.foreign(change())
    rig.wait(1_000)
    rig.schedule(synapse(operation(3, "start", "r3", "n2")), batch_limit=2)
    assert len(rig.requests()) == 2


def test_a_migration_to_another_node_is_a_different_action() -> None:
    def move(target: str) -> Action:
        return operation(1, "migrate_to", "a", "n1", CRM_meta_migrate_source="n1", CRM_meta_migrate_target=target)

    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(move("n2")))
    rig.foreign(change())
    rig.wait(1_000)
    rig.schedule(synapse(move("n3")), synapse(operation(2, "migrate_from", "a", "n3"), 1))
    rig.result(rig.requests()[0].key)
    assert len(rig.requests()) == 1
    assert rig.runs() == [1, 2, 3]


def test_a_remote_node_that_connects_during_a_scheduler_run_is_probed() -> None:
    rig = ControllerRig()
    rig.all_online()
    start = msgspec.structs.replace(
        operation(1, "start", "far", "n1"), resource_provider="pacemaker", resource_type="remote"
    )
    rig.schedule(synapse(start))
    rig.presence(n3="lost")
    rig.situation()
    assert rig.runs() == [1, 2]
    start = rig.again(start)
    rig.foreign(msgspec.structs.replace(result_of(rig.requests()[0]), output="boot-far"))
    rig.schedule(synapse(start))
    assert rig.runs() == [1, 2, 3]
