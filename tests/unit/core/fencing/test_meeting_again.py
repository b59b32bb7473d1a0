"""Tests for a target that returns while the command to its fence device is in flight. The command may not be revocable,
so all members must know of it.
"""

from __future__ import annotations

from quorate.core.lost_nodes.outlook import HoldReason
from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.ids import SECOND
from tests.unit.core.controller.rig import ControllerRig
from tests.unit.core.replication.bus import Bus

from .fencer_helpers import commands, lost, request_for, requests, results, rig_with, want


def test_a_command_that_the_others_do_not_know_of_is_announced_again() -> None:
    """Two partitions merge and continue with the state of the target's partition."""
    rig = rig_with()
    lost(rig)
    want(rig)
    (request,) = requests(rig)
    rig.state.fences.clear()
    rig.all_online()
    assert requests(rig) == [request, request] and rig.state.fences[request.id].is_open
    lost(rig)
    want(rig)
    assert len(requests(rig)) == 2  # the command in flight covers this loss too
    rig.agent_exits(rc=0)
    (result,) = results(rig)
    assert result.confirmed and rig.state.presence("n3") is Presence.DOWN
    assert len(rig.agents()) == 1


def test_the_agent_may_exit_before_the_command_is_announced_again() -> None:
    rig = rig_with()
    lost(rig)
    want(rig)
    rig.state.fences.clear()
    rig.hold = True
    rig.all_online()
    lost(rig)
    rig.agent_exits(rc=0)
    assert results(rig) == []
    rig.deliver()
    rig.wait(2_000)
    rig.deliver()
    assert [result.confirmed for result in results(rig)] == [True]
    assert rig.state.presence("n3") is Presence.DOWN


def test_a_command_that_was_not_sent_yet_is_dropped() -> None:
    rig = rig_with()
    lost(rig)
    want(rig, delay_ms=5_000)
    rig.state.fences.clear()
    rig.all_online()
    rig.wait(10_000)
    assert commands(rig) == [] and len(requests(rig)) == 1 and rig.fencer.unfinished_requests() == ()


def test_a_target_that_boots_before_the_agent_has_exited_was_fenced() -> None:
    """This happens with a BMC that needs 15 s for each step. The history records a success and its time."""
    bus = Bus(3)
    bus.members["n1"].replica._running_keys = lambda: ("fence:r1",)  # type: ignore[attr-defined]
    bus.views(bus.names)
    former = bus.members["n3"].replica.state.boot_ids["n3"]
    bus.views(["n1", "n2"], ["n3"])
    bus.submit("n1", request_for("n1", boot_id=former))
    bus.run()
    bus.boot("n3", 3, incarnation=2)
    bus.views(bus.names)
    fences = [bus.members[name].replica.state.fences["r1"] for name in bus.names]
    assert all(fence.is_open for fence in fences)
    result = entries.FenceResult(
        id="r1",
        target="n3",
        boot_id=former,
        action="reboot",
        executor="n1",
        device="f",
        confirmed=True,
        reason="",
        at=47,
    )
    bus.submit("n1", result)
    bus.run()
    for member in bus.members.values():
        assert member.replica.state.fences["r1"].result == result
        assert member.replica.state.presence("n3") is not Presence.DOWN


def boots(rig: ControllerRig) -> None:
    rig.state.nodes["n3"].boot_id = "boot-later"
    rig.all_online()


def hold_left(rig: ControllerRig) -> tuple[HoldReason, int]:
    (hold,) = rig.controller.fencer.holds_on("n3", rig.now, rig.state)
    return hold.reason, (hold.ends_at - rig.now) // SECOND


def test_a_node_hit_by_a_stale_request_is_fenced_only_if_it_does_not_boot_again() -> None:
    rig = rig_with()
    lost(rig)
    want(rig)
    rig.wait(6_000)
    boots(rig)
    lost(rig)
    want(rig)
    assert len(requests(rig)) == 1, "it is lost because of the order that is under way"
    assert hold_left(rig) == (HoldReason.STALE_REQUEST, 9)
    rig.wait(3_000)
    rig.agent_exits(rc=0)
    assert hold_left(rig) == (HoldReason.SECOND_BOOT, 14)
    rig.wait(13_000)
    assert len(requests(rig)) == 1
    rig.wait(2_000)
    assert [request.boot_id for request in requests(rig)] == ["boot-n3", "boot-later"]


def test_a_node_that_fails_later_is_fenced_at_once() -> None:
    rig = rig_with()
    lost(rig)
    want(rig)
    rig.wait(6_000)
    boots(rig)
    rig.agent_exits(rc=0)
    rig.wait(6_000)
    lost(rig)
    want(rig)
    assert len(requests(rig)) == 2


def test_a_failed_command_is_no_reason_to_wait() -> None:
    rig = rig_with()
    lost(rig)
    want(rig)
    rig.state.nodes["n3"].boot_id = "boot-later"  # It is lost again before it has joined, so the agent is not killed.
    lost(rig)
    want(rig)
    rig.agent_exits(rc=1)
    rig.wait(1)
    assert len(requests(rig)) == 2


def test_a_hanging_command_is_not_waited_for() -> None:
    """The device does not answer, and the node fails again for an unrelated reason."""
    rig = rig_with()
    lost(rig)
    want(rig)
    rig.wait(6_000)
    boots(rig)
    rig.wait(4_000)
    lost(rig)
    want(rig)
    assert len(requests(rig)) == 1
    rig.wait(4_000)
    assert len(requests(rig)) == 1
    rig.wait(2_000)
    first, second = requests(rig)
    assert (first.boot_id, second.boot_id) == ("boot-n3", "boot-later")
    assert first.executor != second.executor, "the device takes one order at a time from each node"
