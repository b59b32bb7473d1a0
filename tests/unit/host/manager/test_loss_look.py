"""A node publishes which of its forks nobody has reviewed yet, once for each change."""

from __future__ import annotations

import os
import threading
from pathlib import Path

import pytest

from quorate.core import events
from quorate.host.event_loop import disk_threads
from quorate.host.manager.own_attributes import LostChangesCheck
from quorate.model.messages import protocol
from quorate.model.state.history import LostChangesNote, encode_note
from tests.waiting import PATIENCE_SECONDS, until


@pytest.fixture(autouse=True)
def wait_for_reads(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(disk_threads, "WAIT_SECONDS", PATIENCE_SECONDS)


def said(posted: list[events.Event]) -> list[str | None]:
    values = []
    for event in posted:
        assert isinstance(event, events.Asked) and isinstance(event.request, protocol.AttributeSet)
        values.append(event.request.value)
    return values


def look_at(look: LostChangesCheck) -> None:
    """Read the forks once and process the result."""
    look._next_check_at = 0
    look.check(1)


def test_a_fork_is_published_until_it_is_reviewed(tmp_path: Path) -> None:
    posted: list[events.Event] = []
    check = LostChangesCheck(tmp_path / "forks", posted.append)
    look_at(check)  # nothing was ever lost here
    (tmp_path / "forks").mkdir()
    look_at(check)
    assert said(posted) == []
    note = tmp_path / "forks/fork-1-2-ab.lost"
    note.write_bytes(encode_note(LostChangesNote(replaced_at=1)))
    for _ in range(2):
        look_at(check)
    assert said(posted) == ["fork-1-2-ab"]
    check.forget()  # the view has changed
    look_at(check)
    assert said(posted) == 2 * ["fork-1-2-ab"]
    del posted[1]
    note.write_bytes(encode_note(LostChangesNote(replaced_at=1, reviewed_by="root")))
    look_at(check)
    assert said(posted) == ["fork-1-2-ab", None]
    # A new manager does not know what its predecessor published.
    look_at(LostChangesCheck(tmp_path / "forks", posted.append))
    assert said(posted) == ["fork-1-2-ab", None, None]


def test_an_unreadable_note_counts_as_not_reviewed(tmp_path: Path) -> None:
    (tmp_path / "fork-1-2-ab.lost").write_bytes(b"?")
    posted: list[events.Event] = []
    look_at(LostChangesCheck(tmp_path, posted.append))
    assert said(posted) == ["fork-1-2-ab"]


def test_all_reads_use_one_thread(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    thread_ids = []
    monkeypatch.setattr(LostChangesCheck, "_read_notes", lambda _: thread_ids.append(threading.get_native_id()))
    check = LostChangesCheck(tmp_path, lambda _: None)
    for _ in range(5):
        look_at(check)
    assert len(thread_ids) == 5 and len(set(thread_ids[2:])) == 1


def test_a_read_that_hangs_is_published_later(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(disk_threads, "WAIT_SECONDS", 0.01)
    os.mkfifo(note := tmp_path / "fork-1-2-ab.lost")
    posted: list[events.Event] = []
    check = LostChangesCheck(tmp_path, posted.append)
    look_at(check)
    assert not posted
    note.write_bytes(b"?")
    until(lambda: check._unreviewed_fork_names)
    look_at(check)
    assert said(posted) == ["fork-1-2-ab"]
