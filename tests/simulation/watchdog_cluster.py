"""A simulated cluster that is set up as in docs/recipes/no-fence-device.md."""

from pathlib import Path

from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.observers import Observer
from quorate.simulation.services import SimulatedResult
from quorate.simulation.world import World
from tests.build import cib_xml
from tests.campaigns.daily.configuration import format_primitive
from tests.campaigns.shell import run_crm
from tests.unit.tools.served_cluster import format_settings

LOCK = """[[arbiters]]
name = "office"
kind = "lock"
options = { url = "https://lock.example.net:5480", token_file = "/token" }
"""


class WatchdogCluster(Observer):
    """The service `db` runs on n1. `settings` continues the table [watchdog] of quorate.toml."""

    def __init__(self, size=3, *, settings="", token_ms=1_000, options=None, seed=1):
        names = tuple(f"n{number}" for number in range(1, size + 1))
        text = format_settings(Path("/unused"), names, token_ms).replace("two_node = true", "")
        text += f'[watchdog]\ndevice = "/dev/watchdog"\n{settings}'
        configuration = cib_xml(
            format_primitive("db", "Service"),
            '<rsc_location id="home" rsc="db" node="n1" score="50"/>',
            options={"stonith-enabled": "true", "failover-time": "auto"} | (options or {}),
        )
        self.cluster = cluster = SimulatedCluster.from_settings(
            World(seed), Settings.parse(text, "quorate.toml"), configuration.encode(), HeartbeatEngines
        )
        cluster.observers[:] = [self]
        self.nodes, self.owners = cluster.nodes, cluster.owners
        self.reset, self.stopped = [], []
        self._results = {}
        usual_outcome = cluster.agents.outcome
        cluster.agents.outcome = lambda node, effect, service: (
            (service and self._results.get((node, effect.operation))) or usual_outcome(node, effect, service)
        )
        for node in self.nodes.values():
            node.boot()
        self.wait(8 + 2 * token_ms / 1_000)
        assert self.owners("db") == ["n1"]
        self.crm("configure rsc_defaults resource-stickiness=100")

    def on_self_fenced(self, node, cause):
        self.reset.append(node)

    on_self_shutdown = on_self_fenced

    def on_service_started(self, node, resource):
        assert len(self.owners(resource)) == 1, "two owners"

    def on_service_stopped(self, node, resource):
        self.stopped.append((node, resource))

    def set_result(self, node, operation, *, rc=0, seconds=0.1):
        """Decide how this operation ends for each service that runs on the node."""
        self._results[node, operation] = SimulatedResult(rc, round(seconds * SECOND))

    def wait(self, seconds):
        self.cluster.world.run_until(self.cluster.world.now + round(seconds * SECOND))

    def crm(self, command, node="n2"):
        result = run_crm(self.cluster, node, command)
        assert result[0] == 0, result
        return result[1]

    def add_service(self, name, node):
        self.crm(f"-F configure primitive {name} ocf:simulated:Service meta target-role=Stopped")
        self.crm(f"configure location at-{name} {name} 50: {node}")
        self.crm(f"resource start {name}")
        self.wait(1)

    def cut(self, name):
        others = sorted(node.id for other, node in self.nodes.items() if other != name)
        self.cluster.network.partition([self.nodes[name].id], others)
        self.cluster.on_network_changed()
