"""Tests that node names are case-insensitive in commands, files and hypervisors: NODE1 is node1."""

from __future__ import annotations

import copy
import pickle

from quorate.core.fencing.host_lists import parse_hosts
from quorate.model.cib import status
from quorate.model.fencing.advice import fencing_findings
from quorate.model.fencing.configuration import read_devices
from quorate.model.messages import protocol
from quorate.model.node_names import ByNodeName, canonical_name
from tests.build import device, primitive
from tests.build import live_cib as scheduled
from tests.unit.core.controller.rig import cib_with
from tests.unit.core.fencing.fencer_helpers import lost, results, rig_with, want
from tests.unit.core.manager.rig import ManagerRig
from tests.unit.core.scheduler.schedule_helpers import actions


def test_each_name_is_found_in_any_case() -> None:
    ports = ByNodeName({"Node1": "7", "node2": "8", "NODE2": "9"})
    assert (ports["node1"], ports.get("NODE1"), ports.get("node3"), "nOdE1" in ports, "node3" in ports) == (
        "7",
        "7",
        None,
        True,
        False,
    )
    assert (ports["node2"], ports["NODE2"], sorted(ports)) == ("8", "9", ["NODE2", "Node1", "node2"])
    for copied in (copy.deepcopy(ports), pickle.loads(pickle.dumps(ports))):
        assert copied == ports and copied["node1"] == "7"
    assert (canonical_name("DB1", ("db1", "db2")), canonical_name("db3", ("db1",))) == ("db1", "db3")


def test_a_device_fences_the_node_that_it_lists_in_capitals() -> None:
    rig = rig_with(device("f", pcmk_host_list="N1 N2 N3", pcmk_delay_base="N3:3s"))
    assert fencing_findings(rig.state.cib, 0) == []
    lost(rig)
    want(rig)
    assert [agent.action for agent in rig.agents()] == ["status"]
    rig.wait(3_100)
    assert [(agent.action, agent.parameters["port"]) for agent in rig.agents()] == [("status", "N3"), ("reboot", "N3")]
    rig.agent_exits(rc=0)
    assert results(rig)[0].confirmed


def test_a_hypervisor_has_its_own_letter_case() -> None:
    rig = rig_with(device("f"))
    lost(rig)
    want(rig)
    rig.agent_exits(rc=0, output="N2,\nN3,\n")
    assert [agent.action for agent in rig.agents()] == ["list", "reboot"]
    assert "node1" in parse_hosts("Node1,\nNode2,\n")


def test_bans_mean_the_node() -> None:
    ban = '<rsc_location id="ban" rsc="{}" node="N1" score="-INFINITY"/>'
    (parsed,) = read_devices(cib_with(resources=device("f"), constraints=ban.format("f")))
    assert parsed.banned_nodes == {"n1"}
    by_name = scheduled(primitive("web"), '<rsc_location id="ban" rsc="web" node="N1" score="-INFINITY"/>', nodes=2)
    assert ("web_start_0", "n2") in actions(by_name)


def test_a_request_in_capitals_means_the_node() -> None:
    node = ManagerRig("n1", "n2")
    node.form(2)
    assert node.ask(protocol.AttributeSet(serial=1, request="a", name="rack", value="7", node="N1")).rc == 0
    assert status.get_attribute(node.manager.state.cib, "n1", "rack") == "7"
    assert status.find_node_state(node.manager.state.cib, "N1") is None
