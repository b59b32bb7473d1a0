"""Test that the fencing checker of the random runs accepts the documented fencings, and catches the wrong ones."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.core.fencing import job_runner
from quorate.core.fencing.jobs import FenceJob
from quorate.core.fencing.plan import RebootSplit
from quorate.core.lost_nodes import waits
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.simulation.cluster import FENCE_DEVICE_ID
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.plan import SeedPlan
from tests.campaigns.shell import run_crm
from tests.simulation.regressions import assert_catches


def form_cluster(fault_kind: str, engine: str, token_ms: int) -> PlannedCluster:
    plan = SeedPlan(
        node_count=3,
        fault_phase_ns=0,
        fault_kinds=(fault_kind,),
        two_node=False,
        no_quorum_policy="stop",
        token_ms=token_ms,
        engine=engine,
    )
    cluster = PlannedCluster(1, plan)
    cluster.form()
    return cluster


def run_for(cluster: PlannedCluster, duration_ns: int) -> None:
    cluster.world.run_until(cluster.world.now + duration_ns)


def request_reboot(delay_ms: int) -> PlannedCluster:
    cluster = form_cluster("power-cut", "corosync", 6500)
    cluster.allow_fencing("n3")
    serial, request = cluster.new_request("fence")
    reboot = protocol.FenceNodeRequest(serial=serial, request=request, target="n3", action="reboot", delay_ms=delay_ms)
    cluster.ask("n1", reboot, lambda _: None)
    return cluster


def crash_engine(*gaps_s: int) -> bool:
    """Kill the engine of n3 after each gap, and return whether a node was fenced."""
    cluster = form_cluster("kill-engine", "heartbeat", 1000)
    for gap_s in gaps_s:
        run_for(cluster, gap_s * SECOND)
        cluster.allow_fencing("n3")
        cluster.nodes["n3"].kill_engine()
    run_for(cluster, 8 * SECOND)
    return any("runs fence off" in line or "runs fence reboot" in line for line in cluster.world.trace)


@mock.patch.object(job_runner, "choose_reboot_split", lambda *_, is_target_verified: RebootSplit.IF_POSSIBLE)
def test_a_node_may_be_switched_on_by_hand_between_off_and_on() -> None:
    cluster = request_reboot(0)
    node = cluster.nodes["n3"]
    cluster.wait_until(lambda: not node.machine.is_on, cluster.world.now + 10 * SECOND, "n3 stays on")
    node.boot()
    boot_count = node.machine.boot_count
    run_for(cluster, 10 * SECOND)
    assert any("runs fence on n3" in line for line in cluster.world.trace)
    assert node.machine.is_on and node.machine.boot_count == boot_count


def withdraw_reboot(*, has_two_supplies: bool = False) -> PlannedCluster:
    """Let n3 rejoin while an agent waits for the device."""
    cluster = form_cluster("partition", "heartbeat", 1000)
    world = cluster.world
    if has_two_supplies:
        for line in (
            "primitive second stonith:fence_sim pcmk_host_list=n3",
            f"fencing_topology n3: {FENCE_DEVICE_ID},second",
        ):
            code, output = run_crm(cluster, "n1", f"-F configure {line}")
            assert code == 0, output
        run_for(cluster, 2 * SECOND)
    for name in cluster.nodes:
        cluster.allow_fencing(name)
    cluster.fence_device.hang_probability = 1.0
    cluster.network.partition([3], [1, 2])
    command = f"runs fence {'off' if has_two_supplies else 'reboot'} n3"
    cluster.wait_until(lambda: has_traced(cluster, command), world.now + 30 * SECOND, "no agent")
    cluster.network.heal()
    cluster.wait_until(lambda: has_traced(cluster, "fencing-withdrawn"), world.now + 10 * SECOND, "not withdrawn")
    return cluster


def lose_victim_of_withdrawn_reboot(*, keeps_quorum: bool, has_two_supplies: bool = False) -> PlannedCluster:
    """Lose n3 again when no fencing can succeed."""
    cluster = withdraw_reboot(has_two_supplies=has_two_supplies)
    cluster.fence_device.hang_probability, cluster.is_device_dead = 0.0, True
    run_for(cluster, 9 * SECOND)
    cluster.nodes["n3"].power_off()
    if not keeps_quorum:
        cluster.network.partition([1], [2])
    return cluster


def has_traced(cluster: PlannedCluster, text: str) -> bool:
    return any(text in line for line in cluster.world.trace)


@pytest.mark.parametrize("keeps_quorum", [False, True])
def test_the_power_on_after_a_withdrawn_reboot_is_no_fencing(keeps_quorum: bool) -> None:
    cluster = lose_victim_of_withdrawn_reboot(keeps_quorum=keeps_quorum)
    run_for(cluster, 20 * SECOND)
    assert has_traced(cluster, "runs fence on n3")


def test_a_second_supply_that_a_minority_switches_on_is_caught() -> None:
    def lose_quorum() -> None:
        run_for(lose_victim_of_withdrawn_reboot(keeps_quorum=False, has_two_supplies=True), 20 * SECOND)

    assert_catches(mock.patch.object(job_runner, "may_undo_unseen_fencing", lambda *_: False), lose_quorum, "supply-on")


def test_a_second_supply_that_is_switched_on_during_a_fencing_is_caught() -> None:
    def fence_again() -> None:
        cluster = withdraw_reboot(has_two_supplies=True)
        run_for(cluster, 12 * SECOND)
        serial, request = cluster.new_request("fence")
        reboot = protocol.FenceNodeRequest(serial=serial, request=request, target="n3", action="reboot", delay_ms=9000)
        cluster.ask("n1", reboot, lambda _: None)
        run_for(cluster, 8 * SECOND)

    assert_catches(mock.patch.object(job_runner, "yields_to_later_fencing", lambda *_: False), fence_again, "supply-on")


def test_a_power_off_for_an_earlier_boot_is_caught() -> None:
    def reboot_during_delay() -> None:
        cluster = request_reboot(6000)
        run_for(cluster, 500 * MILLISECOND)
        cluster.nodes["n3"].power_off()
        cluster.nodes["n3"].boot()
        run_for(cluster, 8 * SECOND)

    mutant = mock.patch.object(FenceJob, "stop_reason", lambda *_: "")
    assert_catches(mutant, reboot_during_delay, "shot-for-a-former-boot")


@pytest.mark.long
def test_six_crashes_without_a_stable_minute_may_take_longer_than_a_minute() -> None:
    assert crash_engine(0, 13, 13, 13, 13, 13)


@pytest.mark.long
def test_a_fencing_at_the_fifth_crash_is_caught() -> None:
    def crash_five_times() -> None:
        assert not crash_engine(0, 2, 2, 2, 2)

    assert_catches(mock.patch.object(waits, "LOSSES_MAX", 4), crash_five_times, "engine-not-awaited")
