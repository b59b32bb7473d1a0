"""Tests of transient attributes on a live cluster, using the commands as agents call them."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from lxml import etree

from quorate.model.messages import protocol
from tests.unit.tools.fake_manager import FakeManager

from .attributes_live_helpers import peer_service, run


@pytest.fixture
def manager(tmp_path: Path) -> Iterator[FakeManager]:
    with FakeManager(str(tmp_path)) as fake:
        yield fake


def sets(manager: FakeManager) -> list[protocol.AttributeSet]:
    return [request for request in manager.asked if isinstance(request, protocol.AttributeSet)]


def test_an_agents_promotion_score(manager: FakeManager) -> None:
    assert run(manager, "crm_attribute", "-p", "-v", "10", OCF_RESOURCE_INSTANCE="db")[0] == 0
    assert run(manager, "crm_master", "-l", "reboot", "-v", "-INFINITY", OCF_RESOURCE_INSTANCE="db2")[0] == 0
    assert manager.attributes == {("node1", "master-db"): "10", ("node1", "master-db2"): "-INFINITY"}
    assert run(manager, "crm_attribute", "--promotion=db", "-G", "-q")[1] == "10\n"
    assert run(manager, "crm_attribute", "--promotion", "-D", OCF_RESOURCE_INSTANCE="db")[0] == 0
    assert ("node1", "master-db") not in manager.attributes
    assert run(manager, "crm_attribute", "--promotion=db", "-G", "-q")[0] == 105


def test_one_update_makes_one_request(manager: FakeManager) -> None:
    run(manager, "attrd_updater", "-n", "pingd", "-B", "1000", "-d", "5s", "-N", "node2")
    assert len(manager.asked) == 1
    request = sets(manager)[0]
    assert (request.name, request.value, request.node, request.delay_ms, request.wait) == (
        "pingd",
        "1000",
        "node2",
        5000,
        False,
    )


def test_attrd_updater_shows_the_values_of_one_node_or_of_all(manager: FakeManager) -> None:
    run(manager, "attrd_updater", "-n", "a", "-U", "1")
    run(manager, "attrd_updater", "-n", "a", "-U", "2", "-N", "node2")
    assert run(manager, "attrd_updater", "-n", "a", "-Q")[1] == 'name="a" host="node1" value="1"\n'
    assert run(manager, "attrd_updater", "-n", "a", "-Q", "-A")[1].count("\n") == 2
    assert (
        run(manager, "crm_attribute", "-t", "status", "-N", "node2", "-n", "a", "-G")[1]
        == "scope=status  name=a value=2\n"
    )
    assert run(manager, "attrd_updater", "-n", "none", "-Q")[0] == 78
    assert run(manager, "attrd_updater", "-n", "a", "-B", "1")[0] == 64


def test_attrd_updater_deletes_by_a_pattern(manager: FakeManager) -> None:
    run(manager, "attrd_updater", "-P", "ping.*", "-D")
    assert sets(manager)[0].pattern is True and sets(manager)[0].value is None


def test_the_node_an_agent_runs_for(manager: FakeManager) -> None:
    assert run(manager, "crm_node", "-n", OCF_RESKEY_CRM_meta_on_node="remote7") == (0, "remote7\n", "")
    run(manager, "attrd_updater", "-n", "a", "-U", "1", OCF_RESKEY_CRM_meta_on_node="remote7")
    assert sets(manager)[0].node == "remote7"


@pytest.mark.parametrize(
    ("words", "answer"),
    [
        ("-l", '<nodes><node id="1" name="node1" state="member"/><node id="2" name="node2" state="member"/></nodes>'),
        ("-p", '<nodes><node id="1" name="node1" state="member"/><node id="2" name="node2" state="member"/></nodes>'),
        ("-q", '<cluster-info quorum="true"/>'),
        ("-i", '<node-info nodeid="1"/>'),
        ("-n", '<node-info nodeid="0" uname="node1"/>'),
        ("-N 2", '<node-info nodeid="0" uname="node2"/>'),
    ],
)
def test_nodes_in_xml_are_as_pacemaker_has_them(manager: FakeManager, words: str, answer: str) -> None:
    """The expected output follows Pacemaker's xml/api/crm_node-2.32.rng."""
    code, out, err = run(manager, "crm_node", *words.split(), "--output-as=xml")
    root = etree.fromstring(out)
    root[0].tail = None
    for element in root[0].iter():
        element.text = element.tail = None
    assert (code, err, etree.tostring(root[0]).decode()) == (0, "", answer)
    assert (root.get("api-version"), root.find("status").get("code")) == ("2.32", "0")


def test_a_failure_is_reported_inside_the_xml_document(manager: FakeManager) -> None:
    code, out, err = run(manager, "crm_node", "-N", "9", "--output-as=xml")
    assert (code, err) == (68, "") and "<error>Node is not known to cluster</error>" in out
    code, out, err = run(manager, "crm_node", "-N", "0", "--output-as=xml")
    assert (code, err) == (64, "") and "Invalid node ID" in out


def test_crm_node_and_crmadmin_show_nodes_and_controllers(manager: FakeManager) -> None:
    assert run(manager, "crm_node", "-l")[1] == "1 node1 member\n2 node2 member\n"
    assert run(manager, "crm_node", "-p")[1] == "node1 node2 \n"
    assert run(manager, "crm_node", "-q")[1] == "1\n"
    assert run(manager, "crm_node", "-i")[1] == "1\n"
    assert run(manager, "crm_node", "-N", "9") == (68, "", "Node is not known to cluster\n")
    assert run(manager, "crm_node", "-N", "0")[0] == 64
    assert run(manager, "crmadmin", "-D")[1] == "Designated Controller is: node1\n"
    assert run(manager, "crmadmin", "-S", "node1")[1] == "Controller on node1 in state S_IDLE: ok\n"
    with peer_service(manager):
        assert run(manager, "crmadmin", "-S", "node2")[1] == "Controller on node2 in state S_NOT_DC: ok\n"
        assert run(manager, "crmadmin", "-S", "NODE2")[1] == "Controller on node2 in state S_NOT_DC: ok\n"
    assert run(manager, "crmadmin", "-S", "nobody")[0] == 105


def test_the_state_of_another_nodes_controller_is_asked_of_it(manager: FakeManager) -> None:
    """Shells wait for S_IDLE, so another node must not report a busy DC as idle."""
    manager.dc = "node2"
    assert run(manager, "crmadmin", "-S", "node2")[1] == "Controller on node2 in state S_IDLE: ok\n"
    manager.refuse["wait-idle"] = protocol.Reply(serial=0, rc=124, message="the cluster is not idle yet")
    with peer_service(manager):
        assert run(manager, "crmadmin", "-S", "node2")[1] == "Controller on node2 in state S_TRANSITION_ENGINE: ok\n"


def test_cleaning_up_and_fencing(manager: FakeManager) -> None:
    code, out, _ = run(manager, "crm_resource", "-C", "-r", "web", "-N", "node1")
    assert (code, out) == (0, "Cleaned up web on node1\n")
    request = next(r for r in manager.asked if isinstance(r, protocol.ClearHistory))
    assert (request.resource, request.node, request.failures_only) == ("web", "node1", True)
    assert "... got reply (done)" in run(manager, "crm_resource", "-R", "-r", "web")[1]
    assert run(manager, "crm_resource", "-F", "-r", "web")[0] == 0
    assert run(manager, "stonith_admin", "-L")[1] == "fd\nf2\n2 fence devices found\n"
    assert run(manager, "stonith_admin", "-l", "other")[1] == "0 fence devices found\n"
    assert run(manager, "stonith_admin", "-Q", "fd")[0] == 0
    assert run(manager, "stonith_admin", "-Q", "none")[0] == 105
    assert run(manager, "stonith_admin", "-B", "node2", "-t", "5")[0] == 0
    sent = next(r for r in manager.asked if isinstance(r, protocol.FenceNodeRequest))
    assert (sent.target, sent.action, sent.timeout_ms) == ("node2", "reboot", 5000)
    manager.refuse["fence"] = protocol.Reply(serial=0, rc=1, message="no device")
    assert run(manager, "stonith_admin", "-F", "unknown")[0] == 105
    assert run(manager, "stonith_admin", "-F", "node2")[0] == 1
    assert run(manager, "stonith_admin", "-C", "node2")[0] == 0
