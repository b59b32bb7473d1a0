"""Tests for `quorate.store`: which nodes share a group, what happens when a message is lost, and when a node
may leave.
"""

from __future__ import annotations

import asyncio
import errno
import sys
from functools import partial
from pathlib import Path
from unittest import mock

import pytest

from quorate import group
from quorate.model.store import requests
from quorate.model.store import requests as rq
from quorate.model.store.entries import ContinuityMarker, StoreSnapshot
from quorate.model.store.peer_messages import EntriesAck
from quorate.store import service as module
from quorate.store.core.events import ManagerReport
from quorate.store.core.machine import Store
from quorate.store.service import group_name
from tests.unit.store.core.pair import Pair

from .store_service_helpers import made

VIEW = (1, 1, 1, 1)


class Members(group.Group):
    """A group membership that loses every message. `present` is the view that has arrived since."""

    def __init__(self, present: tuple[int, int, int, int]) -> None:
        super().__init__("store")
        self._view = group.View(id=present, members=("n1", "n2"), together=())
        self.is_left = False

    async def send(self, payload: bytes) -> None:
        raise group.MessageLost("overflow")

    async def leave(self) -> None:
        self.is_left = True


def test_two_nodes_have_a_group_of_their_own() -> None:
    """If a third node with an outdated quorate.toml were in the group too, two nodes could get the same claim."""
    assert group_name("n1", "n2") == group_name("n2", "n1") != group_name("n1", "n3")
    assert len(group_name("n" * 200, "m" * 200)) <= 64


@pytest.mark.parametrize(("present", "is_left"), [(VIEW, True), ((2, 1, 1, 1), False)])
def test_the_nodes_meet_again_when_a_message_was_lost_without_a_new_view(
    present: tuple[int, int, int, int], is_left: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise each would wait for the other forever."""
    monkeypatch.setattr(module, "VIEW_CHANGE_WAIT_SECONDS", 0.0)
    service, members = made(), Members(present)
    service._group = members
    asyncio.run(service._send(EntriesAck(view=VIEW, log_length=1)))
    assert members.is_left is is_left


def test_a_node_whose_disk_is_in_trouble_has_not_left_the_store() -> None:
    """It takes part again when the disk recovers."""
    service = made()
    service._store = Store("n1", "n2", "b1", "", StoreSnapshot(), None, seed=1, now=0, load_error_code="disk-full")
    service._store.is_withdrawal_confirmed = True
    assert service._leave_store() == rq.UnavailableReply("disk-full")


def test_a_mark_that_cannot_be_written_is_deleted_and_reported(tmp_path: Path) -> None:
    """The store keeps serving, although each expiry of a lease writes the mark."""
    service = made()
    service._log, service._unbroken_mark_path = mock.Mock(), tmp_path / "store.mark"
    service._unbroken_mark_path.write_bytes(b"outdated")
    with mock.patch.object(module.run_reserve, "write", side_effect=OSError(errno.ENOSPC, "No space left")):
        service._write_unbroken_mark(ContinuityMarker(boot_id="b1", generation=3, leases_in_doubt=(7,)))
    assert not service._unbroken_mark_path.exists()
    service._log.write.assert_called_once_with(
        "warning", "run-directory-full", {"directory": str(tmp_path), "error": "No space left"}
    )


def test_a_process_that_applies_a_long_journal_is_not_taken_for_stalled(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its event loop does not tick for 50 s. It exits 3 s after the last entry."""
    service, now = made(), [0]
    service._store, service._ticked_at = Store("n1", "n2", "b1", "d1", StoreSnapshot(), None, seed=1, now=0), 0

    def sleep(seconds: float) -> None:
        now[0] += int(seconds * 1e9)
        service._store.log.committed_count = min(100, service._store.log.committed_count + 1)

    monkeypatch.setattr(module.clock, "now", lambda: now[0])
    monkeypatch.setattr(module.time, "sleep", sleep)
    monkeypatch.setattr(module.os, "_exit", sys.exit)
    monkeypatch.setattr(module.time, "process_time", lambda: 0.0)
    with pytest.raises(SystemExit):
        service._exit_on_stall()
    assert now[0] == 53 * 10**9


def test_a_pause_of_the_machine_is_not_taken_for_a_stall(monkeypatch: pytest.MonkeyPatch) -> None:
    """The watching thread wakes before the event loop, which must get the time to tick."""
    service, now = made(), [0]
    service._store, service._ticked_at = Store("n1", "n2", "b1", "d1", StoreSnapshot(), None, seed=1, now=0), 0

    def sleep(seconds: float) -> None:
        now[0] += int((seconds if now[0] else 6) * 1e9)

    monkeypatch.setattr(module.clock, "now", lambda: now[0])
    monkeypatch.setattr(module.time, "sleep", sleep)
    monkeypatch.setattr(module.os, "_exit", sys.exit)
    monkeypatch.setattr(module.time, "process_time", lambda: 0.0)
    with pytest.raises(SystemExit):
        service._exit_on_stall()
    assert now[0] == 6 * 10**9 + module.STALL_TIMEOUT_NS


def test_the_request_to_leave_the_store_is_repeated_until_the_peer_has_confirmed() -> None:
    pair, service = Pair(), made()
    pair.await_reply(pair.ask("n1", requests.ReleaseClaimRequest("job")))
    pair.handle("n2", ManagerReport(boot="boot-n1", may_fail_over=True))
    service._store, service._dispatch = pair.stores["n1"], partial(pair.handle, "n1")
    assert not service._leave_store().is_released
    pair.deliver_all()
    assert service._leave_store().is_released
