"""Manage a node's services again while its new software is still starting, as an impatient upgrade script would."""

from __future__ import annotations

import pytest

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.node import SimulatedNode
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.daily.scenarios import check_recovers
from tests.campaigns.shell import run_crm

WAYS = {
    "node": ("node maintenance {node}", "node ready {node}"),
    "cluster": ("-F configure property maintenance-mode=true", "-F configure property maintenance-mode=false"),
    "resource": ("resource unmanage web", "resource manage web"),
}


def upgraded(way: str, names: list[str]) -> tuple[SimulatedDay, SimulatedNode]:
    """Stop the cluster software on the service's node while the service keeps running."""
    pieces = [ConfigurationPiece(id=name, xml=format_primitive(name, "Service")) for name in ("web", "one", "two")]
    day = SimulatedDay(1, run_crm, fixed_cib=format_cib(names, pieces, {"stonith-enabled": "true"}, 100))
    day._start_cluster()
    (owner,) = day.cluster.owners("web")
    assert day.crm(WAYS[way][0].format(node=owner)) == 0
    assert day.wait_idle()
    node = day.cluster.nodes[owner]
    node.ask_to_stop()
    day.world.run_until(day.world.now + 5 * SECOND)
    assert node.has_departed
    return day, node


@pytest.mark.parametrize("after_ms", [-2_000, 0, 150, 350])
@pytest.mark.parametrize("way", WAYS)
def test_a_node_that_is_restarting_is_not_fenced(way: str, after_ms: int) -> None:
    """`after_ms` is the time from the start of the software to the command."""
    day, node = upgraded(way, ["n1", "n2", "n3"])
    boot, since = node.machine.boot_count, node.machine.services["web"].started_at
    if after_ms >= 0:
        node.start_software()
    else:
        day.world.after(-after_ms * MILLISECOND, node.start_software)
    day.world.run_until(day.world.now + max(0, after_ms) * MILLISECOND)
    assert day.crm(WAYS[way][1].format(node=node.name)) == 0
    day.world.run_until(day.world.now + 5 * SECOND)
    assert day.wait_idle()
    assert day.cluster.owners("web") == [node.name]
    assert (node.machine.boot_count, node.machine.services["web"].started_at) == (boot, since)


def test_a_node_that_stays_offline_is_fenced_and_its_service_starts_elsewhere() -> None:
    day, node = upgraded("node", ["n1", "n2", "n3"])
    day.fencing_checker.allow_fencing(node.name)
    boot = node.machine.boot_count
    assert day.crm(f"node ready {node.name}") == 0
    check_recovers(day, "one", 0, "runs beside it")
    day.cluster.crash_service(day.cluster.owners("one")[0], "one")
    check_recovers(day, "one", 15, "died meanwhile")
    assert node.machine.boot_count == boot, "this waits for nothing"
    day.world.run_until(day.world.now + 30 * SECOND)
    assert node.machine.boot_count > boot
    assert day.cluster.owners("web") and node.name not in day.cluster.owners("web")
