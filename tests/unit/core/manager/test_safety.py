"""Tests for detecting that only fencing protects two nodes from split brain, and that no change removes this mark from
the configuration.
"""

from __future__ import annotations

from typing import Any

import pytest

from quorate.core.manager import ManagerConfiguration
from quorate.core.manager.safety import relies_on_fencing
from quorate.model.arbiters import Arbiter
from quorate.model.cib import options_at
from quorate.model.cib.nvpairs import cluster_options_location, values_at
from quorate.model.messages import protocol

from .fates_helpers import Several
from .requests_helpers import change

LOCK = Arbiter(name="lock", kind="lock")
GATE = Arbiter(name="gate", kind="reference", options={"addresses": "10.0.0.1"})
SET = "cib-bootstrap-options"
TWO = (("n1", 1, 1), ("n2", 2, 1))
THREE = (*TWO, ("n3", 3, 1))


@pytest.mark.parametrize(
    ("settings", "policy", "expected"),
    [
        ({"two_node": True}, "stop", True),
        ({"two_node": True, "arbiters": (GATE,)}, "stop", True),
        ({"two_node": True, "watchdog_ms": 5000}, "stop", True),
        ({}, "stop", False),
        ({}, "freeze", False),
        ({}, "ignore", True),
        ({"arbiters": (LOCK,)}, "stop", False),
        ({"arbiters": (LOCK,)}, "freeze", True),
        ({"arbiters": (LOCK,)}, "ignore", True),
        ({"tie_breakers": ("n1",)}, "stop", True),
        ({"tie_breakers": ("n1",), "watchdog_ms": 5000}, "stop", False),
        ({"nodes": THREE}, "stop", False),
        ({"nodes": THREE}, "ignore", True),
        ({"nodes": THREE}, "freeze", True),
        ({"nodes": THREE}, "demote", True),
        ({"nodes": THREE, "last_man_standing_ms": 1}, "suicide", False),
        ({"nodes": THREE, "arbiters": (LOCK,), "watchdog_ms": 5000}, "ignore", True),
    ],
)
def test_when_nothing_but_fencing_keeps_two_nodes_apart(settings: dict[str, Any], policy: str, expected: bool) -> None:
    configuration = ManagerConfiguration(**{"cluster": "c", "node": "n1", "nodes": TWO, **settings})
    assert relies_on_fencing(configuration, policy) is expected


def said(nodes: Several, name: str = "n1") -> str | None:
    return options_at(nodes.managers[name].state.cib, 0).two_nodes_without_defence


def warnings(nodes: Several, name: str = "n1") -> list[str]:
    """Return the codes of the status banners about missing split-brain protection."""
    codes = [banner.code for banner in nodes.ask(name, protocol.StatusQuery(serial=99, cib=False)).banner_messages]
    return [code for code in codes if code.endswith(("-undefended", "-accepted"))]


def options(**pairs: str) -> bytes:
    named = {name.replace("_", "-"): value for name, value in pairs.items()}
    inside = "".join(f'<nvpair id="{SET}-{name}" name="{name}" value="{value}"/>' for name, value in named.items())
    return f'<crm_config><cluster_property_set id="{SET}">{inside}</cluster_property_set></crm_config>'.encode()


SERVICE = b'<resources><primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></resources>'


def test_a_fresh_cluster_is_born_with_the_refusal_and_only_the_operators_word_ends_it() -> None:
    nodes = Several(2, two_node=True)
    nodes.views((1, 2))
    assert said(nodes) == said(nodes, "n2") == "refused"
    assert warnings(nodes) == []  # fencing is on
    assert nodes.ask("n1", change(1, options(stonith_enabled="false"))).rc == 0
    assert warnings(nodes) == []  # there is nothing that would run twice
    assert nodes.ask("n1", change(2, SERVICE, section="resources")).rc == 0
    assert warnings(nodes) == warnings(nodes, "n2") == ["manager.two-undefended"]
    assert nodes.ask("n2", change(3, options(two_nodes_without_defence="accepted"))).rc == 0
    assert said(nodes) == "accepted" and warnings(nodes) == ["manager.two-accepted"]


def test_a_configuration_without_the_mark_leaves_it_in_place() -> None:
    nodes = Several(2, two_node=True)
    nodes.views((1, 2))
    for serial, (kind, xml) in enumerate((("replace", options(a="1")), ("replace", b"<crm_config/>")), 1):
        request = protocol.CibChange(serial=serial, request=f"q{serial}", kind=kind, section="crm_config", xml=xml)
        assert nodes.ask("n1", request).rc == 0
        assert said(nodes) == said(nodes, "n2") == "refused"
    assert "a" not in values_at(nodes.managers["n2"].state.cib, cluster_options_location())


def test_three_nodes_that_all_go_on_are_refused_with_the_same_ways_out() -> None:
    nodes = Several(3)
    nodes.views((1, 2, 3))
    assert said(nodes) is None
    assert nodes.ask("n1", change(1, options(no_quorum_policy="ignore", stonith_enabled="false"))).rc == 0
    assert said(nodes) == said(nodes, "n3") == "refused"
    assert nodes.ask("n1", change(2, SERVICE, section="resources")).rc == 0
    assert warnings(nodes, "n2") == ["manager.nodes-undefended"]
    assert nodes.ask("n2", change(3, options(two_nodes_without_defence="accepted"))).rc == 0
    assert warnings(nodes) == ["manager.nodes-accepted"]
    assert nodes.ask("n2", change(4, options(two_nodes_without_defence="refused", no_quorum_policy="stop"))).rc == 0
    assert said(nodes) is None


def test_the_mark_follows_the_settings() -> None:
    nodes = Several(2)
    nodes.views((1, 2))
    assert said(nodes) is None
    assert nodes.ask("n1", change(1, options(no_quorum_policy="ignore"))).rc == 0
    assert said(nodes) == "refused"
    assert nodes.ask("n1", change(2, options(no_quorum_policy="stop"))).rc == 0
    assert said(nodes) is None
