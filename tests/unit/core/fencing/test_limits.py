"""Tests for `pcmk_action_limit`, for operator requests, for duplicate fencings, and for when a fencing is void."""

from __future__ import annotations

import pytest

from quorate.core import events as ev
from quorate.core.fencing.due_requests import recent_fencing
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.outbox import QUEUE_FULL_CAUSE
from quorate.core.replication.state import FenceState
from quorate.model import entries
from quorate.model.messages import protocol
from tests.build import device
from tests.unit.core.controller.rig import WALL, ControllerRig

from .fencer_helpers import lost, request_for, requests, results, rig_with, want


def both_lost(limit: str | None) -> ControllerRig:
    options = {"pcmk_host_list": "n2 n3"} | ({"pcmk_action_limit": limit} if limit else {})
    rig = rig_with(device("f", **options))
    rig.presence(n2="lost", n3="lost")
    rig.situation()
    want(rig, target="n2")
    want(rig, target="n3")
    return rig


@pytest.mark.parametrize(("limit", "at_once"), [(None, 1), ("1", 1), ("2", 2), ("-1", 2), ("0", 1), ("x", 1)])
def test_a_device_takes_as_many_actions_at_once_as_it_may(limit: str | None, at_once: int) -> None:
    rig = both_lost(limit)
    assert len(rig.agents()) == at_once
    rig.give(ev.AgentExited(key=rig.agents()[0].key, rc=0))
    assert len(rig.agents()) == 2
    assert [agent.parameters["port"] for agent in rig.agents()] == ["n2", "n3"]
    rig.agent_exits(rc=0)
    assert sorted(result.target for result in results(rig) if result.confirmed) == ["n2", "n3"]


def test_a_job_that_waits_for_a_device_is_checked_again_when_its_turn_comes() -> None:
    rig = both_lost("1")
    rig.state.nodes["n3"].boot_id = "boot-later"
    rig.give(ev.AgentExited(key=rig.agents()[0].key, rc=0))
    assert len(rig.agents()) == 1
    assert [(result.target, result.is_obsolete) for result in results(rig)] == [("n2", False), ("n3", True)]


def test_two_devices_do_not_wait_for_each_other() -> None:
    rig = rig_with(device("f", pcmk_host_list="n2") + device("g", pcmk_host_list="n3"))
    rig.presence(n2="lost", n3="lost")
    rig.situation()
    want(rig, target="n2")
    want(rig, target="n3")
    assert len(rig.agents()) == 2


def test_a_refused_operator_confirmation_is_resubmitted_after_a_moment_but_not_forever() -> None:
    rig = rig_with()
    lost(rig)
    rig.hold = True
    asked = protocol.ConfirmFencingRequest(serial=1, request="c1", target="n3")
    rig.carry(rig.fencer.on_operator_request(asked, "root", rig.now, rig.state, WALL))
    assert len(results(rig)) == 1
    rig.lose(QUEUE_FULL_CAUSE)
    assert len(results(rig)) == 1, "at once it would only be refused again"
    rig.wait(200)
    assert len(results(rig)) == 2
    for _ in range(120):
        rig.lose(QUEUE_FULL_CAUSE)
        rig.wait(200)
    result_count = len(results(rig))
    rig.wait(60_000)
    assert len(results(rig)) == result_count and result_count < 110


def test_an_operator_confirmation_is_not_resubmitted_for_another_boot() -> None:
    rig = rig_with()
    lost(rig)
    rig.hold = True
    asked = protocol.ConfirmFencingRequest(serial=1, request="c1", target="n3")
    rig.carry(rig.fencer.on_operator_request(asked, "root", rig.now, rig.state, WALL))
    rig.lose(QUEUE_FULL_CAUSE)
    rig.state.nodes["n3"].boot_id = "boot-later"
    rig.wait(1_000)
    assert len(results(rig)) == 1


@pytest.mark.parametrize("is_under_way", [False, True])
def test_an_operators_request_that_is_forgotten_is_neither_pursued_nor_done_again(is_under_way: bool) -> None:
    """This node was in the minority, and the state that it adopts does not have the request. An action that the device
    has already begun cannot be recalled, so it is announced to all members.
    """
    rig = rig_with()
    asked = protocol.FenceNodeRequest(
        serial=1, request="q1", target="n3", action="off", delay_ms=0 if is_under_way else 5_000
    )
    rig.carry(rig.fencer.on_operator_request(asked, "root", rig.now, rig.state, WALL))
    del rig.state.fences["q1"]
    rig.situation()
    assert rig.fencer.is_in_progress("n3", "off", rig.state) is is_under_way
    assert len(requests(rig)) == 1 + is_under_way and len(rig.agents()) == is_under_way


def test_an_operators_request_that_was_lost_twice_is_resubmitted_once() -> None:
    rig = rig_with()
    rig.hold = True
    asked = protocol.FenceNodeRequest(serial=1, request="q1", target="n3", action="off")
    rig.carry(rig.fencer.on_operator_request(asked, "root", rig.now, rig.state, WALL))
    rig.lose(QUEUE_FULL_CAUSE)
    rig.wait(200)
    rig.deliver()
    rig.agent_exits(rc=0)
    lost(rig)
    rig.deliver()
    rig.situation()
    rig.wait(5_000)
    assert len(rig.agents()) == 1 and not rig.fencer.is_in_progress("n3", "off", rig.state)


@pytest.mark.parametrize(
    ("tolerance_ms", "action", "confirmed", "served"),
    [
        (60_000, "off", True, True),
        (0, "off", True, False),
        (5_000, "off", True, False),
        (60_000, "reboot", True, False),
        (60_000, "off", False, False),
    ],
)
def test_an_equal_success_within_the_tolerance_is_reused(
    tolerance_ms: int, action: str, confirmed: bool, served: bool
) -> None:
    rig = rig_with()
    result = entries.FenceResult(
        id="r1", target="n3", boot_id="b", action="off", executor="n2", device="f", confirmed=confirmed, at=WALL
    )
    rig.state.fences["r1"] = FenceState(request=request_for("n2", action="off"), result=result)
    asked = protocol.FenceNodeRequest(serial=1, request="q", target="n3", action=action, tolerance_ms=tolerance_ms)
    assert (recent_fencing(asked, WALL + 30, rig.state) is not None) is served
    assert recent_fencing(asked, WALL - 7200, rig.state) is None, "after the clock has stepped back"


def test_a_retry_of_the_former_boot_does_not_reach_a_node_that_is_back() -> None:
    """The device failed once, and the node then rebooted by itself and is online. The pending fencing is void, whoever
    still requests it.
    """
    rig = rig_with()
    lost(rig)
    want(rig)
    rig.agent_exits(rc=1)
    want(rig)  # waits for its backoff, and names the previous boot
    rig.state.nodes["n3"].boot_id = "boot-later"
    rig.presence(n3="online")
    rig.situation()
    before = len(rig.agents())
    rig.wait(120_000)
    assert len(rig.agents()) == before
    assert rig.state.presence("n3") is Presence.ONLINE


def test_an_unknown_outcome_of_the_former_boot_does_not_reach_a_node_that_is_back() -> None:
    """The executor was lost halfway, and the request was for the previous boot."""
    rig = rig_with()
    lost(rig)
    rig.foreign(request_for("n2"))
    want(rig)
    rig.presence(n2="lost")
    rig.state.nodes["n3"].boot_id = "boot-later"
    rig.presence(n3="online")
    rig.situation()
    rig.wait(120_000)
    assert [request.target for request in requests(rig) if request.target == "n3"] == []
    assert not any(agent.parameters.get("port") == "n3" for agent in rig.agents())


def test_a_late_success_for_the_former_boot_says_nothing_of_a_node_that_is_back() -> None:
    rig = rig_with(node="n2")
    rig.presence(n3="lost")
    rig.situation()
    rig.foreign(request_for("n1"))
    rig.state.nodes["n3"].boot_id = "boot-later"
    rig.presence(n3="online")
    rig.situation()
    rig.foreign(
        entries.FenceResult(
            id="r1", target="n3", boot_id="boot-n3", action="reboot", executor="n1", device="f", confirmed=True
        )
    )
    assert rig.state.presence("n3") is Presence.ONLINE


def test_the_second_step_of_a_level_does_not_reach_a_node_that_is_back() -> None:
    """The node has two power supplies. After the first is cut and before the second, it is back with another
    boot id.
    """
    level = '<fencing-level id="l" target="n3" index="1" devices="a,b"/>'
    two = device("a", pcmk_host_list="n3") + device("b", pcmk_host_list="n3")
    rig = rig_with(two, topology=level)
    lost(rig)
    want(rig)
    rig.state.nodes["n3"].boot_id = "boot-later"
    rig.agent_exits(rc=0)
    assert len(rig.agents()) == 1 and results(rig)[0].is_obsolete
