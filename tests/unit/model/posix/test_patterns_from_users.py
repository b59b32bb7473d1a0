"""Tests each place that matches a user's pattern: one that would keep a backtracking engine busy forever costs
nothing.
"""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import Cluster, schedule, unpack
from quorate.core.scheduler.constraints import read_constraints
from quorate.model.cib import Cib, status
from quorate.model.fencing.configuration import fencing_levels
from quorate.tools.commands.attributes import AttributeSelection
from quorate.tools.monitor.status import constrained_resources
from tests import build

COSTLY = "^(a|a|aa)+$"
NAME = "a" * 60 + "-b"


def with_patterns(constraints: str, node: str = "n1") -> Cib:
    """Return a CIB with one node, one resource, and two fencing levels that choose their targets by a pattern."""
    levels = (
        f'<fencing-topology><fencing-level id="f" target-pattern="{COSTLY}" index="1" devices="d"/>'
        '<fencing-level id="g" target-pattern="^N[1-9]$" index="2" devices="e"/></fencing-topology>'
    )
    return build.cib(
        build.primitive(NAME),
        constraints,
        options={"stonith-enabled": "false"},
        sections=levels,
        header={},
        nodes=f'<node id="1" uname="{node}">{build.parameters("i", **{"weight-b": 7})}</node>',
        status=f'<node_state id="1" uname="{node}" {build.ONLINE}/>',
    )


def location_scores(cluster: Cluster) -> list[object]:
    return [location.scores for locations in read_constraints(cluster).locations.values() for location in locations]


def test_a_costly_pattern_in_a_location_constraint() -> None:
    document = with_patterns(f'<rsc_location id="l" rsc-pattern="!{COSTLY}" node="n1" score="5"/>')
    cluster = schedule(document.root, 0).cluster
    assert location_scores(cluster) == [{cluster.nodes[0]: 5}]
    assert [
        rsc.id for rsc in constrained_resources(cluster, document.configuration.find("constraints/rsc_location"))
    ] == [NAME]


def test_a_submatch_becomes_part_of_an_attribute_name() -> None:
    rule = '<rule id="r" score-attribute="weight-%1"><expression id="e" attribute="weight-%1" operation="eq" value="7"/></rule>'
    cluster = schedule(
        with_patterns(f'<rsc_location id="l" rsc-pattern="-([a-z])$">{rule}</rsc_location>').root, 0
    ).cluster
    assert location_scores(cluster) == [{cluster.nodes[0]: 7}]


def test_an_invalid_pattern_is_reported_and_skipped() -> None:
    document = with_patterns('<rsc_location id="l" rsc-pattern="(a" node="n1" score="5"/>')
    cluster = unpack(document.root, 0)
    assert constrained_resources(cluster, etree.fromstring('<rsc_location id="l" rsc-pattern="(a"/>')) == []
    assert "'(a' is not a pattern (character 1: this ( is not closed)" in " ".join(
        m.text for m in schedule(document.root, 0).messages
    )


def test_a_costly_pattern_in_a_fencing_level() -> None:
    assert fencing_levels(with_patterns("", NAME), NAME, {}) == ()
    assert fencing_levels(with_patterns(""), "n1", {}) == (("e",),)  # case-insensitive, as in Pacemaker


def test_a_costly_pattern_for_attribute_names() -> None:
    document = with_patterns("")
    status.set_attribute(document, "n1", NAME, "1")
    assert not status.delete_attributes(document, "n1", COSTLY)
    assert status.delete_attributes(document, "n1", "^a+-b$")
    assert not AttributeSelection(section="nodes", pattern=COSTLY).matches(NAME)
    assert AttributeSelection(section="nodes", pattern="a+").matches(NAME) and not AttributeSelection(
        section="nodes", pattern="-b"
    ).matches(NAME)
