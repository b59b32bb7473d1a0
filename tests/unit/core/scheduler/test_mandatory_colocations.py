"""Tests of the colocations that Pacemaker breaks: with bundles, with a stopped clone, and with an unmanaged rival."""

import pytest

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


@pytest.mark.parametrize("kind", ["clone", "bundle"])
def test_a_promotion_ends_with_the_collective_that_it_needs(kind):
    started, disabled, _ = play(Cell(a=kind, b="promotable", link="promoted-with", state="disabled"), QUORATE)
    assert list_nodes(started, "promoted", "b1") and not list_nodes(disabled, "promoted", "b1")


@pytest.mark.parametrize(
    ("cell", "is_primary_stopped"),
    [
        (Cell(a="promotable-bundle", b="clone", link="with-promoted"), False),
        (Cell(a="clone", b="promotable", link="promoted-with"), True),
    ],
)
def test_an_import_stops_nothing_where_a_colocation_is_broken_already(cell, is_primary_stopped):
    configuration = build_configuration(cell)
    (colocation,) = configuration.iterfind(".//rsc_colocation")
    colocation.getparent().remove(colocation)
    configuration.find(".//rsc_location[@rsc='b'][@node='n3']").set("score", "-INFINITY")
    if is_primary_stopped:
        for location in configuration.iterfind(".//rsc_location[@rsc='a']"):
            location.set("score", "-INFINITY")
    cluster = GridCluster(configuration, QUORATE)
    cluster.settle()
    cluster.root.find("configuration/constraints").append(colocation)
    assert not Calls(cluster.root).changes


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


def test_nothing_makes_room_for_an_unmanaged_rival():
    _, before, after = play(Cell(link="apart-set", way="backward", state="unmanaged", event="ban-a"), QUORATE)
    assert after == before


def test_a_dependent_draws_the_promotion_in_a_bundle_to_the_last_host_where_it_may_run():
    _, failed, _ = play(Cell(b="promotable-bundle", link="on-promoted", way="backward", state="failed"), QUORATE)
    assert list_nodes(failed, "stop", "a") == {"n1", "n2", "n3"}  # Its start has been tried on each.


def test_a_dependent_restarts_with_the_primary_in_a_bundle():
    *_, after = play(Cell(a="promotable-bundle", link="on-promoted", event="change-a"), QUORATE)
    assert list_nodes(after, "stop", "b") == list_nodes(after, "started", "b") == {"n1"}
