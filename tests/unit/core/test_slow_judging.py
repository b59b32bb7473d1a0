"""Tests for diagnosing slow actions from samples that a test cannot get from the real kernel, or that must give no
diagnosis. The other cases are in tests/contract.
"""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.slowness import diagnose_wait
from quorate.model.agents.waits import BlockDevice, FileSystem, ProcessSample, Socket, WaitSample
from quorate.model.words import in_words

DISK = FileSystem(mount_point="/srv", type="ext4", source="/dev/mapper/data", device="253:0")
NFS = FileSystem(mount_point="/mnt", type="nfs4", source="10.0.0.1:/srv/n")
SHELL = ProcessSample(pid=1, parent=0, name="sh", states="SSSS", call="wait4")
CAT = ProcessSample(
    pid=2,
    parent=1,
    name="cat",
    states="DDDD",
    call="read",
    file="/srv/x",
    file_system=DISK,
    kernel_stack=("io_schedule",),
)
DATABASE = Socket(kind="unix", state="open", peer="/run/pg", peer_pids=(9,))
PSQL = ProcessSample(pid=2, parent=1, name="psql", states="SSSS", call="poll", sockets=(DATABASE,))
CURL = ProcessSample(
    pid=2,
    parent=1,
    name="curl",
    states="SSSS",
    call="poll",
    sockets=(Socket(kind="tcp", state="open", peer="10.0.0.9:80"),),
)
SLEEP = ProcessSample(pid=3, parent=1, name="sleep", states="SSSS", call="clock_nanosleep", requested_sleep_s=60)


def changed(process: ProcessSample, **fields: object) -> ProcessSample:
    return msgspec.structs.replace(process, **fields)


def look(*processes: ProcessSample, **device: object) -> WaitSample:
    disk = msgspec.structs.replace(BlockDevice(name="/dev/mapper/data", completed_requests=9), **device)
    return WaitSample(main_pid=1, window_ms=1000, processes=(SHELL, *processes), devices={"253:0": disk})


@pytest.mark.parametrize(
    ("seen", "text"),
    [
        (
            look(CAT, is_suspended=True, completed_requests=0),
            "cat (PID 2) waited for the disk /dev/mapper/data (/srv/x), which was suspended",
        ),
        (
            look(changed(CAT, file="/mnt/x", file_system=NFS, kernel_stack=("rpc_wait_bit_killable",))),
            "cat (PID 2) waited for the file server 10.0.0.1:/srv/n, which is mounted on /mnt",
        ),
        (
            look(
                PSQL,
                ProcessSample(
                    pid=9,
                    parent=8,
                    name="postgres",
                    states="SSSS",
                    belongs_to="service",
                    call="epoll_wait",
                    has_waiting_title=True,
                ),
            ),
            "psql (PID 2) waited for an answer from postgres (PID 9); postgres (PID 9) waited for a lock in the database",
        ),
        (
            look(
                PSQL,
                changed(CAT, pid=9, parent=8, name="postgres", belongs_to="service", call="fsync"),
                completed_requests=0,
            ),
            "psql (PID 2) waited for an answer from postgres (PID 9); "
            "postgres (PID 9) waited for the disk /dev/mapper/data (/srv/x), which completed no request within 1.0s",
        ),
        (
            look(changed(CAT, kernel_stack=("do_swap_page",))),
            "cat (PID 2) waited for memory that was swapped out to a disk",
        ),
    ],
)
def test_the_cause_of_slowness_has_its_sentence(seen: WaitSample, text: str) -> None:
    diagnosis = diagnose_wait(seen)
    assert diagnosis is not None and in_words(diagnosis.localized_message) == text


def readers(*more: ProcessSample) -> WaitSample:
    """Return a sample of twenty processes that all read from one pipe and may all write to it, as with `make -j`."""
    everybody = [*range(10, 30), *(process.pid for process in more)]
    first = ProcessSample(pid=2, parent=1, name="make", states="SSSS", call="read", awaited_pids=tuple(everybody))
    many = [
        ProcessSample(
            pid=pid,
            parent=2,
            name="make",
            states="SSSS",
            call="read",
            awaited_pids=(2, *(process for process in everybody if process != pid)),
        )
        for pid in range(10, 30)
    ]
    return look(first, *many, *more, is_suspended=True, completed_requests=0)


def test_processes_that_all_wait_for_each_other_are_visited_once() -> None:
    """There are far too many paths through them to follow each one."""
    assert diagnose_wait(readers()) is None
    diagnosis = diagnose_wait(readers(changed(CAT, pid=30, parent=10)))
    assert (
        diagnosis is not None
        and diagnosis.code == "disk-suspended"
        and diagnosis.subject == ("disk-suspended", "/dev/mapper/data")
    )


def test_a_process_with_incomplete_samples() -> None:
    """It was found at the other end of a socket before it was known to belong to the operation."""
    child = ProcessSample(pid=2, parent=1, name="sh", states="RR", cpu_ms=900)
    assert diagnose_wait(look(child)) is None
    diagnosis = diagnose_wait(look(child, changed(child, pid=3, states="RRRR")))
    assert diagnosis is not None and diagnosis.code == "busy"


@pytest.mark.parametrize(
    "seen",
    [
        look(),
        look(CURL, SLEEP),  # which of them is awaited?
        look(changed(CURL, sockets=(*CURL.sockets, Socket(kind="tcp", state="open", peer="10.0.0.8:80")))),  # of whom?
        look(changed(CAT, states="DSDR")),  # it works
        look(changed(CAT, kernel_stack=("rwsem_down_write_slowpath",))),  # another process has the file
        look(changed(CAT, kernel_stack=("fuse_simple_request",))),  # the path led elsewhere
        look(changed(CAT, file_system=None)),
        look(changed(CURL, call="futex", sockets=())),
        look(changed(CURL, sockets=(Socket(kind="tcp", state="closing", peer="10.0.0.9:80"),))),
        look(changed(PSQL, sockets=(Socket(kind="unix", state="open", peer="", peer_pids=(2,)),))),  # with itself
        WaitSample(main_pid=99, window_ms=1000, processes=(SHELL, CURL)),
    ],
)
def test_no_cause_is_named_without_evidence(seen: WaitSample) -> None:
    assert diagnose_wait(seen) is None


SERVER = changed(SLEEP, pid=9, parent=8, name="nslcd", belongs_to="other")
CLIENT_WAITS = "psql (PID 2) waited for an answer from nslcd (PID 9)"


@pytest.mark.parametrize(
    ("server", "rest"),
    [
        (SERVER, "; nslcd (PID 9) was in a sleep of 60s"),
        (changed(SERVER, threads=6, active_threads=5), ""),
        (changed(SERVER, threads=6), ""),
        (changed(SERVER, threads=6, active_threads=1, requested_sleep_s=0, call="poll", sockets=CURL.sockets), ""),
        (changed(SERVER, threads=6, active_threads=1, requested_sleep_s=0, call="read", file="/dev/pts/1"), ""),
        (
            changed(SERVER, threads=6, requested_sleep_s=0, sockets=CURL.sockets),
            "; nslcd (PID 9) waited for an answer from 10.0.0.9:80",
        ),
        (
            changed(SERVER, threads=6, active_threads=5, waits_for_lock=True, file="/a"),
            "; nslcd (PID 9) waited for a lock on /a",
        ),
    ],
)
def test_a_wait_that_may_be_that_of_an_idle_thread_ends_the_sentence(server: ProcessSample, rest: str) -> None:
    assert in_words(diagnose_wait(look(PSQL, server)).localized_message) == CLIENT_WAITS + rest


def test_the_sleeping_parent_of_workers_is_not_blamed() -> None:
    client = changed(PSQL, sockets=(msgspec.structs.replace(DATABASE, peer_pids=(9, 10)),))
    worker = changed(SERVER, pid=10, parent=9, requested_sleep_s=0, call="futex")
    assert (
        in_words(diagnose_wait(look(client, SERVER, worker)).localized_message)
        == "psql (PID 2) waited for an answer from /run/pg"
    )


def test_a_client_whose_main_thread_sleeps_while_another_one_works_is_not_said_to_sleep() -> None:
    assert diagnose_wait(look(changed(SLEEP, threads=2, active_threads=1))) is None
