"""Tests of how an administrator's configuration is adapted for the lab."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.cli.lab import LabConfigurationError, adapt_for_lab, cluster_node_names

CIB = etree.fromstring("""\
<cib><configuration><crm_config/>
  <nodes><node id="11" uname="a"/><node id="12" uname="b"/><node id="r" uname="far" type="remote"/></nodes>
  <resources>
    <primitive id="off" class="stonith" type="fence_ipmilan"><instance_attributes id="i">
      <nvpair id="i1" name="password" value="secret"/><nvpair id="i2" name="pcmk_host_map" value="a:1;b:2"/>
      <nvpair id="i3" name="pcmk_delay_base" value="3s"/></instance_attributes></primitive>
    <primitive id="db" class="systemd" type="postgresql"><operations><op id="o" name="monitor" interval="5s"/></operations></primitive>
    <clone id="c"><meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/></meta_attributes>
      <primitive id="drbd" class="ocf" provider="linbit" type="drbd"/></clone>
  </resources></configuration></cib>""")


def agent(tree: etree._Element, name: str) -> tuple[str | None, ...]:
    element = tree.xpath(f"//primitive[@id='{name}']")[0]
    return element.get("class"), element.get("provider"), element.get("type")


def test_fence_devices_and_services_are_replaced_by_stand_ins() -> None:
    adapted = etree.fromstring(adapt_for_lab(CIB, ("a", "b"), real_agents=False))
    assert agent(adapted, "off") == ("stonith", None, "fence_laboratory")
    parameters = {pair.get("name"): pair.get("value") for pair in adapted.findall(".//primitive[@id='off']//nvpair")}
    assert parameters == {"pcmk_host_list": "a b", "pcmk_delay_base": "3s"}
    assert agent(adapted, "db") == ("ocf", "heartbeat", "Dummy")
    assert agent(adapted, "drbd") == ("ocf", "heartbeat", "Stateful")
    assert adapted.find(".//primitive[@id='db']//op") is not None
    assert [node.get("id") for node in adapted.iter("node")] == ["1", "2", "r"]


def test_real_agents_are_kept_on_request() -> None:
    adapted = etree.fromstring(adapt_for_lab(CIB, ("a", "b"), real_agents=True))
    assert agent(adapted, "off")[2] == "fence_laboratory"
    assert agent(adapted, "db") == ("systemd", None, "postgresql")


def test_nodes_are_those_of_the_file() -> None:
    assert cluster_node_names(CIB) == ("a", "b")
    assert cluster_node_names(None) == ()
    with pytest.raises(LabConfigurationError, match="has a node b, but --nodes does not"):
        adapt_for_lab(CIB, ("a",), real_agents=False)
    with pytest.raises(LabConfigurationError, match="no <configuration> in the file, but <html>"):
        cluster_node_names(etree.fromstring("<html/>"))
