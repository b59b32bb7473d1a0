"""Test the table of faults, and the simulated cluster on each of its engines."""

from __future__ import annotations

import importlib
import pkgutil
import random

import pytest

from quorate.model.ids import SECOND
from quorate.simulation import faults, idle
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines import EnginesFactory
from quorate.simulation.engines.corosync_node import CorosyncEngines
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.engines.views_node import ViewsEngines
from quorate.simulation.faults import Fault, NodeFault
from quorate.simulation.faults.nodes import PowerCut
from quorate.simulation.faults.table import FAULTS, Campaign, FaultRequirement
from quorate.simulation.world import World
from tests.campaigns.daily.checkers import ExclusiveResourceChecker
from tests.campaigns.life.cluster import initial_cib, initial_settings
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.plan import SeedPlan


def test_every_fault_has_a_row() -> None:
    modules = [
        importlib.import_module(f"{faults.__name__}.{item.name}") for item in pkgutil.iter_modules(faults.__path__)
    ]
    defined = {
        item
        for module in modules
        for item in vars(module).values()
        if isinstance(item, type) and issubclass(item, Fault)
    }
    assert defined - {Fault, NodeFault} == {row.fault_class for row in FAULTS.values()}, "add a row to FAULTS"


@pytest.mark.parametrize("name", [name for name, row in FAULTS.items() if row.drawn_by is not Campaign.NONE])
def test_a_fault_that_campaigns_draw_begins_and_ends_and_has_a_text(name: str) -> None:
    row = FAULTS[name]
    engine = "corosync" if row.needs is FaultRequirement.COROSYNC else "heartbeat"
    recipe = "reference" if row.needs is FaultRequirement.ARBITER else ""
    cluster = PlannedCluster(
        1,
        SeedPlan(
            node_count=2,
            fault_phase_ns=0,
            fault_kinds=(),
            two_node=True,
            no_quorum_policy="stop",
            engine=engine,
            recipe=recipe,
        ),
    )
    if name == "service-dies":
        cluster.form()
    for node in cluster.nodes.values():
        node.boot()
    fault = row.fault_class.draw(cluster, random.Random(1))
    assert fault is not None and fault.format_trace_line()
    fault.inject(cluster)
    assert set(fault.fenceable_nodes(cluster)) <= set(cluster.nodes)
    fault.repair(cluster)


@pytest.mark.parametrize(
    "engine", [ViewsEngines, HeartbeatEngines, CorosyncEngines], ids=lambda engine: engine.__name__
)
def test_a_service_fails_over_after_a_power_cut_on_every_engine(engine: EnginesFactory) -> None:
    world = World(1)
    cluster = SimulatedCluster.from_settings(world, initial_settings(["n1", "n2", "n3"]), initial_cib(), engine)
    cluster.observers.append(ExclusiveResourceChecker(cluster))
    for node in cluster.nodes.values():
        node.boot()
    world.run_until(15 * SECOND)
    assert idle.busy_reason(cluster) == idle.describe_wrong_service(cluster) == ""
    (owner,) = cluster.owners("vip")
    PowerCut(node=owner, is_unplugged=True).inject(cluster)
    world.run_until(world.now + 10 * SECOND)
    (new_owner,) = cluster.owners("vip")
    assert new_owner != owner
