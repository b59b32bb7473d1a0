"""`quorate import --from keepalived manage` against a simulated pair whose address is served already."""

from __future__ import annotations

import time
from pathlib import Path

import msgspec
import pytest

from quorate.migration import steps
from quorate.migration.keepalived import manage
from quorate.model.ids import SECOND
from quorate.simulation.cluster import SimulatedCluster, manager_configurations
from quorate.simulation.ground_truth import RunningService
from quorate.simulation.world import World
from quorate.tools.failure import CommandFailed
from tests.campaigns.shell import SimulatedConnection
from tests.unit.migration.keepalived_pairs import IP, NODES, instance, plan_of, script

ADDRESS = f"ip-{IP}"
MEMBERS = {ADDRESS: "address", "notify-web": "notify"}


class Pair:
    """Both nodes have switched. n2 started first, and only n1 had the imported configuration."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        one, other = (
            script("alive") + instance(rank, "track_script { alive }", "notify /bin/true") for rank in (100, 90)
        )
        plan = plan_of(directory, one, other)
        self.settings = plan.settings
        self.cluster = SimulatedCluster(World(1), manager_configurations(plan.settings), None)
        disk = self.cluster.nodes["n1"].machine.disk
        disk.cib, disk.position = plan.initial_cib.serialize(), steps.INITIAL_POSITION
        call = msgspec.structs.replace(
            steps.local_invocation(plan.settings),
            user="root",
            manager_transport=SimulatedConnection(self.cluster, "n2"),
        )
        monkeypatch.setattr(manage, "local_invocation", lambda _: call)
        monkeypatch.setattr(manage, "is_manager_running", lambda _: True)
        monkeypatch.setattr(time, "sleep", self.wait)
        for node in reversed(NODES):
            self.cluster.nodes[node].boot()
            self.wait(15)
        # keepalived elects its master only after the first probes.
        self.services = {
            resource: RunningService(started_at=0, agent=agent, parameters={"ip": IP})
            for resource, agent in MEMBERS.items()
        }
        self.cluster.nodes["n1"].machine.services.update(self.services)
        self.cluster.nodes["n1"].machine.addresses[IP] = ADDRESS
        for node in NODES:
            self.set_attribute(node, manage.SWITCH_ATTRIBUTE, manage.ENDED)
            self.set_attribute(node, "check-alive", "1")  # The simulated agent sets no attribute.

    def wait(self, seconds: float) -> None:
        self.cluster.world.run_until(self.cluster.world.now + int(seconds * SECOND))

    def set_attribute(self, node: str, name: str, value: str) -> None:
        manage.run_cluster_command(self.settings, "attrd_updater", "--node", node, "--name", name, "--update", value)

    def is_untouched(self) -> bool:
        self.wait(15)
        running = self.cluster.nodes["n1"].machine.services
        return all(
            running.get(name) is service and self.cluster.owners(name) == ["n1"]
            for name, service in self.services.items()
        )


@pytest.fixture
def pair(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Pair:
    return Pair(tmp_path, monkeypatch)


def test_the_group_is_adopted_released_and_adopted_again_and_then_fails_over(pair: Pair) -> None:
    assert manage.manage_services(pair.settings, force=False) == ["quorate manages the addresses."]
    assert pair.is_untouched()
    manage.release_services(pair.settings)
    assert manage.is_released(manage.cluster_cib(pair.settings))
    manage.manage_services(pair.settings, force=False)
    assert pair.is_untouched()
    pair.cluster.nodes["n1"].power_off()
    pair.wait(5)
    assert [pair.cluster.owners(resource) for resource in MEMBERS] == [["n2"], ["n2"]]


def test_a_notifier_that_does_not_run_is_refused(pair: Pair) -> None:
    arguments = ("--resource=notifier-web-clone", "--meta", "--set-parameter=target-role", "--parameter-value=Stopped")
    manage.run_cluster_command(pair.settings, "crm_resource", *arguments)
    with pytest.raises(CommandFailed, match="notifier-web does not run on n1"):
        manage.manage_services(pair.settings, force=False)


def test_a_move_is_refused_until_it_is_forced(pair: Pair) -> None:
    pair.set_attribute("n1", "check-alive", "0")
    with pytest.raises(CommandFailed, match="is on n1, and would be on n2; check-alive fails on n1"):
        manage.manage_services(pair.settings, force=False)
    assert pair.is_untouched()
    manage.manage_services(pair.settings, force=True)
    pair.wait(5)
    assert pair.cluster.owners(ADDRESS) == ["n2"]
