"""Tests for the nodes in the configuration: members are always listed, and a removed node is dropped without being
fenced.
"""

from __future__ import annotations

from quorate.core.scheduler import unpack
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.words import in_words

from .fates_helpers import Several
from .requests_helpers import change


def configured(nodes: Several, name: str = "n1") -> list[tuple[str | None, str | None]]:
    elements = nodes.managers[name].state.cib.configuration.iterfind("nodes/node")
    return [(node.get("id"), node.get("uname")) for node in elements]


def without_third() -> Several:
    """Return three nodes, the third of which the operator has confirmed to be off."""
    nodes = Several(3)
    nodes.views((1, 2, 3))
    nodes.views((1, 2))
    assert nodes.ask("n1", protocol.ConfirmFencingRequest(serial=1, request="f", target="n3")).rc == 0
    return nodes


def test_a_removed_node_is_neither_fenced_nor_waited_for() -> None:
    nodes = without_third()
    assert nodes.ask("n2", protocol.NodeRemovalRequest(serial=2, request="r", node="n3")).rc == 0
    assert configured(nodes) == configured(nodes, "n2") == [("1", "n1"), ("2", "n2")]
    manager = nodes.managers["n1"]
    assert manager.situation.rights.may_take_over
    assert [node.name for node in unpack(manager.state.cib.root, 0).nodes] == ["n1", "n2"]  # nothing is left to fence


def test_a_lost_node_is_not_removed_and_an_unknown_one_is_reported() -> None:
    nodes = Several(3)
    nodes.views((1, 2, 3))
    nodes.views((1, 2))
    lost = nodes.ask("n1", protocol.NodeRemovalRequest(serial=1, request="r", node="n3"))
    assert (lost.rc, lost.localized_message, lost.message) == (
        107,
        message := say("refusals.may-be-on", node="n3"),
        in_words(message),
    )
    unknown = nodes.ask("n1", protocol.NodeRemovalRequest(serial=2, request="s", node="n4"))
    assert (unknown.rc, unknown.localized_message) == (105, say("refusals.no-node", node="n4"))
    assert len(configured(nodes)) == 3


def test_a_member_that_is_missing_from_the_configuration_is_added() -> None:
    nodes = without_third()
    nodes.ask("n1", protocol.NodeRemovalRequest(serial=2, request="r", node="n3"))
    nodes.boot("n3", "another boot")
    nodes.views((1, 2, 3))
    assert configured(nodes) == configured(nodes, "n3") == [("1", "n1"), ("2", "n2"), ("3", "n3")]


def test_members_stay_when_the_configuration_is_replaced() -> None:
    nodes = Several(3)
    nodes.views((1, 2, 3))
    replace = change(1, b'<nodes><node id="1" uname="n1"/></nodes>', "nodes")
    assert (
        nodes.ask("n1", protocol.CibChange(serial=1, request="r1", kind="replace", section="nodes", xml=replace.xml)).rc
        == 0
    )
    assert [name for _, name in configured(nodes, "n2")] == ["n1", "n2", "n3"]
