"""Tests for how the controller handles requests and results that are lost, refused or repeated."""

from __future__ import annotations

import msgspec
import pytest

from quorate.model import entries
from quorate.model.cib import status
from tests.entries import make_request

from .rig import (
    RIGHTS,
    ControllerRig,
    change,
    operation,
    result_of,
    synapse,
)


def test_entries_in_transit_are_awaited_before_rescheduling() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.hold = True
    rig.schedule(synapse(operation(1, "start", "a", "n1")))
    rig.rights = msgspec.structs.replace(RIGHTS, quorate=False, denial_reasons=(("fence", "votes"),))
    rig.situation()
    assert rig.runs() == [1]
    rig.deliver()
    assert rig.runs() == [1, 2]


def test_a_lost_request_is_derived_anew_after_a_moment() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.hold = True
    rig.schedule(synapse(operation(1, "start", "a", "n1")))
    rig.lose("overflow")
    assert rig.runs() == [1]
    rig.wait(200)
    assert rig.runs() == [1, 2]


def test_a_membership_change_neither_awaits_nor_repeats_actions() -> None:
    rig = ControllerRig()
    rig.all_online()
    graph = (synapse(operation(1, "start", "slow", "n1")), synapse(operation(2, "monitor", "slow", "n1", 10_000), 1))
    rig.schedule(*graph)
    assert [request.operation for request in rig.requests()] == ["start"]
    rig.presence(n3="lost")
    rig.situation()
    assert rig.runs() == [1, 2]  # the start on n1 is still under way
    rig.schedule(*graph)
    assert [request.operation for request in rig.requests()] == ["start"]  # adopted, not requested again
    rig.result(rig.requests()[0].key)
    assert [request.operation for request in rig.requests()] == ["start", "monitor"]


def test_a_new_dc_waits_for_what_the_former_began() -> None:
    rig = ControllerRig()
    former = make_request(key="9:4:0:former", node="n3", resource="a", operation="start")
    rig.presence(n1="online", n2="online", n3="online")
    rig.foreign(former)
    rig.situation()
    rig.schedule(synapse(operation(1, "start", "a", "n3")), synapse(operation(2, "start", "b", "n3"), 1))
    assert rig.requests() == []
    rig.foreign(result_of(former))
    assert [request.resource for request in rig.requests()] == ["b"]


def test_an_adopted_action_with_other_parameters_causes_rescheduling() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(operation(1, "start", "a", "n1", ip="10.0.0.1")))
    rig.presence(n3="lost")
    rig.situation()
    rig.schedule(synapse(operation(1, "start", "a", "n1", ip="10.0.0.2")))
    rig.result(rig.requests()[0].key)
    assert rig.runs() == [1, 2, 3]


def test_an_executor_that_never_answers() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(operation(1, "stop", "a", "n2")))
    rig.wait(79_000)
    assert "action-lost" not in rig.codes()
    rig.wait(2_000)
    result = rig.logged[-1]
    assert isinstance(result, entries.ActionResult)
    assert (result.status, result.rc, result.executor) == (2, 1, "n2")
    assert rig.state.pending_actions == {}
    assert rig.runs() == [1, 2]


def test_a_refused_action_is_backed_off_and_blocks_nothing_else() -> None:
    rig = ControllerRig()
    rig.all_online()
    graph = synapse(operation(1, "start", "a", "n1"))
    for seconds in (1, 2, 4):
        rig.schedule(graph)
        rig.result(rig.requests()[-1].key, rc=99, status=4)
        asked = len(rig.requests())
        rig.schedule(graph, synapse(operation(2, "start", f"other{seconds}", "n1")))
        assert [request.resource for request in rig.requests()[asked:]] == [f"other{seconds}"]
        rig.wait(seconds * 1_000 - 1)
        assert len(rig.requests()) == asked + 1
        rig.wait(1)
        assert rig.requests()[-1].resource == "a"
        rig.result(rig.requests()[-2].key)
        rig.result(rig.requests()[-1].key)
        rig.foreign(entries.AttributeUpdate(request_id=str(seconds), node="n2", name="pingd", value=str(seconds)))
    rig.schedule(graph)
    rig.result(rig.requests()[-1].key, rc=99, status=4)
    rig.schedule(graph)
    asked = len(rig.requests())
    rig.presence(n3="lost")
    rig.situation()
    rig.schedule(graph)
    assert len(rig.requests()) == asked + 1  # the rights may differ in a new situation


def test_what_comes_again_and_again_is_slowed_down_and_named_and_the_rest_goes_on() -> None:
    """The service dies as soon as it starts, so every plan is the same as the one before."""
    rig = ControllerRig()
    rig.all_online()
    times = []
    for _ in range(12):
        rig.schedule(synapse(operation(1, "stop", "a", "n1")), synapse(operation(2, "start", "a", "n1"), 1))
        assert rig.requests()[-1].operation == "stop"  # a stop is never delayed
        rig.result(rig.requests()[-1].key)
        while rig.requests()[-1].operation != "start":
            rig.wait(500)
        times.append(rig.now)
        rig.result(rig.requests()[-1].key, rc=1)
    pauses = [(after - before) // 10**9 for before, after in zip(times, times[1:], strict=False)]
    assert pauses[:3] == [0, 0, 0] and pauses[3:] == [1, 2, 4, 5, 5, 5, 5, 5]
    assert rig.codes().count("action-repeats") == 1
    assert [(message.fields["resource"], message.fields["place"]) for message in rig.controller.delay_messages()] == [
        ("a", "n1")
    ]
    rig.schedule(synapse(operation(2, "start", "a", "n1")), synapse(operation(3, "start", "b", "n1")))
    assert rig.requests()[-1].resource == "b"
    rig.foreign(change())  # somebody has fixed it
    assert rig.controller.delay_messages() == []
    rig.result(rig.requests()[-1].key)
    rig.schedule(synapse(operation(2, "start", "a", "n1")))
    assert rig.requests()[-1].resource == "a"


def test_a_failover_does_not_wait_for_the_pause_of_earlier_restarts() -> None:
    rig = ControllerRig()
    rig.all_online()
    for _ in range(9):
        count = len(rig.requests())
        rig.schedule(synapse(operation(1, "start", "a", "n1")))
        while len(rig.requests()) == count:
            rig.wait(500)
        rig.result(rig.requests()[-1].key, rc=1)
    assert rig.controller.delay_messages()
    rig.presence(n3="left")
    rig.situation()
    rig.schedule()  # this run began before the node left, and is discarded
    rig.schedule(synapse(operation(1, "start", "a", "n1")))
    assert len(rig.requests()) == 10
    rig.result(rig.requests()[-1].key, rc=1)
    rig.schedule(synapse(operation(1, "start", "a", "n1")))
    assert len(rig.requests()) == 10  # only one attempt skips the pause


def test_a_node_that_is_no_longer_the_dc_drops_its_state() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(synapse(operation(1, "start", "a", "n1")), synapse(operation(2, "start", "b", "n1"), 1))
    rig.dc = "n2"
    rig.situation()
    rig.result(rig.requests()[0].key)
    assert len(rig.requests()) == 1
    assert rig.controller.state_name == "S_NOT_DC"


def probe(node: str) -> entries.ActionRequest:
    return make_request(
        key=f"3:1:7:n1-{node}", node=node, executor="n2", resource="web", operation="monitor", target_rc=7
    )


@pytest.mark.parametrize(("node", "is_met"), [("far", False), ("edge", True)])
def test_a_probe_of_a_remote_node_deleted_before_it_ever_connected_leaves_no_history(node: str, is_met: bool) -> None:
    """Otherwise the next node of that name would begin with a service in an unknown state."""
    rig = ControllerRig()
    rig.all_online()
    if is_met:
        rig.state.record(node).boot_id = "its-boot"
    rig.foreign(probe(node))
    rig.foreign(msgspec.structs.replace(result_of(probe(node)), rc=1, status=8, reason="no connection"))
    state = status.find_node_state(rig.state.cib, node)
    known = set() if state is None else {record.get("operation") for record in state.iter("lrm_rsc_op")}
    assert known == ({"monitor"} if is_met else set())
