"""Test `quorate replay` of a simulated failover: each node's view at a time, from directories, archives and damaged
files.
"""

from __future__ import annotations

import json
import os
import pickle
import shutil
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner

from quorate.analysis.replay.player import SegmentPlayer
from quorate.analysis.replay.sources import find_recordings
from quorate.analysis.replay.terminal import format_date_time, print_lines
from quorate.cli import replay
from quorate.core.recording import moments
from quorate.model.ids import SECOND
from quorate.model.state.recording import FrameEncoder, decode_recording
from quorate.simulation.node import WALL_EPOCH
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.pacemaker_commands.crm_report import write_archive
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.plan import SeedPlan
from tests.messages import has_message
from tests.runner import RUNNER

from .taped import Tapes

LOST_S = 30
AHEAD_S = 100  # how far n3's clock is ahead


@pytest.fixture(scope="module")
def report(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Record three nodes, of which n1 loses power at second 30."""
    tapes = Tapes(every=10_000)
    cluster = PlannedCluster(
        3,
        SeedPlan(node_count=3, fault_phase_ns=0, fault_kinds=(), two_node=False, no_quorum_policy="stop"),
        make_manager=tapes.make,
    )
    cluster.form()
    cluster.world.run_until(LOST_S * SECOND)
    cluster.nodes["n1"].is_unplugged = True
    cluster.nodes["n1"].power_off()
    cluster.world.run_until((LOST_S + 60) * SECOND)
    assert tapes.differing() == []
    directory = tmp_path_factory.mktemp("report")
    tapes.write(directory, {"n3": AHEAD_S * SECOND})
    yield directory


def shown(path: Path, at_s: int | None = None, node: str | None = None, words: str | None = None) -> str:
    at = None if at_s is None else format_date_time((WALL_EPOCH + at_s) * SECOND)
    return "\n".join(replay.format_replay(path, at, node, words))


def part(text: str, node: str) -> str:
    return next(piece for piece in text.split("\n== ") if piece.startswith(f"{node} "))


def test_each_node_says_what_it_knew_then(report: Path):
    before, after = shown(report, LOST_S - 2, "n2"), shown(report, LOST_S + 5, "n2")
    assert "exact, each of" in before and "exact, each of" in after
    assert "n1  member" in before and "3 of 3 votes" in before
    assert "n1  absent" in after and "2 of 3 votes" in after
    assert "n1 is fenced" in after and "n1 is fenced" not in before


def test_a_wrong_clock_is_corrected_from_the_messages(report: Path):
    """A second before the loss, n3 must not be shown as it was 100 seconds earlier or later."""
    text = shown(report, LOST_S - 1)
    last = "2 of 3 votes"
    assert last not in part(text, "n2") and last not in part(text, "n3")


def test_any_read_only_command_can_be_run(report: Path):
    assert "Online: [ n1 n2 n3 ]" in shown(report, LOST_S - 2, "n2", "crm_mon -1")
    assert "Started n" in shown(report, LOST_S - 2, "n2", "crm_mon -1 -r")


def test_json_has_each_node_and_a_failed_command_gives_its_exit_code(report: Path):
    result = RUNNER.invoke(replay.replay, [str(report), "--json", "--node", "n2", "-c", "crm_node -q"])
    (node,) = json.loads(result.output)["nodes"]
    assert (result.exit_code, node["node"], node["state"], node["is_exact"], node["output"]) == (
        0,
        "n2",
        "replayed",
        True,
        ["1"],
    )
    result = RUNNER.invoke(replay.replay, [str(report), "--node", "n2", "-c", "crm_resource -r nosuch --locate"])
    assert result.exit_code == 105 and "nosuch" in result.output


QUESTIONS = (
    "crm_mon -1",
    "crm_mon --output-as=xml",
    "crm_node -l",
    "crm_node -q",
    "crm_node -p",
    "crm_resource --list",
    "crm_resource --why",
    "cibadmin -Q",
    "crm_attribute -G -n stonith-enabled",
    "crm_attribute -G -l reboot -n x",
    "crm_failcount -G",
    "crm_verify -L",
    "corosync-quorumtool -s",
    "corosync-cfgtool -s",
)


def test_questions_are_answered_in_every_situation(report: Path):
    """A live manager defers the status during a membership change. A replayed one cannot, as its time stands still."""
    player = SegmentPlayer(find_recordings(report).segments_by_node["n2"][0])
    situations = []
    for _ in player.replay_events():
        if player.manager.situation not in situations[-1:]:
            situations.append(player.manager.situation)
            for question in QUESTIONS:
                assert "looked at, not changed" not in replay.run_command(player, question.split())[1], (
                    question,
                    player.event_count,
                )
    assert (True, False) in pairwise(situation.synced for situation in situations)
    assert (player.problem, player.differing_event_count) == ("", 0)


def test_a_moment_during_a_membership_change_is_shown_as_such(report: Path, tmp_path: Path):
    player = SegmentPlayer(find_recordings(report).segments_by_node["n2"][0])
    events = next(
        player.event_count
        for _ in player.replay_events()
        if player.now > LOST_S * SECOND and not player.manager.situation.synced
    )
    path = copied(report, tmp_path, "n2")
    opening, frames = decode_recording(path.read_bytes())
    recorded = [event for frame in frames for event in moments.decode_events(frame)]
    encoder = FrameEncoder()
    path.write_bytes(encoder.encode_header(opening) + encoder.encode_frame(msgspec.msgpack.encode(recorded[:events])))
    text = shown(tmp_path)
    assert "the membership is changing" in text and "It may do nothing" in text
    assert "the membership is changing" in shown(tmp_path, words="crm_mon -1")
    assert "the membership is changing" not in shown(report, LOST_S + 5)


@pytest.mark.parametrize(
    "words",
    ["crm_resource --force-start -r x", "crm_resource --force-st -r x", "rm -rf x", "stonith_admin -F n1", "", "'"],
)
def test_a_replay_changes_nothing(report: Path, words: str):
    with pytest.raises(CommandFailed):
        shown(report, None, "n2", words)


def test_a_change_is_refused(report: Path):
    result = RUNNER.invoke(replay.replay, [str(report), "--node", "n2", "-c", "crm_attribute -n x -v 1"])
    assert result.exit_code != 0 and "looked at, not changed" in result.output


def test_an_archive_is_read_as_it_is(report: Path, tmp_path: Path):
    files = {str(path.relative_to(report)): path.read_bytes() for path in report.rglob("*.rec")}
    write_archive(str(tmp_path / "r.tar.bz2"), files, 0)
    assert shown(tmp_path / "r.tar.bz2", LOST_S + 15) == shown(report, LOST_S + 15)


def copied(report: Path, tmp_path: Path, node: str) -> Path:
    path = next((report / node).rglob("*.rec"))
    return Path(shutil.copy(path, tmp_path / "00000001.rec"))


def test_a_truncated_recording_is_played_up_to_its_end(report: Path, tmp_path: Path):
    path = copied(report, tmp_path, "n2")
    opening, frames = decode_recording(path.read_bytes())
    (events,) = frames
    encoder = FrameEncoder()
    path.write_bytes(encoder.encode_header(opening) + encoder.encode_frame(events) + encoder.encode_frame(events)[:-5])
    text = shown(tmp_path)
    assert "can only be read up to here: it is truncated" in text and "n1  absent" in text


def changed(path: Path, **fields: object) -> None:
    opening, frames = decode_recording(path.read_bytes())
    encoder = FrameEncoder()
    path.write_bytes(
        encoder.encode_header(msgspec.structs.replace(opening, **fields))
        + b"".join(encoder.encode_frame(frame) for frame in frames)
    )


def test_another_release_is_named_first(report: Path, tmp_path: Path):
    changed(copied(report, tmp_path, "n2"), release="9.9")
    first = shown(tmp_path).split("\n== ")[1]
    assert first.startswith("n2: recorded by release 9.9")


class Harm:
    def __reduce__(self) -> tuple[object, ...]:
        return os.mkdir, ("harm",)


def test_an_untrusted_report_runs_no_code(report: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.chdir(tmp_path)
    changed(copied(report, tmp_path, "n2"), checkpoint=msgspec.msgpack.encode((pickle.dumps(Harm()), ())))
    result = CliRunner().invoke(replay.replay, [str(tmp_path)])
    assert result.exit_code == Exit.DATAERR and "cannot be replayed: it names posix.mkdir" in result.output
    assert not (tmp_path / "harm").exists()


def test_an_invalid_event_stops_the_replay_with_a_message(report: Path, tmp_path: Path):
    path = copied(report, tmp_path, "n2")
    opening, _ = decode_recording(path.read_bytes())
    encoder = FrameEncoder()
    nonsense = msgspec.msgpack.encode([(opening.boottime_ns, "Started", {"boot_id": 3}, 0)])
    path.write_bytes(encoder.encode_header(opening) + encoder.encode_frame(nonsense))
    result = CliRunner().invoke(replay.replay, [str(tmp_path)])
    assert result.exit_code == Exit.DATAERR and has_message(result.output, "recordings.bad-event", kind="Started")


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (["{0}", "--at", "1999-01-01"], "the recording begins at"),
        (["{0}", "--at", "soon"], "is not a valid time"),
        (["{0}", "--node", "n9"], "there is no recording of n9; there are: n1, n2, n3"),
        (["{0}/nowhere"], "No such file"),
        (["{1}"], "holds no recording"),
        (["{2}"], "is neither a report nor a directory"),
    ],
)
def test_a_mistake_gets_one_sentence(report: Path, tmp_path: Path, arguments: list[str], said: str):
    (tmp_path / "empty").mkdir()
    (tmp_path / "text").write_text("hello" * 1000)
    argv = [argument.format(report, tmp_path / "empty", tmp_path / "text") for argument in arguments]
    result = CliRunner().invoke(replay.replay, argv)
    assert result.exit_code not in (0, 1), result.output
    assert said in result.output and len(result.output.splitlines()) == 1


def test_an_oversized_archive_is_cut_off(report: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    files = {str(path.relative_to(report)): path.read_bytes() for path in report.rglob("*.rec")}
    write_archive(str(tmp_path / "r.tar.bz2"), files, 0)
    monkeypatch.setattr(
        "quorate.analysis.replay.sources.UNPACKED_BYTES_MAX", len(files["n1/recording/00000001.rec"]) + 1
    )
    recordings = find_recordings(tmp_path / "r.tar.bz2")
    assert list(recordings.segments_by_node) == ["n1"] and "is too large" in recordings.problems[0]


def test_a_pipe_in_a_report_is_not_waited_for(report: Path, tmp_path: Path):
    copied(report, tmp_path, "n2")
    os.mkfifo(tmp_path / "00000002.rec")
    assert len(find_recordings(tmp_path).segments_by_node["n2"]) == 1


def test_untrusted_text_cannot_control_the_terminal(capsys: pytest.CaptureFixture[str]):
    print_lines(["n1 \x1b]0;title\x07 \x9b2J\tä"])
    assert capsys.readouterr().out == "n1 \\x1b]0;title\\x07 \\x9b2J\tä\n"


def test_a_node_whose_recording_ends_early_is_named(report: Path):
    assert "nothing of it is recorded after" in part(shown(report), "n1")
