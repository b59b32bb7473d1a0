"""Tests of the configuration history next to the state: what is kept, its limits, and what damage loses."""

from __future__ import annotations

import os
from pathlib import Path

import msgspec
import pytest

from quorate.host.manager import history as manager_history
from quorate.host.manager.history import HistoryWriter
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.entries import Position
from quorate.model.sentences import say
from quorate.model.state import history as lineages
from quorate.model.state.history import (
    HistoryRecord,
    HistorySnapshot,
    HistoryStep,
    UnreadableRecord,
    encode_frame,
    read_records,
)

NOW = 1_800_000_000


def change(number: int) -> bytes:
    return entries.encode_change(
        entries.Change(request_id=f"r{number}", origin="n1", client="crm", user="root", kind="modify", at=NOW + number)
    )


def stored(number: int, note: str = "") -> bytes:
    """Return the CIB after change `number`, as it is written to the state directory."""
    cib = Cib.empty()
    cib.root.set("epoch", str(number))
    cib.root.set("dc-uuid", "1")
    cib.status.set("secret", "of the status")
    if note:
        cib.configuration.set("note", note)
    behind = lineages.with_change((), Position(1, number), "first") if number else ()
    return cib.serialize() + lineages.format_lineages_comment(behind)


def kept(directory: Path) -> list[HistoryRecord | UnreadableRecord]:
    return [record for path in sorted(directory.iterdir()) for record in read_records(path.read_bytes())]


def test_changes_follow_a_whole_configuration_without_status(tmp_path: Path) -> None:
    book = HistoryWriter(tmp_path / "history")
    book.add_changes([(Position(1, 1), change(1))])  # there is no snapshot to apply it to
    book.add_snapshot(Position(1, 1), stored(1), b"", "", NOW)
    book.add_changes([(Position(1, 2), change(2)), (Position(1, 3), change(3))])
    whole, *steps = kept(tmp_path / "history")
    assert isinstance(whole, HistorySnapshot) and b"status" not in whole.document and b"dc-uuid" not in whole.document
    assert [step.position.index for step in steps if isinstance(step, HistoryStep)] == [2, 3]
    assert (tmp_path / "history").stat().st_mode & 0o777 == 0o700
    assert all(path.stat().st_mode & 0o777 == 0o600 for path in (tmp_path / "history").iterdir())


@pytest.mark.parametrize("known", [0, 3])
def test_a_manager_that_starts_again_and_again_adds_nothing(tmp_path: Path, known: int) -> None:
    for _ in range(3):
        HistoryWriter(tmp_path).add_snapshot(Position(1, known), stored(known), b"", "", NOW)
    assert len(kept(tmp_path)) == 1


def test_a_configuration_that_replaced_a_fork_is_always_kept(tmp_path: Path) -> None:
    book = HistoryWriter(tmp_path)
    book.add_snapshot(Position(1, 3), stored(3), b"", "", NOW)
    book.add_snapshot(Position(1, 3), stored(3, "another"), b"", "fork-1-3-x", NOW)
    *_, last = kept(tmp_path)
    assert isinstance(last, HistorySnapshot) and last.fork_name == "fork-1-3-x"


def test_it_is_bounded_by_size_and_age_and_the_newest_file_stays(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(manager_history, "HISTORY_FILE_BYTES", 1)
    monkeypatch.setattr(manager_history, "HISTORY_BYTES_MAX", 3_000)
    book = HistoryWriter(tmp_path)
    for number in range(1, 30):
        book.add_snapshot(Position(1, number), stored(number), change(number), "", NOW)
    sizes = [path.stat().st_size for path in tmp_path.iterdir()]
    assert 2 < len(sizes) < 29 and sum(sizes) < 3_000 + 2 * max(sizes)
    for path in tmp_path.iterdir():
        os.utime(path, (NOW, NOW))
    later = NOW + manager_history.HISTORY_AGE_S_MAX + 1
    book.add_snapshot(Position(1, 30), stored(30), change(30), "", later)
    assert len(list(tmp_path.iterdir())) == 2  # the new file and its predecessor


def test_a_full_disk_loses_only_the_changes_made_meanwhile(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    book = HistoryWriter(tmp_path)
    book.add_snapshot(Position(1, 1), stored(1), b"", "", NOW)

    def fails(record: HistoryRecord) -> bytes:
        raise OSError("no space left on device")

    with monkeypatch.context() as full:
        full.setattr(manager_history, "encode_frame", fails)
        with pytest.raises(OSError):
            book.add_changes([(Position(1, 2), change(2))])
    book.add_changes([(Position(1, 3), change(3))])  # would leave a gap
    book.add_snapshot(Position(1, 4), stored(4), change(4), "", NOW)
    assert [record.position.index for record in kept(tmp_path) if not isinstance(record, UnreadableRecord)] == [1, 4]


def test_a_half_written_change_is_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    writer = HistoryWriter(tmp_path)
    writer.add_snapshot(Position(1, 1), stored(1), b"", "", NOW)
    (file,) = tmp_path.iterdir()
    content, write = file.read_bytes(), os.write

    def write_until_full(descriptor: int, data: bytes) -> int:
        if file.stat().st_size >= len(content) + 10:
            raise OSError("no space left on device")
        return write(descriptor, data[:5])

    with monkeypatch.context() as full:
        full.setattr(os, "write", write_until_full)
        with pytest.raises(OSError, match="no space"):
            writer.add_changes([(Position(1, 2), change(2))])
    assert file.read_bytes() == content


class Later(msgspec.Struct, tag="later"):
    what: int


def test_a_damaged_or_newer_record_is_skipped_alone() -> None:
    steps = [encode_frame(HistoryStep(position=Position(1, number), change=change(number))) for number in (1, 2, 3, 4)]
    damaged = bytearray(steps[1])
    damaged[-3] ^= 0xFF
    later = encode_frame(Later(7))  # type: ignore[arg-type]
    records = list(read_records(steps[0] + bytes(damaged) + steps[2] + later + steps[3] + steps[0][:-5]))
    assert [record.position.index if isinstance(record, HistoryStep) else record for record in records] == [
        1,
        UnreadableRecord(say("history.damaged")),
        3,
        UnreadableRecord(say("history.later-release")),
        4,
    ]
    assert list(read_records(b"no history at all")) == [UnreadableRecord(say("history.damaged"))]


def test_a_record_torn_by_a_power_loss_is_cut_off(tmp_path: Path) -> None:
    HistoryWriter(tmp_path).add_snapshot(Position(1, 1), stored(1), b"", "", NOW)
    (path,) = tmp_path.iterdir()
    path.write_bytes(path.read_bytes() + b"\xffQH1 half")
    book = HistoryWriter(tmp_path)
    book.add_snapshot(Position(1, 1), stored(1), b"", "", NOW)
    book.add_changes([(Position(1, 2), change(2))])
    assert [type(record) for record in kept(tmp_path)] == [HistorySnapshot, HistoryStep]
