"""Waits and restarts that involve a resource that does not run. See docs/dev/scheduler/{order,nodes}.md."""

import pytest
from lxml import etree

from tests.build import attribute_set, clone, meta, primitive

from .colocated_clones_helpers import ordered
from .policy_helpers import ABSENT, FAR, OUTDATED, STARTED, Calls, add_remote, build, connected, ran
from .stepping_helpers import location


def test_a_clone_that_runs_nowhere_passes_an_order_of_stops_on():
    resources = clone("disks", primitive("disk")) + clone("locks", primitive("lock")) + primitive("app")
    constraints = ordered("disks", "locks") + ordered("locks", "app") + location("app", "n1", 9)
    calls = Calls(build(resources, constraints, n1=ran("disk", STARTED | OUTDATED) + ran("app", STARTED)))
    assert calls.in_order("app stop n1", "disk stop n1")


def test_an_order_with_a_minimum_waits_until_a_clone_has_started():
    constraints = """<rsc_order id="any">
      <resource_set id="firsts" sequential="false" require-all="false">
        <resource_ref id="a"/><resource_ref id="disks"/>
      </resource_set>
      <resource_set id="thens"><resource_ref id="app"/></resource_set>
    </rsc_order>""" + location("app", "n1", 9)
    calls = Calls(build(primitive("a") + clone("disks", primitive("disk")) + primitive("app"), constraints))
    assert calls.in_order("disk start n1", "app start n1")


def test_no_service_stops_to_make_room_for_one_that_cannot_start():
    def cpu(owner):
        return attribute_set("utilization", f"{owner}-use", {"cpu": 1})

    resources = primitive("disk", meta("disk", target_role="Stopped")) + primitive("web", cpu("web"))
    resources += primitive("db", meta("db", priority=9) + cpu("db"))
    for constraints, changes in (("", {"web stop n1", "db start n1"}), (ordered("disk", "db"), set())):
        root = build(resources, constraints, n1=ran("web", STARTED), placement_strategy="utilization")
        root.find("configuration/nodes/node").append(etree.fromstring(cpu("n1")))
        assert Calls(root).changes == changes


def test_the_dependent_of_a_connection_stops_after_the_probes_behind_it():
    constraints = ordered("far", "a") + location("far", "n1", "-INFINITY") + location("far", "n2", "-INFINITY")
    root = build(FAR + primitive("a") + primitive("b"), constraints, n1=connected("far", STARTED) + ran("a", STARTED))
    assert Calls(add_remote(root, "far", ran("a", ABSENT))).in_order("b probe far", "a stop n1")


@pytest.mark.parametrize(("capacity", "waits"), [(2, True), (3, False)])
def test_guests_that_trade_full_nodes_wait_for_the_other_stops(capacity, waits):
    def cpu(owner, count=1):
        return attribute_set("utilization", f"{owner}-use", {"cpu": count})

    resources = "".join(primitive(name, meta(name, allow_migrate="true") + cpu(name)) for name in "ab")
    resources += primitive("old", meta("old", target_role="Stopped") + cpu("old"))
    histories = {"n1": ran("a", STARTED) + ran("old", STARTED), "n2": ran("b", STARTED)}
    constraints = location("a", "n2", "INFINITY") + location("b", "n1", "INFINITY") + location("a", "n1", 9)
    root = build(resources, constraints, placement_strategy="utilization", **histories)
    for node in root.iterfind("configuration/nodes/node"):
        node.append(etree.fromstring(cpu(node.get("uname"), capacity)))
    calls = Calls(root)
    assert calls.in_order("b stop n2", "a migrate_to n1")
    assert calls.in_order("old stop n1", "b migrate_to n2") == waits
