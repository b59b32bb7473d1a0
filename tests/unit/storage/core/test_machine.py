"""Tests for one front (a controller's export of a volume): the order of its steps in each takeover, and what it does
when no controller takes over.
"""

from __future__ import annotations

import msgspec

from quorate.storage.core import interface
from quorate.storage.core.interface import CloneNotification, ExportState, parse_notification, promoted_peer

from .driver import REAL, REMOTE, Driven


def test_the_first_promotion_opens_the_volume_before_the_clients_come() -> None:
    front = Driven()
    front.fails["FindLender"] = "n2 does not lend"
    assert front.ask("start") == 0
    assert front.front.state is ExportState.CLOSED
    assert front.ask("promote") == 0
    assert [step for step in front.steps if step != "FindLender"] == [
        "CreateExport",
        "LoadTable real",
        "PreferPath",
        "OpenSessions",
        "LendVolume",
    ]
    assert front.ask("monitor") == 8


def test_a_controller_that_returns_takes_the_remote_role() -> None:
    front = Driven()
    assert front.ask("start", owner="n2") == 0
    assert front.steps == [
        "CreateExport",
        "FindLender",
        "LogInToLender",
        "LoadTable remote",
        "PreferPath",
        "OpenSessions",
    ]
    assert front.ask("monitor") == 0


def test_giving_up_the_set_takes_the_lending_back_before_it_holds() -> None:
    front = Driven(REAL)
    assert front.notify("pre", "demote", "n1") == 0 and front.steps == []
    assert front.ask("demote") == 0
    assert front.steps == ["StopLending", "LoadTable wait"]
    assert front.notify("post", "promote", "n2") == 0
    assert front.steps[2:] == ["FindLender", "LogInToLender", "LoadTable remote", "PreferPath"]


def test_while_both_hold_the_former_owner_logs_in_at_the_next_one() -> None:
    """This way, clients wait only for the storage set."""
    former, following = Driven(REAL), Driven(REMOTE)
    assert following.notify("pre", "demote", "n2", successor="n1") == 0 and following.steps == [
        "LoadTable wait",
        "LendVolume",
    ]
    former.fails["FindLender"] = "n2 does not lend yet"
    assert former.ask("demote", successor="n2") == 0
    former.fails.clear()
    former.now += 300_000_000
    former.look()
    assert (
        former.steps == ["StopLending", "LoadTable wait", "FindLender", "FindLender", "LogInToLender"]
        and former.reports == []
    )
    assert following.ask("promote") == 0 and following.steps[2:] == ["LoadTable real", "PreferPath", "LogOutOfLender"]
    assert former.notify("post", "promote", "n2") == 0 and former.steps[5:] == ["LoadTable remote", "PreferPath"]


def test_a_front_that_never_had_its_volume_is_not_lent() -> None:
    """The borrower would keep a disk of 1 MiB."""
    front = Driven(msgspec.structs.replace(REMOTE, is_sized=False))
    assert front.notify("pre", "demote", "n2", successor="n1") == 0 and front.steps == ["LoadTable wait"]
    assert front.ask("promote") == 0 and front.steps[1:] == [
        "LoadTable real",
        "PreferPath",
        "LendVolume",
        "LogOutOfLender",
    ]


def test_a_successor_that_does_not_get_the_set_takes_its_lending_back() -> None:
    front = Driven(REMOTE)
    front.notify("pre", "demote", "n2", successor="n1")
    assert front.notify("post", "promote", "n2") == 0
    assert front.steps == ["LoadTable wait", "LendVolume", "StopLending", "LoadTable remote"]


def test_the_remote_controller_holds_first_and_takes_over_without_closing_a_session() -> None:
    front = Driven(REMOTE)
    assert front.notify("pre", "demote", "n2") == 0
    assert front.front.state is ExportState.HELD
    assert front.ask("promote") == 0
    assert front.steps == ["LoadTable wait", "LoadTable real", "PreferPath", "LendVolume", "LogOutOfLender"]


def test_when_the_owner_dies_waiting_requests_go_to_the_local_volume() -> None:
    front = Driven(REMOTE)
    front.fails["FindLender"] = "n2 does not answer"
    front.look(is_flowing=False)
    assert front.front.state is ExportState.HELD
    assert front.ask("promote") == 0
    assert front.steps == ["FindLender", "LoadTable real", "PreferPath", "LendVolume", "LogOutOfLender"]


def test_a_fruitless_hold_of_the_remote_controller_is_reverted() -> None:
    front = Driven(REMOTE)
    front.notify("pre", "demote", "n2")
    front.wait(3)
    assert front.front.state is ExportState.HELD
    front.wait(2)
    assert front.front.state is ExportState.REMOTE


def test_a_hold_continues_while_the_owner_is_silent() -> None:
    """Either the owner is lost and this controller takes over, or the owner is heard again."""
    front = Driven(REMOTE)
    front.fails["FindLender"] = "n2 does not answer"
    front.notify("pre", "demote", "n2")
    front.wait(12)
    assert front.front.state is ExportState.HELD
    del front.fails["FindLender"]
    front.wait(2)
    assert front.front.state is ExportState.REMOTE


def test_a_front_that_was_demoted_leaves_the_volume_alone() -> None:
    """Its set is being stopped, and that may take longer than a hold."""
    front = Driven(REAL)
    front.ask("promote")
    front.ask("demote")
    front.steps.clear()
    front.fails["FindLender"] = "n2 does not lend"
    front.wait(30)
    assert front.front.state is ExportState.CLOSED and "LoadTable real" not in front.steps
    assert front.ask("promote") == 0 and front.front.state is ExportState.LOCAL


def test_a_hold_ends_at_its_limit_where_the_volume_is_gone() -> None:
    front = Driven()
    front.ask("start")
    front.ask("promote")
    front.ask("demote")
    front.fails = {"LoadTable real": "there is no such volume", "FindLender": "n2 does not lend"}
    front.wait(19)
    assert front.front.state is ExportState.HELD
    front.wait(1)
    assert front.front.state is ExportState.CLOSED
    assert front.steps[-3:] == ["CloseSessions", "LoadTable fail", "FindLender"]


def test_requests_left_by_a_lost_client_are_never_forwarded() -> None:
    front = Driven(REMOTE)
    front.notify("pre", "demote", "n2")
    front.client_lost = True
    assert front.ask("promote") == 0
    assert front.steps[1:7] == [
        "LoadTable real",
        "CloseSessions",
        "LoadTable fail",
        "LoadTable real",
        "PreferPath",
        "OpenSessions",
    ]


def test_a_node_that_stood_still_in_a_hold_does_not_go_back_to_the_volume() -> None:
    front = Driven()
    front.ask("start")
    front.ask("promote")
    front.ask("demote")
    front.fails["FindLender"] = "n2 does not lend"
    front.now += 17 * 10**9
    front.look()
    assert front.front.state is ExportState.CLOSED
    front.wait(30)
    assert front.steps.count("LoadTable real") == 1


def test_requests_that_came_while_the_remote_controller_stood_still_are_not_forwarded() -> None:
    front = Driven(REMOTE)
    front.now += 9 * 10**9
    front.look()
    assert front.steps == []
    front.now += 10**9
    front.look(is_flowing=False)
    assert front.steps[:2] == ["CloseSessions", "LoadTable fail"]


def test_a_new_keeper_does_not_vouch_for_waiting_requests() -> None:
    held = Driven(REMOTE)
    held.notify("pre", "demote", "n2")
    front = Driven(held.front.kernel_state)
    front.look()
    assert front.steps[:2] == ["CloseSessions", "LoadTable fail"]


def test_a_new_keeper_fails_waiting_requests_if_the_sessions_were_closed_already() -> None:
    held = Driven(REMOTE)
    held.notify("pre", "demote", "n2")
    front = Driven(msgspec.structs.replace(held.front.kernel_state, is_open=False))
    assert front.ask("promote") == 0
    assert front.steps[:2] == ["LoadTable fail", "LoadTable real"]


def test_a_volume_with_errors_is_a_failed_promotion() -> None:
    front = Driven(REAL)
    front.look(is_flowing=False)
    assert front.steps == ["CloseSessions", "LoadTable fail", "StopLending"]
    assert front.ask("monitor") == 9 and "errors" in front.reasons[1]


def test_a_silent_borrower_loses_the_lending_and_gets_a_new_one() -> None:
    front = Driven(REAL)
    front.look(borrower_silent=True)
    assert front.steps == ["StopLending", "LendVolume"]


def test_the_journal_writes_back_with_two_copies_only() -> None:
    front = Driven(REAL)
    for copies, expected in ((2, True), (1, False), (2, True), (0, False)):
        front.look(journal_copies=copies)
        assert front.front.kernel_state.write_back is expected


def test_a_failed_step_is_reported_and_a_lost_path_is_only_a_warning() -> None:
    front = Driven()
    front.fails = {"LoadTable real": "no volume lun in vmd11", "FindLender": "n2 does not answer"}
    front.ask("start")
    assert front.ask("promote") == 1 and front.reasons[2] == "no volume lun in vmd11"
    assert front.notify("post", "promote", "n2") == 0
    front.wait(3)
    assert front.ask("monitor") == 190
    front.fails = {"RemoveExport": "the device is in use"}
    assert front.ask("stop") is None
    front.wait(20)
    assert front.answers[max(front.answers)] == 1


def test_a_stop_is_given_several_attempts() -> None:
    """If the stop fails, the controller is fenced."""
    front = Driven(REMOTE)
    front.fails["LogOutOfLender"] = "iscsiadm has not ended in 20 s"
    assert front.ask("stop") is None
    front.fails.clear()
    front.wait(2)
    assert list(front.answers.values()) == [0]
    front = Driven(REMOTE)
    front.fails["LogOutOfLender"] = "iscsiadm has not ended in 20 s"
    front.ask("stop")
    front.wait(20)
    assert list(front.answers.values()) == [1] and list(front.reasons.values()) == ["iscsiadm has not ended in 20 s"]


def test_notifications_are_parsed() -> None:
    given = {
        "type": "post",
        "operation": "promote",
        "promote_uname": "n2",
        "promoted_uname": "n1 n2",
        "demote_uname": "n1",
    }
    environment = {f"OCF_RESKEY_CRM_meta_notify_{name}": value for name, value in given.items()}
    assert parse_notification(environment) == CloneNotification(is_before=False, operation="promote", nodes=("n2",))
    assert promoted_peer(environment, "n3") == "n2" and promoted_peer(environment, "n2") == ""
    assert promoted_peer({"OCF_RESKEY_CRM_meta_notify_master_uname": "n2"}, "n1") == "n2"
    assert parse_notification({}) is None


def test_an_extended_volume_is_reloaded_on_both_controllers() -> None:
    for facts, name in ((REAL, "LoadTable real"), (REMOTE, "LoadTable remote")):
        front = Driven(facts)
        front.tell(interface.VolumeResized())
        assert front.steps == [name] and front.front.kernel_state.is_sized
        front.tell(interface.VolumeResized())
        assert front.steps == [name] * 2 and front.reports == []


def test_a_session_in_which_no_disk_appears_is_recreated() -> None:
    front = Driven()
    front.fails["LoadTable remote"] = "no disk of it appears here"
    assert front.ask("start", owner="n2") == 0
    front.fails.clear()
    front.wait(2)
    assert front.steps[3:8] == ["LoadTable remote", "FindLender", "LogOutOfLender", "LogInToLender", "LoadTable remote"]
