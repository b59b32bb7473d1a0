"""A node that joins cannot be probed yet. That delays a new promotion, and stops nothing."""

import pytest

from tests.build import clone, meta, primitive
from tests.unit.core.scheduler.stepping_helpers import SteppedCluster, location, on_top_of

pytestmark = pytest.mark.parametrize(
    "database", [primitive("db"), f'<group id="stack">{primitive("db")}</group>'], ids=["primitive", "group"]
)


def with_joining_replica(database, promoted_max=1):
    resources = clone("ms", database, promotable="true", promoted_max=promoted_max) + primitive("front")
    cluster = SteppedCluster(resources, on_top_of("ms", "front", "promote", "Promoted"))
    cluster.set_on_node("n1", "master-db", 10)
    assert "front start n1" in cluster.run()
    cluster.remove("node_state[@uname='n3']/lrm")
    cluster.set_state("n3", join="pending")
    return cluster


def test_the_dependents_of_a_promoted_instance_keep_running(database):
    assert with_joining_replica(database).run() == []


@pytest.mark.parametrize("promoted_max", [1, 2])
def test_a_planned_promotion_waits_for_the_probe_and_nothing_stops_meanwhile(database, promoted_max):
    cluster = with_joining_replica(database, promoted_max)
    cluster.set_on_node("n2", "master-db", 100)
    assert cluster.run() == []
    cluster.set_state("n3", join="member")
    plan = cluster.plan()
    assert plan.waits(plan.get("db_promote_0", "n2"), plan.get("db:2_monitor_0", "n3"))


def test_a_failover_waits_for_the_probe(database):
    cluster = with_joining_replica(database)
    cluster.set_on_node("n2", "master-db", 5)
    cluster.set_on_node("n1", "standby", "on")
    assert cluster.run() == ["front stop n1", "db demote n1", "db stop n1"]
    assert cluster.run() == []
    cluster.set_state("n3", join="member")
    assert cluster.run()[-2:] == ["db promote n2", "front start n2"]


def test_a_dependent_leaves_a_failed_instance_whose_new_promotion_has_to_wait(database):
    resources = clone("ms", database, promotable="true", promoted_max=2) + primitive("front")
    cluster = SteppedCluster(resources, on_top_of("ms", "front", "promote", "Promoted"))
    for node in ("n1", "n2"):
        cluster.set_on_node(node, "master-db", 10)
    assert "front start n1" in cluster.run()
    cluster.add(
        "primitive[@id='db']", '<operations><op id="m" name="monitor" interval="9s" role="Promoted"/></operations>'
    )
    cluster.fail("db_monitor_9000", "n1")
    cluster.remove("node_state[@uname='n3']/lrm")
    cluster.set_state("n3", join="pending")
    assert "front start n1" not in cluster.run()


def test_the_dependent_of_an_unmanaged_provider_on_the_joining_node_keeps_running(database):
    order = '<rsc_order id="o" first="db" then="front"/>'
    cluster = SteppedCluster(
        database + primitive("front"), order + location("db", "n3", 9) + location("front", "n1", 9)
    )
    assert cluster.run() == ["db start n3", "front start n1"]
    cluster.add("primitive[@id='db']", meta("db", is_managed="false"))
    cluster.set_state("n3", join="pending")
    assert cluster.run() == []


def test_the_monitor_of_an_earlier_promotion_spares_no_probe(database):
    monitor = '<operations><op id="m" name="monitor" interval="9s" role="Promoted"/></operations>'
    cluster = SteppedCluster(clone("ms", database, promotable="true"))
    cluster.add("primitive[@id='db']", monitor)
    cluster.set_on_node("n1", "master-db", 10)
    cluster.run()
    record = cluster.find("node_state[@uname='n1']//lrm_rsc_op[@id='db_monitor_9000']")
    history = record.getparent()
    cluster.set_on_node("n1", "standby", "on")
    cluster.run()
    history.append(record)  # A node that stops everything by itself deletes no record.
    cluster.remove("instance_attributes[@id='n1-standby']")
    cluster.run(until="begin db start n1")
    cluster.remove("node_state[@uname='n3']/lrm")
    cluster.set_state("n3", join="pending")
    assert cluster.run() == ["db start n1"]
    cluster.set_state("n3", join="member")
    assert "db promote n1" in cluster.run()
