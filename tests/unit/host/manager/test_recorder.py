"""Tests of the ring of recordings: its contents, its size limit, and that a bad disk affects only the recording."""

from __future__ import annotations

import os
import threading
import time
from pathlib import Path

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.recording import moments
from quorate.core.recording.restoring import restore_manager
from quorate.host.manager import recorder
from quorate.host.manager.recorder import EventRecorder
from quorate.model.entries import Position
from quorate.model.ids import SECOND
from quorate.model.sentences import Sentence, say
from quorate.model.state.recording import RecordingError, decode_recording
from tests.waiting import PATIENCE_SECONDS

STARTED = ev.ManagerStarted(
    boot_id="b", incarnation=1, stored=ev.StoredState(promised_epoch=0, position=Position(0, 0), cib=None), wall_time=5
)


class House:
    """A manager whose events are recorded in `directory`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.told: list[tuple[str, str, dict[str, str]]] = []
        self.manager = Manager(ManagerConfiguration(cluster="c", node="n1", nodes=(("n1", 1, 1),)))
        self.recorder = EventRecorder(self.manager, directory, lambda *told: self.told.append(told))
        self.now = 0

    def hear(self, event: ev.Outer) -> None:
        self.now += SECOND
        self.recorder.record_event(self.now, event, self.manager.handle(event, self.now))

    @property
    def files(self) -> list[Path]:
        return sorted(self.directory.iterdir()) if self.directory.exists() else []

    def written(self) -> int:
        """Return the number of events in the first file, which may still be growing."""
        try:
            return len(events_in(self.files[0])) if self.files else 0
        except RecordingError:
            return 0


def events_in(path: Path) -> list[ev.Outer]:
    _, frames = decode_recording(path.read_bytes())
    return [moments.unpack_event(moment) for frame in frames for moment in moments.decode_events(frame)]


def until(ready: object) -> None:
    end = time.clock_gettime(time.CLOCK_BOOTTIME) + PATIENCE_SECONDS
    while not ready():  # type: ignore[operator]
        assert time.clock_gettime(time.CLOCK_BOOTTIME) < end
        time.sleep(0.01)


@pytest.fixture
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recorder, "_WRITE_INTERVAL_S", 0.01)


def test_all_events_are_recorded_after_a_checkpoint(tmp_path: Path) -> None:
    house = House(tmp_path / "recording")
    heard = [ev.WallClock(wall_time=5), STARTED, ev.TimerFired(name="node-no-view")]
    for event in heard:
        house.hear(event)
    house.recorder.close()
    (path,) = house.files
    assert path.stat().st_mode & 0o777 == 0o600 and house.directory.stat().st_mode & 0o777 == 0o700
    opening, _ = decode_recording(path.read_bytes())
    assert (opening.node, opening.cluster) == ("n1", "c")
    assert restore_manager(opening.checkpoint).replication is None  # it had not started
    assert events_in(path) == heard
    assert house.told == []


def test_the_event_that_crashed_the_manager_is_recorded_last(tmp_path: Path) -> None:
    house = House(tmp_path / "recording")
    house.hear(STARTED)
    house.recorder.record_failure(house.now + 1, ev.TimerFired(name="the last one"))
    house.recorder.close()
    assert events_in(house.files[0])[-1] == ev.TimerFired(name="the last one")


def test_the_next_manager_begins_a_file_of_its_own(tmp_path: Path) -> None:
    for _ in range(2):
        house = House(tmp_path / "recording")
        house.hear(STARTED)
        house.recorder.close()
    assert [path.name for path in house.files] == ["00000001.rec", "00000002.rec"]


def test_the_ring_keeps_the_newest_files(tmp_path: Path, quick: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recorder, "FILE_EVENT_BYTES_MAX", 10_000)
    monkeypatch.setattr(recorder, "RECORDING_BYTES_MAX", 100_000)
    house = House(tmp_path / "recording")
    house.hear(STARTED)
    for number in range(30):
        known = int(house.files[-1].stem) if house.files else 0
        house.hear(ev.MetadataLoaded(agent=f"ocf:x:{number}", xml=os.urandom(10_000)))
        until(lambda: house.recorder._needs_new_file or bool(house.files) and int(house.files[-1].stem) > known)  # noqa: B023
    house.recorder.close()
    assert sum(path.stat().st_size for path in house.files) <= 100_000
    names = [int(path.stem) for path in house.files]
    assert names == list(range(names[0], names[-1] + 1)) and names[0] > 1 and len(names) > 2
    assert house.told == []


def test_a_full_disk_ends_the_recording_with_one_warning(
    tmp_path: Path, quick: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    house = House(tmp_path / "recording")
    house.hear(STARTED)
    until(lambda: house.written() == 1)
    monkeypatch.setattr(recorder, "FREE_BYTES_MIN", 2**62)
    for _ in range(20):
        house.hear(ev.TimerFired(name="node-options"))
        time.sleep(0.01)
    until(lambda: house.told)
    house.hear(ev.TimerFired(name="node-options"))
    house.recorder.close()
    ((severity, code, fields),) = house.told
    assert (severity, code) == ("warning", "recording-ended") and "MiB left" in fields["error"]
    assert events_in(house.files[0])[0] == STARTED


def test_recording_resumes_when_the_disk_has_enough_room(
    tmp_path: Path, quick: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recorder, "_RETRY_S", 0.01)
    monkeypatch.setattr(recorder, "FREE_BYTES_MIN", 2**62)
    house = House(tmp_path / "recording")
    house.hear(STARTED)
    until(lambda: house.told)
    assert [code for _, code, _ in house.told] == ["recording-ended"]
    monkeypatch.setattr(recorder, "FREE_BYTES_MIN", 0)
    until(lambda: len(house.told) > 1)
    for name in ("lost, for it comes before the checkpoint", "first", "second"):
        house.hear(ev.TimerFired(name=name))
    house.recorder.close()
    assert [code for _, code, _ in house.told] == ["recording-ended", "recording-again"]
    assert events_in(house.files[-1]) == [ev.TimerFired(name="first"), ev.TimerFired(name="second")]
    assert restore_manager(decode_recording(house.files[-1].read_bytes())[0].checkpoint).replication is not None


def test_a_logged_event_flushes_the_recording(tmp_path: Path, quick: None, monkeypatch: pytest.MonkeyPatch) -> None:
    flushed: list[int] = []
    monkeypatch.setattr(recorder.os, "fdatasync", flushed.append)
    house = House(tmp_path / "recording")
    house.hear(STARTED)
    until(lambda: house.written() == 1)
    assert flushed == []
    house.recorder.record_event(
        house.now, ev.TimerFired(name="x"), [fx.Report(severity="warning", code="view-changed")]
    )
    until(lambda: flushed)
    house.recorder.close()


def test_a_disk_that_hangs_fills_no_memory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    hangs, gate, write = threading.Event(), threading.Event(), os.write
    monkeypatch.setattr(recorder, "QUEUED_EVENTS_MAX", 50)
    monkeypatch.setattr(recorder, "_WRITE_INTERVAL_S", 0.3)
    monkeypatch.setattr(
        recorder.os, "write", lambda *given: (hangs.set(), gate.wait(PATIENCE_SECONDS), write(*given))[2]
    )
    house = House(tmp_path / "recording")
    for _ in range(10):  # these queue behind the checkpoint, whose write hangs
        house.hear(ev.TimerFired(name="node-options"))
    assert hangs.wait(PATIENCE_SECONDS)
    for _ in range(200):
        house.hear(ev.TimerFired(name="node-options"))
    assert [code for _, code, _ in house.told] == ["recording-ended"]
    assert not house.recorder._queue
    gate.set()
    house.recorder.close()
    assert not house.recorder.guard.is_disabled  # recording resumes when the disk responds


def test_a_state_that_cannot_be_saved_does_not_crash_the_manager(tmp_path: Path) -> None:
    house = House(tmp_path / "recording")
    house.hear(STARTED)
    house.manager.anything = lambda: None  # type: ignore[attr-defined]
    house.recorder._needs_new_file = True
    house.hear(ev.TimerFired(name="node-options"))
    house.recorder.close()
    ((severity, code, fields),) = house.told
    assert (severity, code) == ("warning", "recording-ended") and "the manager's state cannot be saved" in fields[
        "error"
    ]


def test_a_damaged_file_is_read_up_to_the_damage(tmp_path: Path, quick: None) -> None:
    house = House(tmp_path / "recording")
    house.hear(STARTED)
    for number in range(3):
        until(lambda: house.written() == number + 1)  # noqa: B023
        house.hear(ev.TimerFired(name="node-options"))
    house.recorder.close()
    data = house.files[0].read_bytes()
    for broken, code in ((data[:-3], "cut-off"), (data[:-3] + bytes([data[-3] ^ 1]) + data[-2:], "damaged")):
        _, frames = decode_recording(broken)
        found = []
        with pytest.raises(RecordingError) as refused:
            for frame in frames:
                found += moments.decode_events(frame)
        assert refused.value.said == say(f"recordings.{code}")
        assert len(found) == 3


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"", say("recordings.no-recording")),
        (b"PK", say("recordings.no-recording")),
        (b"quorate recording 3\nx", say("recordings.other-format", number="3", known=2)),
        (b"quorate recording 1\n", say("recordings.no-checkpoint")),
    ],
)
def test_a_file_that_is_not_a_recording_is_refused(data: bytes, said: Sentence) -> None:
    with pytest.raises(RecordingError) as refused:
        decode_recording(data)
    assert refused.value.said == said
