"""Tests that a running service is never forgotten, and that one not known to run is no reason to fence."""

from __future__ import annotations

from typing import Any

import pytest

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import apply_entry, drop_pending_actions, mark_stopped
from quorate.core.replication.state import ReplicatedState, _NodeRow
from quorate.core.replication.stored import replay_journal
from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import filter_unmanaged
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.holdings import holder_boot_ids, possibly_active_resources, reset_history_for_probing
from quorate.model.entries import Position
from tests.entries import make_request

from .holdings_helpers import CIB, RULES, UUID, cluster, done, tasks


@pytest.mark.parametrize(
    ("operations", "holds"),
    [
        ([("start", 0)], True),
        ([("start", 0), ("stop", 0)], False),
        ([("start", 0), ("stop", 1)], True),
        ([("start", 1)], True),
        ([("monitor", 7)], False),
        ([("monitor", 5)], False),
        ([("monitor", 1)], True),
        ([("start", 0), ("promote", 0)], True),
    ],
)
def test_a_clean_departure_proves_only_what_was_emptied(operations: list[tuple[str, int]], holds: bool) -> None:
    state = cluster()
    for operation, rc in operations:
        done(state, operation, rc, target=7 if operation == "monitor" else 0)
    mark_stopped(state, "n2", Presence.LEFT)
    assert state.presence("n2") is (Presence.LEFT_WITH_SERVICES if holds else Presence.LEFT)
    assert possibly_active_resources(state.cib, "n2") == (("ip",) if holds else ())
    assert holder_boot_ids(state.cib) == ({"n2": "boot-n2"} if holds else {})


def test_an_operation_in_flight_is_remembered() -> None:
    state = cluster()
    request = make_request(key=f"1:7:0:{UUID}", node="n2", resource="ip", operation="start")
    apply_entry(state, request, RULES)
    mark_stopped(state, "n2", Presence.LEFT)
    assert state.presence("n2") is Presence.LEFT_WITH_SERVICES


@pytest.mark.parametrize("ran", [False, True])
def test_a_probe_that_the_node_never_received_holds_nothing(ran: bool) -> None:
    """A service is configured while a node leaves, and the node must not be fenced for a probe that it never got. A
    service that ran there and is probed after a refresh is a different case.
    """
    state = cluster()
    if ran:
        done(state, "start")
        apply_entry(state, entries.HistoryCleared(request_id="q", node="n2", resource="ip", failures_only=False), RULES)
    probe = make_request(key=f"1:7:7:{UUID}", node="n2", resource="ip", operation="monitor", target_rc=7)
    apply_entry(state, probe, RULES)
    mark_stopped(state, "n2", Presence.LEFT)
    assert state.presence("n2") is (Presence.LEFT_WITH_SERVICES if ran else Presence.LEFT)
    assert ran or ("stonith", "n2") not in tasks(state)


def left_with_a_service(fencing: bool = True) -> ReplicatedState:
    state = cluster(fencing)
    done(state, "start")
    mark_stopped(state, "n2", Presence.LEFT)
    return state


def test_with_fencing_it_is_fenced_and_then_replaced_once_it_is_managed() -> None:
    assert {("stonith", "n2"), ("start", "n1")} <= tasks(left_with_a_service())


def test_without_fencing_it_starts_nowhere_until_that_is_settled() -> None:
    state = left_with_a_service(fencing=False)
    assert ("start", "n1") not in tasks(state)
    mark_stopped(state, "n2", Presence.DOWN)
    assert ("start", "n1") in tasks(state)


@pytest.mark.parametrize("node", [None, "n2"])
@pytest.mark.parametrize("failures_only", [True, False])
def test_no_cleanup_forgets_it(node: str | None, failures_only: bool) -> None:
    state = left_with_a_service()
    apply_entry(
        state, entries.HistoryCleared(request_id="q", node=node, resource=None, failures_only=failures_only), RULES
    )
    assert possibly_active_resources(state.cib, "n2") == ("ip",)


def test_the_disk_keeps_which_nodes_hold_services_and_nothing_else_of_the_status() -> None:
    state = left_with_a_service()
    back = replay_journal(state.cib.serialize(), ()).cib
    assert [node_state.get("uname") for node_state in back.status] == ["n2"]
    assert possibly_active_resources(back, "n2") == ("ip",)


def test_a_snapshot_carries_held_services_and_an_older_reader_sees_a_node_that_left() -> None:
    state = left_with_a_service()
    assert ReplicatedState.decode(state.encode(), Position(1, 0)).presence("n2") is Presence.LEFT_WITH_SERVICES
    assert _NodeRow("n2", 2, "left", "", 0, "", False).is_holding is False
    assert b"holding" not in state.encode().split(b"</cib>")[1]


@pytest.mark.parametrize("seen", [("monitor", 6), ("monitor", 1), ("start", 5), ("start", 2)])
def test_nobody_is_fenced_for_the_stop_of_what_is_not_known_to_run(seen: tuple[str, int]) -> None:
    state = cluster()
    done(state, *seen, target=7 if seen[0] == "monitor" else 0)
    done(state, "stop", 1)
    done(state, "stop", 1)  # also when it is retried
    assert ("stonith", "n2") not in tasks(state)


@pytest.mark.parametrize("seen", [("start", 0), ("start", 1), ("monitor", 0)])
def test_a_node_that_cannot_stop_what_may_run_is_fenced(seen: tuple[str, int]) -> None:
    state = cluster()
    done(state, *seen)
    done(state, "stop", 1)
    assert ("stonith", "n2") in tasks(state)


def test_to_delete_a_primitive_leaves_the_instances_that_bear_its_name() -> None:
    state = cluster()
    for name in ("s", "s:0", "s:1"):
        done(state, "start", resource=name)
    done(state, "stop", resource="s")
    apply_entry(
        state, entries.HistoryCleared(request_id="q", node="n2", resource="s", failcounts=False, exact=True), RULES
    )
    assert possibly_active_resources(state.cib, "n2") == ("s:0", "s:1")
    apply_entry(
        state, entries.HistoryCleared(request_id="r", node="n2", resource="s"), RULES
    )  # an operator's refresh covers all of them
    assert {("monitor", "n2")} <= tasks(state)
    for name in ("s:0", "s:1"):
        done(state, "monitor", 7, 7, resource=name)
    assert possibly_active_resources(state.cib, "n2") == ()


MAINTENANCE = b'<nvpair id="o-m" name="maintenance-mode" value="true"/>'
CLEARINGS: dict[str, dict[str, Any]] = {
    "refresh": {"resource": None},
    "refresh-of-it": {"resource": "old", "node": "n2"},
    "cleanup": {"resource": None, "failures_only": True},
    "one-operation": {"resource": "old", "operation": "start"},
    "delete": {"resource": "old", "exact": True, "failcounts": False},
}


def with_a_deleted_one(*operations: tuple[str, int], maintenance: bool = True) -> ReplicatedState:
    """Return a state in which `old` is no longer configured, after these operations on n2."""
    state = cluster()
    if maintenance:
        state.cib = Cib.parse(state.cib.serialize().replace(b'<nvpair id="o-s"', MAINTENANCE + b'<nvpair id="o-s"'))
    for operation, rc in operations:
        done(state, operation, rc, resource="old")
    return state


def old(state: ReplicatedState) -> set[str]:
    """Return the operations that the next transition runs for the resource `old`."""
    graph = schedule(state.cib.root, 2_000).graph
    return {action.operation for synapse in graph.synapses for action in synapse.actions if action.resource == "old"}


@pytest.mark.parametrize("clearing", CLEARINGS.values(), ids=CLEARINGS)
@pytest.mark.parametrize("last", [("start", 0), ("stop", 1)])
def test_a_resource_deleted_while_it_ran_is_probed_before_it_is_forgotten(
    last: tuple[str, int], clearing: dict[str, Any]
) -> None:
    state = with_a_deleted_one(("start", 0), last)
    apply_entry(state, entries.HistoryCleared(**{"request_id": "q", "node": None, **clearing}), RULES)
    assert possibly_active_resources(state.cib, "n2") == ("old",)
    if state.cib.status.find(".//lrm_resource[@id='old']/lrm_rsc_op") is None:
        assert old(state) == {"monitor"}
    done(state, "monitor", 0, 7, resource="old")
    assert possibly_active_resources(state.cib, "n2") == ("old",)
    assert old(state) == set(), "it is in maintenance"
    done(state, "monitor", 7, 7, resource="old")
    assert possibly_active_resources(state.cib, "n2") == ()


BY_HAND = {
    "section": {"kind": "delete", "section": "status", "xml": b'<node_state id="2" uname="n2"/>'},
    "xpath": {"kind": "delete-all", "xpath": "//node_state/lrm"},
    "element": {"kind": "delete", "xml": b'<lrm_resource id="old"/>'},
    "operations": {"kind": "delete-all", "xpath": "//lrm_rsc_op"},
    "replaced": {"kind": "replace", "section": "status", "xml": b"<status/>"},
}


@pytest.mark.parametrize("change", BY_HAND.values(), ids=BY_HAND)
@pytest.mark.parametrize("presence", [Presence.ONLINE, Presence.LEFT_WITH_SERVICES, Presence.DOWN])
def test_a_deleted_resource_is_not_forgotten_when_the_status_is_deleted(
    change: dict[str, Any], presence: Presence
) -> None:
    state = with_a_deleted_one(("start", 0))
    state.nodes["n2"].presence = presence
    entry = entries.Change(**{"request_id": "q", "origin": "n1", "client": "cibadmin", "user": "root", **change})
    assert apply_entry(state, entry, RULES).rc == 0
    assert possibly_active_resources(state.cib, "n2") == (() if presence is Presence.DOWN else ("old",))
    assert len(state.cib.status.findall(".//lrm_rsc_op")) == (presence is Presence.LEFT_WITH_SERVICES), (
        "a member can be asked"
    )
    if presence is Presence.ONLINE:
        assert ("stonith", "n2") not in tasks(state)


def test_a_deleted_resource_is_probed_once_and_then_stopped() -> None:
    state = with_a_deleted_one(("start", 0), maintenance=False)
    apply_entry(state, entries.HistoryCleared(request_id="q", node=None, resource=None), RULES)
    assert old(state) == {"monitor"}
    request = make_request(key=f"1:8:7:{UUID}", node="n2", resource="old", operation="monitor", target_rc=7)
    apply_entry(state, request, RULES)
    assert old(state) == {"monitor"}, "the same one, which is under way: nothing else happens to it"
    state.pending_actions.clear()
    done(state, "monitor", 0, 7, resource="old")
    assert {"stop", "delete"} <= old(state)


def test_a_stop_with_an_unknown_outcome_is_no_reason_to_forget() -> None:
    """The node's manager died during the stop, and nothing else would probe a deleted resource."""
    state = with_a_deleted_one(("start", 0), maintenance=False)
    request = make_request(key=f"1:8:0:{UUID}", node="n2", resource="old", operation="stop")
    apply_entry(state, request, RULES)
    reset_history_for_probing(state.cib, "n2")
    drop_pending_actions(state, "n2", kept_keys=())
    assert possibly_active_resources(state.cib, "n2") == ("old",)
    assert old(state) == {"monitor"}


def test_a_resource_deleted_before_its_probe_has_found_it_is_still_probed() -> None:
    state = cluster()
    done(state, "start")
    reset_history_for_probing(state.cib, "n2")
    state.cib = Cib.parse(
        state.cib.serialize().replace(b'<primitive id="ip" class="ocf" provider="heartbeat" type="Dummy"/>', b"")
    )
    assert possibly_active_resources(state.cib, "n2") == ("ip",)
    assert ("monitor", "n2") in tasks(state)


def test_a_new_manager_remembers_what_no_probe_would_find() -> None:
    """The new manager runs in the same boot. Configured resources are probed anyway."""
    state = cluster()
    for name in ("ip", "deleted", "ip:0"):
        done(state, "start", resource=name)
        done(state, "monitor", resource=name, interval_ms=10_000)
    reset_history_for_probing(state.cib, "n2")
    assert possibly_active_resources(state.cib, "n2") == ("deleted", "ip:0")
    assert {record.get("interval") for record in state.cib.status.iter("lrm_rsc_op")} == {"0"}


@pytest.mark.parametrize(
    ("option", "node", "alone"),
    [("", "", ()), ("true", "", ("ip",)), ("", "true", ("ip",))],
    ids=["managed", "cluster", "node"],
)
def test_which_resources_the_configuration_leaves_unmanaged(option: str, node: str, alone: tuple[str, ...]) -> None:
    """This also works in a manager that has no status yet."""
    text = CIB.replace(
        b'<nvpair id="o-s"', b'<nvpair id="o-m" name="maintenance-mode" value="%s"/><nvpair id="o-s"' % option.encode()
    )
    inner = (
        b'<instance_attributes id="m"><nvpair id="m-m" name="maintenance" value="%s"/></instance_attributes>'
        % node.encode()
    )
    text = text.replace(b'<node id="2" uname="n2"/>', b'<node id="2" uname="n2">%s</node>' % inner)
    assert filter_unmanaged(Cib.parse(text).root, 2_000, "n2", ["ip"]) == alone
