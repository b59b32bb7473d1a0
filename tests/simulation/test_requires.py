"""Test that a resource's `requires` decides which permission its start or promotion needs. By default it waits."""

from __future__ import annotations

import pytest

from quorate.model.ids import SECOND
from quorate.simulation.faults.surroundings import Partition
from tests.campaigns.daily import configuration
from tests.campaigns.daily.configuration import (
    ConfigurationPiece,
    format_cib,
    format_nvset,
    format_operation,
    format_primitive,
)
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.pairs import plan_for_script
from tests.campaigns.random_faults.plan import single_service_configuration
from tests.campaigns.shell import run_crm

NODES = ("n1", "n2", "n3")


def home(resource: str, node: str = "n3", score: int = 500) -> str:
    return f'<rsc_location id="{resource}-on-{node}" rsc="{resource}" node="{node}" score="{score}"/>'


DATA = ConfigurationPiece(
    id="data", xml=format_primitive("data", "Service", meta={"requires": "fencing"}), constraints=home("data")
)
DEFAULT = ConfigurationPiece(id="data", xml=format_primitive("data", "Service"), constraints=home("data"))


def formed(*pieces: ConfigurationPiece, defaults: str = "", remotes: tuple[str, ...] = ()) -> SimulatedDay:
    day = SimulatedDay(1, run_crm, fixed_cib=format_cib(NODES, pieces, {}, 0, remotes))
    for name in remotes:
        day.cluster.add_remote(name)
    day._start_cluster()
    if defaults:
        assert day.crm(f"-F configure rsc_defaults requires={defaults}") == 0 and day.wait_idle()
    return day


def lose_unfenced(day: SimulatedDay, *nodes: str) -> None:
    """Power the nodes off while the fence device fails."""
    day.cluster.fence_device.fail_probability = 1.0
    for name in nodes:
        day.cluster.nodes[name].power_off()
    day.world.run_until(day.world.now + 15 * SECOND)


@pytest.mark.parametrize("requires", ["quorum", "nothing", "Quorum"])
@pytest.mark.parametrize("written_in", ["primitive", "group", "clone", "rsc_defaults"])
def test_it_fails_over_while_the_lost_node_is_not_fenced(written_in: str, requires: str) -> None:
    plain, meta = format_primitive("light", "Service"), {"requires": requires}
    xml = {
        "primitive": format_primitive("light", "Service", meta=meta),
        "group": f'<group id="top">{format_nvset("top", "meta_attributes", meta)}{format_primitive("first", "Service")}{plain}</group>',
        "clone": f'<clone id="top">{format_nvset("top", "meta_attributes", meta | {"clone-max": "1"})}{plain}</clone>',
        "rsc_defaults": plain,
    }[written_in]
    top = "top" if written_in in ("group", "clone") else "light"
    by_default = written_in == "rsc_defaults"
    day = formed(
        ConfigurationPiece(id=top, xml=xml, constraints=home(top)),
        DATA if by_default else DEFAULT,
        defaults=requires if by_default else "",
    )
    assert day.cluster.owners("light") == day.cluster.owners("data") == ["n3"]
    lose_unfenced(day, "n3")
    assert len(day.cluster.owners("light")) == 1
    assert day.cluster.owners("data") == []
    assert not any("action-refused" in line for line in day.world.trace)


def test_it_is_promoted_while_the_lost_node_is_not_fenced() -> None:
    watched = format_operation("db", "monitor", 11, 20, role="Promoted")
    meta = format_nvset("ms", "meta_attributes", {"promotable": "true", "requires": "quorum"})
    day = formed(
        ConfigurationPiece(
            id="ms", xml=f'<clone id="ms">{meta}{format_primitive("db", "Database", operations=watched)}</clone>'
        )
    )

    def promoted() -> list[str]:
        return [name for name in day.cluster.owners("db") if day.cluster.nodes[name].machine.services["db"].is_promoted]

    (primary,) = promoted()
    lose_unfenced(day, primary)
    assert len(promoted()) == 1


def test_only_what_requires_nothing_starts_without_quorum() -> None:
    day = formed(
        *(
            ConfigurationPiece(
                id=name, xml=format_primitive(name, "Service", meta={"requires": name}), constraints=home(name, "n1")
            )
            for name in ("nothing", "quorum")
        )
    )
    lose_unfenced(day, "n2", "n3")
    day.cluster.crash_service("n1", "nothing")
    day.world.run_until(day.world.now + 15 * SECOND)
    assert day.cluster.owners("nothing") == ["n1"]
    assert day.cluster.owners("quorum") == []


def test_it_starts_on_a_remote_node() -> None:
    remote = configuration.REMOTE_NODE_NAME
    connection = f'<primitive id="{remote}" class="ocf" provider="pacemaker" type="remote"/>'
    light = format_primitive("light", "Service", meta={"requires": "quorum"})
    constraints = home(remote, "n1") + home("light") + home("light", remote, 100) + home("data", remote, 100)
    day = formed(
        ConfigurationPiece(id="light", xml=connection + light, constraints=constraints), DEFAULT, remotes=(remote,)
    )
    assert day.cluster.owners("light") == ["n3"]
    lose_unfenced(day, "n3")
    assert day.cluster.owners("light") == [remote]
    assert day.cluster.owners("data") == []


@pytest.mark.parametrize("requires", ["", "quorum"])
def test_where_a_waiting_time_replaces_the_fence_device_only_a_written_value_counts(requires: str) -> None:
    """The default of `requires` is `quorum` there, and must not shorten the wait."""
    cluster = PlannedCluster(1, plan_for_script(("lock-lapse", ())))
    cluster.configuration = single_service_configuration(sorted(cluster.nodes), stonith=False)
    cluster.form()
    if requires:
        assert run_crm(cluster, "n1", f"resource meta service1 set requires {requires}")[0] == 0
    cluster.world.run_until(cluster.world.now + 10 * SECOND)
    (owner,) = cluster.owners("service1")
    cluster.allow_fencing()
    Partition.isolating_all(cluster).inject(cluster)
    cluster.nodes[owner].power_off()
    cluster.world.run_until(cluster.world.now + 6 * SECOND)
    assert bool(cluster.owners("service1")) is bool(requires)
