"""Tests for when a node may be without its engine for a moment, as during a reload."""

from __future__ import annotations

import msgspec
import pytest
from lxml import etree

from quorate.diagnosis.doctor import objection_to_reload
from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from quorate.model.words import in_words
from tests.messages import has_message

from .clusters import LOCK, NOW, SETTINGS
from .departure_helpers import FOUR, running, status


def objection(here: protocol.StatusReply, text: str = FOUR, count: int = 4) -> str:
    return in_words(
        objection_to_reload(
            running(count=count), msgspec.structs.replace(here, node="n1"), Settings.parse(text, "f"), NOW
        )
    )


def test_a_healthy_cluster_can_spare_one_node() -> None:
    assert objection(status()) == ""
    assert objection(status(up=("n1", "n2", "n3", "n4"))) == ""


def test_the_remaining_nodes_need_quorum() -> None:
    assert has_message(objection(status(up=("n1", "n2", "n3"))), "doctor.reload-costs-quorum", node="n1")


def test_the_others_of_a_pair_may_ask_an_arbiter() -> None:
    assert objection(status(2, ("n1", "n2"), arbiters=1), SETTINGS.replace("two_node = true", "") + LOCK, count=2) == ""


@pytest.mark.parametrize(("name", "value"), [("has_manager", False), ("synced", False)])
def test_a_joining_node_is_waited_for(name: str, value: bool) -> None:
    here = status()
    nodes = (*here.nodes[:3], msgspec.structs.replace(here.nodes[3], **{name: value}))
    assert objection(msgspec.structs.replace(here, nodes=nodes)) == "n4 is still joining the cluster"


def test_a_node_that_is_not_admitted_is_not_waited_for() -> None:
    """Its release does not support remote nodes, and the cluster has one."""
    far = {"id": "far", "class": "ocf", "provider": "pacemaker", "type": "remote"}
    here = msgspec.structs.replace(status(), node="n1")
    old = msgspec.structs.replace(here.nodes[3], synced=False, supports_remotes=False)
    here, cib = msgspec.structs.replace(here, nodes=(*here.nodes[:3], old)), running(count=4)
    assert has_message(
        in_words(objection_to_reload(cib, here, Settings.parse(FOUR, "f"), NOW)), "doctor.just-coming", nodes="n4"
    )
    etree.SubElement(cib.configuration.find("resources"), "primitive", far)
    assert "n4" not in in_words(objection_to_reload(Cib.parse(cib.serialize()), here, Settings.parse(FOUR, "f"), NOW))


def test_a_wait_of_the_cluster_also_delays_the_reload() -> None:
    waiting = protocol.WaitReason(code="fencing", text="n4 was lost and is not fenced")
    assert objection(msgspec.structs.replace(status(), wait_reasons=(waiting,))) == "n4 was lost and is not fenced"
