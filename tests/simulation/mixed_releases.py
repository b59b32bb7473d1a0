"""A simulated cluster in which each node runs the real code of some release, and can get another one."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.observers import Observer
from quorate.simulation.world import Violation, World
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.simulation.race_sites import release
from tests.unit.tools.served_cluster import format_settings

CURRENT = "current"


class MixedCluster(Observer):
    """Nodes n1, n2 and so on, which are off, with a fence device and the service `web`. Each argument is a commit."""

    def __init__(self, *commits: str, seed: int = 1, options: dict[str, str] | None = None, tables: str = "") -> None:
        names = tuple(f"n{number}" for number in range(1, len(commits) + 1))
        self._text = format_settings(Path("/unused"), names) + tables
        web = ConfigurationPiece(id="web", xml=format_primitive("web", "Service"))
        self._cib = format_cib(names, [web], options or {}, 100)
        settings = Settings.parse(self._text, "quorate.toml")
        self.cluster = SimulatedCluster.from_settings(World(seed), settings, self._cib, HeartbeatEngines)
        self.cluster.observers.append(self)
        self.nodes = self.cluster.nodes
        self._configurations = {name: node.manager_configuration for name, node in self.nodes.items()}
        self.fenced: list[str] = []
        self.service_events: list[tuple[str, str]] = []
        self.refusals: list[tuple[str, str]] = []  # (the reporting node, its message)
        for name, commit in zip(names, commits, strict=True):
            self.install(name, commit)

    def install(self, name: str, commit: str) -> None:
        """Give a node another release, and keep its machine. If that is on, the cluster's processes crash into it."""
        previous = self.nodes[name]
        previous.machine.running_actions.clear()
        machine = msgspec.to_builtins(previous.machine)
        previous.power_off()
        if commit == CURRENT:
            self.cluster.add_node(self._configurations[name])
        elif release.unpack_release(commit):
            release.install_release(self.cluster, [name], self._text, self._cib, commit)
        else:
            pytest.skip(f"the history of this checkout has no commit {commit}: git fetch --unshallow")
        node = self.nodes[name]
        node.environment.nodes, node._incarnation_count = self.nodes, previous._incarnation_count
        if not hasattr(node.machine, "is_suspended"):  # The fence device of a later release asks for it.
            type(node.machine).is_suspended = False
        for field, value in msgspec.structs.asdict(msgspec.convert(machine, type(node.machine))).items():
            setattr(node.machine, field, value)
        if node.machine.is_on:
            node._start_software()

    def boot(self, *names: str, wait_s: float = 15) -> None:
        for name in names or self.nodes:
            self.nodes[name].boot()
        self.wait(wait_s)

    def shut_down(self, *names: str) -> None:
        for name in names:
            self.nodes[name].ask_to_stop()
            self.wait(8)
            assert self.nodes[name].has_departed
            self.nodes[name].power_off()

    def isolate(self, *names: str) -> None:
        """Cut these nodes off from the others. Without names, heal the network."""
        ids = {name: node.id for name, node in self.nodes.items()}
        self.cluster.network.partition([ids.pop(name) for name in names], list(ids.values()))

    def wait(self, seconds: float) -> None:
        world = self.cluster.world
        world.run_until(world.now + round(seconds * SECOND))

    @property
    def owners(self) -> list[str]:
        return self.cluster.owners("web")

    def presence(self, name: str, *, seen_by: str) -> str:
        return self.nodes[seen_by].manager.state.presence(name).value

    def on_service_started(self, node: str, resource: str) -> None:
        self.service_events.append(("started", node))
        if len(self.owners) > 1:
            raise Violation("two-owners")

    def on_service_stopped(self, node: str, resource: str) -> None:
        self.service_events.append(("stopped", node))

    def on_fence_executed(self, fencer: str, target: str) -> None:
        self.fenced.append(target)

    def on_self_fenced(self, node: str, cause: str) -> None:
        self.fenced.append(node)

    def on_report(self, node, report) -> None:
        if report.code == "release-too-old":
            self.refusals.append((node, report.fields["text"]))
