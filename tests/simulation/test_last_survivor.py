"""After a boot, only the node of a pair that was the last survivor fences its peer and goes on."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.core.manager.last_survivor import LastSurvivor
from quorate.core.manager.signs_of_life import SIGNS_OF_LIFE_ATTRIBUTE, SignOfLife, encode_signs
from quorate.core.replication import entry_log, survivor_mark
from quorate.core.replication.machine import ReplicationMachine
from quorate.core.replication.survivor_mark import LONE_STARTS_MAX
from quorate.model.ids import SECOND

from .outages import Outage
from .regressions import assert_catches

MARK_AT_ANY_RESULT = mock.patch.object(entry_log, "count_lone_starts", lambda *_, **__: LONE_STARTS_MAX)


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


def test_the_survivor_goes_on_three_times_and_its_peer_never() -> None:
    outage = outlive_n2()
    for count in range(1, LONE_STARTS_MAX + 1):
        outage.reboot("n1")
        assert (outage.owners, outage.fenced) == (["n1"], ["n2"] * count)
    outage.reboot("n1")
    assert (outage.owners, outage.fenced) == ([], ["n2"] * LONE_STARTS_MAX)


def test_nothing_starts_until_the_fencing_succeeds_and_the_status_says_so() -> None:
    outage = outlive_n2()
    outage.cluster.fence_device.fail_probability = 1.0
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


def test_a_peer_that_was_told_to_go_on_is_fenced_first_and_does_not_fence_back() -> None:
    def scenario() -> None:
        outage = outlive_n2()
        let_n2_go_on(outage)
        outage.reboot("n1")
        outage.wait(120)
        assert outage.fenced == ["n2"], "fenced back"
        assert (outage.owners, outage.has_run_twice) == (["n1"], False)

    assert_catches(MARK_AT_ANY_RESULT, scenario, "fenced back")


def test_a_peer_that_shows_a_sign_of_life_is_left_alone() -> None:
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


@pytest.mark.soak
def test_two_marks_give_neither_two_owners_nor_endless_fencing() -> None:
    def scenario() -> None:
        outage = outlive_n2()
        outage.power_off("n2")
        outage.nodes["n2"].machine.disk.lone_starts = LONE_STARTS_MAX
        outage.reboot("n2")
        outage.wait(600)
        assert 0 < len(outage.fenced) <= 2 * LONE_STARTS_MAX, "fence loop"
        assert (len(outage.owners), outage.has_run_twice) == (1, False)

    assert_catches(MARK_AT_ANY_RESULT, scenario, "fence loop")


@pytest.mark.parametrize(
    "option",
    ["stonith-enabled=false two-nodes-without-defence=accepted", "startup-fencing=false", "maintenance-mode=true"],
)
def test_a_survivor_that_would_not_fence_keeps_waiting(option: str) -> None:
    def scenario() -> None:
        outage = outlive_n2()
        assert outage.crm(f"configure property {option}")[0] == 0
        outage.reboot("n1")
        assert not outage.status().quorate, "quorum without fencing"

    assert_catches(mock.patch.object(LastSurvivor, "_would_fence", lambda *_: True), scenario, "without fencing")


def test_a_device_that_leaves_the_peer_running_gives_no_mark() -> None:
    with mock.patch.object(survivor_mark, "stops_node_immediately", lambda *_: False):
        assert outlive_n2().nodes["n1"].machine.disk.lone_starts == 0
