"""A simulated cluster with n1 active, for tests that run a fixed fault schedule under the random campaigns'
checkers.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import AUTO
from quorate.simulation.faults.surroundings import Partition
from quorate.simulation.observers import Observer
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.plan import RECIPES, SELF_FENCING_RECIPES, SeedPlan
from tests.campaigns.random_faults.self_fencing import SERVICE


class Schedule(Observer):
    """Injects faults, sends commands, and records which nodes were fenced or self-fenced."""

    def __init__(
        self,
        recipe: str,
        size: int,
        *,
        failover_time: str = AUTO,
        engine: str = "heartbeat",
        seed: int = 1,
        policy: str = "stop",
    ) -> None:
        defence = (RECIPES | SELF_FENCING_RECIPES)[recipe]
        plan = SeedPlan(
            node_count=size,
            fault_phase_ns=0,
            fault_kinds=(),
            self_fencing_rounds=1,
            two_node=defence.two_node,
            no_quorum_policy=policy,
            stonith=defence.stonith,
            recipe=recipe,
            engine=engine,
            failover_time=failover_time,
        )
        self.cluster = cluster = PlannedCluster(seed, plan)
        self.fenced: list[str] = []
        self.reset: list[str] = []
        self.reports: set[tuple[str, str]] = set()
        cluster.observers.append(self)
        cluster.form()
        for value in ("on", "off"):
            for other in sorted(cluster.nodes)[1:]:
                cluster.set_standby("n1", other, value)
            self.wait(6)
        assert self.owners == ["n1"]

    def on_fence_power_off(self, requester: str, target: str, requested_at: int) -> None:
        self.fenced.append(target)

    def on_self_fenced(self, node: str, cause: str) -> None:
        self.reset.append(node)

    def on_report(self, node: str, report: fx.Report) -> None:
        self.reports.add((node, report.code))

    @property
    def owners(self) -> list[str]:
        return self.cluster.owners(SERVICE)

    def wait(self, seconds: float) -> None:
        self.cluster.world.run_until(self.cluster.world.now + int(seconds * SECOND))

    def wait_for_failover(self, away_from: str = "n1", longest_s: int = 120) -> float:
        """Wait until another node runs the service, and return how many seconds that took."""
        world, began = self.cluster.world, self.cluster.world.now
        while not set(self.owners) - {away_from}:
            assert world.now - began < longest_s * SECOND, f"no failover within {longest_s} s"
            world.run_until(world.now + 100 * MILLISECOND)
        return (world.now - began) / SECOND

    def cut_heartbeats(self, *half: str) -> None:
        Partition.isolating(self.cluster, half).inject(self.cluster)

    def cut_from_arbiters(self, *nodes: str) -> None:
        for model in self.cluster.arbiters.models.values():
            model.cut_off_nodes = set(nodes)
        self.cluster.allow_fencing()

    def isolate(self, node: str) -> None:
        self.cut_heartbeats(node)
        self.cut_from_arbiters(node)

    def heal(self) -> None:
        Partition.isolating_all(self.cluster).repair(self.cluster)
        self.cut_from_arbiters()

    def switch_off_and_confirm(self, node: str, through: str) -> None:
        """Power off a node and confirm that to the cluster, as an operator would."""
        self.cluster.nodes[node].power_off()
        self.cluster.confirm_off(through, node)
