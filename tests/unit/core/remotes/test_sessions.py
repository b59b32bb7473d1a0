"""A remote node and the managers that serve it: what runs there, over losses, restarts and moves of the connection."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core import events as ev
from quorate.core.parts import EventContext
from quorate.core.remotes.hosts import PENDING_RESULTS_MAX, RECONNECT_GRACE_NS
from quorate.model.cib.status import ERROR, NOT_CONNECTED, RC_REFUSED
from quorate.model.entries import ActionResult, AttributeUpdate
from quorate.model.ids import SECOND
from quorate.model.messages import remote
from tests.unit.core.remotes.wire import ALL, Far, Near, situation

from .sessions_helpers import connected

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
def test_no_fence_device_gets_there_with_its_password(operation: str, rc: int, monkeypatch: pytest.MonkeyPatch) -> None:
    near, _ = connected()
    told: list[remote.ToRemote] = []
    monkeypatch.setattr(near, "tell", told.append)
    near.ask(operation, "1:1:0:u", resource="power", p="s3cret", kind="stonith")
    assert not told and near.results() == [("power", operation, rc, 0)]


def test_one_that_says_more_than_the_log_takes_is_called_anew() -> None:
    near, far = connected()
    near.ask("start", "1:1:0:u")
    far.exits()
    (said,) = [entry for entry in near.log if isinstance(entry, ActionResult)]
    codes = []
    for number in range(PENDING_RESULTS_MAX + 1):  # none of them is applied
        message = remote.ActionOutcome(entry=msgspec.structs.replace(said, execution_ms=number + 10))
        heard = ev.RemoteHeard(node="far", call=near.call, message=message)
        codes.append([type(out).__name__ for out in near.hosts.handle(heard, EventContext(near.now))])
    assert codes[:-1] == [["SubmitEntry"]] * PENDING_RESULTS_MAX and "HangUp" in codes[-1] and "CallRemote" in codes[-1]


def test_its_wish_to_be_emptied_is_logged_once_a_second() -> None:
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
    assert near.connection("monitor", "m", 10_000) is None  # it waits for what comes of it
    near.heal()
    assert near.exited["m"].rc == 0
    assert far.begun == ["web start", "web monitor"] and near.results() == [("web", "start", 0, 0)]


def test_a_move_waits_for_an_interruption_to_end() -> None:
    near, _ = connected()
    near.cut()
    assert near.connection("migrate_to", "t") is None
    near.heal()
    assert near.exited["t"].rc == 0


def test_a_node_that_stays_away_is_lost_and_unfinished_actions_have_failed() -> None:
    near, far = connected()
    near.ask("stop", "1:1:0:u")
    near.cut()
    near.passes(PATIENCE_S + 1)
    assert near.results() == [("web", "stop", 1, NOT_CONNECTED), ("far", "asyncmon", 1, 0)]
    assert near.said[-1] == "remote-lost"
    near.ask("start", "2:1:0:u")  # of a plan that did not know it yet
    assert near.results()[-1] == ("web", "start", 1, NOT_CONNECTED)


@pytest.mark.parametrize("operation", ["start", "stop", "migrate_from"])
def test_what_never_got_there_has_not_failed(operation: str) -> None:
    """The connection moved to another node while the plan was carried out. A failure would condemn it there."""
    near, _ = connected()
    near.connection("stop", "p")
    near.ask(operation, "1:1:0:u")
    assert near.results() == [("web", operation, RC_REFUSED, ERROR)]


def test_one_that_does_not_answer_fails_its_start_in_time() -> None:
    near = Near(Far())
    near.plugged = False
    assert near.connection("start", "s") is None
    near.passes(30)
    assert near.exited["s"].rc == 1 and near.exited["s"].reason == "no route"
    again = near.connection("monitor", "p")
    assert again is not None and again.rc == 7


@pytest.mark.parametrize("end", ["it gives up", "stop", "start"])
def test_what_was_asked_of_a_node_that_never_came_is_answered(end: str) -> None:
    """Else the cluster waits for it, and then takes the service for one that may run there."""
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
    assert near.results() == [("web", "monitor", RC_REFUSED, ERROR), ("web", "start", 1, NOT_CONNECTED)]
    assert near.hosts.running_action_keys() == ()


def test_a_new_run_of_quorate_remote_is_looked_into() -> None:
    near, far = connected()
    near.ask("start", "1:1:0:u")
    near.cut()
    far.start("boot-1", "run-2")
    near.heal()
    assert near.results() == [("web", "start", RC_REFUSED, 4), ("far", "monitor", 0, 0)]
    told = near.log[-1]
    assert getattr(told, "output", "") == "boot-1"  # by this the log has everything there looked for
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
def test_a_new_host_hears_nothing_of_monitors_that_are_no_more(ends_first: bool) -> None:
    """By their results the cluster would believe that the services are still monitored."""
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


def test_a_former_host_that_comes_back_does_not_take_it_away() -> None:
    near, far = connected()
    near.cut()
    other = Near(far, "n2")
    assert other.connection("start", "s") is not None
    assert near.connection("monitor", "m", 10_000) is None
    near.heal()
    assert far.near is other
    assert near.exited["m"].rc == 7 and near.results() == [("far", "monitor", 7, 0)]
    assert getattr(near.log[-1], "key", "").split(":")[2] == "7"  # it has moved, and that is no failure


def test_nothing_begins_there_without_the_right_to_it() -> None:
    near, far = connected()
    near.give(
        situation(
            msgspec.structs.replace(
                ALL, may_take_over=False, may_keep_services=False, denial_reasons=(("take-over", "unsettled:n2"),)
            )
        )
    )
    near.ask("start", "1:1:0:u")
    assert far.begun == [] and near.results() == [("web", "start", RC_REFUSED, 4)]


def test_what_waits_there_does_not_begin_when_the_cluster_is_gone() -> None:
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


def test_who_is_told_to_stop_asks_to_be_emptied_first() -> None:
    near, far = connected()
    far.do(far.node.request_shutdown())
    wish = near.log[-1]
    assert isinstance(wish, AttributeUpdate) and (wish.node, wish.name) == ("far", "shutdown")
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


def test_the_wish_to_be_emptied_outlives_a_change_of_view() -> None:
    near, far = connected()
    far.do(far.node.request_shutdown())
    (wish,) = near.log
    near.give(ev.EntryLost(entry=wish, cause="view changed"))
    assert near.log == [wish, wish]
    assert near.connection("stop", "x") is not None
    near.give(ev.EntryLost(entry=wish, cause="view changed"))
    assert len(near.log) == 2


def test_a_cluster_that_was_set_up_anew_learns_what_to_do() -> None:
    far = Far()
    former, anew = Near(far, "n1", epoch=900), Near(far, "n1", epoch=1)
    assert former.connection("start", "s") is not None and former.connection("stop", "x") is not None
    assert anew.connection("start", "s") is None
    anew.passes(30)
    assert "restart quorate-remote" in anew.exited["s"].reason


def test_a_restart_during_a_live_move_is_looked_into() -> None:
    near, far = connected()
    assert near.connection("migrate_to", "t") is not None
    near.cut()
    far.start("boot-2", "run-2")
    other = Near(far, "n2")
    done = other.connection("migrate_from", "f")
    assert done is not None and (done.rc, done.output) == (0, "")
    assert other.results() == [("far", "monitor", 0, 0)] and getattr(other.log[-1], "output", "") == "boot-2"


@pytest.mark.parametrize("how", ["another host starts the connection", "quorate remote is killed", "the machine boots"])
def test_a_service_is_looked_for_as_what_it_runs_with(how: str) -> None:
    """Its parameters were changed meanwhile. Looked for with the new ones, it would seem to have them."""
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
