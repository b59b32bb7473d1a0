"""Only `quorate.base.process_stat` parses /proc/PID/stat.

Any other source file that names a file `stat`, or splits at the bracket after a process's name, fails here, unless it is
listed with a reason.
"""

from __future__ import annotations

import re

import pytest

from tests import REPO_ROOT

SOURCE = REPO_ROOT / "src/quorate"
STAT_FILE = re.compile(r"""(?<!/proc)/stat["']|["']stat["']""")
LAST_BRACKET = re.compile(r"""\.r(partition|split|index|find)\(b?["']\) ?["']""")

REASON_BY_FILE = {
    "base/process_stat.py": "is the reader",
    "host/manager/disk_health.py": "reads the `stat` file of a block device",
    "host/process/realtime.py": "reads only the address of its own command line",
    "host/services/keeper_program.py": "imports only the standard library",
    "host/slowness/tasks.py": "imports only the standard library, and also reads single threads",
}


def is_stat_reader(source: str) -> bool:
    return bool(STAT_FILE.search(source) or LAST_BRACKET.search(source))


def test_there_is_no_other_reader() -> None:
    readers = {str(path.relative_to(SOURCE)) for path in SOURCE.rglob("*.py") if is_stat_reader(path.read_text())}
    assert readers - REASON_BY_FILE.keys() == set(), "use quorate.base.process_stat.read_stat"
    assert REASON_BY_FILE.keys() - readers == set(), "these need no exception"


@pytest.mark.parametrize(
    "source",
    [
        'open(f"/proc/{pid}/stat", "rb")',
        'kernel.read_text("/proc/1/stat")',
        'Path("/proc", entry, "stat")',
        'Path("/proc").glob("[0-9]*/stat")',
        'read_proc_file(pid, "stat")',
        'content.rpartition(b")")[2].split()',
        'text.rsplit(") ", 1)',
    ],
)
def test_a_new_reader_would_be_found(source: str) -> None:
    assert is_stat_reader(source)


@pytest.mark.parametrize("path", ["/proc/stat", "/proc/self/statm", "/proc/1/status", "{group}/cpu.stat"])
def test_other_files_of_the_kernel_may_be_read(path: str) -> None:
    assert not is_stat_reader(f'open("{path}")')
