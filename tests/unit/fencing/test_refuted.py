"""A device that says "off" of a node that runs on: everybody learns of it, and it is not relied upon until it has fenced that node."""

from __future__ import annotations

from quorate.core.manager.clients.devices import untrusted_devices
from quorate.core.manager.clients.status_page import fence_records
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.refuted import RAN_ON, liars, refute
from quorate.model.engine.group import View
from quorate.model.ids import ViewId
from quorate.model.messages import protocol
from quorate.model.words import in_words
from tests.unit.controller.bench import WALL, Bench, device

from .test_fencer import DEVICE, bench_with, lost, results, want


def returns(bench: Bench, boot_id: str = "boot-n3") -> None:
    bench.state.nodes["n3"].boot_id = boot_id
    bench.presence(n3="online")
    bench.situation()


def test_a_member_that_stays_after_its_power_is_off_proves_the_device_wrong() -> None:
    bench = bench_with()
    want(bench)
    bench.agent_exits(rc=0)
    bench.wait(9_000)
    assert results(bench) == []  # a member that is off leaves the view within this time
    bench.wait(1_500)
    (result,) = results(bench)
    assert result.confirmed and result.reason == RAN_ON  # it hears this, and ends itself
    assert liars(bench.state) == {"f": "n3"}
    assert fence_records(bench.state)[0].state == "failed"
    assert "fencing-refuted" in bench.codes()
    assert [in_words(each).partition(":")[0] for each in untrusted_devices(bench.state)] == ["f SAID THAT n3 IS OFF, AND n3 RAN ON"]


def test_a_device_that_lied_fences_no_lost_node_until_it_has_proved_itself() -> None:
    bench = bench_with()
    lost(bench)
    want(bench)
    bench.agent_exits(rc=0)
    assert results(bench)[0].confirmed and liars(bench.state) == {}
    refute(bench.state, "n3", "boot-n3")  # it comes back from the same boot
    returns(bench, "boot-later")
    assert liars(bench.state) == {"f": "n3"}
    for node in ("n2", "n3"):  # the next loss, of whichever node
        lost(bench, node)
        want(bench, node)
        assert len(bench.agents()) == 1
        assert not results(bench)[-1].confirmed and "f is not trusted: it said that n3 is off" in results(bench)[-1].reason
        bench.presence(**{node: "online"})
        bench.situation()
    asked = protocol.FenceAsked(serial=1, request="q1", target="n3", action="reboot")  # the test that the status names
    bench.carry(bench.fencer.asked(asked, "root", bench.now, bench.state, WALL))
    assert len(bench.agents()) == 2
    bench.agent_exits(rc=0)
    lost(bench)
    assert results(bench)[-1].confirmed and liars(bench.state) == {}


def test_an_engine_that_is_still_heard_is_no_node_that_is_off() -> None:
    """Its manager is gone, so it would not hear that it was fenced: the next device is asked."""
    bench = bench_with(DEVICE + DEVICE.replace('"f', '"g').replace('"ge', '"fe'))
    lost(bench)
    view = View(id=ViewId(9, 1), nodes=(1, 2, 3), members=(1, 2), transitional=())
    bench.situation(view=view)
    want(bench)
    bench.agent_exits(rc=0)
    bench.wait(10_500)
    assert results(bench) == [] and [run.device for run in bench.agents()] == ["f", "g"]
    bench.agent_exits(rc=0)
    bench.situation(view=View(id=ViewId(10, 1), nodes=(1, 2), members=(1, 2), transitional=()))
    assert results(bench)[0].device == "g" and bench.state.presence("n3") is Presence.DOWN


def test_a_wrong_word_of_a_person_is_no_fault_of_a_device() -> None:
    bench = bench_with()
    lost(bench)
    asked = protocol.FenceConfirmed(serial=1, request="c1", target="n3")
    bench.carry(bench.fencer.asked(asked, "root", bench.now, bench.state, WALL))
    refute(bench.state, "n3", "boot-n3")
    assert liars(bench.state) == {}


def test_a_node_whose_disks_were_taken_away_runs_until_its_watchdog_resets_it() -> None:
    bench = bench_with(device("f", agent="fence_scsi", pcmk_host_list="n1 n2 n3"))
    want(bench)
    bench.agent_exits(rc=0)
    (result,) = results(bench)
    assert result.confirmed and not result.reason
    refute(bench.state, "n3", "boot-n3")  # it was cut off, and came back before that
    assert liars(bench.state) == {}
