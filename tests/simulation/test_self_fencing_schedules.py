"""Run fixed schedules in which a waiting time replaces the fence device.

The checkers raise a violation for two owners or a needless reset.
"""

from __future__ import annotations

from unittest import mock

import msgspec
import pytest

from quorate.core.executor.activity import HeldResources
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import CLEAN_STOP
from quorate.model.settings.agreed import agreed_settings
from quorate.simulation.faults.nodes import KillManager, MachinePause, PowerCut, SlowStops, StopProcess, WatchdogMissing
from quorate.simulation.faults.surroundings import FenceDeviceTrouble
from tests.campaigns.random_faults.plan import arbiter_location_options

from .regressions import assert_catches
from .schedules import SERVICE, Schedule

WITHOUT_DEVICE = [("lock-lapse", 2), ("majority-lapse", 3), ("majority-dead-device", 3)]
NEW_AND_UPGRADED = pytest.mark.parametrize("failover_time", ["auto", ""], ids=["new", "upgraded"])


@pytest.mark.parametrize(
    ("recipe", "size", "engine", "longest_s"),
    [
        ("lock-lapse", 2, "heartbeat", 11),
        ("lock-feeder", 2, "heartbeat", 11),
        ("disk-lapse", 2, "heartbeat", 30),  # The promise outlasts the lease of a dead holder.
        ("majority-lapse", 3, "heartbeat", 11),
        ("majority-lapse", 3, "corosync", 14),
        ("four-lock", 4, "views", 23),
    ],
)
def test_a_new_cluster_fails_over_in_the_promised_time_although_the_stop_hangs(
    recipe: str, size: int, engine: str, longest_s: int
) -> None:
    schedule = Schedule(recipe, size, engine=engine)
    SlowStops(stop_ns=60 * SECOND).inject(schedule.cluster)
    schedule.isolate("n1")
    assert 7 < schedule.wait_for_failover() <= longest_s
    assert schedule.reset == ["n1"]


@pytest.mark.parametrize(("recipe", "size"), WITHOUT_DEVICE)
def test_an_upgraded_cluster_lets_a_slow_stop_finish(recipe: str, size: int) -> None:
    schedule = Schedule(recipe, size, failover_time="")
    SlowStops(stop_ns=18 * SECOND).inject(schedule.cluster)
    schedule.isolate("n1")
    assert schedule.wait_for_failover() > 20
    assert schedule.reset == []


@pytest.mark.parametrize(("recipe", "size"), WITHOUT_DEVICE)
@pytest.mark.parametrize(
    ("option", "before", "after"),
    [("maintenance-mode", "true", "false"), ("no-quorum-policy", "freeze", "stop")],
    ids=lambda word: word,
)
def test_a_node_that_was_lost_without_a_promise_is_waited_for_until_it_is_confirmed(
    recipe: str, size: int, option: str, before: str, after: str
) -> None:
    schedule = Schedule(recipe, size, engine="views")
    schedule.cluster.set_option("n1", option, before)
    schedule.wait(5)
    schedule.isolate("n1")
    schedule.wait(30)
    schedule.cluster.set_option("n2", option, after)
    schedule.wait(150)
    assert (schedule.owners, schedule.reset) == (["n1"], [])
    schedule.switch_off_and_confirm("n1", through="n2")
    schedule.wait(1)
    schedule.cluster.set_option("n2", option, after)  # in a two-node cluster, n2 may write only now
    assert schedule.wait_for_failover() < 3


def test_a_node_that_regains_quorum_does_not_restart_what_its_hung_peer_has_taken_over() -> None:
    def scenario() -> None:
        schedule = Schedule("lock-lapse", 2, engine="views")
        schedule.isolate("n1")
        schedule.wait_for_failover()
        schedule.wait(10)
        StopProcess(node="n2", process_name="manager", is_killable=False, duration_ns=50 * SECOND).inject(
            schedule.cluster
        )
        schedule.wait(1)
        schedule.heal()
        schedule.wait(60)
        assert (len(schedule.owners), schedule.reset) == (1, ["n2"])

    assert_catches(mock.patch.object(HeldResources, "_holds_stopped_resources", lambda _: True), scenario, "two-owners")


def crash_service_until_noticed(schedule: Schedule) -> None:
    """Crash the service on n1, and return as soon as its monitor has found it stopped."""
    cluster = schedule.cluster
    executor = cluster.nodes["n1"].manager.executor
    cluster.crash_service("n1", SERVICE)
    assert cluster.world.wait_for(
        lambda: all(request.resource != SERVICE for request in executor.activating_requests()), 20 * SECOND, MILLISECOND
    )


def test_a_node_that_was_paused_does_not_restart_a_crashed_service_that_its_lost_peer_has_taken_over() -> None:
    def scenario() -> None:
        schedule = Schedule("lock-dead-device", 2, engine="views")
        crash_service_until_noticed(schedule)
        schedule.cluster.allow_fencing()
        MachinePause(node="n1", duration_ns=80 * SECOND, pauses_watchdog=True).inject(schedule.cluster)
        schedule.wait(71)
        assert schedule.owners == ["n2"]
        StopProcess(node="n2", process_name="manager", is_killable=False, duration_ns=70 * SECOND).inject(
            schedule.cluster
        )
        schedule.isolate("n2")
        schedule.wait_for_failover("n2")
        assert (schedule.owners, schedule.reset) == (["n1"], ["n2"])

    def holds_while_unsynced(held: HeldResources) -> bool:
        return held.situation.rights.may_keep_services or not held.situation.synced

    mutant = mock.patch.object(HeldResources, "_holds_stopped_resources", holds_while_unsynced)
    assert_catches(mutant, scenario, "two-owners")


def test_a_frozen_partition_restarts_a_service_that_crashed_just_before_the_split() -> None:
    def scenario() -> None:
        schedule = Schedule("majority-dead-device", 3, engine="views", policy="freeze")
        crash_service_until_noticed(schedule)
        schedule.isolate("n1")
        schedule.wait(10)
        assert schedule.owners == ["n1"], "not restarted"

    mutant = mock.patch.object(
        HeldResources, "_holds_stopped_resources", lambda held: held.situation.rights.may_keep_services
    )
    assert_catches(mutant, scenario, "not restarted")


def test_the_maintenance_of_a_lost_node_is_remembered_when_the_others_reboot() -> None:
    schedule = Schedule("majority-dead-device", 3, engine="views")
    schedule.cluster.set_maintenance("n1", "n1", "true")
    schedule.wait(5)
    schedule.isolate("n1")
    schedule.wait(30)
    schedule.cluster.set_maintenance("n2", "n1", "false")
    for name in ("n2", "n3"):
        schedule.wait(30)
        PowerCut(node=name, duration_ns=3 * SECOND).inject(schedule.cluster)
    schedule.wait(150)
    assert schedule.owners == ["n1"]
    schedule.heal()
    schedule.wait(30)
    assert (schedule.cluster.unsettled_reason(), schedule.owners, schedule.reset) == ("", ["n1"], [])


@pytest.mark.parametrize("shortened", ["failover-time", "stop-timeout"])
def test_a_shorter_time_does_not_count_for_a_node_that_is_already_lost(shortened: str) -> None:
    schedule = Schedule("majority-lapse", 3, failover_time=CLEAN_STOP, engine="views")
    SlowStops(stop_ns=19 * SECOND).inject(schedule.cluster)
    schedule.isolate("n1")
    schedule.wait(2)
    if shortened == "stop-timeout":
        schedule.cluster.set_stop_timeout("n2", SERVICE, "1s")
    else:
        schedule.cluster.set_option("n2", "failover-time", "auto")
    assert 35 < schedule.wait_for_failover() < 40


@NEW_AND_UPGRADED
@pytest.mark.parametrize(("recipe", "size"), WITHOUT_DEVICE)
def test_maintenance_that_is_typed_after_the_cut_does_not_release_the_node(
    recipe: str, size: int, failover_time: str
) -> None:
    schedule = Schedule(recipe, size, failover_time=failover_time)
    schedule.isolate("n1")
    schedule.wait(0.3)
    schedule.cluster.set_option("n1", "maintenance-mode", "true")
    schedule.wait_for_failover()
    assert schedule.reset == ["n1"]


@NEW_AND_UPGRADED
def test_maintenance_of_which_the_arbiter_never_hears_does_not_release_a_lone_node(failover_time: str) -> None:
    schedule = Schedule("lock-lapse", 2, failover_time=failover_time)
    schedule.cut_heartbeats("n1")
    schedule.wait(70)
    schedule.cut_from_arbiters("n1")
    schedule.wait(0.3)
    schedule.cluster.set_option("n1", "maintenance-mode", "true")
    schedule.wait_for_failover()
    assert (schedule.owners, schedule.reset) == (["n2"], ["n1"])


def test_maintenance_that_the_arbiter_has_recorded_releases_a_lone_node_and_locks_the_other_out() -> None:
    schedule = Schedule("lock-lapse", 2)
    schedule.cut_heartbeats("n1")
    schedule.wait(20)
    schedule.cluster.set_option("n1", "maintenance-mode", "true")
    schedule.wait(3)
    schedule.cut_from_arbiters("n1")
    schedule.wait(100)
    assert (schedule.owners, schedule.reset) == (["n1"], [])


@pytest.mark.parametrize("alone_s", [0, 20], ids=["just cut off", "long alone"])
@pytest.mark.parametrize("is_maintenance", [False, True], ids=["unmanaged", "maintenance"])
def test_a_node_that_leaves_with_a_running_service_is_reset_unless_that_is_recorded(
    alone_s: int, is_maintenance: bool
) -> None:
    schedule = Schedule("lock-lapse", 2, engine="views")
    schedule.cut_heartbeats("n1")
    schedule.wait(alone_s)
    schedule.cut_from_arbiters("n1")
    if is_maintenance:
        schedule.cluster.set_option("n1", "maintenance-mode", "true")
    else:
        schedule.cluster.set_managed("n1", SERVICE, "false")
    schedule.wait(0.3)
    schedule.cluster.nodes["n1"].ask_to_stop()
    schedule.wait_for_failover()
    assert (schedule.owners, schedule.reset) == (["n2"], ["n1"])


@pytest.mark.parametrize(("recipe", "size"), WITHOUT_DEVICE[:2])
@pytest.mark.parametrize("leaving", ["first", "with all", "last"])
def test_a_node_leaves_with_its_unmanaged_service_and_is_not_reset(recipe: str, size: int, leaving: str) -> None:
    schedule = Schedule(recipe, size, engine="views")
    serving, *others = schedule.cluster.nodes.values()
    schedule.cluster.set_managed("n1", SERVICE, "false")
    schedule.wait(2)
    for node in {"first": [], "with all": others, "last": others[:1]}[leaving]:
        node.ask_to_stop()
    schedule.wait(10 if leaving == "last" else 0)
    serving.ask_to_stop()
    schedule.wait(60)
    assert (serving.has_departed, serving.machine.boot_count, schedule.owners) == (True, 1, ["n1"])


@NEW_AND_UPGRADED
@pytest.mark.parametrize("recipe", ["lock-lapse", "disk-lapse"])
def test_a_node_that_gets_the_grant_back_waits_again(recipe: str, failover_time: str) -> None:
    schedule = Schedule(recipe, 2, failover_time=failover_time, engine="views")
    SlowStops(stop_ns=12 * SECOND).inject(schedule.cluster)
    schedule.cut_heartbeats("n1")
    for holder, successor in (("n1", "n2"), ("n2", "n1"), ("n1", "n2")):
        schedule.wait(60)
        schedule.cut_from_arbiters(holder)
        assert schedule.wait_for_failover(away_from=holder) > 14
        assert schedule.owners == [successor]


@pytest.mark.parametrize("cut_after_ms", [0, 2, 10, 50, 500])
def test_a_cut_while_the_arbiter_moves_costs_one_fencing(cut_after_ms: int) -> None:
    schedule = Schedule("lock", 2, engine="views")
    manager = schedule.cluster.nodes["n1"].manager
    assert manager is not None
    agreed = agreed_settings(manager.state.cib)
    assert agreed is not None
    moved = msgspec.structs.replace(agreed.arbiters[0], options=arbiter_location_options("lock", 2))
    schedule.cluster.change_settings("n1", msgspec.structs.replace(agreed, arbiters=(moved,)))
    schedule.wait(cut_after_ms / 1_000)
    schedule.cut_heartbeats("n1")
    schedule.wait(300)
    assert (schedule.fenced, schedule.owners) == (["n2"], ["n1"])
    assert [model.holder for model in schedule.cluster.arbiters.models.values()][-1] == "n1"
    assert len(schedule.cluster.arbiters.models) == 2


def test_the_serving_node_wins_although_the_fence_device_refuses_at_first() -> None:
    schedule = Schedule("fencing", 2)
    FenceDeviceTrouble(fail_probability=1.0, duration_ns=3 * SECOND).inject(schedule.cluster)
    schedule.cut_heartbeats("n1")
    schedule.wait(40)
    assert ("n1", "fencing-step-failed") in schedule.reports
    assert (schedule.fenced, schedule.owners) == (["n2"], ["n1"])


def test_a_watchdog_that_keeps_running_resets_a_paused_node_before_the_failover() -> None:
    schedule = Schedule("lock-lapse", 2)
    MachinePause(node="n1", duration_ns=40 * SECOND).inject(schedule.cluster)
    assert schedule.wait_for_failover() <= 11
    assert (schedule.owners, schedule.reset) == (["n2"], ["n1"])


def test_a_restarted_manager_does_not_prolong_the_promised_time() -> None:
    schedule = Schedule("lock-feeder", 2)
    SlowStops(stop_ns=60 * SECOND).inject(schedule.cluster)
    schedule.isolate("n1")
    schedule.wait(5)
    KillManager(node="n1").inject(schedule.cluster)
    schedule.wait(2)
    assert schedule.reset == ["n1"]


def test_a_short_pause_costs_nothing() -> None:
    schedule = Schedule("majority-lapse", 3)
    MachinePause(node="n1", duration_ns=700 * MILLISECOND).inject(schedule.cluster)
    schedule.wait(30)
    assert (schedule.owners, schedule.reset) == (["n1"], [])


@pytest.mark.parametrize(
    ("with_clock", "is_cut_off", "overlap_s"),
    [(False, False, 0.01), (True, False, 2), (True, True, 7)],
    ids=["wakes", "hears", "alone"],
)
def test_a_paused_virtual_machine_self_fences_soon_after_it_wakes(
    with_clock: bool, is_cut_off: bool, overlap_s: float
) -> None:
    schedule = Schedule("lock-lapse", 2)
    SlowStops(stop_ns=19 * SECOND).inject(schedule.cluster)
    MachinePause(node="n1", duration_ns=40 * SECOND, pauses_watchdog=True, pauses_clock=with_clock).inject(
        schedule.cluster
    )
    if is_cut_off:
        schedule.isolate("n1")
    schedule.wait(39.99)
    assert schedule.owners == ["n1", "n2"]
    schedule.wait(0.01 + overlap_s)
    assert schedule.owners == ["n2"]
    assert (("n1", "taken-for-off") in schedule.reports) is (with_clock and not is_cut_off)


def test_a_node_that_wakes_and_gets_the_grant_back_still_self_fences_when_it_meets_the_other() -> None:
    schedule = Schedule("lock-lapse", 2)
    SlowStops(stop_ns=19 * SECOND).inject(schedule.cluster)
    MachinePause(node="n1", duration_ns=50 * SECOND, pauses_watchdog=True, pauses_clock=True).inject(schedule.cluster)
    schedule.wait_for_failover()
    schedule.isolate("n2")
    schedule.wait(70)
    assert (schedule.owners, schedule.reset) == (["n1"], ["n2"])
    schedule.heal()
    schedule.wait(5)
    assert ("n1", "taken-for-off") in schedule.reports and "n1" not in schedule.owners


def test_a_paused_virtual_machine_whose_manager_hangs_is_not_renewed_when_it_wakes() -> None:
    schedule = Schedule("majority-lapse", 3)
    MachinePause(node="n1", duration_ns=20 * SECOND, pauses_watchdog=True, pauses_clock=True).inject(schedule.cluster)
    StopProcess(node="n1", process_name="manager", duration_ns=90 * SECOND, is_killable=False).inject(schedule.cluster)
    schedule.wait(20 + 7)
    assert schedule.reset == ["n1"]


def test_a_node_whose_manager_hangs_stays_renewed_when_a_third_node_is_lost() -> None:
    schedule = Schedule("majority-lapse", 3)
    StopProcess(node="n1", process_name="manager", duration_ns=20 * SECOND, is_killable=False).inject(schedule.cluster)
    schedule.wait(10.5)
    schedule.cluster.nodes["n3"].power_off()
    schedule.wait(25)
    assert (schedule.owners, schedule.reset) == (["n1"], [])


def test_disabling_fencing_does_not_settle_a_lost_node_that_has_promised_nothing() -> None:
    schedule = Schedule("majority-dead-device", 3)
    schedule.cluster.set_option("n1", "maintenance-mode", "true")
    schedule.wait(3)
    schedule.isolate("n1")
    schedule.wait(5)
    for name in ("maintenance-mode", "stonith-enabled"):
        schedule.cluster.set_option("n2", name, "false")
        schedule.wait(30)
    assert schedule.owners == ["n1"]


def test_a_node_that_boots_without_its_watchdog_is_not_waited_for() -> None:
    schedule = Schedule("majority-dead-device", 3, engine="views")
    WatchdogMissing(node="n1").inject(schedule.cluster)
    for other in ("n2", "n3"):
        schedule.cluster.set_standby("n2", other, "on")
    PowerCut(node="n1", duration_ns=2 * SECOND).inject(schedule.cluster)
    schedule.wait(30)
    schedule.cluster.set_standby("n2", "n2", "off")
    schedule.wait(2)
    MachinePause(node="n1", duration_ns=200 * SECOND).inject(schedule.cluster)
    schedule.wait(150)
    assert schedule.owners == ["n1"]
    schedule.switch_off_and_confirm("n1", through="n2")
    assert schedule.wait_for_failover() < 3


def test_a_node_whose_manager_hangs_is_reset_after_its_grace_and_its_promise() -> None:
    schedule = Schedule("majority-lapse", 3)
    StopProcess(node="n1", process_name="manager", duration_ns=100 * SECOND, is_killable=False).inject(schedule.cluster)
    schedule.wait(20)
    assert schedule.reset == []
    schedule.wait(7)
    assert schedule.reset == ["n1"]
    assert schedule.wait_for_failover() < 10
