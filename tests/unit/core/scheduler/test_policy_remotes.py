"""Tests for the rules in docs/dev/scheduler/policy.md about remote and guest nodes that no other file covers."""

import pytest

from tests.build import LOST, NOW, meta, primitive

from .policy_helpers import (
    ABSENT,
    CONNECTION,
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
    message_codes,
    migrated,
    ran,
)
from .stepping_helpers import location

WEB = primitive("web")
STOPPED_WEB = primitive("web", meta("web", target_role="Stopped"))
WATCHDOGS = {"have_watchdog": "true"}
GUEST_IS_UP = ran("vm", STARTED) + connected("guest", STARTED)


def with_guest(on_host, inside, states=None, **options):
    """Build a cluster in which n2 hosts the guest node that `web` prefers. `options` are those of its machine."""
    vm = primitive("vm", meta("vm", remote_node="guest", **options))
    constraints = location("vm", "n2", 5) + location("web", "guest", 5)
    return add_remote(build(POWER + vm + WEB, constraints, n2=on_host, states=states, **FENCING), "guest", inside)


def unreachable(options, recovery=(STOPPED,), **marks):
    """Build a cluster that has given up connecting to its remote node."""
    history = connected("far", STARTED | FAILED, *recovery)
    root = build(POWER + FAR + WEB, location("far", "n2", "-INFINITY"), n1=history, startup_fencing="false", **options)
    return add_remote(add_attributes(root, "n1", {"fail-count-far#start_0": "INFINITY"}), "far", **marks)


def test_a_guest_node_is_left_alone_while_its_connection_is_probed():
    calls = Calls(with_guest(ran("vm", STARTED) + connected("guest", sought="true"), ran("web", STARTED)))
    assert calls.changes == {"guest start n2"} and calls.in_order("guest probe n2", "guest start n2")


def test_a_guest_node_is_left_alone_while_its_machine_may_be_migrating():
    calls = Calls(
        with_guest(ran("vm", STARTED) + connected("guest", STOPPED), ran("web", STARTED), allow_migrate="true")
    )
    assert calls.changes == {"guest start n2"} and calls.graph.recheck_at == NOW + 2


def test_a_failed_stop_in_a_machine_in_maintenance_is_not_repeated():
    assert not Calls(with_guest(GUEST_IS_UP, ran("web", STARTED, STOPPED | FAILED), maintenance="true")).changes


def test_the_services_in_a_machine_in_maintenance_recover_after_the_fencing_of_its_host():
    calls = Calls(with_guest(GUEST_IS_UP, ran("web", STARTED), {2: LOST}, maintenance="true"))
    assert calls.in_order("reboot n2", "web start n1")


def test_the_connection_to_a_guest_node_names_that_node():
    assert Calls(with_guest("", "")).meta("guest start n2", "bundle_node") == "guest"


def test_a_guest_node_is_probed_before_its_connection_stops():
    root = with_guest(GUEST_IS_UP, ran("web", sought="true"))
    assert Calls(add_attributes(root, "guest", {"shutdown": NOW})).in_order("web probe guest", "guest stop n2")


def test_no_service_waits_for_the_connection_to_a_fenced_node():
    for history in (connected("far", STOPPED), connected("far", STARTED | IN_FLIGHT)):
        root = build(POWER + FAR + WEB, location("web", "far", 5), n1=history, **FENCING)
        calls = Calls(add_remote(root, "far", node_fenced=str(NOW - 9)))
        assert calls.changes == {"far start n1", "web start n2"} and not calls.in_order("far start n1", "web start n2")


def test_a_lost_remote_node_keeps_its_services_if_only_watchdogs_protect_the_cluster():
    root = build(FAR + WEB, n1=connected("far", STARTED, MONITORED | FAILED), **WATCHDOGS)
    add_remote(root, "far", ran("web", STARTED))
    assert not [call for call in Calls(root).changes if call.startswith("web")]
    assert "held" in message_codes(root)


def test_a_service_waits_for_a_remote_node_that_may_run_it_unnoticed():
    assert Calls(unreachable(FENCING)).in_order("reboot far", "web start n1")
    assert not Calls(unreachable(WATCHDOGS)).changes
    assert Calls(unreachable(WATCHDOGS, recovery=())).changes == {"far stop n1"}


@pytest.mark.parametrize("options", [FENCING, WATCHDOGS], ids=["fencing", "watchdogs"])
@pytest.mark.parametrize("mark", ["followed-since-boot", "node_fenced"])
def test_no_service_waits_for_a_remote_node_that_is_known_to_run_nothing(options, mark):
    assert Calls(unreachable(options, **{mark: "1"})).changes == {"web start n1"}


def test_only_refreshed_services_are_probed_on_a_removed_remote_node():
    calls = Calls(
        add_remote(build(WEB + primitive("db"), n1=connected("far", STARTED)), "far", ran("web", sought="true"))
    )
    assert calls.in_order("web probe far", "far stop n1") and "db probe far" not in calls


@pytest.mark.parametrize(
    "entries, preferred, router",
    [
        ([], "n2", "n1"),
        ([migrated("migrate_to", "n1", "n2")], "n2", "n2"),
        ([migrated("migrate_to", "n1", "n2")], "n3", "n1"),
    ],
    ids=["planned", "half done", "abandoned"],
)
def test_a_stop_is_routed_by_the_progress_of_the_connections_migration(entries, preferred, router):
    histories = {"n1": connected("far", STARTED, *entries), "n2": connected("far", ABSENT), "n3": ""}
    root = add_remote(build(FAR + STOPPED_WEB, location("far", preferred, 5), **histories), "far", ran("web", STARTED))
    assert Calls(root).by_name["web stop far"].router_node == router


def test_an_expired_shutdown_lock_is_removed_without_a_connection():
    far = primitive("far", meta("far", target_role="Stopped"), CONNECTION)
    root = build(far + WEB, shutdown_lock="true", shutdown_lock_limit="60s")
    add_remote(root, "far", ran("web", STOPPED, shutdown_lock=NOW - 99))
    assert Calls(root).changes == {"web lrm_delete far", "web start n1"}


@pytest.mark.parametrize("quorum", [True, False])
@pytest.mark.parametrize("preferred", ["far", "n1"])
def test_a_service_behind_an_awaited_host_still_serves_its_dependents(quorum, preferred):
    root = build(
        POWER + FAR + primitive("db") + primitive("web") + primitive("new"),
        '<rsc_order id="o" first="db" then="web"/>'
        + location("db", preferred, 50)
        + location("web", "n1", 50)
        + location("new", "n1", "-INFINITY"),
        n1=ran("web", STARTED),
        n2=connected("far", STARTED),
        states={2: f'{LOST} return-awaited="true"'},
        quorum=quorum,
        no_quorum_policy="freeze",
        **FENCING,
    )
    add_remote(root, "far", ran("db", STARTED) + ran("new", ABSENT), in_ccm="true")
    assert Calls(root).changes <= {"reboot n2"}
