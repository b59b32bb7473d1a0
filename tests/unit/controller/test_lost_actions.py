"""The controller: requests and results that are lost, refused, or come again and again."""

from __future__ import annotations

import msgspec
import pytest

from quorate.model import entries
from quorate.model.cib import status

from .bench import (
    RIGHTS,
    Bench,
    change,
    operation,
    result_of,
    synapse,
)


def test_entries_in_transit_are_awaited_before_computing_anew() -> None:
    bench = Bench()
    bench.all_online()
    bench.hold = True
    bench.schedule(synapse(operation(1, "start", "a", "n1")))
    bench.rights = msgspec.structs.replace(RIGHTS, quorate=False, why=(("fence", "votes"),))
    bench.situation()
    assert bench.runs() == [1]
    bench.deliver()
    assert bench.runs() == [1, 2]


def test_a_lost_request_is_derived_anew_after_a_moment() -> None:
    bench = Bench()
    bench.all_online()
    bench.hold = True
    bench.schedule(synapse(operation(1, "start", "a", "n1")))
    bench.lose("overflow")
    assert bench.runs() == [1]
    bench.wait(200)
    assert bench.runs() == [1, 2]


def test_members_change_nothing_is_awaited_and_nothing_repeated() -> None:
    bench = Bench()
    bench.all_online()
    graph = (synapse(operation(1, "start", "slow", "n1")), synapse(operation(2, "monitor", "slow", "n1", 10_000), 1))
    bench.schedule(*graph)
    assert [request.operation for request in bench.requests()] == ["start"]
    bench.presence(n3="lost")
    bench.situation()
    assert bench.runs() == [1, 2]  # the start on n1 is still under way
    bench.schedule(*graph)
    assert [request.operation for request in bench.requests()] == ["start"]  # adopted, not asked for again
    bench.result(bench.requests()[0].key)
    assert [request.operation for request in bench.requests()] == ["start", "monitor"]


def test_a_new_dc_waits_for_what_the_former_began() -> None:
    bench = Bench()
    former = entries.ActionRequest(
        key="9:4:0:former",
        node="n3",
        executor="n3",
        resource="a",
        agent_class="ocf",
        provider="heartbeat",
        agent="Dummy",
        operation="start",
        interval_ms=0,
        timeout_ms=20_000,
        target_rc=0,
        parameters={},
    )
    bench.presence(n1="online", n2="online", n3="online")
    bench.foreign(former)
    bench.situation()
    bench.schedule(synapse(operation(1, "start", "a", "n3")), synapse(operation(2, "start", "b", "n3"), 1))
    assert bench.requests() == []
    bench.foreign(result_of(former))
    assert [request.resource for request in bench.requests()] == ["b"]


def test_an_adopted_action_with_other_parameters_is_looked_at_again() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(1, "start", "a", "n1", ip="10.0.0.1")))
    bench.presence(n3="lost")
    bench.situation()
    bench.schedule(synapse(operation(1, "start", "a", "n1", ip="10.0.0.2")))
    bench.result(bench.requests()[0].key)
    assert bench.runs() == [1, 2, 3]


def test_an_executor_that_never_answers() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(1, "stop", "a", "n2")))
    bench.wait(79_000)
    assert "action-lost" not in bench.codes()
    bench.wait(2_000)
    result = bench.logged[-1]
    assert isinstance(result, entries.ActionResult)
    assert (result.status, result.rc, result.executor) == (2, 1, "n2")
    assert bench.state.pending == {}
    assert bench.runs() == [1, 2]


def test_a_refused_action_is_not_repeated_at_full_speed_and_holds_up_nothing_else() -> None:
    bench = Bench()
    bench.all_online()
    graph = synapse(operation(1, "start", "a", "n1"))
    for seconds in (1, 2, 4):
        bench.schedule(graph)
        bench.result(bench.requests()[-1].key, rc=99, status=4)
        asked = len(bench.requests())
        bench.schedule(graph, synapse(operation(2, "start", f"other{seconds}", "n1")))
        assert [request.resource for request in bench.requests()[asked:]] == [f"other{seconds}"]
        bench.wait(seconds * 1_000 - 1)
        assert len(bench.requests()) == asked + 1
        bench.wait(1)
        assert bench.requests()[-1].resource == "a"
        bench.result(bench.requests()[-2].key)
        bench.result(bench.requests()[-1].key)
        bench.foreign(entries.AttributeUpdate(request=str(seconds), node="n2", name="pingd", value=str(seconds)))
    bench.schedule(graph)
    bench.result(bench.requests()[-1].key, rc=99, status=4)
    bench.schedule(graph)
    asked = len(bench.requests())
    bench.presence(n3="lost")
    bench.situation()
    bench.schedule(graph)
    assert len(bench.requests()) == asked + 1  # another situation, another right


def test_what_comes_again_and_again_is_slowed_down_and_named_and_the_rest_goes_on() -> None:
    """A service that dies as soon as it runs: each plan is the same as the one before."""
    bench = Bench()
    bench.all_online()
    times = []
    for _ in range(12):
        bench.schedule(synapse(operation(1, "stop", "a", "n1")), synapse(operation(2, "start", "a", "n1"), 1))
        assert bench.requests()[-1].operation == "stop"  # never held up
        bench.result(bench.requests()[-1].key)
        while bench.requests()[-1].operation != "start":
            bench.wait(500)
        times.append(bench.now)
        bench.result(bench.requests()[-1].key, rc=1)
    pauses = [(after - before) // 10**9 for before, after in zip(times, times[1:], strict=False)]
    assert pauses[:3] == [0, 0, 0] and pauses[3:] == [1, 2, 4, 8, 16, 32, 60, 60]
    assert bench.codes().count("action-repeats") == 1
    assert [(said.fields["resource"], said.fields["place"]) for said in bench.controller.slowed_down()] == [("a", "n1")]
    bench.schedule(synapse(operation(2, "start", "a", "n1")), synapse(operation(3, "start", "b", "n1")))
    assert bench.requests()[-1].resource == "b"
    bench.foreign(change())  # somebody has mended it
    assert bench.controller.slowed_down() == []
    bench.result(bench.requests()[-1].key)
    bench.schedule(synapse(operation(2, "start", "a", "n1")))
    assert bench.requests()[-1].resource == "a"


def test_the_dc_that_loses_its_office_forgets() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(synapse(operation(1, "start", "a", "n1")), synapse(operation(2, "start", "b", "n1"), 1))
    bench.dc = "n2"
    bench.situation()
    bench.result(bench.requests()[0].key)
    assert len(bench.requests()) == 1
    assert bench.controller.state_name == "S_NOT_DC"


def probe(node: str) -> entries.ActionRequest:
    return entries.ActionRequest(
        key=f"3:1:7:n1-{node}", node=node, executor="n2", resource="web", agent_class="ocf", provider="heartbeat", agent="Dummy",
        operation="monitor", interval_ms=0, timeout_ms=20_000, target_rc=7, parameters={},
    )  # fmt: skip


@pytest.mark.parametrize(("node", "is_met"), [("far", False), ("edge", True)])
def test_a_probe_of_a_remote_node_that_was_deleted_unmet_leaves_nothing(node: str, is_met: bool) -> None:
    """The next node of that name would begin with a service of which nobody knows whether it runs."""
    bench = Bench()
    bench.all_online()
    if is_met:
        bench.state.record(node).boot_id = "its-boot"
    bench.foreign(probe(node))
    bench.foreign(msgspec.structs.replace(result_of(probe(node)), rc=1, status=8, reason="no connection"))
    state = status.find_node_state(bench.state.cib, node)
    known = set() if state is None else {each.get("operation") for each in state.iter("lrm_rsc_op")}
    assert known == ({"monitor"} if is_met else set())
