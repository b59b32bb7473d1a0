"""Tests of the alert journal after a killed manager, a truncated file and a full disk."""

from __future__ import annotations

import os
import resource
from pathlib import Path

import pytest

from quorate.host.alerts import journal
from quorate.host.alerts.journal import AlertJournal
from quorate.model import alerts


class Disks:
    def __init__(self, root: Path) -> None:
        self.run, self.state = root / "run", root / "state"
        self.run.mkdir()
        self.state.mkdir()
        self.told: list[str] = []

    def open(self) -> AlertJournal:
        return AlertJournal(
            self.run, self.state, lambda severity, code, fields: self.told.append(f"{code} {fields['error']}")
        )

    def boot(self) -> None:
        (self.run / journal.FILE_NAME).unlink()


@pytest.fixture
def disks(tmp_path: Path) -> Disks:
    return Disks(tmp_path)


def told(number: int) -> alerts.LastReported:
    return alerts.LastReported(subject=f"s{number}", state="x", wall_seconds=number)


def test_stored_records_are_visible_to_the_next_manager_at_once(disks: Disks):
    first = disks.open()
    assert first.load() == ()
    for number in range(3):
        first.store(told(number), False)
    assert disks.open().load() == (told(0), told(1), told(2)), "the first one was killed: nothing was closed or flushed"
    first.close()


def test_after_a_boot_the_state_directory_has_it_all(disks: Disks):
    first = disks.open()
    for number in range(50):
        first.store(told(number), False)
    first.store(
        alerts.JournalSnapshot(boot_id="b", sequence=9, wall_seconds=1, last_reported={}, queued=(), questions=()), True
    )
    first.store(told(99), False)
    first.close()
    disks.boot()
    records = disks.open().load()
    assert [type(record).__name__ for record in records] == ["JournalSnapshot", "LastReported"]


@pytest.mark.parametrize("cut", [1, 5, 9, 20])
def test_a_torn_tail_loses_only_the_last_record_and_is_logged(disks: Disks, cut: int):
    first = disks.open()
    for number in range(3):
        first.store(told(number), False)
    first.close()
    path = disks.run / journal.FILE_NAME
    path.write_bytes(path.read_bytes()[:-cut])
    assert disks.open().load() == (told(0), told(1), told(2)), "the state directory has it"
    (disks.state / journal.FILE_NAME).unlink()
    assert disks.open().load() == (told(0), told(1))
    assert len(disks.told) == 2


def test_every_damaged_byte_is_noticed(disks: Disks):
    first = disks.open()
    first.store(told(0), False)
    first.close()
    (disks.state / journal.FILE_NAME).unlink()
    path = disks.run / journal.FILE_NAME
    whole = path.read_bytes()
    for at in range(len(whole)):
        path.write_bytes(whole[:at] + bytes([whole[at] ^ 0x41]) + whole[at + 1 :])
        assert disks.open().load() == ()
    assert len(disks.told) == len(whole)


@pytest.mark.skipif(not os.path.exists("/dev/full"), reason="there is no /dev/full")
def test_a_full_disk_is_logged_once_and_caught_up_when_space_returns(disks: Disks):
    far = disks.state / journal.FILE_NAME
    anew = far.with_suffix(".new")
    for path in (far, anew):
        path.symlink_to("/dev/full")
    first = disks.open()
    for number in range(3):
        first.store(told(number), False)
    first.close()
    assert disks.told == ["alerts-journal No space left on device"]
    far.unlink()
    anew.unlink()
    first.store(told(3), False)
    first.close()
    disks.boot()
    assert disks.open().load() == tuple(told(number) for number in range(4))


@pytest.mark.parametrize("survivor", ["run", "state"])
def test_a_disk_that_is_full_in_the_middle_of_a_record_leaves_no_gap(disks: Disks, survivor: str):
    first = disks.open()
    first.store(told(0), False)
    first.close()
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, ((disks.run / journal.FILE_NAME).stat().st_size + 10, hard))
    try:
        first.store(told(1), False)
        first.store(told(2), False)
        first.close()
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    first.store(told(3), False)
    first.close()
    (getattr(disks, "state" if survivor == "run" else "run") / journal.FILE_NAME).unlink()
    assert disks.open().load() == tuple(told(number) for number in range(4))
    assert len(disks.told) == 2, "once for each directory"


@pytest.mark.parametrize("behind", ["run", "state"])
def test_a_new_manager_reads_the_file_that_reaches_further(disks: Disks, behind: str):
    first = disks.open()
    first.store(told(0), False)
    first.close()
    path = getattr(disks, behind) / journal.FILE_NAME
    old = path.read_bytes()
    first.store(
        alerts.JournalSnapshot(boot_id="b", sequence=9, wall_seconds=1, last_reported={}, queued=(), questions=()), True
    )
    first.close()
    path.write_bytes(old)
    second = disks.open()
    assert [type(record).__name__ for record in second.load()] == ["JournalSnapshot"]
    second.store(told(1), False)
    second.close()
    assert disks.open().load()[-1] == told(1)


def test_a_summary_of_any_size_is_read_again(disks: Disks):
    event = alerts.AlertEvent(sequence=1, id="i", kind="test", at=1, wall=2, wall_us=3, values={"desc": "x" * 2_000})
    queued = tuple(alerts.AlertQueued(event=event, destinations=(("a", "r"),)) for _ in range(1_000))
    whole = alerts.JournalSnapshot(
        boot_id="b", sequence=1, wall_seconds=1, last_reported={}, queued=queued, questions=()
    )
    first = disks.open()
    first.store(whole, True)
    first.close()
    assert disks.open().load() == (whole,) and disks.told == []


def test_the_exact_time_of_an_event_is_kept(disks: Disks):
    first = disks.open()
    event = alerts.AlertEvent(sequence=1, id="i", kind="node", at=1, wall=2, values={})
    first.store(alerts.AlertQueued(event=event, destinations=(("a", "r"),)), False)
    first.close()
    [queued] = disks.open().load()
    assert isinstance(queued, alerts.AlertQueued) and queued.event.wall_us > 0
