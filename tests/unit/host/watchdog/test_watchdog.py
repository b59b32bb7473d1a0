"""Tests of the feeder process against a simulated watchdog on a Unix socket, and of paths that are not a watchdog."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.host import clock
from quorate.host.manager.own_attributes import DISK_FENCING_CHECK_INTERVAL_NS, DiskFencingResetCheck, WatchdogCheck
from quorate.host.process.spare import START_SIGNAL, WAIT, is_ready
from quorate.host.shared_memory.shared_record import RecordWriter
from quorate.host.shared_memory.stamp import ARMED, StampReader, StampWriter
from quorate.host.watchdog.device import HANDOVER_SIGNAL, KernelWatchdog, WatchdogError, open_watchdog
from quorate.model.ids import SECOND
from quorate.model.self_fencing.promises import NOTHING, FeederTerms
from quorate.model.self_fencing.watchdog_driver import DriverLimits, nowayout_problem, timeout_problem
from quorate.model.sentences import Sentence, unpack_remedy
from quorate.model.settings import Settings
from quorate.tools.setup import check
from tests import build
from tests.messages import pattern_of
from tests.waiting import PATIENCE_SECONDS, until

SETTINGS = build.settings_toml(
    """
key_file = "{0}/authkey"
state_dir = "{0}/state"
run_dir = "{0}/run"
manager_stall_ms = 5000
manager_grace_ms = 1000
self_fence_command = ["/bin/true"]
log_file = "{0}/log"
[watchdog]
device = "{0}/watchdog"
timeout_ms = 2000
""",
    nodes=1,
    network="127.0.0",
)


class Device:
    """A simulated watchdog that expires if it is not fed in time, or is closed without the magic `V`."""

    def __init__(self, path: Path) -> None:
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(str(path))
        self.listener.listen()
        self.timeout_ms = 0
        self.fed = 0
        self.armed = False
        self.disarmed = False
        self.struck = threading.Event()
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            with connection:
                self._watch(connection)

    def _watch(self, connection: socket.socket) -> None:
        connection.settimeout(5)
        header = b""
        while b"\n" not in header:
            header += connection.recv(64)
        head, _, rest = header.partition(b"\n")
        self.timeout_ms = int(head[1:])
        self.armed, self.disarmed = True, False
        connection.settimeout(self.timeout_ms / 1000)
        while True:
            if b"V" in rest:
                self.disarmed, self.armed = True, False
                return
            self.fed += len(rest)
            try:
                rest = connection.recv(64)
            except TimeoutError:
                rest = b""
            if not rest:
                self.struck.set()
                return

    def close(self) -> None:
        self.listener.close()


@pytest.fixture
def device(tmp_path: Path) -> Iterator[Device]:
    instance = Device(tmp_path / "watchdog")
    yield instance
    instance.close()


def test_an_unarmed_watchdog_is_published_to_the_cluster(tmp_path: Path) -> None:
    published: list[str | None] = []
    watchdog_check = WatchdogCheck(tmp_path, lambda event: published.append(event.request.value))  # type: ignore[union-attr]
    own = StampWriter(tmp_path / "watchdog.stamp", 0)
    for second in range(1, 30):
        own.write_timestamp(second * SECOND, ARMED if second in (5, 20) else 0)
        watchdog_check.check(second * SECOND)
    # The previous manager's value is withdrawn, set 10 s after the watchdog was last armed, and withdrawn when it is
    # armed again.
    assert published == [None, "1", None]
    watchdog_check.forget()  # the view has changed
    watchdog_check.check(31 * SECOND)
    watchdog_check.forget()
    watchdog_check.check(32 * SECOND)
    assert published[3:] == ["1", "1"]


@pytest.mark.parametrize(
    ("path", "said"), [("/dev/null", "is not a watchdog"), ("file", "is not a watchdog"), ("none", "No such")]
)
def test_a_path_that_is_not_a_watchdog_is_refused(tmp_path: Path, path: str, said: str) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(WatchdogError, match=said):
        open_watchdog(tmp_path / path, 5_000)


class Process:
    def __init__(self, place: Path) -> None:
        (place / "quorate.toml").write_text(SETTINGS.format(place))
        (place / "run").mkdir()
        self.place = place
        self.manager = StampWriter(place / "run" / "manager.stamp", clock.now())
        terms = FeederTerms(
            node_id=1,
            binding_promise=NOTHING,
            requested=NOTHING,
            needs_watchdog=False,
            fresh_ms=2_000,
            is_serving=False,
            manager_pid=os.getpid(),
        )
        RecordWriter(place / "run" / "feeder.terms").write(terms)
        self.popen = self.start()

    def start(self, *more: str) -> subprocess.Popen[bytes]:
        environment = {name: value for name, value in os.environ.items() if name != "QUORATE_RUN"}
        argv = [
            sys.executable,
            "-m",
            "quorate.host.watchdog.feeder",
            "--config",
            str(self.place / "quorate.toml"),
            *more,
        ]
        return subprocess.Popen(argv, env=environment)

    def until_armed(self, device: Device) -> None:
        """Wait until the watchdog is armed, updating the manager's liveness timestamp for as long as that takes."""

        def is_armed() -> bool:
            self.manager.write_timestamp(clock.now())
            return device.armed and device.fed > 1

        until(is_armed)


def test_the_process_disarms_when_told_to_stop(tmp_path: Path, device: Device) -> None:
    process = Process(tmp_path)
    try:
        process.until_armed(device)
        process.popen.send_signal(signal.SIGTERM)
        assert process.popen.wait(PATIENCE_SECONDS) == 0
        until(lambda: device.disarmed)
        assert not device.struck.is_set()
    finally:
        process.popen.kill()
        process.popen.wait()


def test_a_killed_feeder_lets_the_watchdog_expire(tmp_path: Path, device: Device) -> None:
    process = Process(tmp_path)
    try:
        process.until_armed(device)
    finally:
        process.popen.kill()
        process.popen.wait()
    assert device.struck.wait(PATIENCE_SECONDS)


def test_the_next_process_takes_the_armed_watchdog_over_and_it_is_never_closed(tmp_path: Path, device: Device) -> None:
    process = Process(tmp_path)
    following = process.start(WAIT)
    try:
        process.until_armed(device)
        process.popen.send_signal(HANDOVER_SIGNAL)  # its successor may not be listening yet, so it keeps feeding
        until(
            lambda: (
                process.manager.write_timestamp(clock.now())
                or is_ready(following.pid)
                or process.popen.poll() is not None
            )
        )
        process.popen.send_signal(HANDOVER_SIGNAL)
        until(lambda: process.manager.write_timestamp(clock.now()) or process.popen.poll() is not None)
        fed = device.fed
        until(lambda: process.manager.write_timestamp(clock.now()) or device.fed > fed + 3)
        assert (device.armed, device.disarmed, device.struck.is_set()) == (True, False, False)
        assert (StampReader(tmp_path / "run" / "watchdog.stamp").read_all() or ())[::2] == (following.pid, ARMED)
        following.send_signal(signal.SIGTERM)
        assert following.wait(PATIENCE_SECONDS) == 0
        until(lambda: device.disarmed)
    finally:
        for popen in (process.popen, following):
            popen.kill()
            popen.wait()


def test_the_next_feeder_arms_the_watchdog_if_its_predecessor_has_exited(tmp_path: Path, device: Device) -> None:
    process = Process(tmp_path)
    process.popen.kill()
    process.popen.wait()
    process.popen = process.start(WAIT)
    try:
        until(lambda: is_ready(process.popen.pid), pause=0.001)
        assert not device.armed
        process.popen.send_signal(START_SIGNAL)
        process.until_armed(device)
    finally:
        process.popen.kill()
        process.popen.wait()


@pytest.mark.parametrize(
    ("files", "timeout_ms", "said"),
    [
        ({"min_timeout": "1\n", "max_timeout": "613\n", "nowayout": "0\n"}, 5_000, ""),
        ({"min_timeout": "1\n", "max_timeout": "0\n"}, 600_000, ""),  # the kernel feeds it in between
        ({}, 5_000, ""),
        ({"min_timeout": "", "max_timeout": "much"}, 5_000, ""),
        ({"min_timeout": "10\n"}, 5_000, "waits 10 s at least, not 5 s; write timeout_ms = 10000"),
        ({"max_timeout": "4\n"}, 4_001, "waits 4 s at most, not 5 s; write timeout_ms = 4000"),
        ({"nowayout": "1\n"}, 5_000, "is reset 5 s after quorate is stopped"),
    ],
)
def test_check_reports_the_limits_of_a_driver(
    files: dict[str, str], timeout_ms: int, said: str, tmp_path: Path
) -> None:
    for name, text in (files | {"identity": "iTCO_wdt\n"}).items():
        (tmp_path / name).write_text(text)
    text = SETTINGS.format(tmp_path).replace("timeout_ms = 2000", f"timeout_ms = {timeout_ms}")
    problems = list(check.examine_watchdog_driver(Settings.parse(text, "quorate.toml"), tmp_path))
    assert len(problems) == bool(said)
    assert all(said in str(problem) and "(iTCO_wdt)" in str(problem) for problem in problems)


def test_driver_limits_have_message_codes() -> None:
    known = DriverLimits(min_timeout_s=10, max_timeout_s=20, is_nowayout=True)
    problems = [timeout_problem(known, 5_000), timeout_problem(known, 25_000), nowayout_problem(known, 15_000)]
    codes = [problem.code for problem, _ in map(unpack_remedy, problems) if isinstance(problem, Sentence)]
    assert codes == ["watchdog.time-short", "watchdog.time-long", "watchdog.not-disarmed"]
    assert timeout_problem(known, 15_000) == nowayout_problem(DriverLimits(), 15_000) == ""


def test_a_driver_that_does_not_support_the_timeout_is_not_opened(tmp_path: Path) -> None:
    with pytest.raises(WatchdogError, match=pattern_of("watchdog.time-short", least_s="10")):
        KernelWatchdog(tmp_path / "none", 5_000, DriverLimits(min_timeout_s=10))


def test_a_node_with_disk_fencing_reports_a_missing_reservation_check(tmp_path: Path) -> None:
    published: list[str | None] = []
    reset_check = DiskFencingResetCheck(lambda event: published.append(event.request.value), tmp_path)  # type: ignore[union-attr]
    reset_check.check(0)
    assert published == []  # no such fence device: nothing is published
    for agent in ("stonith:fence_ipmilan", "stonith:fence_scsi", "stonith:fence_mpath"):
        reset_check.add_agent(agent)
    reset_check.check(1)
    assert published == ["fence_mpath fence_scsi"]
    scripts = tmp_path / "etc/watchdog.d"
    scripts.mkdir(parents=True)
    (scripts / "fence_scsi_check").write_text("#!/bin/sh\n")
    (scripts / "fence_scsi_check").chmod(0o755)
    reset_check.check(1 + DISK_FENCING_CHECK_INTERVAL_NS)
    assert published == ["fence_mpath fence_scsi"]  # the daemon that would run the script does not run
    (tmp_path / "run").mkdir()
    (tmp_path / "run/watchdog.pid").write_text(f"{os.getpid()}\n")
    reset_check.check(1 + 2 * DISK_FENCING_CHECK_INTERVAL_NS)
    assert published == ["fence_mpath fence_scsi", "fence_mpath"]
    reset_check.forget()  # the view has changed
    reset_check.check(1 + 3 * DISK_FENCING_CHECK_INTERVAL_NS)
    assert published[2:] == ["fence_mpath"]
