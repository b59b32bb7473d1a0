"""Test that a partition that heals while the standby asks for a lock does not disturb the lock's holder."""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.return_codes import OCF_ERROR
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.ground_truth import RunningService
from quorate.simulation.observers import Observer
from quorate.simulation.services import SimulatedAgents, SimulatedResult
from quorate.simulation.world import World
from tests.build import cib_xml, settings
from tests.campaigns.daily.configuration import format_primitive

LOCK = '<primitive id="lock" class="ocf" provider="quorate" type="lock"/>'
GROUP = f'<group id="web">{LOCK}{format_primitive("address", "Service")}{format_primitive("server", "Service")}</group>'
STICKY = (
    '<rsc_defaults><meta_attributes id="d"><nvpair id="d-s" name="resource-stickiness" value="200"/>'
    "</meta_attributes></rsc_defaults>"
)


class LockAgents(SimulatedAgents):
    """Agents whose start of `lock` fails after `wait_s` if another node has the lock."""

    def __init__(self, cluster: SimulatedCluster, wait_s: int) -> None:
        super().__init__(cluster.random_between)
        self._cluster, self._wait_s = cluster, wait_s

    def outcome(self, node: str, effect: fx.RunAgent, service: RunningService | None) -> SimulatedResult:
        if (effect.resource, effect.operation) == ("lock", "start") and set(self._cluster.owners("lock")) - {node}:
            return SimulatedResult(OCF_ERROR, self._wait_s * SECOND)
        return super().outcome(node, effect, service)


class Changes(Observer):
    """Lists the starts and stops of services."""

    def __init__(self) -> None:
        self.seen: list[tuple[str, str, str]] = []

    def on_service_started(self, node: str, resource: str) -> None:
        self.seen.append(("start", node, resource))

    def on_service_stopped(self, node: str, resource: str) -> None:
        self.seen.append(("stop", node, resource))


def run(cluster: SimulatedCluster, seconds: float) -> None:
    cluster.world.run_until(cluster.world.now + int(seconds * SECOND))


def while_the_standby_waits(holder: str, wait_s: int = 18) -> tuple[SimulatedCluster, Changes]:
    """Return a partitioned pair in which the standby has just begun to ask for the lock."""
    home = f'<rsc_location id="home" rsc="web" node="{holder}" score="1"/>'
    cib = cib_xml(GROUP, home, options={"stonith-enabled": "false"}, sections=STICKY).encode()
    cluster = SimulatedCluster.from_settings(World(1), settings("[quorum]\ntwo_node = true\n"), cib)
    cluster.agents = LockAgents(cluster, wait_s)
    for node in cluster.nodes.values():
        node.boot()
    run(cluster, 10)
    assert cluster.owners("server") == [holder]
    changes = Changes()
    cluster.observers.append(changes)
    cluster.network.partition([1], [2])
    cluster.on_network_changed()
    (standby,) = (node for name, node in cluster.nodes.items() if name != holder)
    deadline = cluster.world.now + 10 * SECOND
    while not any(action.operation == "start" for action in standby.machine.running_actions.values()):
        assert cluster.world.now < deadline
        cluster.world.run_until(cluster.world.now + 10 * MILLISECOND)
    return cluster, changes


def heal(cluster: SimulatedCluster) -> None:
    cluster.network.heal()
    cluster.on_network_changed()


@pytest.mark.parametrize("holder", ["n1", "n2"])
@pytest.mark.parametrize("holder_is_ahead", [False, True], ids=["standby has the longer log", "holder has it"])
@pytest.mark.parametrize(
    ("wait_s", "apart_s"), [(18, 3), (18, 17.5), (18, 17.9), (18, 18), (18, 25), (30, 3), (30, 19.9), (30, 20)]
)
def test_the_holder_runs_on(holder: str, holder_is_ahead: bool, wait_s: int, apart_s: float) -> None:
    """The start is still waiting, fails or times out (after 20 s) around the merge, or has been cleaned up."""
    cluster, changes = while_the_standby_waits(holder, wait_s)
    for number in range(20 * holder_is_ahead):
        cluster.nodes[holder].set_attribute("test", f"a{number}", "1")
    run(cluster, apart_s)
    heal(cluster)
    run(cluster, 70)
    assert changes.seen == []
    assert not any("harmless-overlap" in line for line in cluster.world.trace)
    cluster.nodes[holder].power_off()
    run(cluster, 10)
    assert len(cluster.owners("server")) == 1


@pytest.mark.parametrize("holder", ["n1", "n2"])
def test_the_waiting_start_does_not_delay_a_recovery_on_the_holder(holder: str) -> None:
    cluster, changes = while_the_standby_waits(holder, 30)
    heal(cluster)
    run(cluster, 3)
    cluster.crash_service(holder, "server")
    run(cluster, 12)
    assert changes.seen == [("stop", holder, "server"), ("start", holder, "server")]


@pytest.mark.parametrize("holder", ["n1", "n2"])
@pytest.mark.parametrize("slow", ["lock", "server"])
def test_the_order_in_which_the_probes_end_does_not_matter(holder: str, slow: str) -> None:
    cluster, changes = while_the_standby_waits(holder)
    cluster.agents.duration_override = lambda node, effect: 8 * SECOND if effect.resource == slow else None
    heal(cluster)
    run(cluster, 70)
    assert changes.seen == []
