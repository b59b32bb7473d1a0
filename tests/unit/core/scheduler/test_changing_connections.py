"""Tests for migrations and cleanups on a remote or guest node whose connection changes in the same plan."""

import pytest

from tests.build import LOST, NOW, meta, primitive
from tests.unit.core.scheduler.policy_helpers import (
    ABSENT,
    FAILED,
    FAR,
    FENCING,
    MONITORED,
    OUTDATED,
    POWER,
    STARTED,
    STOPPED,
    Calls,
    add_attributes,
    add_remote,
    build,
    connected,
    message_codes,
    migrated,
    ran,
)

MOBILE = primitive("a", meta("a", allow_migrate="true"))
MACHINE = primitive("vm", meta("vm", remote_node="guest", allow_migrate="true"))
FAIL_COUNT = {"fail-count-a#monitor_10000": "1", "last-failure-a#monitor_10000": str(NOW - 98)}


def prefers(rsc, node):
    return f'<rsc_location id="{rsc}-{node}" rsc="{rsc}" node="{node}" score="INFINITY"/>'


def build_move_to_guest(machine_start, host, **options):
    histories = {"n1": ran("a", STARTED), "n2": ran("vm", machine_start) + connected("guest", STARTED)}
    root = build(MACHINE + MOBILE, prefers("a", "guest") + prefers("vm", host), **histories, **options)
    return add_remote(root, "guest", ran("a", ABSENT))


@pytest.mark.parametrize(
    ("start", "host", "task"), [(STARTED | OUTDATED, "n2", "start"), (STARTED, "n1", "migrate_from")]
)
def test_a_migration_from_a_remote_node_needs_an_unbroken_connection(start, host, task):
    root = build(FAR + MOBILE, prefers("a", "n1") + prefers("far", host), n2=connected("far", start))
    assert f"a {task} n1" in Calls(add_remote(root, "far", ran("a", STARTED)))


def test_nothing_migrates_to_a_guest_node_that_restarts():
    assert Calls(build_move_to_guest(STARTED | OUTDATED, "n2")).in_order("vm start n2", "a stop n1", "a start guest")


def test_a_guest_node_migrates_after_what_migrates_to_it():
    calls = Calls(build_move_to_guest(STARTED, "n1"))
    assert calls.in_order("a migrate_from guest", "vm migrate_to n2")
    assert not calls.in_order("guest start n1", "a stop n1")


@pytest.mark.parametrize("host", ["n1", "n2"])
def test_the_fail_count_of_a_removed_resource_does_not_keep_its_connection_from_moving(host):
    root = build(FAR, prefers("far", host), n2=connected("far", STARTED))
    add_attributes(add_remote(root, "far", ran("a", STARTED, MONITORED | FAILED)), "far", FAIL_COUNT)
    assert "plan-cycle" not in message_codes(root)
    assert Calls(root).in_order("a clear_failcount far", "a stop far") == (host == "n2")


@pytest.mark.parametrize("states", [None, {2: LOST}])
def test_an_expired_fail_count_is_cleared_only_on_a_guest_node_that_is_up(states):
    resources = POWER + MACHINE + primitive("a", meta("a", failure_timeout="5s"))
    root = build(
        resources, prefers("vm", "n2"), n2=ran("vm", STARTED) + connected("guest", STARTED), states=states, **FENCING
    )
    add_attributes(add_remote(root, "guest", ran("a", STARTED)), "guest", FAIL_COUNT)
    assert ("a clear_failcount guest" in Calls(root)) == (states is None)


def test_a_guest_node_is_recovered_if_its_machine_has_only_a_possible_copy():
    source = ran("vm", migrated("migrate_to", "n1", "n2") | FAILED, STOPPED) + connected("guest", STARTED)
    root = build(POWER + MACHINE + MOBILE, n1=source, n2=ran("vm", ABSENT | {"at": NOW - 999}), **FENCING)
    assert Calls(add_remote(root, "guest", ran("a", STARTED))).in_order("vm stop n2", "vm start n2", "a start guest")


@pytest.mark.parametrize("parameter", ["addr", "port"])
def test_an_empty_option_of_a_guest_node_is_no_parameter_of_its_connection(parameter):
    machine = primitive("vm", meta("vm", remote_node="guest", **{f"remote_{parameter}": ""}))
    assert parameter not in Calls(build(machine)).by_name["guest start n1"].attributes
