"""Rare histories. See docs/dev/scheduler/state.md."""

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.cluster import Assumptions
from quorate.core.scheduler.state import unpack
from tests.build import LOST, NOW, OFFLINE, clone, meta, op, operations, primitive

from .policy_helpers import (
    ABSENT,
    FAILED,
    FAR,
    FENCING,
    IN_FLIGHT,
    MONITORED,
    POWER,
    STARTED,
    STOPPED,
    Calls,
    add_attributes,
    add_remote,
    build,
    connected,
    migrated,
    ran,
)


def test_a_shutdown_lock_does_not_take_the_record_of_an_unreachable_copy_with_it():
    history = ran("a", STOPPED, MONITORED | FAILED, shutdown_lock=NOW - 50)
    root = build(primitive("a"), n2=history, shutdown_lock="true")
    assert schedule(root, NOW).cluster.expired_locks
    root.find("status/node_state[@uname='n2']").attrib.update({"in_ccm": "false", "crmd": "offline", "join": "down"})
    assert not schedule(root, NOW).cluster.expired_locks


def test_an_ignored_failure_does_not_end_a_pending_monitor():
    pending = MONITORED | {"rc": 193, "status": -1, "call": -1, "at": NOW - 200}
    for on_fail, instance in (("ignore", "a:1"), ("restart", "a:0")):
        resources = clone("as", primitive("a", operations(op("a", on_fail=on_fail))))
        root = build(resources, n1=ran("a", MONITORED | FAILED, STOPPED, pending), n2=ran("a", STARTED))
        assert unpack(root, NOW).resource_by_id[instance].running_on


def find_node(root, name):
    return unpack(root, NOW, Assumptions()).node_by_name[name]


@pytest.mark.parametrize("position", [0, 1, 2])
@pytest.mark.parametrize("shutdown_lock", ["true", "false"])
@pytest.mark.parametrize("entry, is_online", [(ABSENT, True), (MONITORED | FAILED, False)])
def test_a_remote_node_has_one_state_wherever_it_stands_in_the_status(position, shutdown_lock, entry, is_online):
    histories = {"n1": connected("far", STARTED), "n2": connected("far", entry)}
    root = add_remote(build(FAR + POWER, **histories, shutdown_lock=shutdown_lock, **FENCING), "far")
    root.find("status").insert(position, root.find("status")[2])
    assert find_node(root, "far").online == is_online


def test_a_guest_is_read_after_the_guest_that_hosts_it():
    machines = "".join(primitive(f"{name}-vm", meta(f"{name}-vm", remote_node=name)) for name in ("inner", "outer"))
    host = ran("outer-vm", STARTED) + connected("outer", STARTED) + connected("inner", STARTED)
    root = add_remote(build(machines + primitive("a"), n1=host), "inner", ran("a", STARTED))
    inner = find_node(add_remote(root, "outer", ran("inner-vm", STARTED)), "inner")
    assert (inner.online, [rsc.id for rsc in inner.running_resources]) == (True, ["a"])


@pytest.mark.parametrize("maintenance", [True, False])
def test_a_connection_that_fails_on_a_host_in_maintenance_gets_no_remote_node_fenced(maintenance):
    root = add_remote(build(FAR + POWER, n1=connected("far", STARTED, MONITORED | FAILED), **FENCING), "far")
    add_attributes(root, "n1", {"maintenance": str(maintenance)})
    assert find_node(root, "far").unclean != maintenance


def test_a_failed_connection_gets_no_offline_host_fenced_for_a_container_that_runs_elsewhere():
    resources = primitive("vm", meta("vm", remote_node="guest")) + POWER
    root = build(
        resources, n1=ran("vm", STARTED), n2=connected("guest", STARTED | FAILED), states={2: OFFLINE}, **FENCING
    )
    assert not find_node(add_attributes(root, "n2", {"maintenance": "true"}), "n2").unclean


@pytest.mark.parametrize("is_counted", [True, False])
def test_a_blocking_failure_outlasts_the_timeout_while_it_is_counted(is_counted):
    resource = primitive("a", meta("a", failure_timeout="10s") + operations(op("a", on_fail="block")))
    root = build(resource, n1=ran("a", STARTED, MONITORED | FAILED))
    add_attributes(
        root, "n1", {"fail-count-a#monitor_10000": int(is_counted), "last-failure-a#monitor_10000": NOW - 98}
    )
    assert unpack(root, NOW).resource_by_id["a"].blocked == is_counted


def test_the_last_fence_device_is_stopped_after_its_removal():
    assert "power stop n1" in Calls(build("", n1=ran("power", STARTED, agent="stonith:fence_x"), **FENCING))


def test_the_state_that_a_node_has_left_under_a_former_id_does_not_get_it_fenced():
    root = build(POWER, **FENCING)
    root.find("status").insert(0, etree.fromstring(f'<node_state id="9" uname="n2" {LOST}/>'))
    assert not find_node(root, "n2").unclean


def test_the_offline_target_of_an_unfinished_migration_is_not_fenced():
    departure = migrated("migrate_to", "n2", "n3") | IN_FLIGHT
    root = build(
        primitive("a") + POWER, n2=ran("a", STARTED, departure), n3="", states={2: LOST, 3: OFFLINE}, **FENCING
    )
    assert not find_node(root, "n3").unclean


@pytest.mark.parametrize("on_fail", ["block", "ignore"])
def test_a_degraded_primary_counts_as_promoted_even_if_that_is_a_failure(on_fail):
    resources = clone("as", primitive("a", operations(op("a", on_fail=on_fail))), promotable="true")
    root = build(resources, n1=ran("a", STARTED, MONITORED | {"rc": 191}), n2=ran("a", STARTED))
    calls = Calls(add_attributes(root, "n2", {"master-a": "10"}))
    assert "a promote n2" not in calls or calls.in_order("a demote n1", "a promote n2")
