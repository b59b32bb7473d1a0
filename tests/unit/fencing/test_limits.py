"""pcmk_action_limit, what an operator said, what is not done twice, and when a fencing is void."""

from __future__ import annotations

import pytest

from quorate.core import events as ev
from quorate.core.fencing.wants import just_done
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.outbox import FULL
from quorate.core.replication.state import FenceState
from quorate.model import entries
from quorate.model.messages import protocol
from tests.unit.controller.bench import WALL, Bench, device

from .test_fencer import bench_with, lost, request_for, requests, results, want


def both_lost(limit: str | None) -> Bench:
    options = {"pcmk_host_list": "n2 n3"} | ({"pcmk_action_limit": limit} if limit else {})
    bench = bench_with(device("f", **options))
    bench.presence(n2="lost", n3="lost")
    bench.situation()
    want(bench, target="n2")
    want(bench, target="n3")
    return bench


@pytest.mark.parametrize(("limit", "at_once"), [(None, 1), ("1", 1), ("2", 2), ("-1", 2), ("0", 1), ("x", 1)])
def test_a_device_takes_as_many_actions_at_once_as_it_may(limit: str | None, at_once: int) -> None:
    bench = both_lost(limit)
    assert len(bench.agents()) == at_once
    bench.give(ev.AgentExited(key=bench.agents()[0].key, rc=0))
    assert len(bench.agents()) == 2
    assert [agent.parameters["port"] for agent in bench.agents()] == ["n2", "n3"]
    bench.agent_exits(rc=0)
    assert sorted(result.target for result in results(bench) if result.confirmed) == ["n2", "n3"]


def test_what_waits_for_a_device_is_judged_again_when_its_turn_comes() -> None:
    bench = both_lost("1")
    bench.state.nodes["n3"].boot_id = "boot-later"
    bench.give(ev.AgentExited(key=bench.agents()[0].key, rc=0))
    assert len(bench.agents()) == 1
    assert [(result.target, result.void) for result in results(bench)] == [("n2", False), ("n3", True)]


def test_two_devices_do_not_wait_for_each_other() -> None:
    bench = bench_with(device("f", pcmk_host_list="n2") + device("g", pcmk_host_list="n3"))
    bench.presence(n2="lost", n3="lost")
    bench.situation()
    want(bench, target="n2")
    want(bench, target="n3")
    assert len(bench.agents()) == 2


def test_an_operators_word_that_the_log_refuses_is_said_again_after_a_moment_and_not_for_ever() -> None:
    bench = bench_with()
    lost(bench)
    bench.hold = True
    asked = protocol.FenceConfirmed(serial=1, request="c1", target="n3")
    bench.carry(bench.fencer.asked(asked, "root", bench.now, bench.state, WALL))
    assert len(results(bench)) == 1
    bench.lose(FULL)
    assert len(results(bench)) == 1, "at once it would only be refused again"
    bench.wait(200)
    assert len(results(bench)) == 2
    for _ in range(120):
        bench.lose(FULL)
        bench.wait(200)
    said = len(results(bench))
    bench.wait(60_000)
    assert len(results(bench)) == said and said < 110


def test_an_operators_word_is_not_said_again_of_another_boot() -> None:
    bench = bench_with()
    lost(bench)
    bench.hold = True
    asked = protocol.FenceConfirmed(serial=1, request="c1", target="n3")
    bench.carry(bench.fencer.asked(asked, "root", bench.now, bench.state, WALL))
    bench.lose(FULL)
    bench.state.nodes["n3"].boot_id = "boot-later"
    bench.wait(1_000)
    assert len(results(bench)) == 1


@pytest.mark.parametrize("is_under_way", [False, True])
def test_an_operators_request_that_is_forgotten_is_neither_pursued_nor_done_again(is_under_way: bool) -> None:
    """This node was with the minority: the state that it takes over knows nothing of the request. What the device is already doing cannot
    be called back, so all are told."""
    bench = bench_with()
    asked = protocol.FenceAsked(serial=1, request="q1", target="n3", action="off", delay_ms=0 if is_under_way else 5_000)
    bench.carry(bench.fencer.asked(asked, "root", bench.now, bench.state, WALL))
    del bench.state.fences["q1"]
    bench.situation()
    assert bench.fencer.pursues("n3", "off", bench.state) is is_under_way
    assert len(requests(bench)) == 1 + is_under_way and len(bench.agents()) == is_under_way


def test_an_operators_request_that_was_lost_twice_is_asked_for_once() -> None:
    bench = bench_with()
    bench.hold = True
    asked = protocol.FenceAsked(serial=1, request="q1", target="n3", action="off")
    bench.carry(bench.fencer.asked(asked, "root", bench.now, bench.state, WALL))
    bench.lose(FULL)
    bench.wait(200)
    bench.deliver()
    bench.agent_exits(rc=0)
    lost(bench)
    bench.deliver()
    bench.situation()
    bench.wait(5_000)
    assert len(bench.agents()) == 1 and not bench.fencer.pursues("n3", "off", bench.state)


# ---- the same thing once ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("tolerance_ms", "action", "confirmed", "served"),
    [(60_000, "off", True, True), (0, "off", True, False), (5_000, "off", True, False), (60_000, "reboot", True, False),
     (60_000, "off", False, False)],
)  # fmt: skip
def test_within_the_tolerance_an_equal_success_serves(
    tolerance_ms: int, action: str, confirmed: bool, served: bool
) -> None:
    bench = bench_with()
    result = entries.FenceResult(
        id="r1", target="n3", boot_id="b", action="off", executor="n2", device="f", confirmed=confirmed, at=WALL
    )
    bench.state.fences["r1"] = FenceState(request=request_for("n2", action="off"), result=result)
    asked = protocol.FenceAsked(serial=1, request="q", target="n3", action=action, tolerance_ms=tolerance_ms)
    assert (just_done(asked, WALL + 30, bench.state) is not None) is served


# ---- a node that is back --------------------------------------------------------------------------------------------


def test_a_retry_of_the_former_boot_does_not_reach_a_node_that_is_back() -> None:
    """The device failed once, the node booted by itself and is online: what was owed is void, whoever still asks for it."""
    bench = bench_with()
    lost(bench)
    want(bench)
    bench.agent_exits(rc=1)
    want(bench)  # waits for its pause, and names the former boot
    bench.state.nodes["n3"].boot_id = "boot-later"
    bench.presence(n3="online")
    bench.situation()
    before = len(bench.agents())
    bench.wait(120_000)
    assert len(bench.agents()) == before
    assert bench.state.presence("n3") is Presence.ONLINE


def test_an_unknown_outcome_of_the_former_boot_does_not_reach_a_node_that_is_back() -> None:
    """Its executor was lost in the middle; the request was for the boot that is over."""
    bench = bench_with()
    lost(bench)
    bench.foreign(request_for("n2"))
    want(bench)
    bench.presence(n2="lost")
    bench.state.nodes["n3"].boot_id = "boot-later"
    bench.presence(n3="online")
    bench.situation()
    bench.wait(120_000)
    assert [request.target for request in requests(bench) if request.target == "n3"] == []
    assert not any(agent.parameters.get("port") == "n3" for agent in bench.agents())


def test_a_late_success_for_the_former_boot_says_nothing_of_a_node_that_is_back() -> None:
    bench = bench_with(node="n2")
    bench.presence(n3="lost")
    bench.situation()
    bench.foreign(request_for("n1"))
    bench.state.nodes["n3"].boot_id = "boot-later"
    bench.presence(n3="online")
    bench.situation()
    bench.foreign(
        entries.FenceResult(
            id="r1", target="n3", boot_id="boot-n3", action="reboot", executor="n1", device="f", confirmed=True
        )
    )
    assert bench.state.presence("n3") is Presence.ONLINE


def test_the_second_step_of_a_level_does_not_reach_a_node_that_is_back() -> None:
    """Two supplies: the first is cut, and before the second is, the node is back with another boot id."""
    level = '<fencing-level id="l" target="n3" index="1" devices="a,b"/>'
    two = device("a", pcmk_host_list="n3") + device("b", pcmk_host_list="n3")
    bench = bench_with(two, topology=level)
    lost(bench)
    want(bench)
    bench.state.nodes["n3"].boot_id = "boot-later"
    bench.agent_exits(rc=0)
    assert len(bench.agents()) == 1 and results(bench)[0].void
