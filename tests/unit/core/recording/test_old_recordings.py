"""Tests that recordings of earlier releases, with each kind of arbiter, replay to their end. `record_with_release.py`
made them.
"""

from __future__ import annotations

import json
import lzma
from collections.abc import Callable
from pathlib import Path
from unittest import mock

import msgspec
import pytest
from click.testing import CliRunner

from quorate.analysis.replay.player import SegmentPlayer
from quorate.analysis.replay.sources import RecordingSegment
from quorate.cli import replay
from quorate.core.events import FromEngine
from quorate.core.manager import Manager
from quorate.core.recording import checkpoint, migrations, moments
from quorate.core.recording.masked import mask_recording
from quorate.core.recording.old_members import HelloMigration
from quorate.core.recording.reading import PickleReader
from quorate.core.recording.restoring import restore_manager
from quorate.core.replication.outbox import MessageCodec
from quorate.model.engine.group import MessageDelivered
from quorate.model.entries import Position
from quorate.model.rule_versions import OLDEST_RULES
from quorate.model.state.recording import FORMAT, FrameEncoder, decode_recording
from quorate.tools.failure import Exit
from quorate.tools.report.recordings import PlaceholderMasker

from .tags_helpers import STARTED


class Case(msgspec.Struct, array_like=True):
    """A recording, with the log position and the members that its release had at the end."""

    data: bytes
    position: tuple[int, int]
    members: tuple[int, ...]


END_CONFIGURATIONS = json.loads(Path(__file__).with_name("end-configurations.json").read_text())
CASES = {
    f"{commit}-{name}": case
    for commit in END_CONFIGURATIONS
    for name, case in msgspec.msgpack.decode(
        lzma.decompress(Path(__file__).with_name(f"recordings-{commit}.xz").read_bytes()), type=dict[str, Case]
    ).items()
}
LOCK = CASES["8512d10f-lock-watchdog"].data


def new_player(data: bytes) -> SegmentPlayer:
    return SegmentPlayer(RecordingSegment("00000001.rec", data, decode_recording(data)[0]))


@pytest.mark.parametrize("name", CASES)
def test_a_recording_leads_to_the_state_that_its_release_had(name: str) -> None:
    case = CASES[name]
    player = new_player(case.data)
    steps = list(player.replay_events())
    assert player.problem == "" and len(steps) > 20
    assert player.manager.state.position == Position(*case.position)
    assert player.manager.situation.view.members == case.members
    commit, _, kind = name.partition("-")
    assert player.manager.state.cib.config_digest() == END_CONFIGURATIONS[commit][kind]
    assert player.event_count == sum(len(moments.decode_events(frame)) for frame in decode_recording(case.data)[1])
    assert not player.manager.replication.own_disk_problem


def test_each_earlier_format_has_a_recording() -> None:
    numbers = {int(case.data.partition(b"\n")[0].split()[-1]) for case in CASES.values()}
    assert numbers >= set(range(1, FORMAT))


def replay_as(name: str, change: Callable[[moments.RecordedEvent], moments.RecordedEvent | None]) -> SegmentPlayer:
    """Replay a case to its end, with each event changed, or left out if the result is None."""
    header, frames = decode_recording(CASES[name].data)
    events = [changed for frame in frames for event in moments.decode_events(frame) if (changed := change(event))]
    writer = FrameEncoder()
    player = new_player(writer.encode_header(header) + writer.encode_frame(msgspec.msgpack.encode(events)))
    list(player.replay_events())
    return player


def test_the_player_answers_the_writes_that_the_recorded_manager_did_not_make() -> None:
    def forget_writes(event: moments.RecordedEvent) -> moments.RecordedEvent | None:
        return None if event.kind == "Saved" else msgspec.structs.replace(event, effects_digest=0)

    player = replay_as("49638f113-none", forget_writes)
    assert player.problem == "" and player.manager.replication._disk_saver.disk.is_idle
    with mock.patch.object(SegmentPlayer, "_finish_writes", lambda _, effects: effects):
        assert not replay_as("49638f113-none", forget_writes).manager.replication._disk_saver.disk.is_idle


@pytest.mark.parametrize("status_bytes", [10, 100_000], ids=["whole", "in-parts"])
@pytest.mark.parametrize(("recorded_floor", "rules"), [(0, OLDEST_RULES), (OLDEST_RULES, OLDEST_RULES - 1)])
def test_a_hello_is_raised_to_the_floor_only_if_it_was_accepted(
    status_bytes: int, recorded_floor: int, rules: int
) -> None:
    manager = new_player(CASES["49638f113-none"].data).manager
    hello = next(iter(manager.replication.hellos.values()))
    hello = msgspec.structs.replace(hello, rules=OLDEST_RULES - 1, status=bytes(status_bytes))
    migration, codec = HelloMigration(manager, recorded_floor), MessageCodec()
    for submission in MessageCodec().build_submissions(hello.view, hello):
        delivery = MessageDelivered(view=hello.view, sender=hello.node_id, payload=submission.request.payload)
        received = codec.receive(migration.migrate(FromEngine(event=delivery)).event, hello.view).message
    assert received == msgspec.structs.replace(hello, rules=rules)


@pytest.mark.parametrize("name", CASES)
def test_replay_shows_a_recording(name: str, tmp_path: Path) -> None:
    (tmp_path / "00000001.rec").write_bytes(CASES[name].data)
    result = CliRunner().invoke(replay.replay, [str(tmp_path)])
    assert result.exit_code == 0, result.output
    assert "\nQuorum:" in result.output and "cannot" not in result.output.partition("\nQuorum:")[0]


@pytest.mark.parametrize("name", [name for name in CASES if name.endswith("watchdog")])
def test_a_restored_part_has_exactly_the_current_attributes(name: str) -> None:
    """A leftover attribute needs an entry in `migrations`. If it was renamed, its part would have lost that state."""
    restored = new_player(CASES[name].data).manager
    fresh = Manager(restored.configuration)
    fresh.handle(STARTED, 1)
    pending, seen = [(restored, fresh)], set()
    while pending:
        old, new = pending.pop()
        if (
            type(old) is type(new)
            and type(new).__module__.startswith("quorate.core.")
            and hasattr(new, "__dict__")
            and id(new) not in seen
        ):
            seen.add(id(new))
            assert set(dir(old)) == set(dir(new)), type(new).__name__
            pending += [(getattr(old, attribute), value) for attribute, value in vars(new).items()]
    assert len(seen) > 50


@pytest.mark.parametrize("name", [name for name in CASES if name.endswith("lock-watchdog")])
def test_restored_parts_share_what_new_parts_share(name: str) -> None:
    """A part that was split off must see its owner's clock, effects and tables, and not copies that never change."""
    restored = new_player(CASES[name].data).manager
    fresh = Manager(restored.configuration)
    pending, counterparts = [("manager", restored, fresh)], {}
    while pending:
        path, old, new = pending.pop()
        is_part = type(new).__module__.startswith("quorate.core.") and hasattr(new, "__dict__")
        if id(new) in counterparts:
            assert counterparts[id(new)] is old, path
        elif is_part or type(new).__hash__ is None:
            counterparts[id(new)] = old
            attributes = vars(new) if is_part else {}
            pending += [(f"{path}.{key}", getattr(old, key), value) for key, value in attributes.items()]
    assert len(counterparts) > 50


def test_a_fencing_of_8512d10f_keeps_its_fields() -> None:
    """Three fields were later inserted in the middle of this struct, which was stored by position."""
    words = (b"quorate.core.fencing.execution", b"Job")
    named = b"".join(b"\x8c" + bytes([len(word)]) + word for word in words) + b"\x93"
    job = PickleReader(named + b"(" + b"".join(b"K" + bytes([place]) for place in range(26)) + b"tR.", {}).read()
    assert (job.was_absent, job.has_acted, job.is_result_submitted, job.level_failure_reasons) == (21, 22, 23, 24)


def test_an_old_checkpoint_can_be_written_again() -> None:
    """A report does this when it removes the secrets."""
    opening, frames = decode_recording(LOCK)
    assert (
        restore_manager(checkpoint.take_checkpoint(restore_manager(opening.checkpoint))).state.position
        == restore_manager(opening.checkpoint).state.position
    )
    assert mask_recording(opening.checkpoint, moments.decode_events(next(frames)), PlaceholderMasker()) is None


def test_a_retired_event_is_skipped_and_is_not_passed_on_in_a_report(monkeypatch: pytest.MonkeyPatch) -> None:
    opening, frames = decode_recording(LOCK)
    events, writer = next(frames), FrameEncoder()
    obsolete = msgspec.msgpack.encode([(opening.boottime_ns, "ObsoleteEvent", {}, 0)])
    data = writer.encode_header(opening) + writer.encode_frame(obsolete) + writer.encode_frame(events)
    player = new_player(data)
    assert list(player.replay_events()) == [] and "ObsoleteEvent" in player.problem

    monkeypatch.setattr(moments, "RETIRED_TAGS", {*migrations.RETIRED_TAGS, "obsolete-event"})
    player = new_player(data)
    assert len(list(player.replay_events())) == len(list(new_player(LOCK).replay_events()))
    assert player.problem == "" and player.differing_event_count > 0
    _, passed_on = mask_recording(
        opening.checkpoint, moments.decode_events(obsolete) + moments.decode_events(events), PlaceholderMasker()
    )
    assert "ObsoleteEvent" not in {event.kind for event in passed_on}


def test_replay_fails_only_if_no_recording_can_be_played(tmp_path: Path) -> None:
    damaged = msgspec.structs.replace(decode_recording(LOCK)[0], node="n9", checkpoint=b"damaged")
    (tmp_path / "00000001.rec").write_bytes(FrameEncoder().encode_header(damaged))
    result = CliRunner().invoke(replay.replay, [str(tmp_path)])
    assert result.exit_code == Exit.DATAERR and "cannot be replayed" in result.output
    (tmp_path / "00000002.rec").write_bytes(LOCK)
    result = CliRunner().invoke(replay.replay, [str(tmp_path)])
    assert result.exit_code == 0 and "cannot be replayed" in result.output
