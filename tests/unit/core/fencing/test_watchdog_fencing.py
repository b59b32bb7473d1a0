"""Tests for fencing without a device: by watchdog, by expiry of a node's rights, and by a node that self-fences because
the others rely on it.
"""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.messages import protocol
from tests.build import device
from tests.unit.core.controller.rig import ControllerRig

from .fencer_helpers import commands, request_for, requests, results, want
from .watchdog_fencing_helpers import WATCHDOG, promise_of_n3, rig_with


def lost(rig: ControllerRig, **changes: object) -> None:
    rig.presence(n3="lost")
    rig.situation(**({"has_exclusive_fencing": True} | promise_of_n3(rig) | changes))


def stops(rig: ControllerRig) -> list[str]:
    return [effect.mode for effect in rig.effects if isinstance(effect, fx.StopNode)]


def test_a_lost_node_counts_as_fenced_once_its_watchdog_has_surely_fired() -> None:
    rig = rig_with(WATCHDOG)
    lost(rig)
    want(rig)
    assert requests(rig)[0].devices == ("watchdog", "(lapse)")
    rig.wait(9_900)
    assert results(rig) == [] and rig.agents() == []
    rig.wait(200)
    assert results(rig)[0].confirmed and results(rig)[0].device == "watchdog"
    assert rig.state.presence("n3") is Presence.DOWN


def test_the_wait_begins_anew_when_the_view_changes() -> None:
    """The target may have returned meanwhile, and regained all its rights."""
    rig = rig_with(WATCHDOG)
    lost(rig)
    want(rig)
    rig.wait(6_000)
    rig.synced = False
    rig.situation()
    rig.synced = True
    lost(rig)
    rig.wait(6_000)
    assert results(rig) == []
    rig.wait(4_100)
    assert results(rig)[0].confirmed


@pytest.mark.parametrize(
    ("options", "has_promise"),
    [
        ({"stonith-watchdog-timeout": "10s"}, True),  # nobody has a watchdog
        ({"have-watchdog": "true"}, True),  # the watchdog is not to be relied on
        ({"have-watchdog": "true", "stonith-watchdog-timeout": "-1"}, True),  # its timeout is not known here
        (WATCHDOG, False),  # the node has promised nothing
    ],
)
def test_where_the_watchdog_is_not_counted_on(options: dict[str, str], has_promise: bool) -> None:
    rig = rig_with(options)
    lost(rig, **({} if has_promise else {"self_fence_waits_ms": (), "self_fence_deadlines": ()}))
    want(rig)
    rig.wait(25_000)
    assert not any(result.confirmed and result.device == "watchdog" for result in results(rig))
    assert rig.state.presence("n3") is (Presence.PRESUMED_OFF if has_promise else Presence.LOST)


def test_a_node_that_promised_only_to_stop_its_services_is_not_said_to_be_off() -> None:
    rig = rig_with(WATCHDOG)
    lost(rig, watchdog_nodes=("n1", "n2"))
    want(rig)
    rig.wait(25_000)
    assert [result.device for result in results(rig) if result.confirmed] == ["(lapse)"]


def test_a_promise_that_is_longer_than_the_watchdog_timeout_is_waited_for() -> None:
    rig = rig_with(WATCHDOG)
    lost(rig, **promise_of_n3(rig, 14_000))
    want(rig)
    rig.wait(13_900)
    assert results(rig) == []
    rig.wait(200)
    assert results(rig)[0].confirmed


def test_a_member_is_not_counted_off_by_time_while_it_stays_in_the_view() -> None:
    rig = rig_with(WATCHDOG)
    want(rig)
    assert requests(rig)[0].devices == ("watchdog",)
    rig.wait(60_000)
    assert not any(result.confirmed for result in results(rig))


def test_the_wait_is_void_once_the_right_to_fence_is_not_exclusive() -> None:
    rig = rig_with(WATCHDOG)
    lost(rig)
    want(rig)
    rig.wait(5_000)
    rig.situation(has_exclusive_fencing=False)
    rig.wait(5_100)
    assert not any(result.confirmed for result in results(rig))


def test_a_real_device_comes_first_and_a_level_may_name_the_watchdog() -> None:
    real = device("f", pcmk_host_list="n3", pcmk_reboot_retries="1")
    rig = rig_with(WATCHDOG, resources=real)
    lost(rig)
    want(rig)
    rig.agent_exits(rc=1)
    rig.wait(10_100)
    assert results(rig)[0].device != "watchdog", "Pacemaker too uses the watchdog only where there is no other device"
    levels = (
        '<fencing-level id="l1" target="n3" index="1" devices="f"/>'
        '<fencing-level id="l2" target="n3" index="2" devices="watchdog"/>'
    )
    rig = rig_with(WATCHDOG, resources=real, topology=levels)
    lost(rig)
    want(rig)
    rig.agent_exits(rc=1)
    rig.wait(10_100)
    assert results(rig)[0].confirmed and results(rig)[0].device == "watchdog"


def test_a_device_may_stand_for_the_watchdogs_of_some_nodes() -> None:
    some = device("dogs", agent="fence_watchdog", pcmk_host_list="n3")
    rig = rig_with(WATCHDOG, resources=some)
    lost(rig)
    want(rig)
    assert requests(rig)[0].devices == ("dogs", "(lapse)")
    rig.wait(10_100)
    assert results(rig)[0].confirmed and rig.agents() == []
    assert rig.fencer.device_ids(rig.state, "n2") == ()
    rig = rig_with({}, resources=some)
    lost(rig, self_fence_waits_ms=(), self_fence_deadlines=(), watchdog_nodes=())
    want(rig)
    rig.wait(20_000)
    assert not any(result.confirmed for result in results(rig)), "nobody is known to have a watchdog"
    rig = rig_with(WATCHDOG, node="n3", resources=some)
    rig.foreign(request_for("n1", devices=("dogs",)))
    assert stops(rig) == ["reboot"]


def test_a_member_that_hears_of_its_fencing_self_fences() -> None:
    rig = rig_with(WATCHDOG, node="n3")
    rig.foreign(request_for("n1", devices=("watchdog",), action="off"))
    assert stops(rig) == ["off"]
    rig = rig_with(WATCHDOG, node="n3")
    rig.foreign(request_for("n1", devices=("f",)))
    assert stops(rig) == []


def test_a_member_that_is_to_be_fenced_by_disk_does_not_wait_for_the_poison_pill() -> None:
    rig = rig_with({}, node="n3", resources=device("letters", agent="fence_quorate_disk"))
    rig.foreign(request_for("n1", devices=("letters",)))
    assert stops(rig) == ["reboot"]


def test_a_member_that_may_not_hear_of_it_is_not_counted_off() -> None:
    rig = rig_with(WATCHDOG)
    rig.presence(n3="joining")
    rig.situation(has_exclusive_fencing=True)
    want(rig)
    rig.wait(30_000)
    assert not any(result.confirmed for result in results(rig))


def test_a_node_that_returns_during_the_wait_is_no_failure() -> None:
    rig = rig_with(WATCHDOG)
    lost(rig)
    want(rig)
    rig.wait(8_000)
    rig.presence(n3="joining")
    rig.situation(has_exclusive_fencing=True)
    rig.presence(n3="online")
    rig.situation(has_exclusive_fencing=True)
    rig.wait(2_000)
    assert [(result.confirmed, result.is_obsolete) for result in results(rig)] == [(False, True)]


def test_expiry_of_rights_is_the_last_resort() -> None:
    rig = rig_with({}, resources=device("f", pcmk_host_list="n3", pcmk_reboot_retries="1"))
    lost(rig)
    want(rig)
    rig.agent_exits(rc=1)
    assert results(rig) == []
    rig.wait(8_100)
    assert results(rig)[0].confirmed
    assert rig.state.presence("n3") is Presence.PRESUMED_OFF, "it has stopped; nobody says that it is off"


def test_a_node_whose_rights_expired_is_not_told_to_go_down() -> None:
    rig = rig_with({}, node="n3")
    rig.foreign(request_for("n1", devices=("(lapse)",)))
    result = entries.FenceResult(
        id="r1", target="n3", boot_id="boot-n3", action="reboot", executor="n1", device="(lapse)", confirmed=True
    )
    rig.presence(n3="lost")
    rig.foreign(result)
    assert stops(rig) == []


def test_the_rights_of_an_online_node_do_not_expire() -> None:
    rig = rig_with({})
    rig.situation(has_exclusive_fencing=True, **promise_of_n3(rig))
    want(rig)
    rig.wait(9_000)
    assert not any(result.confirmed for result in results(rig))


def test_only_an_operator_can_request_fencing_of_a_postponed_node() -> None:
    rig = rig_with({}, resources=device("f", pcmk_host_list="n3"))
    lost(rig, postponed_nodes=("n3",))
    want(rig)
    rig.wait(120_000)
    assert requests(rig) == [] and rig.codes().count("fencing-postponed") == 1
    asked = protocol.FenceNodeRequest(serial=1, request="q1", target="n3", action="off")
    rig.carry(rig.fencer.on_operator_request(asked, "root", rig.now, rig.state, 1_700_000_000))
    assert [request.id for request in requests(rig)] == ["q1"] and len(rig.agents()) == 1


def test_a_postponed_fencing_runs_when_the_postponement_ends() -> None:
    rig = rig_with({}, resources=device("f", pcmk_host_list="n3"))
    lost(rig, postponed_nodes=("n3",))
    want(rig)
    rig.situation(has_exclusive_fencing=True)
    assert len(rig.agents()) == 1


def test_a_fencing_that_still_waits_is_given_up_when_its_target_is_postponed() -> None:
    rig = rig_with({}, resources=device("f", pcmk_host_list="n3", pcmk_delay_base="3s"))
    lost(rig)
    want(rig)
    rig.situation(has_exclusive_fencing=True, postponed_nodes=("n3",))
    rig.wait(4_000)
    assert commands(rig) == [] and results(rig)[0].is_obsolete


def test_the_wait_for_a_member_that_resets_late_does_not_time_out() -> None:
    rig = rig_with(WATCHDOG | {"stonith-watchdog-timeout": "70s"})
    want(rig)
    rig.wait(5_000)
    lost(rig)
    rig.wait(69_900)
    assert results(rig) == []
    rig.wait(200)
    assert [result.confirmed for result in results(rig)] == [True]
