"""Test that each checker of the simulated days detects the violation that it exists for."""

from __future__ import annotations

import random
from collections.abc import Callable

import msgspec
import pytest
from lxml import etree

from quorate.core import effects as fx
from quorate.model.ids import SECOND
from quorate.simulation import idle
from quorate.simulation.expected import recovers_quickly
from quorate.simulation.ground_truth import RunningAction, RunningService
from quorate.simulation.world import Violation
from tests.campaigns.daily.checkers import FreezePolicyChecker
from tests.campaigns.daily.configuration import (
    ConfigurationPiece,
    blocking,
    database,
    format_cib,
    format_primitive,
    plain,
    slow,
)
from tests.campaigns.daily.defences import ACCEPT_RISK_OPTION, UNSAFE_OPTIONS
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.daily.scenarios import isolate_node
from tests.campaigns.shell import run_crm


def formed(*pieces: ConfigurationPiece, options: dict[str, str] | None = None) -> SimulatedDay:
    day = SimulatedDay(4, run_crm, fixed_cib=format_cib(["n1", "n2", "n3"], pieces, options or {}, 100))
    day._start_cluster()
    day.world.run_until(day.world.now + 20 * SECOND)
    return day


@pytest.fixture
def one() -> SimulatedDay:
    return formed(ConfigurationPiece(id="one", xml=format_primitive("one", "Service", {"setting": "a"})))


@pytest.fixture
def replicated() -> SimulatedDay:
    return formed(database((), random.Random(2)))  # includes the resources ordered after its promotion


def violation(act: Callable[[], object]) -> str:
    """Call `act`, and return the code of the violation that it raises, or "" if there is none."""
    try:
        act()
    except Violation as found:
        return found.code
    return ""


def where(day: SimulatedDay, resource: str) -> tuple[str, str]:
    """Return a node on which the resource runs, and one on which it does not."""
    owner = day.cluster.owners(resource)[0]
    return owner, next(name for name in day.node_names if name != owner)


def start_of(resource: str) -> fx.RunAgent:
    return fx.RunAgent(
        key="run-1",
        resource=resource,
        agent_class="ocf",
        provider="simulated",
        agent="Service",
        operation="start",
        interval_ms=0,
        timeout_ms=20_000,
        parameters={},
        meta={},
    )


def power_off(target: str) -> fx.RunFenceAgent:
    return fx.RunFenceAgent(
        key="fence:1", agent="fence_sim", action="off", timeout_ms=1_000, parameters={"port": target}
    )


def test_a_second_owner(one: SimulatedDay) -> None:
    _, other = where(one, "one")
    one.cluster.nodes[other].machine.services["one"] = RunningService(started_at=0, agent="Service", parameters={})
    assert violation(lambda: one.cluster.notify(lambda each: each.on_service_started(other, "one"))) == "two-owners"


def test_a_second_promotion(replicated: SimulatedDay) -> None:
    replica = next(
        name for name, node in replicated.cluster.nodes.items() if not node.machine.services["db"].is_promoted
    )
    replicated.cluster.nodes[replica].machine.services["db"].is_promoted = True
    assert violation(lambda: replicated.cluster.notify(lambda each: each.on_promoted(replica, "db"))) == "two-promoted"


def test_a_start_before_the_promotion_has_ended(replicated: SimulatedDay) -> None:
    running = RunningAction(key="run-9", resource="db", operation="promote", began_at=0, manager_run=1)
    replicated.cluster.nodes["n2"].machine.running_actions["run-9"] = running
    assert (
        violation(lambda: replicated.cluster.notify(lambda each: each.on_action_started("n1", start_of("app"))))
        == "begun-too-early"
    )


def test_partitions_with_an_accepted_split_brain_do_not_wait_for_each_other() -> None:
    """One partition has `store` and may start `shop`. The other has just begun to start its own `store`."""
    primitives = "".join(format_primitive(name, "Heavy", {"setting": "a"}) for name in ("store", "shop"))
    chain = ConfigurationPiece(
        id="store", xml=primitives, constraints='<rsc_order id="store-first" first="store" then="shop"/>'
    )
    day = formed(chain, options={ACCEPT_RISK_OPTION: "accepted", **UNSAFE_OPTIONS})
    day.owner_checker.is_split_brain_accepted = True
    (holder,), (lost,) = day.cluster.owners("store"), day.cluster.owners("shop")
    assert holder != lost
    isolate_node(day, lost)
    day.world.run_until(day.world.now + 20 * SECOND)
    assert len(day.cluster.owners("store")) == len(day.cluster.owners("shop")) == 2


def test_a_healthy_node_is_fenced(one: SimulatedDay) -> None:
    assert violation(lambda: one.cluster.fence("n1", power_off("n2"), lambda rc: None)) == "healthy-fenced"
    one.fencing_checker.allow_fencing("n2")
    assert violation(lambda: one.cluster.fence("n1", power_off("n2"), lambda rc: None)) == ""


def test_a_node_without_power_may_be_fenced_again(one: SimulatedDay) -> None:
    one.cluster.nodes["n2"].power_off()
    assert violation(lambda: one.cluster.fence("n1", power_off("n2"), lambda rc: None)) == ""


def test_a_service_is_stopped_by_a_harmless_scenario(one: SimulatedDay) -> None:
    owner, _ = where(one, "one")
    one.stop_checker.active_scenario = "a restart"
    assert (
        violation(lambda: one.cluster.notify(lambda each: each.on_service_stopped(owner, "one"))) == "stopped-in-vain"
    )


def test_transitions_without_end(one: SimulatedDay) -> None:
    report = fx.Report(severity="info", code="transition-begun", fields={"actions": "2"})
    assert violation(lambda: [one.cluster.observe("n1", report) for _ in range(50)]) == "restless"


def test_two_nodes_fence_each_other() -> None:
    day = SimulatedDay(4, run_crm, fixed_cib=format_cib(["n1", "n2"], [], {}, 0))
    day._start_cluster()
    day.fencing_checker.allow_fencing()
    day.cluster.fence("n1", power_off("n2"), lambda rc: None)
    day.cluster.fence("n2", power_off("n1"), lambda rc: None)
    assert violation(lambda: day.world.run_until(day.world.now + 5 * SECOND)) == "shot-each-other"


def test_an_idle_cluster_lacks_a_service(one: SimulatedDay) -> None:
    assert idle.describe_wrong_service(one.cluster) == ""
    owner, _ = where(one, "one")
    del one.cluster.nodes[owner].machine.services["one"]
    assert "one is active on no node" in idle.describe_wrong_service(one.cluster)


def test_an_idle_cluster_has_forgotten_a_running_service(one: SimulatedDay) -> None:
    idle.check_idle_cluster(one.cluster)
    _, other = where(one, "one")
    one.cluster.nodes[other].machine.services["one"] = RunningService(
        started_at=0, agent="Service", parameters={"setting": "a"}
    )
    assert violation(lambda: idle.check_idle_cluster(one.cluster)) == "forgotten"


def test_an_idle_cluster_has_a_service_with_stale_parameters(one: SimulatedDay) -> None:
    owner, _ = where(one, "one")
    one.cluster.nodes[owner].machine.services["one"].parameters = {"setting": "former"}
    assert violation(lambda: idle.check_idle_cluster(one.cluster)) == "stale-parameters"


def test_an_idle_cluster_has_a_replica_without_a_primary(replicated: SimulatedDay) -> None:
    idle.check_idle_cluster(replicated.cluster)
    replica = next(node for node in replicated.cluster.nodes.values() if not node.machine.services["db"].is_promoted)
    replica.machine.services["db"].followed_node = replica.name
    assert violation(lambda: idle.check_idle_cluster(replicated.cluster)) == "follows-nobody"


def test_a_frozen_node_stops_a_service() -> None:
    one = ConfigurationPiece(id="one", xml=format_primitive("one", "Service"))
    day = formed(one, options={"no-quorum-policy": "freeze"})
    owner, _ = where(day, "one")
    manager = day.cluster.nodes[owner].manager
    assert manager is not None
    day.fencing_checker.allow_fencing()
    for name in day.node_names:
        if name != owner:
            day.cluster.nodes[name].power_off()
    day.cluster.observers = [FreezePolicyChecker(day.cluster)]
    while manager.situation.rights.quorate or not manager.situation.synced:
        day.world.run_until(day.world.now + SECOND // 10)
    stop = msgspec.structs.replace(start_of("one"), operation="stop")
    assert violation(lambda: day.cluster.notify(lambda each: each.on_action_started(owner, stop))) == "not-frozen"


def test_nothing_is_expected_of_a_cluster_in_maintenance(one: SimulatedDay) -> None:
    assert one.wait_healthy()
    assert one.crm("node maintenance n2") == 0
    assert not one.wait_healthy()


def test_an_undetected_fault_still_counts(one: SimulatedDay) -> None:
    assert one.is_healthy()
    one.fencing_checker.allow_fencing("n2")
    assert not one.is_healthy()
    one.world.run_until(one.world.now + one.fencing_checker.detection_ns)
    assert one.is_healthy()


@pytest.mark.parametrize("make", [blocking, slow])
def test_blocking_and_slow_resources_are_recognised_under_any_name(make: Callable[..., ConfigurationPiece]) -> None:
    cib = format_cib(["n1"], [make((), random.Random(1)), plain((), random.Random(1))], {}, 0)
    configuration = etree.fromstring(cib).find("configuration")
    (primitive,) = configuration.xpath("resources/primitive[@id='bank' or @id='big']")
    primitive.set("id", "renamed")
    assert not recovers_quickly(configuration, "renamed") and not recovers_quickly(configuration, "renamed:0")
    assert recovers_quickly(configuration, "one")
