"""Compares the doctor's forecast of a failover with a simulated power cut of the active node."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from quorate.core import effects as fx
from quorate.core.fencing.power_evidence import QUERY_KEY_PREFIX
from quorate.core.lost_nodes.forecast import Forecast
from quorate.diagnosis.doctor import DoctorFacts, promises, split_brain_protection
from quorate.diagnosis.doctor.failover_forecast import forecast_failover
from quorate.model.cib import parse_fragment
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.stored_times import StoredFenceTime, fence_times_xml, observed_name
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import AUTO
from quorate.model.settings import Settings
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from quorate.simulation.faults.nodes import PowerCut
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.plan import TABLE_RECIPES, WATCHDOG_MS, SeedPlan, single_service_configuration
from tests.campaigns.random_faults.who_serves import SERVICE, SETTLE_TIME_S
from tests.campaigns.shipped import SHORT_TOKEN_MS
from tests.unit.diagnosis.doctor.clusters import SETTINGS, WATCHDOG

DEVICE_MS = 2_000
# The simulated time includes the start of the service, and the forecast does not.
TOO_SHORT_MS_MAX = 1_000
# The forecast supposes that a held lease was renewed just before the power cut, and is asked for just before it expires.
TOO_LONG_MS_MAX = 3_500
OBSERVATION_NS = 90 * SECOND
STEP_NS = 100 * MILLISECOND

CLUSTERS = [
    *((recipe, 2) for recipe in TABLE_RECIPES),
    ("lock-feeder", 2),
    *((recipe, 3) for recipe in ("last-man", "watchdog", "majority-lapse", "lock-held", "disk-lapse")),
    ("lock-held", 4),
    ("disk-lapse", 4),
]
TOKENS_MS = (SHORT_TOKEN_MS, TOKEN_MS_DEFAULT)


class ClusterWithoutEarlyOff(PlannedCluster):
    """A cluster whose device reports a silent node as on, as it would one that hangs. No wait then ends early."""

    def fence(self, requester: str, effect: fx.RunFenceAgent, on_exit: Callable[[int], None]) -> None:
        if effect.key.startswith(QUERY_KEY_PREFIX):
            self.world.after(20 * MILLISECOND, lambda: on_exit(0))
        else:
            super().fence(requester, effect, on_exit)


def plan_for(recipe: str, node_count: int, token_ms: int, **changes: str) -> SeedPlan:
    plan = SeedPlan(
        recipe=recipe,
        node_count=node_count,
        fault_phase_ns=0,
        fault_kinds=(),
        two_node=False,
        no_quorum_policy="stop",
        token_ms=token_ms,
        failover_time=AUTO,
    )
    return replace(plan, two_node=plan.defence.two_node, stonith=plan.defence.stonith, **changes)


def doctor_facts(cluster: PlannedCluster, node: str, device_ms: int) -> DoctorFacts:
    """Return what the doctor would know on a node, with a device that has been timed."""
    manager = cluster.nodes[node].manager
    assert manager is not None and manager.configuration.file_settings is not None
    watchdog = f"{WATCHDOG}timeout_ms = {WATCHDOG_MS}\n" if cluster.plan.defence.has_watchdog else ""
    settings = manager.configuration.file_settings.apply_to(Settings.parse(SETTINGS + watchdog, "quorate.toml"))
    cib = manager.state.cib.copy()
    times = {observed_name(device): StoredFenceTime(device_ms, "") for device in read_devices(cib)}
    next(cib.configuration.iterchildren("crm_config")).extend(parse_fragment(fence_times_xml(cib, times)))
    return DoctorFacts(settings=settings, cib=cib)


def cut_power(cluster: PlannedCluster, device_ms: int = DEVICE_MS) -> tuple[Forecast, int | None]:
    """Return the forecast for the active node, and how long its service is down, or None if it does not come back."""
    plan, world = cluster.plan, cluster.world
    cluster.configuration = single_service_configuration(
        sorted(cluster.nodes),
        stonith=plan.stonith,
        watchdog_wait_s=plan.defence.watchdog_wait_s,
        failover_time=plan.failover_time,
    )
    cluster.fence_device.duration_range_ns = (device_ms * MILLISECOND, device_ms * MILLISECOND)
    cluster.form()
    cluster.in_fault_phase = True
    world.run_until(world.now + SETTLE_TIME_S * SECOND)
    (node,) = cluster.owners(SERVICE)
    forecast, cut_at = forecast_failover(doctor_facts(cluster, node, device_ms), node), world.now
    assert forecast is not None and not forecast.is_estimate
    PowerCut(node=node, is_unplugged=True).inject(cluster)
    while world.now < cut_at + OBSERVATION_NS:
        cluster.allow_fencing()
        world.run_until(world.now + STEP_NS)
        if cluster.owners(SERVICE):
            return forecast, (world.now - cut_at) // MILLISECOND
    return forecast, None


def assert_close(forecast: Forecast, outage_ms: int | None) -> None:
    if forecast.total_ms is None or outage_ms is None:
        assert forecast.total_ms == outage_ms, forecast
    else:
        assert -TOO_SHORT_MS_MAX <= forecast.total_ms - outage_ms <= TOO_LONG_MS_MAX, forecast


@pytest.mark.parametrize("token_ms", TOKENS_MS)
@pytest.mark.parametrize(("recipe", "node_count"), CLUSTERS)
def test_the_forecast_is_close_to_the_simulated_failover(recipe: str, node_count: int, token_ms: int) -> None:
    assert_close(*cut_power(ClusterWithoutEarlyOff(1, plan_for(recipe, node_count, token_ms))))


@pytest.mark.parametrize("token_ms", TOKENS_MS)
@pytest.mark.parametrize(("recipe", "node_count"), CLUSTERS)
def test_a_device_that_reports_the_node_as_off_makes_no_failover_slower(
    recipe: str, node_count: int, token_ms: int
) -> None:
    forecast, outage_ms = cut_power(PlannedCluster(2, plan_for(recipe, node_count, token_ms)))
    assert (forecast.total_ms is None) == (outage_ms is None)
    assert (outage_ms or 0) <= (forecast.total_ms or 0) + TOO_SHORT_MS_MAX


@pytest.mark.parametrize(("recipe", "node_count"), [("fencing", 2), ("majority-lapse", 3)])
def test_the_forecast_holds_on_corosync(recipe: str, node_count: int) -> None:
    assert_close(*cut_power(ClusterWithoutEarlyOff(1, plan_for(recipe, node_count, 3_000, engine="corosync"))))


def test_the_forecast_holds_for_the_compatible_failover_time() -> None:
    plan = plan_for("majority-lapse", 3, TOKEN_MS_DEFAULT, failover_time="compatible")
    assert_close(*cut_power(ClusterWithoutEarlyOff(1, plan)))


def test_a_short_promise_does_not_overtake_a_slow_device() -> None:
    plan = plan_for("lock-watchdog", 2, SHORT_TOKEN_MS, failover_time="10s")
    assert_close(*cut_power(ClusterWithoutEarlyOff(1, plan), device_ms=18_000))


def test_a_short_promise_does_not_shorten_the_watchdog_timeout() -> None:
    assert_close(*cut_power(ClusterWithoutEarlyOff(1, plan_for("watchdog", 3, SHORT_TOKEN_MS, failover_time="10s"))))


def test_the_doctor_prints_a_time_that_includes_the_watchdog_timeout():
    cluster = ClusterWithoutEarlyOff(1, plan_for("watchdog", 3, 3000, failover_time="10s"))
    _, outage_ms = cut_power(cluster)
    facts = doctor_facts(cluster, cluster.owners(SERVICE)[0], 2000)
    (finding,) = (
        item for item in promises.findings(facts, split_brain_protection(facts)) if item.code == "self-fencing"
    )
    assert abs(finding.problem.fields["seconds"] - outage_ms / 1000) <= 1.5
