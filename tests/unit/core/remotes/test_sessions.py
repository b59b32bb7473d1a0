"""Tests for a remote node and the managers that connect to it: what runs there across losses, restarts and moves of the
connection.
"""

from __future__ import annotations

import msgspec
import pytest

from quorate.core import events as ev
from quorate.core.remotes.hosts import PENDING_RESULTS_MAX, RECONNECT_GRACE_NS
from quorate.model.entries import MAJORITY_STEP, ActionResult, AttributeUpdate
from quorate.model.ids import SECOND
from quorate.model.messages import remote
from quorate.model.return_codes import OCF_REFUSED, OP_STATUS_ERROR, OP_STATUS_NOT_CONNECTED
from tests.unit.core.remotes.wire import ALL, Far, Near, situation

from .sessions_helpers import connected

MAJORITY = MAJORITY_STEP  # The epoch of the first view with a majority.
PATIENCE_S = RECONNECT_GRACE_NS // SECOND


def test_an_action_runs_there_and_its_result_is_logged_once() -> None:
    near, far = connected()
    near.ask("start", "1:1:0:u")
    assert near.hosts.running_action_keys() == ("1:1:0:u",) and far.begun == ["web start"]
    far.exits()
    assert near.results() == [("web", "start", 0, 0)] and near.hosts.running_action_keys() == ()
    near.cut()
    near.heal()
    assert near.results() == [("web", "start", 0, 0)]


@pytest.mark.parametrize(("operation", "rc"), [("monitor", 7), ("start", 1), ("stop", 0)])
def test_no_fence_device_is_sent_there_with_its_password(
    operation: str, rc: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    near, _ = connected()
    sent: list[remote.ToRemote] = []
    monkeypatch.setattr(near, "tell", sent.append)
    near.ask(operation, "1:1:0:u", resource="power", p="s3cret", kind="stonith")
    assert not sent and near.results() == [("power", operation, rc, 0)]


def test_a_node_that_sends_more_than_the_log_takes_is_reconnected() -> None:
    near, far = connected()
    near.ask("start", "1:1:0:u")
    far.exits()
    (logged,) = [entry for entry in near.log if isinstance(entry, ActionResult)]
    codes = []
    for number in range(PENDING_RESULTS_MAX + 1):  # none of them is applied
        message = remote.ActionOutcome(entry=msgspec.structs.replace(logged, execution_ms=number + 10))
        heard = ev.RemoteHeard(node="far", call=near.call, message=message)
        codes.append([type(out).__name__ for out in near.hosts.handle(heard, near.moment)])
    assert codes[:-1] == [["SubmitEntry"]] * PENDING_RESULTS_MAX and "HangUp" in codes[-1] and "CallRemote" in codes[-1]


def test_its_drain_request_is_logged_once_a_second() -> None:
    near, _ = connected()
    for _ in range(5):
        near.hear(remote.RemoteShutdownRequest())
    assert len([entry for entry in near.log if isinstance(entry, AttributeUpdate)]) == 1


def test_nobody_notices_a_short_interruption() -> None:
    near, far = connected()
    near.ask("start", "1:1:0:u")
    near.cut()
    far.exits()
    near.ask("monitor", "2:1:0:u", 10_000)
    assert near.connection("monitor", "m", 10_000) is None  # it waits for the outcome of the interruption
    near.heal()
    assert near.exited["m"].rc == 0
    assert far.begun == ["web start", "web monitor"] and near.results() == [("web", "start", 0, 0)]


def test_a_move_waits_for_an_interruption_to_end() -> None:
    near, _ = connected()
    near.cut()
    assert near.connection("migrate_to", "t") is None
    near.heal()
    assert near.exited["t"].rc == 0


def test_a_node_that_stays_offline_is_lost_and_unfinished_actions_have_failed() -> None:
    near, far = connected()
    near.ask("stop", "1:1:0:u")
    near.cut()
    near.passes(PATIENCE_S + 1)
    assert near.results() == [("web", "stop", 1, OP_STATUS_NOT_CONNECTED), ("far", "asyncmon", 1, 0)]
    assert near.said[-1] == "remote-lost"
    near.ask("start", "2:1:0:u")  # from a plan that did not know of the loss yet
    assert near.results()[-1] == ("web", "start", 1, OP_STATUS_NOT_CONNECTED)


@pytest.mark.parametrize("operation", ["start", "stop", "migrate_from"])
def test_an_action_that_never_reached_the_node_has_not_failed(operation: str) -> None:
    """The connection moved to another node while the plan was executed. A failure would ban the service from the remote
    node.
    """
    near, _ = connected()
    near.connection("stop", "p")
    near.ask(operation, "1:1:0:u")
    assert near.results() == [("web", operation, OCF_REFUSED, OP_STATUS_ERROR)]


def test_a_node_that_does_not_answer_fails_its_start_in_time() -> None:
    near = Near(Far())
    near.plugged = False
    assert near.connection("start", "s") is None
    near.passes(30)
    assert near.exited["s"].rc == 1 and near.exited["s"].reason == "no route"
    again = near.connection("monitor", "p")
    assert again is not None and again.rc == 7


@pytest.mark.parametrize("end", ["it gives up", "stop", "start"])
def test_requests_for_a_node_that_never_connected_are_answered(end: str) -> None:
    """Otherwise the cluster waits for them, and then assumes that the service may be running there."""
    near = Near(Far())
    near.plugged = False
    near.connection("start", "s")
    near.ask("monitor", "1:1:7:u")
    near.ask("start", "2:1:0:u")
    assert near.results() == []
    if end == "it gives up":
        near.passes(30)
    else:
        near.connection(end, "x")
    assert near.results() == [
        ("web", "monitor", OCF_REFUSED, OP_STATUS_ERROR),
        ("web", "start", 1, OP_STATUS_NOT_CONNECTED),
    ]
    assert near.hosts.running_action_keys() == ()


def test_a_new_run_of_quorate_remote_is_looked_into() -> None:
    near, far = connected()
    near.ask("start", "1:1:0:u")
    near.cut()
    far.start("boot-1", "run-2")
    near.heal()
    assert near.results() == [("web", "start", OCF_REFUSED, 4), ("far", "monitor", 0, 0)]
    logged = near.log[-1]
    assert getattr(logged, "output", "") == "boot-1"  # this makes the log request probes of everything there
    near.ask("monitor", "2:2:7:u")
    assert far.begun == ["web start", "web monitor"]


def test_a_live_move_takes_the_monitors_along() -> None:
    near, far = connected()
    near.ask("monitor", "1:1:0:u", 10_000)
    far.exits()
    other = Near(far, "n2")
    assert near.connection("migrate_to", "t") is not None
    done = other.connection("migrate_from", "f")
    assert done is not None and done.rc == 0
    assert near.said[-1] == "remote-moved" and near.connection("stop", "x") is not None
    assert far.near is other
    far.do(far.node.handle(ev.TimerFired(name="executor-far:web:monitor:10000"), far.now))
    far.exits(7)
    assert other.results() == [("web", "monitor", 7, 0)] and len(near.results()) == 1


@pytest.mark.parametrize("ends_first", [True, False])
def test_a_new_host_gets_no_results_of_cancelled_monitors(ends_first: bool) -> None:
    """Their results would make the cluster believe that the services are still monitored."""
    near, far = connected()
    near.ask("start", "1:1:0:u")
    near.ask("monitor", "2:1:0:u", 10_000)
    near.cut()
    far.exits()
    other = Near(far, "n2")
    if ends_first:
        far.exits()
    assert other.connection("start", "s") is not None
    if not ends_first and far.agents:
        far.exits()
    assert other.results() == [("web", "start", 0, 0)]


def test_a_host_of_an_older_cluster_state_is_sent_away() -> None:
    far = Far()
    newer, older = Near(far, "n1", epoch=9), Near(far, "n2", epoch=8)
    assert newer.connection("start", "s") is not None
    assert older.connection("start", "s") is None and far.near is newer
    newer.ask("start", "1:1:0:u")
    assert far.begun == ["web start"]


@pytest.mark.parametrize(
    ("changes", "is_accepted"),
    [
        ({}, True),
        ({"may_take_over": False}, False),
        ({"token": 2 * MAJORITY}, False),
        ({"token": MAJORITY + 9}, False),
        ({"start_kind": remote.SessionStartKind.RESUME}, False),
        ({"start_kind": remote.SessionStartKind.MOVE}, False),
    ],
    ids=["survivor", "loser or 0.3.0", "before the split", "missed a majority", "resumes", "migrates"],
)
def test_only_the_survivor_of_a_split_may_have_a_lower_epoch(changes: dict[str, object], is_accepted: bool) -> None:
    far = Far()
    former = Near(far, epoch=2 * MAJORITY + 2)
    former.connection("start", "s")
    former.cut()
    begin = remote.Begin(
        version=1, host="n2", token=2 * MAJORITY + 1, start_kind=remote.SessionStartKind.START, may_take_over=True
    )
    far.node.on_begin(msgspec.structs.replace(begin, **changes), far.now)
    former.heal()
    assert far.node.host == ("n2" if is_accepted else "n1")


def test_a_former_host_that_returns_does_not_take_the_connection() -> None:
    near, far = connected()
    near.cut()
    other = Near(far, "n2")
    assert other.connection("start", "s") is not None
    assert near.connection("monitor", "m", 10_000) is None
    near.heal()
    assert far.near is other
    assert near.exited["m"].rc == 7 and near.results() == [("far", "monitor", 7, 0)]
    assert getattr(near.log[-1], "key", "").split(":")[2] == "7"  # it has moved, and that is no failure


def test_nothing_starts_there_without_the_right_to_do_so() -> None:
    near, far = connected()
    near.give(
        situation(
            msgspec.structs.replace(
                ALL, may_take_over=False, may_keep_services=False, denial_reasons=(("take-over", "unsettled:n2"),)
            )
        )
    )
    near.ask("start", "1:1:0:u")
    assert far.begun == [] and near.results() == [("web", "start", OCF_REFUSED, 4)]


def test_queued_actions_do_not_start_when_the_cluster_is_gone() -> None:
    near, far = connected()
    near.ask("stop", "1:1:0:u")
    near.ask("start", "2:1:0:u")
    near.cut()
    far.exits()
    assert far.begun == ["web stop"]


def test_a_restarted_manager_finds_its_remote_node() -> None:
    near, far = connected()
    near.ask("start", "1:1:0:u")
    far.exits()
    again = Near(far)
    request = msgspec.structs.replace(near.hosts._connections["far"].request, operation="start")
    again.do(again.hosts.restore_connections([request], again.now))
    assert far.near is again and again.results() == [("far", "monitor", 0, 0)]


def test_a_remote_node_that_is_told_to_stop_asks_to_be_drained_first() -> None:
    near, far = connected()
    far.do(far.node.request_shutdown())
    drain_request = near.log[-1]
    assert isinstance(drain_request, AttributeUpdate) and (drain_request.node, drain_request.name) == (
        "far",
        "shutdown",
    )
    assert near.connection("stop", "x") is not None and far.near is None


def test_a_restarted_manager_waits_until_it_knows_the_cluster() -> None:
    near, far = connected()
    again = Near(far, epoch=0)
    again.do(again.hosts.restore_connections([near.hosts._connections["far"].request], again.now))
    again.passes(PATIENCE_S + 5)
    assert far.near is near and again.said == []
    again.epoch = 7
    again.give(situation(msgspec.structs.replace(ALL, may_write=False)))
    assert far.near is again


def test_the_drain_request_outlives_a_view_change() -> None:
    near, far = connected()
    far.do(far.node.request_shutdown())
    (drain_request,) = near.log
    near.give(ev.EntryLost(entry=drain_request, cause="view changed"))
    assert near.log == [drain_request, drain_request]
    assert near.connection("stop", "x") is not None
    near.give(ev.EntryLost(entry=drain_request, cause="view changed"))
    assert len(near.log) == 2


def test_a_cluster_that_was_set_up_again_learns_what_to_do() -> None:
    far = Far()
    former, anew = Near(far, "n1", epoch=9 * MAJORITY), Near(far, "n1", epoch=MAJORITY)
    assert former.connection("start", "s") is not None and former.connection("stop", "x") is not None
    assert anew.connection("start", "s") is None
    anew.passes(30)
    assert "restart quorate-remote" in anew.exited["s"].reason


def test_a_restart_during_a_live_move_causes_probes() -> None:
    near, far = connected()
    assert near.connection("migrate_to", "t") is not None
    near.cut()
    far.start("boot-2", "run-2")
    other = Near(far, "n2")
    done = other.connection("migrate_from", "f")
    assert done is not None and (done.rc, done.output) == (0, "")
    assert other.results() == [("far", "monitor", 0, 0)] and getattr(other.log[-1], "output", "") == "boot-2"


@pytest.mark.parametrize("how", ["another host starts the connection", "quorate remote is killed", "the machine boots"])
def test_a_service_is_probed_with_the_parameters_that_it_runs_with(how: str) -> None:
    """Its parameters have changed meanwhile. If it were probed with the new ones, it would seem to have them."""
    near, far = connected()
    near.ask("start", "1:1:0:u", p="old")
    far.exits()
    if how != "another host starts the connection":
        near.cut()
        far.start("boot-1" if "killed" in how else "boot-2", "run-2")
    other = Near(far, "n2", epoch=8)
    assert other.connection("start", "s2") is not None
    other.ask("monitor", "2:1:7:u", p="new")
    assert (far.begun[-1], far.told[-1]) == ("web monitor", "new" if "boots" in how else "old")
