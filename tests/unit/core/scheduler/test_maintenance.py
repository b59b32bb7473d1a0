"""Tests of what a resource or node in maintenance holds up."""

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from tests.build import NOW, clone, meta, op, operations, primitive
from tests.campaigns.plan_checker import check_plan
from tests.unit.core.scheduler.policy_helpers import (
    ABSENT,
    FAILED,
    FENCING,
    IN_FLIGHT,
    POWER,
    PROMOTED,
    STARTED,
    Calls,
    add_attributes,
    build,
    migrated,
    ran,
)
from tests.unit.core.scheduler.stepping_helpers import location

DISABLED_ADDRESS = primitive("ip", meta("ip", target_role="Stopped"))
LOST = {"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "member"}
SENT, ARRIVED = migrated("migrate_to", "n1", "n2"), migrated("migrate_from", "n1", "n2")


def stop_address_after(task, provider, *, n2=(STARTED,), **options):
    """Build a cluster whose address on n1 is to stop, after a task of the clone `dbs`."""
    order = f'<rsc_order id="o" first="dbs" first-action="{task}" then="ip" then-action="stop" symmetrical="false"/>'
    histories = {"n1": ran("db", STARTED) + ran("ip", STARTED), "n2": ran("db", *n2)}
    return build(provider + DISABLED_ADDRESS, order, **histories, **options)


@pytest.mark.parametrize("option", [{"maintenance": "true"}, {"is_managed": "false"}])
@pytest.mark.parametrize("child", [primitive("db"), f'<group id="g">{primitive("db")}</group>'])
def test_an_unmanaged_primary_does_not_hold_what_follows_its_demotion(option, child):
    root = stop_address_after("demote", clone("dbs", child, promotable="true", **option), n2=(STARTED, PROMOTED))
    assert Calls(root).changes == {"ip stop n1"}


def test_a_blocked_primary_holds_what_follows_its_demotion():
    database = primitive("db", operations(op("db", "demote", "0", on_fail="block")))
    history = STARTED, PROMOTED, {"task": "demote"} | FAILED
    assert "ip stop n1" not in Calls(
        stop_address_after("demote", clone("dbs", database, promotable="true"), n2=history)
    )


def test_an_unmanaged_primary_on_an_unclean_node_holds_what_follows_its_demotion():
    provider = clone("dbs", primitive("db"), promotable="true", is_managed="false")
    root = stop_address_after("demote", provider + POWER, n2=(STARTED, PROMOTED), quorum=False, **FENCING)
    root.find("status/node_state[@uname='n2']").attrib.update(LOST)
    assert "ip stop n1" not in Calls(root)


def test_one_instance_in_maintenance_does_not_hold_what_follows_the_stop_of_its_clone():
    root = stop_address_after("stop", clone("dbs", primitive("db")))
    assert Calls(add_attributes(root, "n2", {"maintenance": "true"})).changes == {"ip stop n1"}


def test_a_clone_in_maintenance_holds_what_follows_its_stop():
    assert not Calls(stop_address_after("stop", clone("dbs", primitive("db"), maintenance="true"))).changes


def migrate(source, target, maintained, constraints="", **options):
    guest = primitive("vm", meta("vm", allow_migrate="true"))
    histories = {"n1": ran("vm", STARTED, *source), "n2": ran("vm", ABSENT, *target), "n3": ran("vm", ABSENT)}
    root = build(guest + POWER, constraints, **histories, **FENCING, **options)
    return add_attributes(root, maintained, {"maintenance": "true"})


def list_checked_changes(root):
    assert not check_plan(root, NOW, schedule(root, NOW).graph).violations
    return Calls(root).changes


def test_a_guest_that_may_arrive_on_a_node_in_maintenance_is_neither_stopped_nor_started():
    root = migrate([SENT | IN_FLIGHT], [], "n2")
    root.find("status/node_state[@uname='n1']").attrib.update(LOST)
    assert list_checked_changes(root) == {"reboot n1"}


def test_the_lost_source_is_fenced_even_if_all_else_is_in_maintenance():
    root = migrate([SENT | IN_FLIGHT], [], "n2")
    root.find("status/node_state[@uname='n1']").attrib.update(LOST)
    root.find("status/node_state[@uname='n2']//lrm_resources").append(
        etree.fromstring(ran("power", STARTED, agent="stonith:fence_x"))
    )
    assert list_checked_changes(root) == {"reboot n1"}


def test_a_guest_on_its_way_to_a_node_in_maintenance_is_not_sent_elsewhere():
    assert not Calls(migrate([SENT | IN_FLIGHT], [], "n2", location("vm", "n3", "INFINITY"))).changes


def test_the_loss_of_quorum_stops_a_guest_that_is_on_its_way_to_a_node_in_maintenance():
    assert "vm stop n1" in Calls(migrate([SENT | IN_FLIGHT], [], "n2", quorum=False))


def test_only_the_loss_of_quorum_stops_a_guest_that_may_have_reached_a_node_in_maintenance():
    root = migrate([SENT | IN_FLIGHT], [], "n2", quorum=False)
    root.find("status/node_state[@uname='n1']").attrib.update(LOST)
    assert "vm stop n2" in list_checked_changes(root)
    graph = schedule(root, NOW).graph
    root.set("have-quorum", "1")
    assert "although it is not managed" in str(check_plan(root, NOW, graph).violations)


@pytest.mark.parametrize(("requires", "policy"), [("nothing", "stop"), ("fencing", "freeze")])
def test_a_guest_that_need_not_stop_without_quorum_stays_on_the_target_in_maintenance(requires, policy):
    def build_cluster(requires, policy):
        root = migrate([SENT | IN_FLIGHT], [], "n2", quorum=False, no_quorum_policy=policy)
        root.find("status/node_state[@uname='n1']").attrib.update(LOST)
        etree.SubElement(root.find(".//primitive[@id='vm']/meta_attributes"), "nvpair", name="requires", value=requires)
        return root

    root = build_cluster(requires, policy)
    assert not list_checked_changes(root)
    stopping_graph = schedule(build_cluster("fencing", "stop"), NOW).graph
    assert "although it is not managed" in str(check_plan(root, NOW, stopping_graph).violations)


def test_a_guest_that_has_left_a_node_in_maintenance_still_stops_without_quorum():
    assert "vm stop n2" in Calls(migrate([SENT], [ARRIVED], "n1", quorum=False))


def test_nothing_starts_after_the_stop_of_a_clone_that_still_runs_on_a_node_in_maintenance():
    order = '<rsc_order id="o" first="dbs" first-action="stop" then="ip" then-action="start" symmetrical="false"/>'
    resources = clone("dbs", primitive("db"), target_role="Stopped") + primitive("ip")
    root = build(resources, order, n1=ran("db", STARTED) + ran("ip", ABSENT), n2=ran("db", STARTED) + ran("ip", ABSENT))
    assert "ip start n1" not in Calls(add_attributes(root, "n2", {"maintenance": "true"}))


def migrate_beside_service(source, score):
    """Build a cluster whose guest leaves n1, which is in maintenance. The stopped `web` prefers n2."""
    colocation = f'<rsc_colocation id="c" rsc="web" with-rsc="vm" score="{score}"/>'
    root = migrate(source, [], "n1", colocation + location("web", "n2", "10"))
    root.find("configuration/resources").append(etree.fromstring(primitive("web")))
    return root


def test_a_dependent_follows_a_guest_that_has_left_a_node_in_maintenance():
    assert Calls(migrate_beside_service([SENT], "INFINITY")).changes == {"web start n2"}


@pytest.mark.parametrize("step", [SENT, SENT | IN_FLIGHT])
def test_a_rival_avoids_the_target_of_a_guest_that_leaves_a_node_in_maintenance(step):
    assert Calls(migrate_beside_service([step], "-INFINITY")).changes - {"vm migrate_to n1"} == {"web start n3"}
