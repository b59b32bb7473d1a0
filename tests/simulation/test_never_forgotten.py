"""Test that a resource deleted or renamed while unmanaged stays known until it has stopped, even across a refresh."""

from __future__ import annotations

import pytest

from quorate.model.cib.holdings import possibly_active_resources
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation import idle
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.shell import run_crm

NAMES = ["n1", "n2", "n3"]
NODE = ("node maintenance {node}", "node ready {node}")
CLUSTER = ("-F configure property maintenance-mode=true", "-F configure property maintenance-mode=false")


def formed(service: str) -> tuple[SimulatedDay, str]:
    """Start a cluster, and return the simulation and the node that runs the service."""
    day = SimulatedDay(
        1,
        run_crm,
        fixed_cib=format_cib(NAMES, [ConfigurationPiece(id="web", xml=service)], {"stonith-enabled": "true"}, 100),
    )
    day._start_cluster()
    return day, day.cluster.owners("web")[0]


@pytest.mark.parametrize("begins, ends", [NODE, CLUSTER], ids=["node", "cluster"])
@pytest.mark.parametrize("change", ["rename web shop", "delete web", "clone all web meta globally-unique=true"])
@pytest.mark.parametrize("asked", ["refresh", "refresh web {node}"])
def test_a_refresh_probes_resources_that_are_no_longer_configured(
    begins: str, ends: str, change: str, asked: str
) -> None:
    day, node = formed(format_primitive("web", "Address", {"ip": "10.0.0.1"}))
    for command in (begins.format(node=node), f"-F configure {change}", f"resource {asked.format(node=node)}"):
        assert day.crm(command) == 0
        assert day.wait_idle()
    assert day.cluster.owners("web") == [node]
    idle.check_status_complete(day.cluster)
    assert day.crm(ends.format(node=node)) == 0
    day.world.run_until(day.world.now + SECOND)
    assert day.wait_idle()
    assert day.cluster.owners("web") == []


def test_a_refresh_forgets_a_resource_that_stopped_by_itself() -> None:
    day, node = formed(format_primitive("web", "Service"))
    for command in (f"node maintenance {node}", "-F configure delete web"):
        assert day.crm(command) == 0
        assert day.wait_idle()
    day.cluster.crash_service(node, "web")
    assert day.crm("resource refresh") == 0
    assert day.wait_idle()
    dc = idle.find_dc(day.cluster)
    assert dc is not None and possibly_active_resources(dc.state.cib, node) == ()


def test_a_probe_during_a_live_migration_is_not_final() -> None:
    """The cluster enters maintenance mode meanwhile, so nobody completes the migration."""
    day, source = formed(format_primitive("web", "Guest", meta={"allow-migrate": "true"}))
    target = next(name for name in NAMES if name != source)
    assert day.crm(f"resource move web {target}") == 0
    day.world.run_until(day.world.now + 300 * MILLISECOND)
    assert any(
        action.operation == "migrate_to" for action in day.cluster.nodes[source].machine.running_actions.values()
    )
    for command in (CLUSTER[0], *["resource refresh"] * 3):
        assert day.crm(command) == 0
        day.world.run_until(day.world.now + 600 * MILLISECOND)
    assert day.wait_idle()
    assert day.cluster.owners("web") == [target]
    idle.check_status_complete(day.cluster)
    assert day.crm(CLUSTER[1]) == 0
    assert day.wait_idle()
    assert day.cluster.owners("web") == [target]
