"""Tests for `quorate reload`: the new manager keeps a node's resource history, unless something in it is uncertain."""

from __future__ import annotations

import pytest

from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import status
from quorate.model.cib.handovers import (
    RELOAD_ATTRIBUTE,
    active_on,
    drop_past_monitor_failures,
    hand_over_history,
    highest_call_id,
)
from quorate.model.cib.holdings import may_be_running
from quorate.model.cib.private import set_private_attribute
from quorate.model.cib.status_marks import is_awaiting_probe

from .bus import Bus, change
from .holdings_helpers import cluster, done, tasks

IP = b'<primitive id="ip" class="ocf" provider="heartbeat" type="Dummy"/>'


def records(state: ReplicatedState, resource: str = "ip") -> list[tuple[str | None, str | None]]:
    history = status.find_history(state.cib, "n2", resource)
    return [] if history is None else [(record.get("operation"), record.get("rc-code")) for record in history]


def test_what_ran_runs_on_and_its_monitor_is_asked_for_again() -> None:
    state = cluster()
    done(state, "monitor", 7, target=7, node="n1", executor="n1")
    done(state, "start")
    done(state, "monitor", interval_ms=10_000)
    planned = tasks(state)
    hand_over_history(state.cib, "n2", {"ip"})
    assert records(state) == [("start", "0")]
    assert active_on(state.cib, "n2") == {"ip": False}
    assert tasks(state) == planned - {("cancel", "n2")}, "it is not looked for"


def test_a_stopped_service_is_not_probed() -> None:
    state = cluster()
    done(state, "start")
    done(state, "stop")
    hand_over_history(state.cib, "n2", ())
    assert records(state) == [("stop", "0")] and active_on(state.cib, "n2") == {}


def test_a_fence_device_stays_started() -> None:
    state = cluster()
    done(state, "start", resource="power", agent_class="stonith", provider=None, agent="fence_x")
    hand_over_history(state.cib, "n2", {"power"})
    assert active_on(state.cib, "n2") == {"power": False}


@pytest.mark.parametrize(
    ("operations", "monitor"),
    [
        ([("start", 1)], None),  # what a failed start leaves behind
        ([("start", 0), ("stop", 1)], None),
        ([("start", 0)], 7),  # the monitor saw it fail, and it was not recovered
        ([("start", 0)], 8),  # promoted, no matter by whom
    ],
)
def test_a_service_in_an_uncertain_state_is_probed(operations: list[tuple[str, int]], monitor: int | None) -> None:
    state = cluster()
    for operation, rc in operations:
        done(state, operation, rc)
    if monitor is not None:
        done(state, "monitor", monitor, interval_ms=10_000)
    hand_over_history(state.cib, "n2", {"ip"})
    history = status.find_history(state.cib, "n2", "ip")
    assert records(state) == [] and (history is None or is_awaiting_probe(history))
    assert active_on(state.cib, "n2") == {}


@pytest.mark.parametrize("is_reloaded", [True, False])
def test_only_a_planned_reload_keeps_the_history(is_reloaded: bool) -> None:
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n1", change(1, section="resources", xml=IP))
    bus.run()
    for member in bus.members.values():
        state = member.replica.state
        done(state, "start")
        if is_reloaded:
            set_private_attribute(state.cib, "n2", RELOAD_ATTRIBUTE, "1")
    bus.boot("n2", 2, incarnation=2, boot_id="boot-n2-1").replica.active_resources = lambda: ("ip",)
    bus.views(["n1", "n3"])
    bus.views(bus.names)
    for member in bus.members.values():
        history = status.find_history(member.replica.state.cib, "n2", "ip")
        assert (history is not None and may_be_running(history)) is is_reloaded, member.name
    assert len({member.replica.state.digest() for member in bus.members.values()}) == 1


@pytest.mark.parametrize(
    ("known", "active", "is_alone"),
    [
        ("stop", ("ip",), False),  # it was started there since
        ("start", (), False),  # it was stopped there since
        ("start", ("ip",), True),  # it may have been promoted there since
    ],
)
def test_what_the_node_did_while_it_was_isolated_is_probed(known: str, active: tuple[str, ...], is_alone: bool) -> None:
    """Without a group the node stops its services, and under some policies it keeps serving alone."""
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n1", change(1, section="resources", xml=IP))
    bus.run()
    for member in bus.members.values():
        done(member.replica.state, known)
        set_private_attribute(member.replica.state.cib, "n2", RELOAD_ATTRIBUTE, "1")
    bus.views(["n1", "n3"])
    bus.boot("n2", 2, incarnation=2, boot_id="boot-n2-1").replica.active_resources = lambda: active
    if is_alone:
        bus.views(["n2"])
    bus.views(bus.names)
    for member in bus.members.values():
        assert records(member.replica.state) == [], member.name


@pytest.mark.parametrize(
    ("results", "is_kept"),
    [
        ((0, 7, 0), False),
        ((7, 0), False),
        ((0, 190), False),
        ((0, 7, "start", 0), True),
    ],
)
def test_a_failure_that_is_over_neither_restarts_the_service_nor_replaces_its_monitor(
    results: tuple[int | str, ...], is_kept: bool
) -> None:
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n1", change(1, section="resources", xml=IP))
    bus.run()
    for member in bus.members.values():
        state = member.replica.state
        for result in ("start", *results):
            done(state, result) if isinstance(result, str) else done(state, "monitor", result, interval_ms=10_000)
        set_private_attribute(state.cib, "n2", RELOAD_ATTRIBUTE, "1")
    bus.boot("n2", 2, incarnation=2, boot_id="boot-n2-1").replica.active_resources = lambda: ("ip",)
    bus.views(["n1", "n3"])
    bus.views(bus.names)
    for member in bus.members.values():
        assert records(member.replica.state) == [("start", "0"), *[("monitor", "7")] * is_kept], member.name


def test_a_failure_that_is_not_over_outlives_a_reload() -> None:
    state = cluster()
    done(state, "start")
    for rc in (0, 7, 0, 1):
        done(state, "monitor", rc, interval_ms=10_000)
    drop_past_monitor_failures(state.cib, "n2")
    assert ("monitor", "1") in records(state)


def test_call_numbers_continue() -> None:
    state = cluster()
    assert highest_call_id(state.cib) == 0
    done(state, "start")
    done(state, "monitor", interval_ms=10_000)
    assert (
        highest_call_id(state.cib)
        == max(int(record.get("call-id")) for record in state.cib.status.iter("lrm_rsc_op"))
        > 0
    )


def test_a_service_that_arrived_by_live_migration_keeps_running() -> None:
    state = cluster()
    done(state, "monitor", 7, target=7)
    done(state, "migrate_from")
    done(state, "monitor", interval_ms=10_000)
    hand_over_history(state.cib, "n2", {"ip"})
    assert active_on(state.cib, "n2") == {"ip": False}
