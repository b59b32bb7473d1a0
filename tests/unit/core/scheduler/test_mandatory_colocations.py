"""Tests of the colocations that Pacemaker breaks: with bundles, and with an unmanaged rival."""

import pytest
from lxml import etree

from tests.build import meta, primitive
from tests.property.grid.cluster import RESTLESS, Fact, GridCluster
from tests.property.grid.configuration import build_configuration
from tests.property.grid.play import play
from tests.property.grid.schedulers import QUORATE
from tests.property.grid.table import Cell
from tests.unit.core.scheduler.colocated_clones_helpers import colocated
from tests.unit.core.scheduler.policy_helpers import ABSENT, STARTED, Calls, build, ran


def list_nodes(facts, kind, resource):
    return {fact.node for fact in facts if (fact.kind, fact.resource) == (kind, resource)}


def settle(configuration):
    cluster = GridCluster(configuration, QUORATE)
    cluster.settle()
    return cluster


@pytest.mark.parametrize("kind", ["clone", "interleaved", "unique", "cloned-group"])
def test_a_clone_avoids_every_replica_of_a_bundle(kind):
    started, *_ = play(Cell(a="bundle", b=kind, link="apart"), QUORATE)
    assert list_nodes(started, "started", "b1") == {"n3"}
    assert Fact(RESTLESS) not in started


def test_a_bundle_that_prefers_to_avoid_another_comes_to_rest():
    started, *_ = play(Cell(a="bundle", b="bundle", link="away"), QUORATE)
    assert Fact(RESTLESS) not in started
    assert "n3" in {*list_nodes(started, "started", "b-podman-0"), *list_nodes(started, "started", "b-podman-1")}


@pytest.mark.parametrize("kind", ["clone", "interleaved", "unique"])
def test_a_clone_follows_the_promoted_replica_of_a_bundle(kind):
    started, _, after = play(Cell(a="promotable-bundle", b=kind, link="with-promoted", event="ban-a"), QUORATE)
    assert list_nodes(started, "started", "b1") == {"n1"}
    (replica,) = list_nodes(after, "promoted", "a1")
    assert list_nodes(after, "started", "b1") == list_nodes(after, "started", replica)


def test_a_clone_leaves_the_replica_that_is_promoted_if_it_needs_an_unpromoted_one():
    configuration = build_configuration(Cell(a="promotable-bundle", b="clone", link="with-promoted"))
    configuration.find(".//rsc_colocation").set("with-rsc-role", "Unpromoted")
    assert list_nodes(settle(configuration).take_facts(), "started", "b1") == {"n2"}


@pytest.mark.parametrize(
    "need", ['<rsc_colocation id="c" rsc="a" with-rsc="b" score="INFINITY"/>', '<rsc_order id="o" first="b" then="a"/>']
)
def test_a_bundle_that_needs_the_dependent_of_its_primary_starts(need):
    configuration = build_configuration(Cell(a="promotable-bundle", b="clone", link="with-promoted"))
    configuration.find(".//constraints").append(etree.fromstring(need))
    assert list_nodes(settle(configuration).take_facts(), "promoted", "a1")


@pytest.mark.parametrize("link", ["with-promoted", "apart"])
def test_an_import_stops_nothing_where_a_colocation_is_broken_already(link):
    """The instance on n2 is beside the unpromoted replica, and the rival's counterpart is on n1."""
    configuration = build_configuration(Cell(a="promotable-bundle", b="clone", link=link))
    (colocation,) = configuration.iterfind(".//rsc_colocation")
    colocation.getparent().remove(colocation)
    configuration.find(".//rsc_location[@rsc='b'][@node='n3']").set("score", "-INFINITY")
    if link == "apart":
        configuration.find(".//rsc_location[@rsc='b'][@node='n1']").set("score", "500")
        colocation.set("influence", "false")
    root = settle(configuration).root
    root.find("configuration/constraints").append(colocation)
    assert "b1 stop n2" not in Calls(root)


def test_nothing_joins_the_rest_of_an_unmanaged_group_that_it_must_avoid():
    group = f'<group id="g">{meta("g", is_managed="false")}{primitive("disk")}{primitive("db")}</group>'
    absent = ran("disk", ABSENT) + ran("rival", ABSENT)
    root = build(
        group + primitive("rival"),
        colocated("rival", "g", "-INFINITY") + '<rsc_location id="l" rsc="rival" node="n1" score="10"/>',
        n1=absent + ran("db", STARTED),
        n2=absent + ran("db", ABSENT),
    )
    assert Calls(root).changes == {"rival start n2"}


def test_a_dependent_draws_the_promotion_in_a_bundle_to_the_last_host_where_it_may_run():
    _, failed, _ = play(Cell(b="promotable-bundle", link="on-promoted", way="backward", state="failed"), QUORATE)
    assert list_nodes(failed, "stop", "a") == {"n1", "n2", "n3"}  # Its start has been tried on each.


def test_a_dependent_restarts_with_the_primary_in_a_bundle():
    *_, after = play(Cell(a="promotable-bundle", link="on-promoted", event="change-a"), QUORATE)
    assert list_nodes(after, "stop", "b") == list_nodes(after, "started", "b") == {"n1"}


def test_a_machine_that_is_not_critical_stays_with_its_connection():
    configuration = build_configuration(Cell(a="guest", link="optional"))
    etree.SubElement(configuration.find(".//rsc_defaults/*"), "nvpair", id="c", name="critical", value="false")
    ban = {"id": "l", "rsc": "a-node", "node": "n1", "score": "-INFINITY"}
    etree.SubElement(configuration.find(".//constraints"), "rsc_location", ban)
    assert list_nodes(settle(configuration).take_facts(), "started", "a-node") == {"n2"}


def test_a_dependent_of_the_unpromoted_role_stays_while_its_bundle_is_refreshed_in_maintenance():
    configuration = build_configuration(Cell(a="promotable-bundle", link="with-promoted"))
    configuration.find(".//rsc_colocation").set("with-rsc-role", "Unpromoted")
    root = settle(configuration).root
    root.find(".//bundle").insert(0, etree.fromstring(meta("a", maintenance="true")))
    for history in root.findall(".//lrm_resource[@id='a1']"):
        history.getparent().remove(history)
    assert not {call for call in Calls(root).changes if call.startswith("b ")}


def test_a_dependent_of_several_primaries_restarts_only_with_the_one_on_its_host():
    configuration = build_configuration(Cell(a="promotable-bundle", link="promote-order"))
    configuration.find(".//podman").set("promoted-max", "2")
    cluster = settle(configuration)
    cluster.crash("a-1", "a1")
    assert "a1 promote a-1" in Calls(cluster.root) and "b stop n1" not in Calls(cluster.root)


def test_a_replica_that_waits_for_a_joining_node_restarts_no_dependent():
    configuration = build_configuration(Cell(a="bundle", b="clone"))
    configuration.find(".//rsc_location[@rsc='a'][@node='n3']").set("score", "-INFINITY")
    configuration.find(".//podman").set("replicas", "3")
    root = settle(configuration).root
    root.find(".//rsc_location[@rsc='a'][@node='n3']").set("score", "10")
    root.find(".//rsc_location[@rsc='a'][@node='n2']").set("score", "20")
    etree.SubElement(root.find("configuration/nodes"), "node", id="4", uname="n4")
    etree.SubElement(root.find("status"), "node_state", root.find("status/node_state").attrib).attrib.update(
        {"id": "4", "uname": "n4", "join": "pending"}
    )
    assert not {call for call in Calls(root).changes if call.startswith("b1 stop")}


def test_a_replica_that_cannot_start_costs_no_other_replica_its_host():
    configuration = build_configuration(
        Cell(a="bundle", link="with", c="primitive", third_link="start-start", third_way="after-a")
    )
    configuration.find(".//rsc_order").attrib.update({"first": "c", "then": "a"})
    configuration.find(".//podman").attrib.update({"replicas": "4", "replicas-per-host": "2"})
    configuration.find(".//network").set("ip-range-start", "192.0.2.1")
    cluster = settle(configuration)
    cluster.root.find(".//primitive[@id='c']").insert(0, etree.fromstring(meta("c", target_role="Stopped")))
    cluster.state.cib.invalidate_caches()
    cluster.settle()
    (host,) = list_nodes(cluster.take_facts(), "started", "a-podman-0")
    cluster.crash(host, "a-podman-0")
    cluster.settle()
    facts = cluster.take_facts()
    assert {fact.resource for fact in facts if fact.kind == "stop" and "podman" in fact.resource} == {"a-podman-0"}
