"""Tests of the ring of recordings: its contents, its size limit, and that a bad disk affects only the recording."""

from __future__ import annotations

import os
import threading
import time
from pathlib import Path
from types import SimpleNamespace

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
from tests.waiting import PATIENCE_SECONDS, until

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


@pytest.fixture(autouse=True)
def patient_close(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recorder, "_CLOSE_TIMEOUT_S", PATIENCE_SECONDS)


@pytest.fixture
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recorder, "_WRITE_INTERVAL_S", 0.01)


def test_all_events_are_recorded_after_a_checkpoint(tmp_path: Path) -> None:
    rig = House(tmp_path / "recording")
    recorded = [ev.WallClock(wall_time=5), STARTED, ev.TimerFired(name="node-no-view")]
    for event in recorded:
        rig.hear(event)
    rig.recorder.close()
    (path,) = rig.files
    assert path.stat().st_mode & 0o777 == 0o600 and rig.directory.stat().st_mode & 0o777 == 0o700
    opening, _ = decode_recording(path.read_bytes())
    assert (opening.node, opening.cluster) == ("n1", "c")
    assert restore_manager(opening.checkpoint).replication is None  # it had not started
    assert events_in(path) == recorded
    assert rig.told == []


def test_the_writer_sleeps_while_there_are_no_events(
    tmp_path: Path, quick: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    batches: list[object] = []
    append_events = recorder._FileRing.append_events
    monkeypatch.setattr(
        recorder._FileRing, "append_events", lambda ring, batch: batches.append(batch) or append_events(ring, batch)
    )
    rig = House(tmp_path / "recording")
    for count in (1, 2, 3):
        rig.hear(ev.WallClock(wall_time=count))
        until(lambda count=count: rig.written() == count and rig.recorder._is_writer_asleep)
    batch_count = len(batches)
    time.sleep(0.1)
    assert len(batches) == batch_count
    rig.recorder.close()
    assert not rig.recorder._thread.is_alive()


def test_the_event_that_crashed_the_manager_is_recorded_last(tmp_path: Path) -> None:
    rig = House(tmp_path / "recording")
    rig.hear(STARTED)
    rig.recorder.record_failure(rig.now + 1, ev.TimerFired(name="the last one"))
    rig.recorder.close()
    assert events_in(rig.files[0])[-1] == ev.TimerFired(name="the last one")


def test_the_next_manager_begins_a_file_of_its_own(tmp_path: Path) -> None:
    for _ in range(2):
        rig = House(tmp_path / "recording")
        rig.hear(STARTED)
        rig.recorder.close()
    assert [path.name for path in rig.files] == ["00000001.rec", "00000002.rec"]


def test_the_ring_keeps_the_newest_files(tmp_path: Path, quick: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recorder, "FILE_EVENT_BYTES_MAX", 10_000)
    monkeypatch.setattr(recorder, "RECORDING_BYTES_MAX", 100_000)
    rig = House(tmp_path / "recording")
    rig.hear(STARTED)
    for number in range(30):
        known = int(rig.files[-1].stem) if rig.files else 0
        rig.hear(ev.MetadataLoaded(agent=f"ocf:x:{number}", xml=os.urandom(10_000)))
        until(lambda: rig.recorder._needs_new_file or bool(rig.files) and int(rig.files[-1].stem) > known)  # noqa: B023
    rig.recorder.close()
    assert sum(path.stat().st_size for path in rig.files) <= 100_000
    names = [int(path.stem) for path in rig.files]
    assert names == list(range(names[0], names[-1] + 1)) and names[0] > 1 and len(names) > 2
    assert rig.told == []


def test_a_full_disk_ends_the_recording_with_one_warning(
    tmp_path: Path, quick: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    rig = House(tmp_path / "recording")
    rig.hear(STARTED)
    until(lambda: rig.written() == 1)
    monkeypatch.setattr(recorder, "FREE_BYTES_MIN", 2**62)
    for _ in range(20):
        rig.hear(ev.TimerFired(name="node-options"))
        time.sleep(0.01)
    until(lambda: rig.told)
    rig.hear(ev.TimerFired(name="node-options"))
    rig.recorder.close()
    ((severity, code, fields),) = rig.told
    assert (severity, code) == ("warning", "recording-ended") and "MiB left" in fields["error"]
    assert events_in(rig.files[0])[0] == STARTED


def test_recording_resumes_when_the_disk_has_enough_room(
    tmp_path: Path, quick: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recorder, "_RETRY_S", 0.01)
    monkeypatch.setattr(recorder, "FREE_BYTES_MIN", 2**62)
    rig = House(tmp_path / "recording")
    rig.hear(STARTED)
    until(lambda: rig.told)
    assert [code for _, code, _ in rig.told] == ["recording-ended"]
    monkeypatch.setattr(recorder, "FREE_BYTES_MIN", 0)
    until(lambda: len(rig.told) > 1)
    for name in ("lost, for it comes before the checkpoint", "first", "second"):
        rig.hear(ev.TimerFired(name=name))
    rig.recorder.close()
    assert [code for _, code, _ in rig.told] == ["recording-ended", "recording-again"]
    assert events_in(rig.files[-1]) == [ev.TimerFired(name="first"), ev.TimerFired(name="second")]
    assert restore_manager(decode_recording(rig.files[-1].read_bytes())[0].checkpoint).replication is not None


def test_a_logged_event_flushes_the_recording(tmp_path: Path, quick: None, monkeypatch: pytest.MonkeyPatch) -> None:
    flushed: list[int] = []
    monkeypatch.setattr(recorder.os, "fdatasync", flushed.append)
    rig = House(tmp_path / "recording")
    rig.hear(STARTED)
    until(lambda: rig.written() == 1)
    assert flushed == []
    rig.recorder.record_event(rig.now, ev.TimerFired(name="x"), [fx.Report(severity="warning", code="view-changed")])
    until(lambda: flushed)
    rig.recorder.close()


def test_a_disk_that_hangs_fills_no_memory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    hangs, gate, write = threading.Event(), threading.Event(), os.write
    monkeypatch.setattr(recorder, "QUEUED_EVENTS_MAX", 50)
    monkeypatch.setattr(recorder, "_WRITE_INTERVAL_S", 0.3)
    monkeypatch.setattr(
        recorder.os, "write", lambda *given: (hangs.set(), gate.wait(PATIENCE_SECONDS), write(*given))[2]
    )
    rig = House(tmp_path / "recording")
    for _ in range(10):  # these queue behind the checkpoint, whose write hangs
        rig.hear(ev.TimerFired(name="node-options"))
    assert hangs.wait(PATIENCE_SECONDS)
    for _ in range(200):
        rig.hear(ev.TimerFired(name="node-options"))
    assert [code for _, code, _ in rig.told] == ["recording-ended"]
    assert not rig.recorder._queue
    gate.set()
    rig.recorder.close()
    assert not rig.recorder.guard.is_disabled  # recording resumes when the disk responds


def test_a_state_that_cannot_be_saved_does_not_crash_the_manager(tmp_path: Path) -> None:
    rig = House(tmp_path / "recording")
    rig.hear(STARTED)
    rig.manager.anything = lambda: None  # type: ignore[attr-defined]
    rig.recorder._needs_new_file = True
    rig.hear(ev.TimerFired(name="node-options"))
    rig.recorder.close()
    ((severity, code, fields),) = rig.told
    assert (severity, code) == ("warning", "recording-ended") and "the manager's state cannot be saved" in fields[
        "error"
    ]


def test_a_damaged_file_is_read_up_to_the_damage(tmp_path: Path, quick: None) -> None:
    rig = House(tmp_path / "recording")
    rig.hear(STARTED)
    for number in range(3):
        until(lambda: rig.written() == number + 1)  # noqa: B023
        rig.hear(ev.TimerFired(name="node-options"))
    rig.recorder.close()
    data = rig.files[0].read_bytes()
    for broken, code in ((data[:-3], "cut-off"), (data[:-3] + bytes([data[-3] ^ 1]) + data[-2:], "damaged")):
        _, frames = decode_recording(broken)
        decoded = []
        with pytest.raises(RecordingError) as refused:
            for frame in frames:
                decoded += moments.decode_events(frame)
        assert refused.value.localized_message == say(f"recordings.{code}")
        assert len(decoded) == 3


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"", say("recordings.no-recording")),
        (b"PK", say("recordings.no-recording")),
        (b"quorate recording 10\nx", say("recordings.other-format", number="10", known=9)),
        (b"quorate recording 1\n", say("recordings.no-checkpoint")),
    ],
)
def test_a_file_that_is_not_a_recording_is_refused(data: bytes, said: Sentence) -> None:
    with pytest.raises(RecordingError) as refused:
        decode_recording(data)
    assert refused.value.localized_message == said


def test_a_slow_checkpoint_does_not_shift_the_times_of_the_events(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A replay up to the time of a log line must include the event that wrote the line."""
    booted_at, uptime = 1_000_000 * SECOND, 5 * SECOND

    def take_checkpoint(manager: Manager) -> bytes:
        nonlocal uptime
        uptime += SECOND
        return b""

    monkeypatch.setattr(recorder.checkpoint, "take_checkpoint", take_checkpoint)
    monkeypatch.setattr(recorder.clock, "now", lambda: uptime)
    monkeypatch.setattr(recorder, "time", SimpleNamespace(time_ns=lambda: booted_at + uptime))
    house = House(tmp_path / "recording")
    house.recorder.close()
    house.recorder._thread.join(PATIENCE_SECONDS)
    header, _ = decode_recording(house.files[0].read_bytes())
    assert (header.boottime_ns, header.wall_ns) == (5 * SECOND, booted_at + 5 * SECOND)
