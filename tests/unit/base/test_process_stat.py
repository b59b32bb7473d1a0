"""The reader of /proc/PID/stat."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

import pytest

from quorate.base.process_stat import ProcessStat, read_stat, require_stat


def stat_content(name: bytes = b"server", state: str = "S", **values: int) -> bytes:
    """Return the file of PID 5. Each field holds its number in proc_pid_stat(5), unless `f<number>` gives a value."""
    fields = " ".join(str(values.get(f"f{number}", number)) for number in range(4, 53))
    return b"5 (" + name + f") {state} {fields}\n".encode()


@pytest.mark.parametrize(
    ("name", "text"),
    [(b"server", "server"), (b"a) Z 1 (b", "a) Z 1 (b"), (b"caf\xe9", "caf\\xe9"), (b"a\nb)", "a\nb)"), (b"", "")],
)
def test_no_name_shifts_the_fields(name: bytes, text: str) -> None:
    stat = ProcessStat(stat_content(name))
    assert (stat.name, stat.state, stat.parent_pid, stat.group_id, stat.session) == (text, "S", 4, 5, 6)
    assert (stat.cpu_ticks, stat.thread_count, stat.start_ticks, stat.wait_status) == (14 + 15 + 16 + 17, 20, 22, 52)
    assert stat.is_group_leader and stat.has_executed and not stat.has_exited


def test_a_fork_in_the_group_of_its_parent() -> None:
    stat = ProcessStat(stat_content(f5=4, f9=0x40))
    assert not stat.is_group_leader and not stat.has_executed


@pytest.mark.parametrize("state", ["Z", "X"])
@pytest.mark.parametrize(("thread_count", "has_exited"), [(1, True), (2, False)])
def test_a_process_lives_as_long_as_one_of_its_threads(state: str, thread_count: int, has_exited: bool) -> None:
    stat = ProcessStat(stat_content(state=state, f20=thread_count))
    assert stat.has_main_thread_exited and stat.has_exited == has_exited


@pytest.mark.parametrize(("blocked", "ignored", "expected"), [(0, 0, False), (0, 1, True), (1, 1, False)])
def test_a_blocked_sigterm_does_not_count_as_ignored(blocked: int, ignored: int, expected: bool) -> None:
    shift = signal.SIGTERM - 1
    assert ProcessStat(stat_content(f32=blocked << shift, f33=ignored << shift)).ignores_sigterm == expected


def test_a_zombie_is_read_until_it_is_reaped() -> None:
    with subprocess.Popen(["sh", "-c", "exit 3"]) as child:
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
        stat = require_stat(child.pid)
    assert stat.has_exited and (stat.name, stat.parent_pid) == ("sh", os.getpid())
    assert read_stat(child.pid) is None
    with pytest.raises(FileNotFoundError):
        require_stat(child.pid)


@pytest.mark.parametrize("content", [b"", b"5 (server) S 1"])
def test_a_truncated_file_counts_as_no_process(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "5").mkdir()
    (tmp_path / "5/stat").write_bytes(content)
    assert read_stat(5, str(tmp_path)) is None
