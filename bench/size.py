"""Measure a simulated cluster of ten times the usual size.

Usage: `python -m bench.size [--primitives N] [--megabytes N] [--repeat N]`

Three nodes with the given number of primitives and CIB size are simulated in this process. The managers, engines and
scheduler are the daemon's own, but time is virtual: agents take up to 0.3 s, and the fence device up to 0.9 s. Virtual
time does not include computation, so the total CPU time is reported too. `crm configure show` runs as a separate
process on such a configuration in a file, and its CPU time and peak memory come from the kernel. Root is not needed.
"""

from __future__ import annotations

import argparse
import os
import platform
import sys
import tempfile
import time
from pathlib import Path

from bench import size_cibs
from bench.figures import Figure
from quorate.model import python
from quorate.model.ids import SECOND
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.plan import SeedPlan, SimulatedConfiguration

NODES = ("n1", "n2", "n3")
LOST = "n2"
LONGEST_S = 600  # the limit for each step, in virtual time
POWER = (
    '<primitive id="power" class="stonith" type="fence_sim"><instance_attributes id="power-params">'
    f'<nvpair id="power-hosts" name="pcmk_host_list" value="{" ".join(NODES)}"/></instance_attributes></primitive>'
)
CIB = '<cib crm_feature_set="3.19.0" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0">'
AGENT = 'class="ocf" provider="simulated" type="Service"'
SHOW_S, FAILOVER_S = 2, 30


class Cluster:
    """Three simulated nodes with one configuration. Each step returns its virtual seconds and its CPU seconds."""

    def __init__(self, primitives: int, size: int) -> None:
        plan = SeedPlan(
            node_count=len(NODES), fault_phase_ns=0, fault_kinds=(), two_node=False, no_quorum_policy="stop"
        )
        self._cluster = PlannedCluster(1, plan)
        self._names = size_cibs.primitives(primitives)
        xml = size_cibs.configuration(NODES, primitives, size, POWER, AGENT)
        self._cluster.configuration = SimulatedConfiguration(
            xml=xml.encode(), exclusive_resources=frozenset(self._names), expected_counts=dict.fromkeys(self._names, 1)
        )

    def start(self) -> tuple[float, float]:
        """Power on, load the configuration, start everything."""
        cluster = self._cluster
        for node in cluster.nodes.values():
            node.boot()
        cluster.configure()
        return self._until_all_run()

    def lose(self) -> tuple[float, float]:
        """Cut one node's power permanently, and wait until its resources have failed over."""
        node = self._cluster.nodes[LOST]
        node.is_unplugged = True
        node.power_off()
        return self._until_all_run()

    def cib_bytes(self) -> int:
        manager = self._cluster.nodes[NODES[0]].manager
        assert manager is not None
        return len(manager.state.cib.serialize())

    def _until_all_run(self) -> tuple[float, float]:
        world = self._cluster.world
        began, cpu_before = world.now, time.process_time()
        while any(len(self._cluster.owners(name)) != 1 for name in self._names):
            world.run_until(world.now + SECOND // 10)
            if world.now > began + LONGEST_S * SECOND:
                raise SystemExit(f"NOT MEASURED: after {LONGEST_S} s of virtual time not everything runs")
        return (world.now - began) / SECOND, time.process_time() - cpu_before


def measure_configure_show(cib: Path) -> tuple[float, float]:
    """Return the CPU seconds and the peak megabytes of `crm configure show`.

    A child inherits its parent's peak memory, so this must run before the cluster is simulated.
    """
    argv = python.module("quorate.tools.pacemaker_commands", "crm", "configure", "show")
    with open(os.devnull, "wb") as null:
        actions = [(os.POSIX_SPAWN_DUP2, null.fileno(), 1)]
        process = os.posix_spawn(sys.executable, argv, {**os.environ, "CIB_file": str(cib)}, file_actions=actions)
    _, status, used = os.wait4(process, 0)
    if status:
        raise SystemExit(f"NOT MEASURED: crm configure show ended with {os.waitstatus_to_exitcode(status)}")
    return used.ru_utime + used.ru_stime, used.ru_maxrss / 1000


def figures(primitives: int, size: int, repeat: int) -> list[Figure]:
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "cib.xml")
        path.write_text(
            f"{CIB}{size_cibs.configuration(NODES, primitives, size, POWER, AGENT)}<status/></cib>", encoding="utf-8"
        )
        samples = [measure_configure_show(path) for _ in range(repeat)]
        file = f"{primitives} primitives, {path.stat().st_size / 1e6:.1f} MB"
    cluster = Cluster(primitives, max(0, size - primitives * size_cibs.STATUS_BYTES))
    started, start_cpu = cluster.start()
    label = f"{primitives} primitives, CIB of {cluster.cib_bytes() / 1e6:.1f} MB"
    failover, failover_cpu = cluster.lose()
    return [
        Figure(
            name=f"crm configure show, {file}: processor",
            unit="s",
            samples=tuple(sample[0] for sample in samples),
            bar=SHOW_S,
            method="the whole process, with CIB_file",
        ),
        Figure(
            name=f"crm configure show, {file}: memory",
            unit="MB",
            samples=tuple(sample[1] for sample in samples),
            digits=0,
            method="largest resident size of that process",
        ),
        Figure(
            name=f"three nodes, {label}: all run",
            unit="s",
            samples=(started,),
            digits=1,
            method=f"virtual time from the power on; processor time of the three nodes together {start_cpu:.1f} s",
        ),
        Figure(
            name=f"three nodes, {label}: a lost node's run again",
            unit="s",
            samples=(failover,),
            bar=FAILOVER_S,
            digits=1,
            method=f"virtual time from the power cut, fencing included; processor time of the two others together {failover_cpu:.1f} s",
        ),
    ]


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.size", description=__doc__)
    parser.add_argument("--primitives", type=int, default=300)
    parser.add_argument("--megabytes", type=float, default=5, help="of the CIB, the status included")
    parser.add_argument("--repeat", type=int, default=3, help="of the commands")
    options = parser.parse_args()
    machine = f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.0f}, Linux {platform.release()}"
    print(f"{machine}, Python {platform.python_version()}", flush=True)
    results = figures(options.primitives, int(options.megabytes * 1e6), options.repeat)
    for figure in results:
        print(figure.text(against_bar=True), flush=True)
    return 1 if any(figure.is_missed for figure in results) else 0


if __name__ == "__main__":
    sys.exit(main())
