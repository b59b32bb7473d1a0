"""Tests of the reserves in the run and state directories, and of the check that reports a full one.

They use a private tmpfs.
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.base import atomic_file
from quorate.core import events
from quorate.host import places, run_reserve
from quorate.host.agents.agents_log import DEBUG_LOG_VARIABLE, AgentsLog
from quorate.host.manager.reserve import DiskSpaceReserve
from quorate.host.manager.run_directory import CHECK_INTERVAL_NS, RECOVERY_DELAY_NS, RunDirectoryCheck
from quorate.host.shared_memory.shared_record import RecordWriter
from quorate.host.shared_memory.stamp import StampReader, StampWriter
from quorate.model.messages import protocol


@pytest.fixture
def run(tmp_path: Path) -> Iterator[Path]:
    """Yield a directory on a small tmpfs.

    It is mounted in the namespace of a child, so that nothing stays mounted after a crash.
    """
    script = 'mount -t tmpfs -o size=6m,nr_inodes=200 test "$0" && mkdir "$0/quorate" && echo ready && exec cat'
    command = ["unshare", "--mount", "sh", "-c", script, str(tmp_path)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None
        if not holder.stdout.readline():
            pytest.skip("a tmpfs cannot be mounted without root")
        yield Path(f"/proc/{holder.pid}/root{tmp_path}/quorate")


def flood(run: Path, what: str) -> None:
    """Take all free "space", all free "inodes", or both."""
    if "space" in what:
        with contextlib.suppress(OSError), open(run.parent / "flood", "ab", buffering=0) as file:
            while True:
                file.write(bytes(65536))
    if "inodes" in what:
        with contextlib.suppress(OSError):
            for number in itertools.count():
                (run.parent / f"flood-{number}").touch()


def drain(run: Path) -> None:
    for path in run.parent.glob("flood*"):
        path.unlink()


@pytest.mark.parametrize("what", ["space", "inodes", "space and inodes"])
def test_the_restart_facts_are_saved_any_number_of_times_under_a_flood(run: Path, what: str) -> None:
    run_reserve.fill(run)
    for number in range(3 * len(run_reserve.SPARE_FILE_SIZES)):
        flood(run, what)
        facts = bytes([number]) * (30_000 + number)
        places.save_facts(run / "facts", facts)
        assert places.load_facts(run / "facts") == facts
    flood(run, what)
    StampWriter(run / "stamp", 7)
    assert (StampReader(run / "stamp").read() or ())[1:] == (7,)
    RecordWriter(run / "record")


def test_a_write_that_exceeds_the_reserve_leaves_the_old_file(run: Path) -> None:
    run_reserve.fill(run)
    run_reserve.write(run / "file", b"old", 0o600)
    flood(run, "space")
    with pytest.raises(OSError) as raised:
        run_reserve.write(run / "file", bytes(2 * sum(run_reserve.SPARE_FILE_SIZES)), 0o600)
    assert raised.value.errno == errno.ENOSPC and (run / "file").read_bytes() == b"old"


def test_agents_get_their_log_only_while_it_has_room(run: Path) -> None:
    log, environment = AgentsLog(run / "agents.log"), {DEBUG_LOG_VARIABLE: str(run / "agents.log"), "A": "b"}
    assert log.environment_for_agent(environment) == environment and log.end_offset() == 0
    flood(run, "space")
    with open(log.path, "ab") as file:
        file.write(bytes(100_000))  # a running action can still log
    for is_writable in (False, True):
        assert log.environment_for_agent(environment, is_writable=is_writable) == {"A": "b"}
    drain(run)
    assert log.environment_for_agent(environment) == environment


@pytest.mark.parametrize("what", ["space", "inodes"])
def test_a_full_run_directory_is_reported_once_and_so_is_its_recovery(run: Path, what: str) -> None:
    posted: list[events.Event] = []
    codes: list[str] = []
    check = RunDirectoryCheck(run, posted.append, lambda severity, code, fields: codes.append(code))
    check.check(0)
    check.check(CHECK_INTERVAL_NS)
    flood(run, what)
    check.check(2 * CHECK_INTERVAL_NS)
    check.check(3 * CHECK_INTERVAL_NS)
    drain(run)
    check.check(4 * CHECK_INTERVAL_NS)
    assert codes == ["run-directory-full"]
    check.check(3 * CHECK_INTERVAL_NS + RECOVERY_DELAY_NS)
    assert codes == ["run-directory-full", "run-directory-room"]
    requests = [event.request for event in posted if isinstance(event, events.Asked)]
    assert [request.task for request in requests if isinstance(request, protocol.RaiseAlertRequest)] == codes
    assert [request.value for request in requests if isinstance(request, protocol.AttributeSet)] == [
        None,
        str(run),
        None,
    ]


def test_the_reserve_of_the_state_directory_holds_inodes_too(run: Path) -> None:
    reserve = DiskSpaceReserve(run, 1024 * 1024)
    reserve.fill()
    flood(run, "inodes")
    assert reserve.release_step()
    atomic_file.write(run / "promise", b"kept", 0o600)
