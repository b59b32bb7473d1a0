"""Tests of `quorate reload`: what it refuses before changing anything, and what happens when a step fails."""

from __future__ import annotations

import errno
import itertools
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from unittest.mock import Mock

import click
import msgspec
import pytest
from click.testing import CliRunner

from quorate._version import FULL_VERSION
from quorate.base import frames
from quorate.cli.reload import reload
from quorate.host import clock, places
from quorate.host.manager.storage import StateStorage
from quorate.host.shared_memory.stamp import StampReader, StampWriter
from quorate.host.state import state_format
from quorate.model.entries import Position
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.rule_versions import OLDEST_RELEASE
from quorate.model.settings import Settings
from quorate.model.words import in_words
from quorate.supervisor import floor, handover, reloading, trial
from quorate.supervisor.children import ChildProcess
from quorate.supervisor.succession import ProcessReplacement
from tests import build
from tests.waiting import PATIENCE_SECONDS, until

SETTINGS = """
key_file = "{0}/authkey"
state_dir = "{0}/state"
run_dir = "{0}/run"
"""
CIB = b'<cib validate-with="pacemaker-3.9" epoch="1" admin_epoch="0" num_updates="0"><configuration><crm_config/><nodes/><resources/>'
CIB += b"<constraints/></configuration><status/></cib>"


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the settings file of a node that can be reloaded. This process poses as its supervisor."""
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    path = tmp_path / "quorate.toml"
    path.write_text(build.settings_toml(SETTINGS, nodes=1, network="127.0.0").format(tmp_path))
    subprocess.run(
        [sys.executable, "-m", "quorate.cli.main", "keygen", str(tmp_path / "authkey")], check=True, capture_output=True
    )
    where = places.places(places.load_settings(path))
    places.make_places(where)
    storage = StateStorage(where.state_dir / "cib")
    storage.load()
    storage.save_state(1, Position(1, 1), CIB)
    storage.close()
    (where.run / "supervisor.lock").write_text(f"{os.getpid()}\n")
    reloading.ReloadFiles(where.run).write_initial_status()
    return path


def said(config: Path) -> str:
    assert isinstance(reload, click.Command)
    done = CliRunner().invoke(reload, ["--config", str(config), "--timeout", "0"], standalone_mode=False)
    assert done.return_value, done
    assert not (config.parent / "run" / "reload").exists(), "the supervisor was asked"
    return done.output


def status_with(*peers: protocol.NodeInfo, recorded: str = "n1 n2 n3") -> protocol.StatusReply:
    """Return the status of n1. The nodes in `recorded` have been members at a time when no member was below the floor."""
    states = "".join(f'<node_state id="{name[1]}" uname="{name}" machine="virtual"/>' for name in recorded.split())
    cib = CIB.replace(b"<status/>", f"<status>{states}</status>".encode())
    return protocol.StatusReply(serial=1, node="n1", cib=cib, configuration_synced=True, nodes=(peer("n1"), *peers))


def peer(name: str, *, is_online: bool = True, release: str = "", boot_id: str = "boot") -> protocol.NodeInfo:
    return protocol.NodeInfo(
        id=int(name[1]),
        name=name,
        in_view=is_online,
        has_manager=is_online,
        synced=is_online,
        boot_id=boot_id,
        feature_set="",
        votes=1,
        relative_release=release,
    )


AT_FLOOR = f"{OLDEST_RELEASE}+g0"
SAME = status_with(peer("n2"), peer("n3", release="newer"))
OLDER = status_with(peer("n2", release="older"), peer("n3", release="older"), recorded="")
ABSENT = peer("n2", is_online=False)
NEVER_SEEN = peer("n2", is_online=False, boot_id="")
# The running version, the manager's replies, and the nodes that the refusal names.
REFUSALS = {
    "own-release": ("0.4.0+gc1dfdbae", [], "n1 runs one"),
    "members": (AT_FLOOR, [OLDER], "n2 and n3 run one"),
    "kept-out": (AT_FLOOR, [status_with(msgspec.structs.replace(NEVER_SEEN, supports_remotes=False))], "n2 runs one"),
    "absent-voter": (AT_FLOOR, [status_with(ABSENT, peer("n3"), recorded="n1 n3")], "n2 runs one, or was last seen"),
}


def pose_as(
    config: Path, monkeypatch: pytest.MonkeyPatch, version: str, replies: Sequence[protocol.StatusReply]
) -> list[str]:
    """Let the node run this version and give these replies. Return a list that collects the steps of a reload."""
    reloading.ReloadFiles(config.parent / "run").update_status(reloading.SupervisorStatus(os.getpid(), version))
    steps: list[str] = []

    def record(step: str) -> Callable[..., tuple[()]]:
        def run(*_: object) -> tuple[()]:
            steps.append(step)
            return ()

        return run

    monkeypatch.setattr(floor, "ask", Mock(side_effect=replies))
    monkeypatch.setattr("quorate.cli.reload._request_reload", record("reload"))
    monkeypatch.setattr("quorate.cli.reload_lock.ReloadLock.wait_for_probes", lambda _, is_forced: None)
    for method in ("acquire", "force_claim", "release"):
        monkeypatch.setattr(f"quorate.cli.reload_lock.ReloadLock.{method}", record(method))
    return steps


@pytest.mark.parametrize("options", [[], ["--force"]])
@pytest.mark.parametrize("case", REFUSALS)
def test_a_release_below_the_floor_is_refused_before_anything_changes(
    config: Path, monkeypatch: pytest.MonkeyPatch, case: str, options: list[str]
) -> None:
    version, replies, nodes = REFUSALS[case]
    steps = pose_as(config, monkeypatch, version, replies)
    result = CliRunner().invoke(reload, ["--config", str(config), *options], standalone_mode=False)
    assert (steps, result.return_value) == ([], 78), result
    for text in (nodes, f"install {OLDEST_RELEASE} on every node", "whole cluster stopped", "Nothing has changed."):
        assert text in result.output
    assert "--force" not in result.output


@pytest.mark.parametrize("case", REFUSALS)
def test_the_trial_refuses_it_too_because_the_command_of_an_older_release_does_not(
    config: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], case: str
) -> None:
    version, replies, nodes = REFUSALS[case]
    pose_as(config, monkeypatch, version, replies)
    monkeypatch.setattr(trial.builds, "pin_to_copy", lambda: "")
    assert trial.main(["--config", str(config), "--format", "1", "--adopted-processes"]) == 78
    assert nodes in capsys.readouterr().err


def test_an_older_node_that_joins_during_the_wait_is_noticed(config: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    steps = pose_as(config, monkeypatch, AT_FLOOR, [SAME, OLDER])
    assert "n2 and n3 run one" in said(config) and steps == ["acquire", "release"]


@pytest.mark.parametrize(
    ("version", "reply", "is_unknown"),
    [
        pytest.param(AT_FLOOR, SAME, False, id="members"),
        pytest.param(AT_FLOOR, status_with(ABSENT), False, id="absent-at-the-floor"),
        pytest.param(AT_FLOOR, status_with(NEVER_SEEN, recorded="n1"), True, id="never-seen"),
        pytest.param(AT_FLOOR, status_with(ABSENT, recorded=""), True, id="machines-of-unknown-kind"),
        pytest.param("0.10.0", OLDER, False, id="older-is-not-below-the-floor"),
        pytest.param(FULL_VERSION, OLDER, False, id="same-build"),
    ],
)
def test_other_reloads_go_ahead_and_warn_of_an_unknown_release(
    config: Path, monkeypatch: pytest.MonkeyPatch, version: str, reply: protocol.StatusReply, is_unknown: bool
) -> None:
    steps = pose_as(config, monkeypatch, version, [reply, reply])
    result = CliRunner().invoke(reload, ["--config", str(config)], standalone_mode=False)
    assert (steps, result.return_value) == (["acquire", "reload", "release"], 0), result
    assert result.output.count("warning: The release of n2 is unknown") == is_unknown


def test_a_manager_that_does_not_answer_leaves_the_other_nodes_unknown(tmp_path: Path) -> None:
    pair = Settings.parse(build.settings_toml(SETTINGS, nodes=2, network="127.0.0").format(tmp_path), "quorate.toml")
    assert in_words(floor.check_floor(pair, AT_FLOOR)).startswith("The release of n2 is unknown")


def test_a_sound_installation_can_take_over(config: Path) -> None:
    assert trial.check_can_take_over(config, reloading.HANDOVER_FORMAT).node == "n1"


@pytest.mark.parametrize(
    ("place", "text", "expected"),
    [
        ("quorate.toml", "cluster = ", "quorate.toml"),
        ("authkey", "", "authkey"),
        ("state/format", "99\n", "was written by a newer release of quorate; install that one again"),
        ("state/settings", "quorate-settings 99 sha256=" + "0" * 64 + "\n", "was written by a newer release"),
        ("state/cib/cib-1.xml", "<cib/>", "can read none of the stored configurations"),
    ],
)
def test_unusable_files_are_reported_and_nothing_changes(config: Path, place: str, text: str, expected: str) -> None:
    (config.parent / place).write_text(text)
    refusal = said(config)
    assert expected in refusal and "Nothing has changed." in refusal


@pytest.mark.parametrize(("code", "is_refused"), [(errno.EROFS, True), (errno.EIO, True), (errno.ENOSPC, False)])
def test_a_manager_is_not_replaced_on_a_failed_disk(config, monkeypatch, code, is_refused):
    monkeypatch.setattr(os, "fsync", Mock(side_effect=OSError(code, "disk error")))
    assert ("disk error" in said(config)) == is_refused


def test_a_part_of_the_installation_that_is_missing_is_named(config: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "quorate.peer_requests.service", None)
    assert "quorate is only partly installed (quorate.peer_requests.service: " in said(config)


def test_a_supervisor_that_hands_over_something_else_is_not_replaced(config: Path) -> None:
    reloads = reloading.ReloadFiles(config.parent / "run")
    reloads.update_status(reloading.SupervisorStatus(os.getpid(), format=99))
    assert "their handover formats differ (format 99, here 1). Use maintenance" in said(config)


def test_a_node_without_a_status_and_one_that_does_not_run(config: Path) -> None:
    status_file = config.parent / "run" / "supervisor"
    # Left by an earlier run, whose PID now belongs to another process.
    status_file.write_text(status_file.read_text().replace(str(os.getpid()), "1"))
    assert "has not reported its version" in said(config)
    status_file.unlink()
    assert "upgrade with the whole cluster stopped" in said(config)
    (config.parent / "run" / "supervisor.lock").write_text("999999999\n")
    assert "quorate does not run on this node; start it: systemctl start quorate" in said(config)


def test_a_newer_state_is_refused_and_an_older_one_is_marked(tmp_path: Path) -> None:
    state_format.check_format(tmp_path)
    state_format.write_format(tmp_path)
    state_format.check_format(tmp_path)
    assert (tmp_path / "format").read_text() == "2\n"
    for is_bound, written in ((True, "3\n"), (False, "2\n")):
        state_format.set_self_fencing_promise(tmp_path, is_bound=is_bound)
        state_format.write_format(tmp_path)
        state_format.check_format(tmp_path)
        assert (tmp_path / "format").read_text() == written
    (tmp_path / "format").write_text(f"{state_format.NEWEST_FORMAT + 1}\n")
    with pytest.raises(places.PlaceError, match="newer release"):
        state_format.check_format(tmp_path)


def handed(place: Path, lock: int) -> handover.Handover:
    return handover.Handover(
        config=str(place / "quorate.toml"), lock_fd=lock, notify_socket="", request_id="r", children=()
    )


def test_a_supervisor_that_cannot_start_the_next_one_goes_on_as_it_was(tmp_path: Path) -> None:
    lock = os.open(tmp_path / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC)
    with pytest.raises(FileNotFoundError):
        handover.hand_over(tmp_path, str(tmp_path / "python"), handed(tmp_path, lock))
    assert not os.get_inheritable(lock) and os.listdir(tmp_path) == ["lock"]
    os.close(lock)


MAKES_WAY = """
import os, subprocess, sys
from pathlib import Path
from quorate.host.process import realtime
from quorate.supervisor import handover
parent = os.getpid()
child = subprocess.Popen(["sleep", "600"], preexec_fn=lambda: realtime.end_with_parent(parent))
print(child.pid, flush=True)
place = Path(sys.argv[1])
os.environ["PYTHONPATH"] = str(place / "installed")
lock = os.open(place / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC)
config = str(place / "none.toml")
handover.hand_over(place, sys.executable, handover.Handover(config=config, lock_fd=lock, notify_socket="", request_id="r", children=()))
"""


def test_while_the_files_are_gone_the_children_live_on_and_it_is_tried_again(tmp_path: Path) -> None:
    package = tmp_path / "installed" / "quorate"
    package.mkdir(parents=True)
    (package / "__init__.py").write_text("")
    with open(tmp_path / "said", "w") as log:
        process = subprocess.Popen(
            [sys.executable, "-c", MAKES_WAY, str(tmp_path)], stdout=subprocess.PIPE, stderr=log, text=True
        )
    try:
        assert process.stdout is not None
        child = int(process.stdout.readline())
        until(lambda: (tmp_path / "said").read_text().count("quorate cannot continue from the installed files") >= 2)
        os.kill(child, 0)
        assert process.poll() is None
        package.rename(tmp_path / "away")
        package.symlink_to(Path(handover.__file__).parents[2])
        # The complete program has started.
        until(lambda: f"{tmp_path}/none.toml: there is no such file" in (tmp_path / "said").read_text())
        os.kill(child, 0)
    finally:
        process.kill()
        process.communicate()


class House:
    """A node whose child processes the test chooses."""

    def __init__(self, place: Path, engine: list[str]) -> None:
        self.processes: list[subprocess.Popen[bytes]] = []
        self.children = {"engine": ChildProcess("engine", engine), "manager": ChildProcess("manager", lambda: 0)}
        for child in self.children.values():
            self.run(child, ["sleep", "600"])
        StampWriter(place / "stamp", clock.now())
        self.replacement = ProcessReplacement(
            self.children, lambda child: self.run(child, child.program), StampReader(place / "stamp"), place / "manager"
        )

    def run(self, child: ChildProcess, program: list[str] | Callable[[], int]) -> None:
        process = subprocess.Popen(program if isinstance(program, list) else ["sleep", "600"])
        self.processes.append(process)
        child.pid = process.pid

    def reap(self) -> None:
        """Reap exited children and restart them as the supervisor does."""
        ended = {process.pid for process in self.processes if process.poll() is not None}
        for child in list(self.children.values()):
            if child.pid in ended:
                child.pid = 0
                if child.is_restart_requested:
                    child.is_restart_requested = False
                    self.run(child, child.program)

    def close(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()


def test_an_engine_that_does_not_start_leaves_the_former_one_alone(tmp_path: Path) -> None:
    rig = House(tmp_path, ["false"])
    try:
        former = rig.children["engine"].pid

        def is_past() -> bool:
            rig.reap()
            rig.replacement.advance(clock.now())
            return rig.replacement.step == "manager"

        until(is_past)
        assert rig.replacement.problems == ["the new engine process does not start, so the old one keeps running"]
        assert rig.children["engine"].pid == former and "next engine" not in rig.children
        os.kill(former, 0)
    finally:
        rig.close()


def test_an_engine_stops_only_when_the_next_one_is_ready(tmp_path: Path) -> None:
    program = "import signal, sys, time\nfrom quorate.host.process import spare\n"
    program += "signal.pthread_sigmask(signal.SIG_BLOCK, {spare.START_SIGNAL})\n"
    program += "if '--wait' in sys.argv: spare.wait_for_go()\ntime.sleep(600)"
    rig = House(tmp_path, [sys.executable, "-c", program])
    try:
        former = rig.children["engine"].pid

        def is_replaced() -> bool:
            rig.reap()
            following = rig.children.get("next engine")
            if rig.children["engine"].pid == 0:
                assert following is not None and Path(f"/proc/{following.pid}/comm").read_text() == "quorate-ready\n"
                assert rig.replacement.is_between_engines
            rig.replacement.advance(clock.now())
            return rig.children["engine"].pid not in (0, former)

        until(is_replaced, pause=0.002)
        engine = rig.children["engine"]
        assert isinstance(engine.program, list) and "--wait" not in engine.program
        assert not rig.replacement.is_between_engines and rig.replacement.problems == []
        until(lambda: Path(f"/proc/{engine.pid}/comm").read_text() != "quorate-ready\n")
        assert rig.processes[0].wait(PATIENCE_SECONDS) == -signal.SIGTERM
    finally:
        rig.close()


def test_the_manager_is_replaced_only_after_it_has_joined_the_view(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    children = {
        "engine": ChildProcess("engine", ["engine"], pid=100),
        "manager": ChildProcess("manager", lambda: 0, pid=os.getpid()),
    }
    monkeypatch.setattr("quorate.supervisor.succession.send_signal", lambda pid, _: setattr(old_engine, "pid", 0))
    monkeypatch.setattr("quorate.supervisor.succession.is_ready", lambda _: True)
    old_engine, times = children["engine"], itertools.count(step=SECOND)
    StampWriter(tmp_path / "stamp", 0).write_timestamp(0, 0b11)
    replacement = ProcessReplacement(
        children, lambda child: setattr(child, "pid", 101), StampReader(tmp_path / "stamp"), tmp_path / "manager"
    )

    def advance() -> str:
        for _ in range(5):
            replacement.advance(next(times))
        return replacement.step

    assert advance() == "engine"  # Nothing listens yet.
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "manager"))
        listener.listen()
        listener.settimeout(PATIENCE_SECONDS)
        for has_joined in (None, False, True):
            assert advance() == "engine"
            with listener.accept()[0] as connection:
                frames.receive(connection, protocol.FRAME_BYTES_MAX)
                if has_joined is not None:
                    reply = protocol.StatusReply(serial=1, configuration_synced=has_joined)
                    connection.sendall(frames.frame(protocol.encode(reply)))
        assert advance() == "manager"


@pytest.mark.parametrize("removed_at_step", [0, 1, 2])
def test_a_disk_may_be_removed_during_a_reload(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, removed_at_step: int
) -> None:
    signalled_pids: list[int] = []
    monkeypatch.setattr("quorate.supervisor.succession.send_signal", lambda pid, _: signalled_pids.append(pid))
    monkeypatch.setattr("quorate.supervisor.succession.is_ready", lambda _: True)
    children = {"disk-qd": ChildProcess("disk-qd", ["disk"], pid=100)}
    replacement = ProcessReplacement(
        children, lambda child: setattr(child, "pid", 101), StampReader(tmp_path / "stamp"), tmp_path / "manager"
    )
    for step in range(5):
        if step == removed_at_step:
            del children["disk-qd"]  # The supervisor has stopped the process, and does not report its exit.
            signalled_pids.clear()
        replacement.advance(step * 10 * SECOND)
    assert replacement.is_finished and not replacement.problems and not children and 100 not in signalled_pids
