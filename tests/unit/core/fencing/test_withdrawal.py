"""An agent that still waits for its device is killed when the lost node has rejoined, and only then."""

import msgspec
import pytest
from lxml import etree

from quorate.core import effects as fx
from quorate.model.cib.status import ensure_node_state
from quorate.model.messages import protocol
from tests.build import device

from .fencer_helpers import DEVICE, commands, listed, lost, requests, results, rig_with, topology, want

COMMAND_LIFETIME_MS, NOTICED_MS = 10_000, 8_000


def killed_keys(rig):
    return [effect.key for effect in rig.effects if isinstance(effect, fx.KillAgent)]


def rig_with_waiting_agent(devices=DEVICE, levels=(), action="reboot"):
    rig = rig_with(devices, topology=topology(*levels))
    lost(rig)
    want(rig, action=action)
    return rig


def set_quorum(rig, is_quorate):
    rig.rights = msgspec.structs.replace(rig.rights, may_fence=is_quorate, may_take_over=is_quorate, quorate=is_quorate)
    rig.situation()


def rejoin(rig):
    rig.all_online()
    assert killed_keys(rig) == [rig.agents()[-1].key]
    rig.agent_exits(rc=1, killed=True)


def test_the_target_counts_as_being_fenced_while_the_command_may_take_effect():
    rig = rig_with_waiting_agent()
    rejoin(rig)
    rig.wait(COMMAND_LIFETIME_MS - 100)
    assert rig.state.nodes_being_fenced == {"n3"}
    rig.wait(200)
    assert [result.is_obsolete for result in results(rig)] == [True]
    rig.wait(60_000)
    assert commands(rig) == ["reboot"] and not rig.fencer._execution.jobs


def test_a_node_that_has_booted_again_is_spared_too():
    rig = rig_with_waiting_agent()
    rig.state.nodes["n3"].boot_id = "boot-later"
    rejoin(rig)


@pytest.mark.parametrize("presence", ["lost", "joining"])
def test_heartbeats_alone_kill_no_agent(presence):
    rig = rig_with_waiting_agent()
    rig.presence(n3=presence)
    rig.situation()
    assert not killed_keys(rig)


def test_an_operators_request_stands():
    rig = rig_with()
    lost(rig)
    request = protocol.FenceNodeRequest(serial=1, request="r", target="n3", action="reboot")
    rig.carry(rig.fencer.on_operator_request(request, "root", rig.now, rig.state, 0))
    rig.all_online()
    assert commands(rig) == ["reboot"] and not killed_keys(rig)


@pytest.mark.parametrize("was_lost", [False, True])
def test_the_fencing_of_a_failed_stop_stands(was_lost):
    rig = rig_with()
    history = '<lrm><lrm_resources><lrm_resource><lrm_rsc_op operation="stop" rc-code="1"/></lrm_resource></lrm_resources></lrm>'
    ensure_node_state(rig.state.cib, "n3").append(etree.fromstring(history))
    if was_lost:
        lost(rig)
    want(rig)
    rig.all_online()
    assert commands(rig) == ["reboot"] and not killed_keys(rig)


@pytest.mark.parametrize("agent", ["fence_scsi", "fence_quorate_disk", "fence_quorate_witness"])
def test_a_command_that_a_kill_would_not_revoke_is_finished(agent):
    rig = rig_with_waiting_agent(listed(agent=agent))
    rig.all_online()
    assert commands(rig) and not killed_keys(rig)


def test_a_level_that_has_switched_one_supply_is_finished():
    rig = rig_with_waiting_agent(listed() + listed("g"), ["f,g"])
    rig.agent_exits(rc=0)
    rig.all_online()
    assert not killed_keys(rig)


def test_a_helper_that_has_agreed_commits_to_nothing():
    rig = rig_with_waiting_agent(listed(agent="fence_heuristics_ping") + listed("g"), ["f,g"])
    rig.agent_exits(rc=0)
    rejoin(rig)


def test_a_success_just_before_the_kill_counts():
    rig = rig_with_waiting_agent()
    rig.all_online()
    rig.agent_exits(rc=0)
    lost(rig)
    assert [result.confirmed for result in results(rig)] == [True]


@pytest.mark.parametrize(
    ("devices", "action", "expected"),
    [
        (DEVICE, "reboot", ["reboot", "on"]),
        (DEVICE, "off", ["off"]),
        (device("f", pcmk_host_list="n3", pcmk_reboot_action="off"), "reboot", ["off"]),
    ],
)
def test_a_victim_that_nobody_fences_again_is_switched_on_if_a_reboot_was_meant(devices, action, expected):
    rig = rig_with_waiting_agent(devices, action=action)
    rejoin(rig)
    lost(rig)
    assert [result.is_obsolete for result in results(rig)] == [True]
    rig.wait(COMMAND_LIFETIME_MS + NOTICED_MS)
    assert commands(rig) == expected


def test_a_victim_that_is_fenced_again_is_left_to_that_fencing():
    rig = rig_with_waiting_agent()
    rejoin(rig)
    lost(rig)
    want(rig)
    rig.wait(COMMAND_LIFETIME_MS + NOTICED_MS)
    assert len(requests(rig)) == 2
    rig.agent_exits(rc=0)
    assert commands(rig) == ["reboot", "reboot"]


@pytest.mark.parametrize("action", ["reboot", "off"])
def test_a_member_gets_its_second_power_supply_back(action):
    rig = rig_with_waiting_agent(listed() + listed("g"), ["f,g"], action)
    rejoin(rig)
    rig.wait(COMMAND_LIFETIME_MS + NOTICED_MS)
    rig.all_online()
    assert [(agent.device, agent.action) for agent in rig.agents() if agent.action != "status"] == [
        ("f", "off"),
        ("f", "on"),
    ]
    assert len(killed_keys(rig)) == 1


def test_a_node_that_has_left_gets_its_second_power_supply_back():
    rig = rig_with_waiting_agent(listed() + listed("g"), ["f,g"])
    rejoin(rig)
    rig.presence(n3="left")
    rig.situation()
    rig.wait(COMMAND_LIFETIME_MS + NOTICED_MS)
    assert commands(rig) == ["off", "on"]


def test_the_power_on_never_undoes_half_of_a_later_fencing():
    rig = rig_with_waiting_agent(listed() + listed("g"), ["f,g"])
    rejoin(rig)
    rig.wait(COMMAND_LIFETIME_MS + NOTICED_MS)
    rig.agent_exits(rc=1)
    lost(rig)
    want(rig)
    rig.wait(1_100)
    rig.agent_exits(rc=0)
    assert commands(rig) == ["off", "on", "off", "off"]


def test_a_victim_whose_loss_has_ended_the_quorum_is_switched_on():
    rig = rig_with_waiting_agent()
    rejoin(rig)
    lost(rig)
    set_quorum(rig, False)
    rig.wait(COMMAND_LIFETIME_MS + NOTICED_MS)
    assert commands(rig) == ["reboot", "on"]


@pytest.mark.parametrize("presence", ["online", "lost"])
def test_one_of_two_supplies_stays_off_while_another_partition_may_be_fencing(presence):
    rig = rig_with_waiting_agent(listed() + listed("g"), ["f,g"])
    rejoin(rig)
    rig.presence(n2="lost", n3=presence)
    set_quorum(rig, False)
    rig.wait(60_000)
    assert commands(rig) == ["off"]
    rig.all_online()
    set_quorum(rig, True)
    rig.wait(1_100)
    assert commands(rig) == ["off", "on"]


def test_the_power_on_of_one_of_two_supplies_is_not_repeated_without_quorum():
    rig = rig_with_waiting_agent(listed() + listed("g"), ["f,g"])
    rejoin(rig)
    rig.wait(COMMAND_LIFETIME_MS + NOTICED_MS)
    set_quorum(rig, False)
    rig.agent_exits(rc=1)
    rig.wait(5_000)
    assert commands(rig) == ["off", "on"]


def doubted_supplies(rig):
    return [report.fields["device"] for report in rig.reports if report.code == "fencing-supply-off"]


@pytest.mark.parametrize(
    ("devices", "level", "expected"),
    [(listed() + listed("g"), "f,g", ["f"]), (listed(), "f", []), (listed() + listed("g", "fence_scsi"), "f,g", [])],
)
def test_a_supply_is_named_before_its_executor_can_lose_the_power_on(devices, level, expected):
    rig = rig_with_waiting_agent(devices, [level])
    rig.all_online()
    assert doubted_supplies(rig) == expected


@pytest.mark.parametrize("has_quorum", [True, False])
def test_the_supply_of_an_unfinished_level_is_named(has_quorum):
    rig = rig_with_waiting_agent(listed() + listed("g", pcmk_off_retries="1"), ["f,g"])
    set_quorum(rig, has_quorum)
    rig.agent_exits(rc=0)
    if has_quorum:
        rig.agent_exits(rc=1)
    assert [result.confirmed for result in results(rig)] == [False] and doubted_supplies(rig) == ["f"]


@pytest.mark.parametrize(("action", "step_count"), [("reboot", 4), ("off", 2)])
def test_a_finished_level_names_no_supply(action, step_count):
    rig = rig_with_waiting_agent(listed() + listed("g"), ["f,g"], action)
    for _ in range(step_count):
        rig.agent_exits(rc=0)
    assert not rig.fencer._execution.jobs and not doubted_supplies(rig)
