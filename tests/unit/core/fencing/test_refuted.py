"""Tests for a device that reports "off" for a node that keeps running. All members learn of it, and the device is not
trusted until it has really fenced that node.
"""

from __future__ import annotations

from quorate.core.manager.clients.protection_status import untrusted_device_banners
from quorate.core.manager.clients.status_page import fence_records
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.refuted import STILL_RUNNING_REASON, refute_fencing, refuted_devices
from quorate.model.engine.group import View
from quorate.model.ids import ViewId
from quorate.model.messages import protocol
from quorate.model.words import in_words
from tests.build import device
from tests.messages import has_message
from tests.unit.core.controller.rig import WALL, ControllerRig

from .fencer_helpers import DEVICE, lost, results, rig_with, want


def returns(rig: ControllerRig, boot_id: str = "boot-n3") -> None:
    rig.state.nodes["n3"].boot_id = boot_id
    rig.presence(n3="online")
    rig.situation()


def test_a_member_that_stays_after_its_power_is_off_proves_the_device_wrong() -> None:
    rig = rig_with()
    want(rig)
    rig.agent_exits(rc=0)
    rig.wait(9_000)
    assert results(rig) == []  # a member that is off leaves the view within this time
    rig.wait(1_500)
    (result,) = results(rig)
    assert result.confirmed and result.reason == STILL_RUNNING_REASON  # the node hears this, and self-fences
    assert refuted_devices(rig.state) == {"f": "n3"}
    assert fence_records(rig.state)[0].state == "failed"
    assert "fencing-refuted" in rig.codes()
    assert [in_words(banner).partition(":")[0] for banner in untrusted_device_banners(rig.state)] == [
        "f REPORTED n3 AS OFF, BUT n3 KEPT RUNNING"
    ]


def test_a_device_that_lied_fences_no_lost_node_until_it_has_proved_itself() -> None:
    rig = rig_with()
    lost(rig)
    want(rig)
    rig.agent_exits(rc=0)
    assert results(rig)[0].confirmed and refuted_devices(rig.state) == {}
    refute_fencing(rig.state, "n3", "boot-n3")  # it comes back from the same boot
    returns(rig, "boot-later")
    assert refuted_devices(rig.state) == {"f": "n3"}
    for node in ("n2", "n3"):  # the next loss, of whichever node
        lost(rig, node)
        want(rig, node)
        assert len(rig.agents()) == 1
        assert not results(rig)[-1].confirmed and has_message(
            results(rig)[-1].reason, "reasons.not-trusted", device="f", node="n3"
        )
        rig.presence(**{node: "online"})
        rig.situation()
    asked = protocol.FenceNodeRequest(
        serial=1, request="q1", target="n3", action="reboot"
    )  # the test that the status recommends
    rig.carry(rig.fencer.on_operator_request(asked, "root", rig.now, rig.state, WALL))
    assert len(rig.agents()) == 2
    rig.agent_exits(rc=0)
    lost(rig)
    assert results(rig)[-1].confirmed and refuted_devices(rig.state) == {}


def test_a_node_whose_engine_is_still_heard_is_not_off() -> None:
    """Its manager is gone, so it would not learn that it was fenced. The next device is tried."""
    rig = rig_with(DEVICE + DEVICE.replace('"f', '"g').replace('"ge', '"fe'))
    lost(rig)
    view = View(id=ViewId(9, 1), nodes=(1, 2, 3), members=(1, 2), transitional=())
    rig.situation(view=view)
    want(rig)
    rig.agent_exits(rc=0)
    rig.wait(10_500)
    assert results(rig) == [] and [run.device for run in rig.agents()] == ["f", "g"]
    rig.agent_exits(rc=0)
    rig.situation(view=View(id=ViewId(10, 1), nodes=(1, 2), members=(1, 2), transitional=()))
    assert results(rig)[0].device == "g" and rig.state.presence("n3") is Presence.DOWN


def test_a_wrong_manual_confirmation_is_no_fault_of_a_device() -> None:
    rig = rig_with()
    lost(rig)
    asked = protocol.ConfirmFencingRequest(serial=1, request="c1", target="n3")
    rig.carry(rig.fencer.on_operator_request(asked, "root", rig.now, rig.state, WALL))
    refute_fencing(rig.state, "n3", "boot-n3")
    assert refuted_devices(rig.state) == {}


def test_a_node_whose_disks_were_taken_away_runs_until_its_watchdog_resets_it() -> None:
    rig = rig_with(device("f", agent="fence_scsi", pcmk_host_list="n1 n2 n3"))
    want(rig)
    rig.agent_exits(rc=0)
    (result,) = results(rig)
    assert result.confirmed and not result.reason
    refute_fencing(rig.state, "n3", "boot-n3")  # it was cut off, and came back before that
    assert refuted_devices(rig.state) == {}
