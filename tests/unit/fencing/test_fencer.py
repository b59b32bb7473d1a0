"""The fencer: requests, their execution, failures, and what voids them."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.messages import protocol
from tests.unit.controller.bench import RIGHTS, Bench, agent_metadata, cib_with, device

DEVICE = device("f", pcmk_host_list="n1 n2 n3", pcmk_reboot_retries="1", pcmk_off_retries="1", pcmk_on_retries="1")


def bench_with(resources: str = DEVICE, node: str = "n1", topology: str = "") -> Bench:
    bench = Bench(cib_with(resources=resources, topology=topology), node=node)
    bench.dc = "n1"
    bench.all_online()
    return bench


def want(bench: Bench, target: str = "n3", action: str = "reboot", delay_ms: int = 0) -> None:
    """As the controller does: the effects go the usual way."""
    effects = bench.fencer.want(
        target, action, cause="lost", delay_ms=delay_ms, timeout_ms=60_000, now=bench.now, state=bench.state
    )
    bench.carry(effects)


def requests(bench: Bench) -> list[entries.FenceRequest]:
    return [entry for entry in bench.logged if isinstance(entry, entries.FenceRequest)]


def results(bench: Bench) -> list[entries.FenceResult]:
    return [entry for entry in bench.logged if isinstance(entry, entries.FenceResult)]


def request_for(executor: str, target: str = "n3", **changes: object) -> entries.FenceRequest:
    facts: dict[str, object] = {
        "id": "r1",
        "target": target,
        "boot_id": f"boot-{target}",
        "action": "reboot",
        "origin": "n1",
        "client": "test",
        "executor": executor,
        "devices": ("f",),
        "timeout_ms": 60_000,
        "delay_ms": 0,
        "cause": "lost",
        "at": 0,
    }
    return entries.FenceRequest(**(facts | changes))  # type: ignore[arg-type]


def lost(bench: Bench, node: str = "n3") -> None:
    bench.presence(**{node: "lost"})
    bench.situation()


# ---- the straight way -----------------------------------------------------------------------------------------------


def test_a_request_is_carried_out_and_settles_the_node() -> None:
    bench = bench_with()
    lost(bench)
    want(bench)
    (agent,) = bench.agents()
    assert (agent.agent, agent.action) == ("fence_test", "reboot")
    assert agent.parameters["port"] == "n3" and agent.parameters["action"] == "reboot"
    assert bench.fencer.running() == (requests(bench)[0].id,)
    bench.agent_exits(rc=0)
    (result,) = results(bench)
    assert result.confirmed and result.device == "f" and result.boot_id == "boot-n3"
    assert bench.state.presence("n3") is Presence.DOWN
    assert bench.fencer.running() == ()
    assert "fenced" in bench.codes()


def test_an_agent_that_wants_it_is_told_which_boot_is_meant() -> None:
    bench = Bench(cib_with(resources=DEVICE))
    bench.metadata = agent_metadata(parameters="port boot_id")
    bench.all_online()
    lost(bench)
    want(bench)
    (agent,) = bench.agents()
    assert agent.parameters["boot_id"] == "boot-n3"


def test_nothing_is_run_before_the_request_is_committed() -> None:
    bench = bench_with()
    lost(bench)
    bench.hold = True
    want(bench)
    assert len(requests(bench)) == 1 and bench.agents() == []
    entry = bench.transit[0]
    bench.transit.clear()
    committed = bench._apply(entry, mine=True)
    bench.give(committed[0])
    assert bench.agents() == []
    bench.give(committed[1])
    assert len(bench.agents()) == 1


def test_only_the_named_executor_runs_it() -> None:
    bench = bench_with()
    lost(bench)
    bench.foreign(request_for("n2"))
    assert bench.agents() == []
    assert bench.fencer.running() == ()


def test_the_target_never_executes_its_own() -> None:
    bench = bench_with(node="n3")
    bench.foreign(request_for("n3", target="n3"))
    assert bench.agents() == []
    assert not results(bench)[0].confirmed


def test_requests_for_the_same_need_are_one() -> None:
    bench = bench_with()
    lost(bench)
    want(bench)
    want(bench)
    want(bench, action="off")
    assert len(requests(bench)) == 1
    assert len(bench.agents()) == 1


def test_a_priority_delay_comes_before_all() -> None:
    bench = bench_with()
    lost(bench)
    want(bench, delay_ms=15_000)
    assert bench.agents() == []
    bench.wait(14_000)
    assert bench.agents() == []
    bench.wait(2_000)
    assert len(bench.agents()) == 1


def test_a_devices_delay_comes_once() -> None:
    bench = bench_with(device("f", pcmk_host_list="n3", pcmk_delay_base="3s", pcmk_reboot_retries="2"))
    lost(bench)
    want(bench)
    assert bench.agents() == []
    bench.wait(3_000)
    assert len(bench.agents()) == 1
    bench.agent_exits(rc=1)
    assert len(bench.agents()) == 2  # the second try at once


# ---- rights and boots -----------------------------------------------------------------------------------------------


def test_the_right_is_asked_for_again_after_the_delay() -> None:
    bench = bench_with(device("f", pcmk_host_list="n3", pcmk_delay_base="3s"))
    lost(bench)
    want(bench)
    bench.rights = msgspec.structs.replace(RIGHTS, fence=False, take_over=False, quorate=False)
    bench.presence(n2="lost")
    bench.situation()
    bench.wait(3_000)
    assert bench.agents() == []
    assert not results(bench)[0].confirmed


def test_between_views_a_job_waits_and_then_goes_on() -> None:
    bench = bench_with(device("f", pcmk_host_list="n3", pcmk_delay_base="3s"))
    lost(bench)
    want(bench)
    bench.synced = False
    bench.situation()
    bench.wait(3_000)
    assert bench.agents() == [] and results(bench) == []
    assert bench.fencer.running() == (requests(bench)[0].id,)
    bench.synced = True
    bench.situation()
    assert len(bench.agents()) == 1


def test_a_node_that_is_back_before_anything_was_done_is_not_shot() -> None:
    bench = bench_with(device("f", pcmk_host_list="n3", pcmk_delay_base="3s"))
    lost(bench)
    want(bench)
    bench.presence(n3="online")
    bench.situation()
    bench.wait(3_000)
    assert bench.agents() == []
    (result,) = results(bench)
    assert result.void and "not touched" in result.reason


def test_a_node_that_is_back_after_a_failed_try_is_not_tried_again() -> None:
    bench = bench_with(device("f", pcmk_host_list="n3", pcmk_reboot_retries="5"))
    lost(bench)
    want(bench)
    bench.presence(n3="online")
    bench.situation()
    bench.agent_exits(rc=1)
    assert len(bench.agents()) == 1
    assert results(bench)[0].void


def test_a_member_that_must_be_fenced_is() -> None:
    """A stop has failed there: that it is a member is no reason to spare it."""
    bench = bench_with(device("f", pcmk_host_list="n3", pcmk_delay_base="3s"))
    want(bench)
    bench.wait(3_000)
    assert len(bench.agents()) == 1


def test_a_newer_boot_voids_the_request() -> None:
    bench = bench_with(device("f", pcmk_host_list="n3", pcmk_delay_base="3s"))
    lost(bench)
    want(bench)
    bench.state.nodes["n3"].boot_id = "boot-later"
    bench.situation()
    bench.wait(3_000)
    assert bench.agents() == []
    (result,) = results(bench)
    assert result.void and not result.confirmed
    assert bench.state.presence("n3") is not Presence.DOWN


def test_a_newer_boot_settles_what_was_owed_before_it_was_asked_for() -> None:
    bench = bench_with(device("g", pcmk_host_list="n9"))
    lost(bench)
    want(bench)  # no device: fails, and will be tried again
    bench.fencer.want("n3", "reboot", cause="lost", delay_ms=0, timeout_ms=60_000, now=bench.now, state=bench.state)
    before = len(requests(bench))
    bench.state.nodes["n3"].boot_id = "boot-later"
    bench.situation()
    bench.wait(120_000)
    assert len(requests(bench)) == before


def test_a_request_that_names_an_old_boot_is_void_in_the_log() -> None:
    bench = bench_with()
    bench.state.nodes["n3"].boot_id = "boot-later"
    bench.foreign(request_for("n1"))
    assert bench.agents() == []


def test_a_result_that_is_lost_is_said_again() -> None:
    bench = bench_with()
    lost(bench)
    want(bench)
    bench.hold = True
    bench.agent_exits(rc=0)
    assert bench.fencer.running() == (requests(bench)[0].id,)
    bench.lose()
    assert len(results(bench)) == 2
    bench.deliver()
    assert bench.state.presence("n3") is Presence.DOWN


def test_a_result_found_between_views_is_said_in_the_next() -> None:
    bench = bench_with()
    lost(bench)
    want(bench)
    bench.synced = False
    bench.situation()
    bench.hold = True
    bench.agent_exits(rc=0)
    bench.lose()
    assert len(results(bench)) == 1
    bench.synced = True
    bench.situation()
    assert len(results(bench)) == 2
    bench.deliver()
    assert bench.state.presence("n3") is Presence.DOWN


def test_without_quorum_suicide_is_done_by_each_member_itself() -> None:
    for node, ends in (("n1", False), ("n2", True)):
        bench = bench_with(node=node)
        bench.rights = msgspec.structs.replace(RIGHTS, fence=False, take_over=False, quorate=False, policy="suicide")
        bench.presence(n3="lost")
        bench.situation()
        want(bench, target="n2")
        want(bench, target="n3")  # the others are not ours to fence
        assert [(request.target, request.executor) for request in requests(bench)] == [("n2", "n2")]
        stops = [effect for effect in bench.effects if isinstance(effect, fx.StopNode)]
        assert [stop.how for stop in stops] == (["reboot"] if ends else [])
        assert bench.agents() == []


def test_a_request_for_oneself_is_no_suicide_while_there_is_quorum() -> None:
    bench = bench_with(node="n2")
    bench.rights = msgspec.structs.replace(RIGHTS, policy="suicide")
    bench.situation()
    bench.foreign(request_for("n2", target="n2", devices=()))
    assert not any(isinstance(effect, fx.StopNode) for effect in bench.effects)


# ---- failures -------------------------------------------------------------------------------------------------------


def test_devices_are_tried_in_turn() -> None:
    bench = bench_with(
        device("a", pcmk_host_list="n3", pcmk_reboot_retries="1") + device("b", pcmk_host_list="n3", agent="fence_b")
    )
    lost(bench)
    want(bench)
    bench.agent_exits(rc=1, errors="login failed")
    assert bench.agents()[-1].key.endswith(":2")
    bench.agent_exits(rc=0)
    assert results(bench)[0].confirmed and results(bench)[0].device == "b"


def test_a_failed_action_is_tried_again_while_there_is_time() -> None:
    bench = bench_with(device("f", pcmk_host_list="n3"))
    lost(bench)
    want(bench)
    bench.agent_exits(rc=1)
    assert len(bench.agents()) == 2
    bench.agent_exits(rc=1, errors="no route\nlogin failed")
    (result,) = results(bench)
    assert not result.confirmed
    assert result.reason == "f reboot: login failed (exit code 1)"
    said = [each.fields for each in bench.effects if isinstance(each, fx.Report) and each.code == "agent-says"]
    assert said == [{"device": "f", "step": "reboot", "target": "n3", "text": text} for text in ("no route", "login failed")]
    assert "fencing-failed" in bench.codes()


def test_a_level_whose_device_fences_another_node_is_passed_over() -> None:
    """Such a device would switch off a living node, and the lost one would count as off."""
    levels = '<fencing-level id="l1" target="n3" index="1" devices="bmc-n2"/>'
    bench = bench_with(device("bmc-n2", pcmk_host_list="n2"), topology=levels)
    lost(bench)
    want(bench)
    assert bench.agents() == [] and not any(result.confirmed for result in results(bench))
    assert bench.state.presence("n3") is Presence.LOST


def test_all_tries_of_a_device_share_its_timeout_so_that_the_next_level_has_its_turn() -> None:
    levels = (
        '<fencing-level id="l1" target="n3" index="1" devices="bmc"/>'
        '<fencing-level id="l2" target="n3" index="2" devices="pdu"/>'
    )
    bmc, pdu = device("bmc", pcmk_host_list="n3", pcmk_reboot_retries="5"), device("pdu", pcmk_host_list="n3")
    bench = bench_with(bmc + pdu, topology=levels)
    lost(bench)
    want(bench)
    while bench.agents()[-1].device == "bmc":
        bench.wait(25_000)
        bench.agent_exits(rc=1)
    assert [(run.device, run.timeout_ms) for run in bench.agents()] == [("bmc", 60_000), ("bmc", 35_000), ("pdu", 60_000)]
    bench.agent_exits(rc=0)
    assert results(bench)[0].device == "pdu"


def test_a_slow_device_is_asked_for_its_list_as_long_and_as_often_as_configured() -> None:
    bench = bench_with(device("vcenter", pcmk_list_timeout="70s", pcmk_list_retries="3"))
    lost(bench)
    want(bench)
    bench.agent_exits(rc=1)
    bench.wait(30_000)
    bench.agent_exits(rc=0, output="n3\n")
    assert [(run.action, run.timeout_ms) for run in bench.agents()] == [("list", 70_000), ("list", 70_000), ("reboot", 60_000)]


def test_metadata_that_does_not_come_takes_nothing_off_the_delay() -> None:
    bench = Bench(cib_with(resources=DEVICE))
    bench.metadata = None
    bench.all_online()
    lost(bench)
    want(bench, delay_ms=15_000)
    bench.wait(14_900)
    assert bench.agents() == []
    bench.wait(200)
    assert len(bench.agents()) == 1


def test_who_is_about_to_be_fenced_fences_nobody() -> None:
    """Two nodes that both could not stop something are not switched off at the same time."""
    bench = bench_with()
    bench.presence(n3="down")
    bench.situation()
    want(bench, "n1")
    assert requests(bench)[0].executor == "n2"
    want(bench, "n2")
    bench.wait(5_000)
    assert len(requests(bench)) == 1
    result = entries.FenceResult(
        id=requests(bench)[0].id, target="n1", boot_id="boot-n1", action="reboot", executor="n2", device="f", confirmed=False
    )
    bench.foreign(result)
    bench.wait(1_000)
    assert [(request.target, request.executor) for request in requests(bench)] == [("n1", "n2"), ("n2", "n1")]


def test_metadata_that_comes_while_a_device_is_asked() -> None:
    """It says that there was nothing to ask."""
    bench = Bench(cib_with(resources=device("f")))
    bench.metadata = None
    bench.all_online()
    lost(bench)
    want(bench)
    bench.wait(5_100)
    assert [run.action for run in bench.agents()] == ["list"]
    bench.give(ev.MetadataLoaded(agent="stonith:fence_test", xml=agent_metadata("off monitor metadata")))
    bench.agent_exits(rc=0)
    assert bench.agents()[-1].action in ("off", "reboot")


def test_a_failed_unfencing_holds_up_no_fencing() -> None:
    bench = bench_with()
    bench.presence(n2="down")  # which would take its turn
    bench.situation()
    for _ in range(6):
        began = len(bench.agents())
        want(bench, action="on")
        bench.wait(60_000)
        assert len(bench.agents()) == began + 1
        bench.agent_exits(rc=1)
    lost(bench)
    want(bench, action="off")
    assert bench.agents()[-1].action == "off"


def test_an_operators_off_is_not_done_by_a_reboot() -> None:
    bench = bench_with()
    lost(bench)
    want(bench)
    asked = protocol.FenceAsked(serial=1, request="q1", target="n3", action="off")
    bench.carry(bench.fencer.asked(asked, "root", bench.now, bench.state, 1_700_000_000))
    assert [run.action for run in bench.agents()] == ["reboot"] and bench.fencer.pursues("n3", "off", bench.state)
    bench.agent_exits(rc=0)
    bench.wait(0)
    assert [run.action for run in bench.agents()] == ["reboot", "off"]
    assert requests(bench)[-1].id == "q1"


def test_a_timeout_is_not_tried_again() -> None:
    bench = bench_with(device("f", pcmk_host_list="n3", pcmk_reboot_timeout="10s"))
    lost(bench)
    want(bench)
    bench.wait(10_000)
    bench.agent_exits(rc=1, timed_out=True)
    assert len(bench.agents()) == 1
    assert "timed out after" in results(bench)[0].reason and "pcmk_reboot_timeout makes it longer" in results(bench)[0].reason


def test_an_agent_that_cannot_be_ended_is_no_success() -> None:
    bench = bench_with()
    lost(bench)
    want(bench)
    bench.agent_exits(rc=0, alive=True)
    assert not results(bench)[0].confirmed


def test_no_device_is_a_failure_with_its_reason() -> None:
    bench = bench_with(device("f", pcmk_host_list="n1 n2"))
    lost(bench)
    want(bench)
    assert results(bench)[0].reason == "no fencing device can fence n3"


def refused(bench: Bench) -> None:
    """Whoever was to do it failed."""
    for request in requests(bench):
        if bench.state.fences[request.id].is_open:
            bench.foreign(
                entries.FenceResult(
                    id=request.id,
                    target="n3",
                    boot_id="boot-n3",
                    action="reboot",
                    executor=request.executor,
                    device="",
                    confirmed=False,
                    reason="no",
                )
            )


def test_failures_lengthen_the_pause_and_it_is_never_given_up() -> None:
    bench = bench_with(device("f", pcmk_host_list="n9"))
    lost(bench)
    times: list[int] = []
    for _ in range(9):
        want(bench)
        while not bench.state.fences or len(requests(bench)) == len(times):
            before = bench.now
            bench.wait(500)
            assert bench.now - before < 10**12
        times.append(bench.now // 1_000_000_000)
        refused(bench)
    pauses = [later - earlier for earlier, later in zip(times, times[1:], strict=False)]
    assert pauses == [1, 2, 4, 8, 16, 32, 60, 60]


def test_a_node_that_was_back_meanwhile_is_fenced_without_a_pause() -> None:
    """Its cable was pulled, its fence device failed, it came back; now it is lost again."""
    bench = bench_with(device("f", pcmk_host_list="n3"))
    lost(bench)
    for number in range(1, 4):
        want(bench)
        bench.wait(60_000)
        assert len(requests(bench)) == number
        refused(bench)
    bench.presence(n3="online")
    bench.situation()
    lost(bench)
    want(bench)
    assert len(requests(bench)) == 4 and requests(bench)[-1].attempt == 1


def test_an_executor_that_is_lost_leaves_an_unknown_outcome() -> None:
    bench = bench_with()
    lost(bench)
    bench.foreign(request_for("n2"))
    bench.presence(n2="lost")
    bench.situation()
    (result,) = results(bench)
    assert result.unknown and not result.confirmed
    assert bench.state.presence("n3") is Presence.LOST


def test_an_executor_that_never_answers_leaves_an_unknown_outcome() -> None:
    bench = bench_with()
    lost(bench)
    bench.foreign(request_for("n2"))
    bench.wait(89_000)
    assert results(bench) == []
    bench.wait(2_000)
    assert results(bench)[0].unknown


def test_only_the_dc_judges_that() -> None:
    bench = bench_with()
    bench.dc = "n2"
    lost(bench)
    bench.foreign(request_for("n2"))
    bench.wait(120_000)
    assert results(bench) == []


def test_a_lost_request_is_asked_for_again() -> None:
    bench = bench_with()
    lost(bench)
    bench.hold = True
    want(bench)
    bench.lose("overflow")
    bench.wait(300)
    assert len(requests(bench)) == 2


def test_what_a_new_graph_does_not_want_is_dropped() -> None:
    bench = bench_with()
    lost(bench)
    bench.hold = True
    want(bench)
    bench.lose("overflow")
    bench.fencer.want_only(())
    bench.wait(300)
    assert len(requests(bench)) == 1


# ---- off, then on ---------------------------------------------------------------------------------------------------


def off_and_on() -> Bench:
    bench = Bench(cib_with(resources=DEVICE))
    bench.metadata = agent_metadata("on off status monitor")
    bench.all_online()
    lost(bench)
    want(bench)
    return bench


def test_the_node_counts_as_fenced_when_it_is_off() -> None:
    bench = off_and_on()
    assert bench.agents()[-1].action == "off"
    bench.agent_exits(rc=0)
    assert bench.state.presence("n3") is Presence.DOWN
    assert bench.agents()[-1].action == "on"


def test_a_failed_on_changes_nothing() -> None:
    bench = off_and_on()
    bench.agent_exits(rc=0)
    bench.agent_exits(rc=1)
    assert len(results(bench)) == 1
    assert bench.fencer._execution.jobs == {}


def test_all_devices_of_a_level_must_succeed() -> None:
    level = (
        '<fencing-level id="l" target="n3" index="1" devices="a,b"/>'
        '<fencing-level id="m" target="n3" index="2" devices="c"/>'
    )
    devices = "".join(device(name, pcmk_off_retries="1") for name in "abc")
    bench = Bench(cib_with(resources=devices, topology=level))
    bench.metadata = agent_metadata("on off reboot monitor")  # asks nobody: check "none"
    bench.all_online()
    lost(bench)
    want(bench, action="off")
    bench.agent_exits(rc=0)
    assert results(bench) == []
    bench.agent_exits(rc=1)
    assert results(bench) == []  # the next level
    bench.agent_exits(rc=0)
    assert results(bench)[0].confirmed and results(bench)[0].device == "c"


# ---- metadata -------------------------------------------------------------------------------------------------------


def test_metadata_is_asked_for_once() -> None:
    bench = bench_with()
    bench.situation()
    loads = [effect for effect in bench.effects if isinstance(effect, fx.LoadMetadata)]
    assert [load.agent for load in loads] == ["stonith:fence_test"]


def test_metadata_that_cannot_be_read_is_reported() -> None:
    bench = Bench(cib_with(resources=DEVICE))
    bench.metadata = b"usage"
    bench.all_online()
    assert "fence-agent-metadata" in bench.codes()


def test_other_agents_metadata_is_nobodys_business() -> None:
    bench = bench_with()
    assert bench.give(ev.MetadataLoaded(agent="ocf:heartbeat:Dummy", xml=b"")) == []


# ---- fenced, and alive ----------------------------------------------------------------------------------------------


def hears_of_its_fencing(**changes: object) -> Bench:
    bench = bench_with(node="n3")
    bench.foreign(request_for("n1", target="n3"))
    facts: dict[str, object] = {
        "id": "r1", "target": "n3", "boot_id": "boot-n3", "action": "reboot", "executor": "n1", "device": "f",
        "confirmed": True,
    }  # fmt: skip
    bench.foreign(entries.FenceResult(**(facts | changes)))  # type: ignore[arg-type]
    return bench


def stops(bench: Bench) -> list[str]:
    return [effect.how for effect in bench.effects if isinstance(effect, fx.StopNode)]


@pytest.mark.parametrize("action, how", [("reboot", "reboot"), ("off", "off")])
def test_a_node_that_hears_of_its_own_fencing_goes_down(action: str, how: str) -> None:
    bench = hears_of_its_fencing(action=action)
    assert stops(bench) == [how]
    assert "fenced-and-alive" in bench.codes()


@pytest.mark.parametrize(
    "changes",
    [{"confirmed": False}, {"boot_id": "boot-before"}, {"target": "n2", "boot_id": "boot-n2"}, {"action": "on"}],
)
def test_only_its_own_confirmed_fencing_of_this_boot_takes_a_node_down(changes: dict[str, object]) -> None:
    assert stops(hears_of_its_fencing(**changes)) == []


def test_nothing_is_kept_of_requests_that_a_view_change_settled() -> None:
    bench = bench_with()
    bench.foreign(request_for("n2"))
    assert list(bench.fencer._open_since) == ["r1"]
    bench.state.fences["r1"].result = entries.FenceResult(
        id="r1", target="n3", boot_id="boot-n3", action="reboot", executor="n2", device="", confirmed=False, void=True
    )
    bench.situation(view=None)
    bench.situation()
    assert not bench.fencer._open_since


def test_a_device_that_nobody_can_use_is_named() -> None:
    """Nobody is told to configure what is there."""
    bench = Bench(cib_with(resources=DEVICE), node="n1")
    bench.all_online()
    bench.presence(n2="lost", n3="lost")
    bench.situation()
    effects = bench.fencer.want("n1", "reboot", cause="stop", delay_ms=0, timeout_ms=60_000, now=bench.now, state=bench.state)
    (told,) = (each for each in effects if isinstance(each, fx.Report))
    assert (told.code, told.fields["devices"]) == ("fencing-devices-unusable", "f")
