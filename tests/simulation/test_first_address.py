"""What `quorate init --virtual-ip` and the shell's load-sharing clone rely on, in a simulated pair without fencing."""

from __future__ import annotations

from ipaddress import ip_interface
from pathlib import Path
from unittest import mock

import pytest
from lxml import etree

from quorate.cli.init import format_initial_config
from quorate.cli.init_addresses import build_first_cib
from quorate.core.manager.first_cib_merge import FirstCibMerge
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from quorate.model.settings.options import TOKEN_MS_VIRTUAL_IP
from quorate.simulation.cluster import SimulatedCluster, manager_configurations
from quorate.simulation.world import World
from quorate.tools.commands.shared_addresses import STOCK_AGENT, convert_to_shared, set_agent
from quorate.tools.node.first_cib import INITIAL_POSITION
from quorate.tools.shell.configuration import StagedCib
from tests.simulation.regressions import assert_catches
from tests.unit.tools.served_cluster import format_settings

SETTINGS = Settings.parse(
    format_initial_config(
        cluster="web",
        local_node="n1",
        members=[("n1", ["10.0.0.1"]), ("n2", ["10.0.0.2"])],
        serial_links=[],
        port=5405,
        token_ms=TOKEN_MS_VIRTUAL_IP,
        baud=115200,
        paths={},
    ),
    "quorate.toml",
)
CLONE = """<clone id="shared"><meta_attributes id="m"><nvpair id="u" name="globally-unique" value="true"/>
<nvpair id="c" name="clone-max" value="2"/></meta_attributes></clone>"""


@pytest.fixture
def first_cib(monkeypatch: pytest.MonkeyPatch) -> Cib:
    monkeypatch.setattr(StagedCib, "findings", lambda self: [])  # They would run the installed agents.
    return build_first_cib(SETTINGS, [ip_interface("10.0.0.100/24")], None)


def pair_with_first_cib_on(node: str, cib: Cib) -> SimulatedCluster:
    cluster = SimulatedCluster(World(1), manager_configurations(SETTINGS), None)
    disk = cluster.nodes[node].machine.disk
    disk.cib, disk.position = cib.serialize(), INITIAL_POSITION
    return cluster


@pytest.mark.parametrize("first, second", [("n1", "n2"), ("n2", "n1")])
def test_the_first_node_serves_alone_and_the_second_gets_its_configuration(
    first_cib: Cib, first: str, second: str
) -> None:
    cluster = pair_with_first_cib_on(first, first_cib)
    cluster.nodes[first].boot()
    cluster.world.run_until(15 * SECOND)
    assert cluster.owners("vip") == [first]
    cluster.nodes[second].boot()
    cluster.world.run_until(40 * SECOND)
    assert cluster.owners("vip") == [first]
    cluster.nodes[first].power_off()
    cluster.world.run_until(50 * SECOND)
    assert cluster.owners("vip") == [second]


def test_a_running_ipaddr2_that_becomes_a_shared_clone_is_stopped_and_no_node_is_lost(first_cib: Cib) -> None:
    resources = first_cib.configuration.find("resources")
    assert resources is not None
    (primitive,) = resources
    set_agent(primitive, STOCK_AGENT)
    cluster = pair_with_first_cib_on("n1", first_cib)
    for node in cluster.nodes.values():
        node.boot()
    cluster.world.run_until(20 * SECOND)
    assert len(cluster.owners("vip")) == 1
    convert_to_shared(primitive)
    resources.append(etree.fromstring(CLONE))
    resources[-1].append(primitive)
    serial, request = cluster.new_request("clone")
    cluster.ask(
        "n1",
        protocol.CibChange(
            serial=serial,
            request=request,
            client="test",
            kind="replace",
            section="resources",
            xml=etree.tostring(resources),
        ),
    )
    cluster.world.run_until(60 * SECOND)
    assert cluster.owners("vip") == []
    assert sorted(cluster.owners("vip:0") + cluster.owners("vip:1")) == ["n1", "n2"]
    assert all(node.machine.is_on and node.machine.boot_count == 1 for node in cluster.nodes.values())


def test_the_first_cib_reaches_two_empty_nodes_that_started_before(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(StagedCib, "findings", lambda self: [])
    settings = Settings.parse(format_settings(Path("/unused"), ("n1", "n2", "n3")), "quorate.toml")
    cib = build_first_cib(settings, [ip_interface("10.0.0.100/24")], None)

    def scenario() -> None:
        cluster = SimulatedCluster(World(1), manager_configurations(settings), None)
        disk = cluster.nodes["n1"].machine.disk
        disk.cib, disk.position = cib.serialize(), INITIAL_POSITION
        for name in ("n2", "n3", "n1"):
            cluster.nodes[name].boot()
            cluster.world.run_until(cluster.world.now + 15 * SECOND)
        assert len(cluster.owners("vip")) == 1, "no address"

    assert_catches(mock.patch.object(FirstCibMerge, "handle", lambda *_: ()), scenario, "no address")
