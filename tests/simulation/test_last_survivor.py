"""After a boot, only the node of a pair that was the last survivor fences its peer and goes on."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.core.fencing import power_evidence
from quorate.core.fencing.machine import Fencer
from quorate.core.fencing.targets import FenceTargets
from quorate.core.manager.last_survivor import LastSurvivor
from quorate.core.manager.signs_of_life import SIGNS_OF_LIFE_ATTRIBUTE, SignOfLife, encode_signs
from quorate.core.replication import survivor_mark
from quorate.core.replication.machine import ReplicationMachine
from quorate.core.replication.survivor_mark import LONE_STARTS_MAX
from quorate.model.ids import SECOND

from .outages import Outage
from .regressions import assert_catches

IGNORE_POWER_AT_COMMAND = mock.patch.object(FenceTargets, "requires_off", lambda *_: False)


def outlive_n2() -> Outage:
    """Return a pair in which n1 has fenced n2. n2 has booted again, behind a lasting cut."""
    outage = Outage(2)
    outage.cut("n2")
    outage.power_off("n2")
    outage.wait(40)
    assert (outage.owners, outage.fenced) == (["n1"], ["n2"])
    outage.fenced.clear()
    return outage


def let_n2_go_on(outage: Outage) -> None:
    outage.power_off("n1")
    outage.confirm("n1", through="n2")
    outage.wait(10)
    assert outage.owners == ["n2"]


def test_the_survivor_goes_on_whenever_its_peer_is_off() -> None:
    outage = outlive_n2()
    for count in range(1, LONE_STARTS_MAX + 2):
        outage.power_off("n2")
        outage.reboot("n1")
        assert (outage.owners, outage.fenced) == (["n1"], ["n2"] * count)


@pytest.mark.parametrize("restarts_manager", [False, True])
def test_a_peer_that_is_switched_on_while_the_fencing_fails_is_left_alone(restarts_manager: bool) -> None:
    def scenario() -> None:
        outage = outlive_n2()
        outage.cluster.fence_device.fail_probability = 1.0
        outage.power_off("n2")
        outage.reboot("n1")
        outage.nodes["n2"].boot()
        if restarts_manager:
            outage.nodes["n1"].kill_manager()
        outage.wait(5)
        outage.cluster.fence_device.fail_probability = 0
        outage.wait(200)
        assert (outage.owners, outage.fenced) == ([], []), "a live peer is fenced"
        outage.power_off("n2")
        outage.wait(100)
        assert outage.owners == ["n1"]

    assert_catches(IGNORE_POWER_AT_COMMAND, scenario, "live peer")


def test_a_survivor_whose_manager_restarts_keeps_managing_beside_a_running_peer() -> None:
    outage = outlive_n2()
    outage.nodes["n1"].kill_manager()
    outage.wait(10)
    outage.cluster.crash_service("n1", "web")
    outage.wait(30)
    assert (outage.owners, outage.fenced) == (["n1"], [])


def test_nothing_starts_until_the_fencing_succeeds_and_the_status_says_so() -> None:
    outage = outlive_n2()
    outage.cluster.fence_device.fail_probability = 1.0
    outage.power_off("n2")
    outage.reboot("n1")
    assert outage.owners == [] and outage.crm("resource stop web")[0]
    manager = outage.nodes["n1"].manager
    assert manager is not None
    assert [wait.code for wait in manager.waiting_for.current_waits(outage.cluster.world.now)] == ["fencing"]
    outage.confirm("n2")
    outage.wait(10)
    assert outage.owners == ["n1"]


@pytest.mark.parametrize("has_left", [False, True])
def test_a_peer_that_has_returned_is_waited_for_again(has_left: bool) -> None:
    outage = outlive_n2()
    outage.heal()
    outage.wait(10)
    if has_left:
        outage.nodes["n2"].ask_to_stop()
        outage.wait(10)
    outage.power_off("n1", "n2")
    outage.reboot("n1")
    assert (outage.owners, outage.fenced) == ([], [])


def test_the_mark_is_erased_before_the_peer_can_go_on() -> None:
    def scenario() -> None:
        outage = outlive_n2()
        disk = outage.nodes["n1"].machine.disk
        disk.busy_until = outage.cluster.world.now + 10 * SECOND
        outage.heal()
        outage.wait(8)
        outage.cut("n2")
        outage.power_off("n1")
        outage.wait(30)
        assert disk.lone_starts
        assert outage.fenced == [], "n2 has gone on"

    erase = ReplicationMachine._erase_survivor_mark
    mutant = mock.patch.object(ReplicationMachine, "_erase_survivor_mark", lambda *args: erase(*args) and False)
    assert_catches(mutant, scenario, "has gone on")


def test_a_peer_that_was_told_to_go_on_keeps_serving_and_gets_no_mark() -> None:
    def scenario() -> None:
        outage = outlive_n2()
        let_n2_go_on(outage)
        outage.reboot("n1")
        outage.wait(120)
        assert not outage.status().quorate, "quorum beside a running peer"
        assert (outage.owners, outage.fenced, outage.has_run_twice) == (["n2"], [], False)
        assert not outage.nodes["n2"].machine.disk.lone_starts

    assert_catches(mock.patch.object(Fencer, "is_reported_off", lambda *_: True), scenario, "running peer")


def test_a_peer_that_shows_a_sign_of_life_is_left_alone_despite_a_wrong_off() -> None:
    @mock.patch.object(power_evidence, "STATUS_OFF", 0)
    def scenario() -> None:
        outage = outlive_n2()
        let_n2_go_on(outage)
        outage.nodes["n1"].boot()
        outage.wait(6)
        signs = encode_signs([SignOfLife(kind="answers", node="n2")])
        outage.nodes["n1"].set_attribute("signs", SIGNS_OF_LIFE_ATTRIBUTE, signs)
        outage.wait(60)
        assert (outage.owners, outage.fenced) == (["n2"], []), "a live peer is fenced"

    assert_catches(mock.patch.object(LastSurvivor, "_is_silent", lambda *_: True), scenario, "live peer")


def test_a_second_mark_from_a_restored_disk_fences_nobody() -> None:
    outage = outlive_n2()
    outage.power_off("n2")
    outage.nodes["n2"].machine.disk.lone_starts = LONE_STARTS_MAX
    outage.reboot("n2")
    assert (outage.owners, outage.fenced, outage.has_run_twice) == (["n1"], [], False)


@pytest.mark.parametrize(
    "option",
    ["stonith-enabled=false two-nodes-without-defence=accepted", "startup-fencing=false", "maintenance-mode=true"],
)
def test_a_survivor_that_would_not_fence_keeps_waiting(option: str) -> None:
    def scenario() -> None:
        outage = outlive_n2()
        assert outage.crm(f"configure property {option}")[0] == 0
        with mock.patch.object(Fencer, "is_reported_off", lambda *_: True):
            outage.reboot("n1")
        assert not outage.status().quorate, "quorum without fencing"

    assert_catches(mock.patch.object(LastSurvivor, "_would_fence", lambda *_: True), scenario, "without fencing")


def test_a_device_that_leaves_the_peer_running_gives_no_mark() -> None:
    with mock.patch.object(survivor_mark, "is_refutable", lambda *_: False):
        assert outlive_n2().nodes["n1"].machine.disk.lone_starts == 0
