"""Changes of the settings and orderly shutdowns neither break a promise to self-fence nor reset a node for nothing."""

import msgspec
import pytest

from quorate.model.ids import SECOND
from quorate.model.settings.agreed import agreed_settings
from quorate.simulation.faults.nodes import SlowStops
from tests.campaigns.random_faults.self_fencing import SERVICE
from tests.simulation.assumed_promises import with_assumed_promises

from .schedules import Schedule


def slow_stops(schedule, seconds):
    SlowStops(stop_ns=seconds * SECOND).inject(schedule.cluster)


def set_meta(schedule, name, value):
    pairs = f'<meta_attributes id="m"><nvpair id="m-{name}" name="{name}" value="{value}"/></meta_attributes>'
    schedule.cluster._modify("n1", "m", "resources", f'<primitive id="{SERVICE}">{pairs}</primitive>')
    schedule.wait(4)


def test_a_longer_token_does_not_lengthen_a_promise_that_nobody_has_released():
    schedule = Schedule("lock-lapse", 2)
    slow_stops(schedule, 19)
    schedule.cut_heartbeats("n1")
    schedule.wait(20)
    schedule.cut_from_arbiters("n1")
    schedule.wait(0.1)
    agreed = agreed_settings(schedule.cluster.nodes["n1"].manager.state.cib)
    schedule.cluster.change_settings("n1", msgspec.structs.replace(agreed, token_ms=10_000))
    schedule.wait_for_failover()
    assert (schedule.owners, schedule.reset) == (["n2"], ["n1"])


def test_a_service_that_requires_nothing_causes_no_reset_when_the_partition_heals():
    schedule = Schedule("majority-lapse", 3)
    schedule.cluster.owner_checker.exclusive_resources = frozenset()  # it may run twice
    for name, value in (("requires", "nothing"), ("target-role", "Stopped"), ("target-role", "Started")):
        set_meta(schedule, name, value)
    schedule.isolate(schedule.owners[0])
    schedule.wait(30)
    schedule.heal()
    schedule.wait(20)
    assert (len(schedule.owners), schedule.reset) == (1, [])


def test_a_service_is_covered_as_soon_as_it_requires_more_than_nothing():
    schedule = Schedule("majority-lapse", 3)
    for name, value in (
        ("requires", "nothing"),
        ("target-role", "Stopped"),
        ("target-role", "Started"),
        ("requires", "fencing"),
    ):
        set_meta(schedule, name, value)
    (owner,) = schedule.owners
    slow_stops(schedule, 19)
    schedule.isolate(owner)
    schedule.wait_for_failover(owner)
    assert owner not in schedule.owners and schedule.reset == [owner]


@pytest.mark.parametrize(("recipe", "size"), [("lock-lapse", 2), ("majority-lapse", 3)])
@with_assumed_promises()
def test_an_assumed_promise_does_not_follow_a_change_that_was_never_committed(recipe, size):
    schedule = Schedule(recipe, size, failover_time="clean-stop")
    schedule.isolate("n1")
    schedule.wait(0.3)
    schedule.cluster.set_option("n1", "maintenance-mode", "true")
    schedule.wait_for_failover()
    assert "n1" not in schedule.owners


@pytest.mark.parametrize("order", [("n3", "n2", "n1"), ("n3", "n2"), ("n2", "n3", "n1")])
@pytest.mark.parametrize("gap_s", [0, 1])
def test_a_shutdown_of_the_other_nodes_leaves_the_last_one_time_to_stop(order, gap_s):
    schedule = Schedule("majority-lapse", 3)
    slow_stops(schedule, 15)
    for name in order:
        schedule.cluster.nodes[name].ask_to_stop()
        schedule.wait(gap_s)
    schedule.wait(60)
    assert (schedule.owners, schedule.reset) == ([], [])


def test_the_failover_is_quick_again_when_the_node_that_was_shut_down_is_back():
    schedule = Schedule("majority-lapse", 3)
    schedule.cluster.nodes["n3"].ask_to_stop()
    schedule.wait(5)
    schedule.cluster.nodes["n3"].power_off()
    schedule.cluster.nodes["n3"].boot()
    schedule.wait(10)
    schedule.isolate("n1")
    assert schedule.wait_for_failover() < 12


@pytest.mark.parametrize("gap_s", [0, 2])
def test_a_cluster_that_fences_by_watchdog_can_be_stopped_in_maintenance(gap_s):
    schedule = Schedule("watchdog", 3)
    schedule.cluster.set_option("n1", "maintenance-mode", "true")
    schedule.wait(3)
    for name in ("n3", "n2", "n1"):
        schedule.cluster.nodes[name].ask_to_stop()
        schedule.wait(gap_s)
    schedule.wait(60)
    assert (schedule.owners, schedule.reset) == (["n1"], [])


def test_an_even_split_resets_nobody_where_the_watchdog_is_the_fence_device():
    schedule = Schedule("watchdog", 4)
    schedule.cut_heartbeats("n1", "n2")
    schedule.wait(60)
    assert (schedule.owners, schedule.reset) == ([], [])


@pytest.mark.parametrize("is_cut_off", [False, True])
@with_assumed_promises()
def test_a_lone_node_leaves_serving_under_an_assumed_promise_only_if_the_arbiter_locks_the_other_out(is_cut_off):
    schedule = Schedule("lock-lapse", 2, failover_time="clean-stop")
    schedule.cut_heartbeats("n1")
    schedule.wait(70)
    if is_cut_off:
        schedule.cut_from_arbiters("n1")
    schedule.cluster.set_managed("n1", SERVICE, "false")
    schedule.wait(0.2)
    schedule.cluster.nodes["n1"].ask_to_stop()
    schedule.wait(120)
    assert (schedule.owners, schedule.reset) == ((["n2"], ["n1"]) if is_cut_off else (["n1"], []))


@pytest.mark.parametrize("gap_s", [0.03, 0.05, 0.1, 0.2])
@with_assumed_promises()
def test_a_pair_with_assumed_promises_is_stopped_under_an_unmanaged_service(gap_s):
    schedule = Schedule("lock-lapse", 2, failover_time="clean-stop", engine="views")
    schedule.cluster.set_managed("n1", SERVICE, "false")
    schedule.wait(3)
    schedule.cluster.nodes["n2"].ask_to_stop()
    schedule.wait(gap_s)
    schedule.cluster.nodes["n1"].ask_to_stop()
    schedule.wait(60)
    assert schedule.owners == ["n1"] and schedule.cluster.nodes["n1"].manager is None
