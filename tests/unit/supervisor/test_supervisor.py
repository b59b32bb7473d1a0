"""Tests of the supervisor with fake children: restarts, clean shutdown, a hung manager, and its own death."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.host import places
from quorate.host.shared_memory.shared_record import RecordReader, RecordWriter
from quorate.host.watchdog.disk_list import DiskList
from quorate.model.self_fencing.promises import FeederReport, FeederState
from quorate.supervisor import supervisor
from quorate.supervisor.adoption import find_survivors
from tests import build
from tests.supervisors import kill_node
from tests.waiting import PATIENCE_SECONDS, until

SETTINGS = build.settings_toml(
    """
key_file = "{0}/authkey"
state_dir = "{0}/state"
run_dir = "{0}/run"
manager_stall_ms = 5000
""",
    nodes=1,
    network="127.0.0",
)

# The children write a line when they start and when they are asked to stop. The test controls how `manager` behaves.
PROGRAM = '''
import os, signal, sys, time
from pathlib import Path
from quorate.host import clock, places
from quorate.supervisor import supervisor
from quorate.host.log import Log
from quorate.host.shared_memory.stamp import StampWriter
from quorate.model.settings import Settings

directory, manager_does = Path(sys.argv[1]), sys.argv[2]
chosen = Settings.parse((directory / "quorate.toml").read_text(), "test")
where = places.places(chosen)
places.make_places(where)
supervisor._CHECK_INTERVAL_NS = 50_000_000

def note(text):
    with open(directory / "notes", "a") as file:
        file.write(f"{text} {os.getpid()}\\n")

def have_all_started():
    notes = (directory / "notes").read_text() if (directory / "notes").exists() else ""
    return all(f"{name} started" in notes for name in ("engine", "manager", "tools", "watchdog"))

def child(name):
    def program():
        signal.signal(signal.SIGTERM, lambda *_: (note(name + " told"), os._exit(0)))
        note(name + " started")
        time.sleep(600)
        return 1
    return program

def manager():
    view = {"alone": 0b10, "accompanied": 0b11}.get(manager_does.split()[-1], 0)
    StampWriter(where.liveness_file, clock.now()).write_timestamp(clock.now(), view)
    note("manager started")
    if manager_does.startswith("exits"):
        while not have_all_started():
            time.sleep(0.005)
        return int(manager_does.split()[1])
    if manager_does == "leaves":
        signal.sigwait({signal.SIGTERM})
        return 0
    if manager_does == "cannot start after it had no thread":
        while not have_all_started():
            time.sleep(0.005)
        if (directory / "notes").read_text().count("manager started") > 1:
            return 78
    if manager_does.endswith("no thread"):
        raise RuntimeError("can't start new thread")
    dies = manager_does == "dies" and (directory / "notes").read_text().count("manager started") == 1
    signal.signal(signal.SIGTERM, lambda *_: (note("manager told"), os._exit(1 if dies else 0)))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, supervisor.STOP_SIGNALS)
    time.sleep(600)
    return 1

if manager_does == "returns once":
    supervisor._RESTART_DELAYS_NS = (supervisor._RESTART_DELAYS_NS[0], 3600 * 10**9)
if manager_does == "pauses":
    supervisor._RESTART_DELAYS_NS = (500_000_000,)
if manager_does.endswith(("alone", "accompanied", "no thread", "78")):
    supervisor._RESTART_DELAYS_NS = (10_000_000,)
if manager_does == "is not forked at first":
    refusals, fork = list(range(8)), os.fork
    def refusing_fork():
        if refusals:
            refusals.pop()
            raise BlockingIOError(11, "no process")
        return fork()
    os.fork = refusing_fork
if manager_does == "cannot be listed":
    (where.run / "processes").mkdir()
    supervisor.find_survivors = lambda _: None
children = [
    supervisor.ChildProcess("engine", child("engine")),
    supervisor.ChildProcess("manager", manager),
    supervisor.ChildProcess("tools", child("tools")),
    supervisor.ChildProcess("watchdog", child("watchdog")),
]
if manager_does == "has a disk":
    children.append(supervisor.ChildProcess("disk-qd", child("disk"), settings_snapshot="old"))
def renewed():
    if (directory / "new-settings").exists():
        return [supervisor.ChildProcess("disk-qd", child("disk"), settings_snapshot="new")]
    # by another name, once it has started
    if not manager_does.startswith("is renamed") or not have_all_started():
        return None
    program = child("renamed manager") if manager_does == "is renamed" else lambda: 78
    return [supervisor.ChildProcess("manager", program, node_name="other")]

class Switch:
    """Another engine, once the manager has started; it is ready before."""
    engine, next_engine = "former", ""
    program = r"""
import os, signal, sys, time
def note(text):
    with open(sys.argv[1], "a") as file:
        file.write(f"{text} {os.getpid()}\\n")
if "--wait" in sys.argv:
    note("spare started")
    signal.sigwait({signal.SIGUSR1})
note("next engine started")
time.sleep(600)
"""
    def is_due(self, now):
        notes = (directory / "notes").read_text() if (directory / "notes").exists() else ""
        self.next_engine = "next" if self.engine == "former" and have_all_started() else ""
        return bool(self.next_engine) and "spare started" in notes
    def next_poll_at(self, now):
        return now + 20_000_000
    def on_manager_exited(self, now):
        pass
    def standby_program(self):
        return [sys.executable, "-c", self.program, str(directory / "notes")]
    def switch_to_requested_engine(self):
        self.engine = "next"
        return [("engine", self.standby_program())]

switch = Switch() if manager_does == "changes its engine" else None
guardian = supervisor.Supervisor(chosen, Log("n1", "supervisor", str(directory / "log")), children, (), renewed, switch,
    lock_fd=supervisor.lock_run_dir(where))
if manager_does == "hangs":
    guardian._manager_stall_ns = 300_000_000
if manager_does == "has a link":
    guardian._heartbeat_addresses = lambda: note(f"reserved beside {bool(guardian._children['engine'].pid)}") or ()
sys.exit(guardian.run())
'''


class House:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        (directory / "quorate.toml").write_text(SETTINGS.format(directory))
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, manager_does: str = "waits") -> None:
        self.process = subprocess.Popen([sys.executable, "-c", PROGRAM, str(self.directory), manager_does])

    def notes(self) -> list[tuple[str, int]]:
        path = self.directory / "notes"
        lines = path.read_text().splitlines() if path.exists() else []
        return [(line.rpartition(" ")[0], int(line.rpartition(" ")[2])) for line in lines]

    def count(self, text: str) -> int:
        return sum(1 for note, _ in self.notes() if note == text)

    def pid(self, text: str) -> int:
        return [process for note, process in self.notes() if note == text][-1]

    def all_started(self) -> None:
        until(
            lambda: all(self.count(f"{name} started") for name in ("engine", "manager", "tools", "watchdog")),
            self.notes,
        )

    def code(self) -> int:
        assert self.process is not None
        return self.process.wait(PATIENCE_SECONDS)


@pytest.fixture
def house(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[House]:
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    instance = House(tmp_path)
    yield instance
    if instance.process is not None:
        kill_node(instance.process)
    if survivors := find_survivors(tmp_path / "run"):
        for entry in survivors.processes:
            entry.process.send_signal(signal.SIGKILL)


def alive(process: int) -> bool:
    try:
        with open(f"/proc/{process}/stat") as file:
            return file.read().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


def test_the_heartbeat_ports_are_reserved_before_the_engine_can_see_that(house: House) -> None:
    house.start("has a link")
    house.all_started()
    assert house.notes()[0][0] == "reserved beside False"


def test_the_disks_are_listed_for_a_feeder_that_finds_a_watchdog_in_the_file_later(house: House) -> None:
    house.start()
    house.all_started()
    assert RecordReader(house.directory / "run/feeder.disks", DiskList).read() == DiskList(arbiters=())


def test_a_killed_manager_is_back_at_once_and_nothing_else_is_touched(house: House) -> None:
    assert supervisor._RESTART_DELAYS_NS[0] == 0
    house.start("returns once")  # any later restart delay is an hour
    house.all_started()
    os.kill(house.pid("manager started"), signal.SIGKILL)
    until(lambda: house.count("manager started") == 2, house.notes, pause=0.005)
    assert house.count("engine started") == house.count("tools started") == 1


def has_raised_priority(pid: int) -> bool:
    return os.sched_getparam(pid).sched_priority > 0 or os.getpriority(os.PRIO_PROCESS, pid) == -20


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may raise a priority")
@pytest.mark.parametrize(
    ("name", "is_raised"), [("disk", True), ("watchdog", True), ("engine", True), ("tools", False)]
)
def test_a_restarted_real_time_process_does_not_wait_for_a_busy_cpu_while_it_loads(house, name, is_raised):
    """A settings change restarts the disk processes of all nodes at once, and no watchdog is fed until they are back."""
    house.start("has a disk")
    until(lambda: house.count(f"{name} started") == 1, house.notes, pause=0.005)
    if name == "disk":
        (house.directory / "new-settings").touch()
    else:
        os.kill(house.pid(f"{name} started"), signal.SIGKILL)
    until(lambda: house.count(f"{name} started") == 2, house.notes, pause=0.005)
    assert has_raised_priority(house.pid(f"{name} started")) == is_raised


def test_a_clean_shutdown_stops_the_manager_before_the_engine(house: House) -> None:
    house.start()
    house.all_started()
    assert house.process is not None
    house.process.send_signal(signal.SIGTERM)
    assert house.code() == 0
    stops = [note for note, _ in house.notes() if note.endswith("told")]
    assert stops[0] == "manager told" and sorted(stops[1:]) == ["engine told", "watchdog told"]


def test_a_manager_that_dies_during_shutdown_is_replaced_by_one_that_continues_it(house: House) -> None:
    house.start("dies")
    house.all_started()
    assert house.process is not None
    house.process.send_signal(signal.SIGTERM)
    assert house.code() == 0
    assert house.count("manager started") == house.count("manager told") == 2


def test_a_shutdown_request_between_two_managers_goes_to_the_next_one(house: House) -> None:
    house.start("pauses")
    house.all_started()
    assert house.process is not None
    os.kill(house.pid("manager started"), signal.SIGKILL)
    until(lambda: "The manager exited" in (house.directory / "log").read_text(), house.notes)
    house.process.send_signal(signal.SIGTERM)
    assert house.code() == 0
    assert house.count("manager started") == 2 and house.count("manager told") == 1


def test_the_manager_of_a_renamed_node_restarts_under_the_new_name(house: House) -> None:
    house.start("is renamed")
    until(lambda: house.count("renamed manager started") == 1, house.notes, pause=0.005)
    assert (house.count("manager told"), house.count("engine started")) == (0, 1)


def test_another_engine_is_ready_before_the_former_one_ends_and_the_manager_lives_on(house: House) -> None:
    house.start("changes its engine")
    until(lambda: house.count("next engine started") == 1, house.notes, pause=0.005)
    notes = [text for text, _ in house.notes()]
    assert notes.index("spare started") < notes.index("engine told") < notes.index("next engine started")
    assert house.pid("spare started") == house.pid("next engine started")
    assert (house.count("manager started"), house.count("manager told")) == (1, 0)


def test_a_manager_that_hangs_is_killed_and_started_again(house: House) -> None:
    house.start("hangs")
    until(lambda: house.count("manager started") >= 2, house.notes)
    until(lambda: "showed no sign of life" in (house.directory / "log").read_text(), house.notes)


@pytest.mark.parametrize(("code", "expected"), [(0, 0), (3, 0), (75, 75), (78, 78)])
def test_the_managers_last_word_is_the_nodes(house: House, code: int, expected: int) -> None:
    """After exit code 3 services may still be running. The peers rely on the watchdog, so it stays armed."""
    house.start(f"exits {code}")
    assert house.code() == expected
    assert house.count("engine told") == (1 if code in (0, 3) else 0)
    assert house.count("watchdog told") == (1 if code in (0, 78) else 0)


def test_a_manager_that_keeps_failing_takes_the_node_down_uncleanly(house: House) -> None:
    house.start("exits 70")
    assert house.code() == 70
    assert house.count("manager started") == 6
    assert house.count("engine told") == 0
    assert not alive(house.pid("engine started"))


@pytest.mark.parametrize("manager_does", ["exits 70 alone", "finds no thread"])
def test_neither_the_last_node_nor_one_in_a_shortage_gives_up(house: House, manager_does: str) -> None:
    house.start(manager_does)
    until(lambda: house.count("manager started") > 8 and house.count("engine started") == 1, house.notes, pause=0.005)
    assert alive(house.pid("engine started"))


def test_a_node_gives_up_in_favour_of_another_member(house: House) -> None:
    house.start("exits 70 accompanied")
    assert house.code() == 70


def test_a_refused_fork_is_retried_and_logged_once(house: House) -> None:
    house.start("is not forked at first")
    house.all_started()
    assert until(lambda: (house.directory / "log").read_text().count("The manager cannot be started now")) == 1


def kill_supervisor(house: House, manager_does: str) -> None:
    house.start(manager_does)
    house.all_started()
    assert house.process is not None
    house.process.kill()
    house.process.wait()


def test_the_next_supervisor_adopts_restarts_and_stops_the_processes(house: House) -> None:
    kill_supervisor(house, "leaves")
    os.kill(house.pid("tools started"), signal.SIGKILL)
    house.start("leaves")
    until(lambda: house.count("tools started") == 2, house.notes, pause=0.005)
    os.kill(house.pid("engine started"), signal.SIGKILL)
    until(lambda: house.count("engine started") == 2, house.notes, pause=0.005)
    assert house.process is not None
    house.process.terminate()
    assert house.code() == 0
    assert house.count("manager started") == house.count("watchdog started") == house.count("watchdog told") == 1


def test_a_node_without_a_supervisor_still_stops_cleanly(house: House) -> None:
    kill_supervisor(house, "leaves")
    os.kill(house.pid("manager started"), signal.SIGTERM)
    until(lambda: not any(alive(process) for _, process in house.notes()), house.notes)
    assert house.count("engine told") == house.count("watchdog told") == 1


def test_children_that_nobody_could_adopt_die_with_the_supervisor(house: House) -> None:
    kill_supervisor(house, "cannot be listed")
    (house.directory / "run/processes").rmdir()
    until(lambda: not any(alive(process) for _, process in house.notes()), house.notes)


def test_a_failed_restart_after_a_shortage_leaves_the_watchdog_armed(house: House) -> None:
    """The first manager may have started services."""
    house.start("cannot start after it had no thread")
    assert (house.code(), house.count("watchdog told")) == (70, 0)


def test_a_planned_restart_that_fails_leaves_the_watchdog_armed(house: House) -> None:
    """A reload restarts the manager in the same way, while the services run."""
    house.start("is renamed and exits 78")
    assert (house.code(), house.count("watchdog told")) == (70, 0)


@pytest.mark.parametrize(("checked_at", "expected"), [(1, (70, 0)), (0, (78, 1))], ids=["killed", "stopped"])
def test_a_failed_start_disarms_the_watchdog_only_after_a_clean_stop(house, checked_at, expected):
    paths = places.places(places.load_settings(house.directory / "quorate.toml"))
    places.make_places(paths)
    RecordWriter(paths.feeder_state_file).write(FeederState(report=FeederReport(), checked_at=checked_at, renewed_at=1))
    house.start("exits 78")
    assert (house.code(), house.count("watchdog told")) == expected


def test_a_supervisor_that_cannot_start_still_stops_the_survivors(house: House) -> None:
    kill_supervisor(house, "leaves")
    program = "import sys; from quorate.supervisor.run import run_node; sys.exit(run_node(sys.argv[1]))"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(address := str(house.directory / "notify"))
        systemd.settimeout(PATIENCE_SECONDS)
        argv = [sys.executable, "-c", program, str(house.directory / "quorate.toml")]
        house.process = subprocess.Popen(argv, env={**os.environ, "NOTIFY_SOCKET": address})
        assert b"authkey" in systemd.recv(4096)  # The key file is missing.
    house.process.terminate()
    assert house.code() == 78
    assert house.count("engine told") == house.count("watchdog told") == 1
