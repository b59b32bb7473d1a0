"""Tests for fencings that an operator requests or confirms by hand."""

from __future__ import annotations

import pytest

from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.messages import protocol
from tests.build import device
from tests.unit.core.controller.rig import ControllerRig

from .fencer_helpers import lost, request_for, requests, results, rig_with


def ask(rig: ControllerRig, request: protocol.FenceNodeRequest | protocol.ConfirmFencingRequest) -> None:
    rig.carry(rig.fencer.on_operator_request(request, "root", rig.now, rig.state, 1_700_000_000))


def test_an_operators_request_takes_the_same_path_on_any_node() -> None:
    rig = rig_with()
    rig.dc = "n2"
    rig.situation()
    ask(rig, protocol.FenceNodeRequest(serial=1, request="q1", target="n3", action="off", client="stonith_admin"))
    (request,) = requests(rig)
    assert (request.id, request.origin, request.client) == ("q1", "n1", "stonith_admin")
    rig.agent_exits(rc=0)
    lost(rig)
    assert results(rig)[0].confirmed
    assert rig.fencer.is_final_result(results(rig)[0])


def test_an_unknown_target_is_refused_with_a_reason() -> None:
    rig = rig_with()
    ask(rig, protocol.FenceNodeRequest(serial=1, request="q1", target="n9", action="off"))
    assert results(rig)[0].reason == "no fencing device can fence n9"


def test_the_last_member_is_not_fenced_later_either() -> None:
    """No other node is online. By the time one joins, the operator has long given up."""
    rig = rig_with()
    lost(rig, "n2")
    lost(rig, "n3")
    rig.situation()
    ask(rig, protocol.FenceNodeRequest(serial=1, request="q1", target="n1", action="reboot"))
    (result,) = results(rig)
    assert not result.confirmed and rig.agents() == []
    assert not rig.fencer.is_in_progress("n1", "reboot", rig.state)


def test_a_request_not_started_in_time_is_never_started() -> None:
    rig = rig_with()
    rig.situation(synced=False)
    ask(rig, protocol.FenceNodeRequest(serial=1, request="q1", target="n3", action="reboot"))
    assert rig.fencer.withdraw_operator_request("n3", "reboot") and not rig.fencer.withdraw_operator_request(
        "n3", "reboot"
    )
    rig.all_online()
    assert requests(rig) == []


def test_an_operator_who_gives_up_does_not_withdraw_the_request_of_the_cluster() -> None:
    """The cluster's own request for the same fencing is waiting, as it does after a failure."""
    rig = rig_with()
    rig.situation(synced=False)
    rig.carry(
        rig.fencer.request_fencing(
            "n3", "reboot", cause="lost", delay_ms=0, timeout_ms=60_000, now=rig.now, state=rig.state
        )
    )
    assert not rig.fencer.withdraw_operator_request("n3", "reboot")
    rig.all_online()
    assert [request.target for request in requests(rig)] == ["n3"]


def test_an_operators_confirmation_settles_the_debt() -> None:
    rig = rig_with()
    lost(rig)
    rig.foreign(request_for("n2"))
    ask(rig, protocol.ConfirmFencingRequest(serial=1, request="c1", target="n3", client="stonith_admin"))
    (result,) = results(rig)
    assert result.by_hand and result.confirmed and result.id == "r1"
    assert rig.state.presence("n3") is Presence.DOWN


def test_a_living_member_is_not_confirmed_off() -> None:
    rig = rig_with()
    ask(rig, protocol.ConfirmFencingRequest(serial=1, request="c1", target="n3"))
    assert not results(rig)[0].confirmed
    assert rig.state.presence("n3") is Presence.ONLINE


def test_an_operators_request_voided_by_a_view_change_is_resubmitted() -> None:
    rig = rig_with()
    ask(rig, protocol.FenceNodeRequest(serial=1, request="q1", target="n3", action="off"))
    fence = rig.state.fences["q1"]
    fence.result = entries.FenceResult(
        id="q1",
        target="n3",
        boot_id="boot-n3",
        action="off",
        executor="n1",
        device="",
        confirmed=False,
        is_obsolete=True,
    )
    rig.situation()
    assert len(requests(rig)) == 2


@pytest.mark.parametrize("void_in_log", [True, False])
def test_an_operators_request_covered_by_another_is_submitted_when_that_one_is_void(void_in_log: bool) -> None:
    """The DC's open request covered the operator's too. It becomes void while the target is unchanged."""
    rig = rig_with()
    rig.dc = "n2"
    rig.situation()
    rig.foreign(request_for("n2", client="quorate-controller"))
    ask(rig, protocol.FenceNodeRequest(serial=1, request="q1", target="n3", action="reboot"))
    assert requests(rig) == [] and rig.fencer.is_in_progress("n3", "reboot", rig.state)
    void = entries.FenceResult(
        id="r1",
        target="n3",
        boot_id="boot-n3",
        action="reboot",
        executor="n2",
        device="",
        confirmed=False,
        is_obsolete=True,
    )
    if void_in_log:
        assert not rig.fencer.is_final_result(void)
        rig.foreign(void)
    else:
        rig.state.fences["r1"].result = void
    rig.situation()
    assert [request.origin for request in requests(rig)] == ["n1"]


def test_devices_are_listed() -> None:
    rig = rig_with(device("a", pcmk_host_list="n1") + device("b", pcmk_host_list="n3"))
    assert rig.fencer.device_ids(rig.state) == ("a", "b")
    assert rig.fencer.device_ids(rig.state, "n3") == ("b",)
