"""One seed of `python -m tests.campaigns --disks`. A bad disk excuses no reset and no missing failover."""

from __future__ import annotations

from functools import partial

from quorate.core import effects as fx
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import COMPATIBLE
from quorate.simulation.faults import Fault
from quorate.simulation.faults.nodes import DiskFull, DiskStall, SlowDisk
from quorate.simulation.world import Violation
from tests.campaigns.crossed.cluster import CrossedPlan
from tests.campaigns.crossed.plan import MOVING
from tests.campaigns.crossed.run import CrossedRun
from tests.campaigns.daily.run import Shell

from .agent_client import AgentClient
from .checkers import DiskChecker
from .client import WritingClient

TROUBLES = ("disk-stalls", "disk-fails", "disk-flaps", "disk-slow")
EXTENTS = ("one-disk", "two-disks", "all-disks")
WRITERS = ("admin-writes", "agent-writes")  # Only a pair treats them differently.
SLOW_WRITE_NS = (500 * MILLISECOND, 3 * SECOND)
CATCH_UP_NS = 60 * SECOND


class DiskRun(CrossedRun):
    """Runs a crossed plan while some disks are bad and a client changes the configuration."""

    may_refuse_commands = True

    def __init__(self, seed: int, plan: CrossedPlan, shell: Shell, trouble: str, extent: str, writer: str) -> None:
        super().__init__(seed, plan, shell)
        self.cluster.failover_times.remove(COMPATIBLE)
        self._trouble, self._extent = trouble, extent
        # The disks are the only thing that happens.
        self._is_quiet = not plan.faults and plan.command == "no-command" and plan.moment != MOVING
        self._is_troubled = False
        self._disk_faults: dict[str, Fault] = {}
        self._checker = DiskChecker(self.cluster)
        is_agent = writer == "agent-writes" and len(self.cluster.nodes) == 2
        self._writer = writer if is_agent else "admin-writes"
        self._client = (AgentClient if is_agent else WritingClient)(
            self.cluster,
            is_quiet=self._is_quiet,
            must_succeed=trouble == "disk-slow" or (is_agent and extent == "one-disk"),
        )

    def _disturb(self) -> None:
        cluster, rng = self.cluster, self._rng
        self._outcome.scenario_counts.update((self._trouble, self._extent, self._writer))
        self._is_troubled = True
        count = {"one-disk": 1, "two-disks": 2}.get(self._extent, len(cluster.nodes))
        for name in rng.sample(list(cluster.nodes), count):
            self._world.after(rng.choice((0, self._draw_delay_ns())), partial(self._break_disk, name))
        self._checker.start_polling()
        self._client.start()
        cluster.wait(40 * SECOND if self._is_quiet else self._draw_delay_ns())
        super()._disturb()

    def _break_disk(self, node: str) -> None:
        if not self._is_troubled:
            return
        faults = {
            "disk-stalls": DiskStall(node=node),
            "disk-fails": DiskFull(node=node),
            "disk-slow": SlowDisk(nodes=(node,), write_time_range_ns=SLOW_WRITE_NS),
        }
        trouble = self._trouble
        if trouble == "disk-flaps":
            trouble = self._rng.choice(("disk-stalls", "disk-fails"))
            duration_ns = self._draw_delay_ns()
            self._world.after(duration_ns, partial(self._repair_disk, node))
            self._world.after(duration_ns + 1 + self._draw_delay_ns(), partial(self._break_disk, node))
        self._world.note("fault", f"{trouble}: {node}")
        self._disk_faults[node] = faults[trouble]
        faults[trouble].begin(self.cluster)  # Unlike `inject`, this gives the checkers no excuse for a reset.

    def _repair_disk(self, node: str) -> None:
        if (fault := self._disk_faults.pop(node, None)) is not None:
            self._world.note("peace", f"the disk of {node} works")
            fault.end(self.cluster)

    def on_report(self, node: str, report: fx.Report) -> None:
        if report.code in ("storage-failed", "storage-hangs"):
            raise Violation("manager-quits", f"the manager of {node} exits because of its disk")

    def on_service_started(self, node: str, resource: str) -> None:
        if isinstance(self._client, AgentClient) and node in self.cluster.nodes:
            self._client.check_start(node)

    def on_service_stopped(self, node: str, resource: str) -> None:
        if self._is_quiet and self._is_troubled:
            raise Violation("needless-stop", f"only disks are bad, and {resource} stops on {node}")

    def _recover(self) -> None:
        """Repair the disks, in half of the seeds only after the nodes have met again."""
        cluster = self.cluster
        if self._lasting_faults and self._rng.random() < 0.5:
            self._world.note("peace", "only the disks stay bad")
            while self._lasting_faults:
                self._lasting_faults.pop(0).repair(cluster)
            cluster.wait(15 * SECOND)
        self._is_troubled = False
        self._client.stop()
        for name in cluster.nodes:
            self._repair_disk(name)
        cluster.wait_until(lambda: not self._checker.describe_lag(), CATCH_UP_NS)
        super()._recover()
        if not cluster.wait_until(lambda: not self._checker.describe_lag(), CATCH_UP_NS):
            raise Violation("not-caught-up", self._checker.describe_lag())
        self._client.check_outcomes()
