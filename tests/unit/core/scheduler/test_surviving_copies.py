"""Tests for which copy of a harmless address stays after a split. In all of them, n1 has taken it from n2."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.model.addresses.reports import PROBE_ATTRIBUTE_PREFIX, AddressTrouble, ProbeReport, attribute_value
from quorate.model.cib.overlap import FAILOVER_ATTRIBUTE_PREFIX
from tests.build import meta, primitive

from .test_harmless_services import VIP, WEB, pair, report, set_attribute, steps

STICKY = meta("web", overlap="harmless", **{"resource-stickiness": "100"})


@pytest.mark.parametrize(
    ("served", "score_of_n1", "loser"),
    [
        ((True, False), 0, "n2"),
        ((False, True), 10, "n1"),
        ((True, True), 0, "n1"),
        ((False, False), 0, "n1"),
        ((True, True), 10, "n2"),
        ((False, True), 1000, "n2"),  # It would fail back.
        ((None, True), 0, "n2"),  # n1 runs an older release.
    ],
)
def test_one_copy_is_only_stopped_with_what_must_run_beside_it(served, score_of_n1, loser):
    resources = primitive("cache", meta("cache", overlap="harmless"))
    resources += f'<group id="web">{STICKY}{VIP}{primitive("server")}</group>'
    constraints = f'<rsc_location id="home" rsc="web" node="n1" score="{score_of_n1}"/>'
    constraints += '<rsc_colocation id="together" rsc="cache" with-rsc="web" score="INFINITY"/>'
    root = pair(resources, "vip server cache", "vip server cache", constraints)
    for node, has_served in zip(("n1", "n2"), served, strict=True):
        value = attribute_value(ProbeReport(ip="10.0.0.9", has_served=has_served))
        set_attribute(root, node, PROBE_ATTRIBUTE_PREFIX + "vip", value)
    for name in ("vip", "server", "cache"):
        attributes = root.find(".//instance_attributes[@id='status-n1']")
        etree.SubElement(attributes, "nvpair", id=f"took-{name}", name=FAILOVER_ATTRIBUTE_PREFIX + name, value="100")
    assert steps(root) == {f"stop {name} {loser}" for name in ("vip", "server", "cache")}


@pytest.mark.parametrize("database", ["", "db"])
def test_a_lone_node_without_a_carrier_stops_it_unless_it_runs_a_database(database):
    down = 'in_ccm="false" crmd="offline" join="down" expected="down"'
    root = pair(WEB + (database and primitive(database)), f"vip server {database}", "", state_of_n2=down, fencing=False)
    report(root, "n1", AddressTrouble(ip="10.0.0.9", has_carrier=False, is_alone=True))
    assert steps(root) == (set() if database else {"stop vip n1", "stop server n1"})
