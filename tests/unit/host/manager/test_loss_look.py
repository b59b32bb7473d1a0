"""A node publishes which of its forks nobody has reviewed yet, once for each change."""

from __future__ import annotations

from pathlib import Path

from quorate.core import events
from quorate.host.manager.own_attributes import LostChangesCheck
from quorate.model.messages import protocol
from quorate.model.state.history import LostChangesNote, encode_note
from tests.waiting import PATIENCE_SECONDS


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
    assert look._reader_thread is not None
    look._reader_thread.join(PATIENCE_SECONDS)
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
