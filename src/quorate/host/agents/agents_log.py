"""What agents and units write to their logs, so that a failure can name its cause. The log of the agents is kept for a while.

Many agents tell it only there (`ocf_log err`, `ocf_run`). `ocf-shellfuncs` gives each line to syslog, and appends it to the file that
HA_DEBUGLOG names. Without that variable the file is /dev/null, so an agent needs no more processes than before. All agents of a node share
the file, as a service may go on writing to it for years; each line names its resource.

Source: `__ha_log` in `ocf-shellfuncs`, and `ocf.py`, both of resource-agents 4.12.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import errno
import os
import re
import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path

from quorate.host.timers import Loop

from .process import Exit, RunningProcess, SpawnError

VARIABLE = "HA_DEBUGLOG"
BYTES_MAX = 1024 * 1024  # of the file; looked at before each action
AHEAD_BYTES = 256 * 1024  # allocated behind the end of the file before each action
_KEEP_SIZE = 1  # FALLOC_FL_KEEP_SIZE
_LIBC = ctypes.CDLL(None, use_errno=True)
_fallocate = getattr(_LIBC, "fallocate64", None) or _LIBC.fallocate
READ_BYTES_MAX = 16 * 1024  # of what was written during an action, the last
# "nginx(web)[12]:", a tab, "Dec 23 00:00:00 ERROR: text". Neither a program nor a resource has a bracket in its name: with any text there,
# a long line of brackets would hold up the manager for minutes.
_BEGIN = re.compile(r"^[^\t(]*\((?P<resource>[^\t()]*)\)\[\d+\]:\t.*?\b(?P<level>[A-Z]+): (?P<text>.*)$")
_LEVELS = {"CRIT": "ERROR", "CRITICAL": "ERROR", "ERROR": "ERROR", "WARN": "WARNING", "WARNING": "WARNING"}


class AgentsLog:
    """The file to which resource agents write their log. Nothing here fails: without the file, a failure names its cause only if the agent
    wrote it to standard error."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def prepare(self) -> None:
        """Make the file anew: empty, and readable for its owner alone."""
        with contextlib.suppress(OSError):
            self.path.unlink(missing_ok=True)
            os.close(os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600))

    def end(self) -> int:
        """Where the next line will stand. A file that has grown too long is emptied first."""
        try:
            size = os.stat(self.path).st_size
            if size <= BYTES_MAX:
                return size
            os.truncate(self.path, 0)
        except OSError:
            pass  # nothing can be read there later, either
        return 0

    def without_if_full(self, environment: Mapping[str, str]) -> Mapping[str, str]:
        """Return an agent's environment, without this log if it has no room. `ocf_log` fails when it cannot append, and so does an agent
        whose action ends with it."""
        if VARIABLE not in environment or self._allocate_ahead():
            return environment
        return {name: value for name, value in environment.items() if name != VARIABLE}

    def _allocate_ahead(self) -> bool:
        """Allocate room for the next lines, so that a file system that fills up during an action cannot refuse them."""
        try:
            with open(os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600), "wb") as file:
                size = os.fstat(file.fileno()).st_size
                if _fallocate(file.fileno(), _KEEP_SIZE, ctypes.c_int64(size), ctypes.c_int64(AHEAD_BYTES)) == 0:
                    return True
                if ctypes.get_errno() != errno.EOPNOTSUPP:
                    return False
                room = os.fstatvfs(file.fileno())
                return not room.f_blocks or room.f_bavail * room.f_frsize >= AHEAD_BYTES
        except OSError:
            return False

    def complaints(self, begun: int, resource: str, *, late: bool) -> str:
        """What agents of the resource have logged as errors and warnings since `begun`, a line for each: "ERROR: text". `late`: if there is
        nothing, the last line of any kind, which tells what an agent was waiting for."""
        said = [(level, text) for name, level, text in _entries(self._since(begun)) if name == resource]
        found = [f"{_LEVELS[level]}: {text}" for level, text in said if level in _LEVELS]
        return "".join(f"{line}\n" for line in found or [text for _, text in said if late][-1:])

    def _since(self, begun: int) -> str:
        try:
            with open(self.path, "rb") as file:
                size = os.fstat(file.fileno()).st_size
                file.seek(max(begun if begun <= size else 0, size - READ_BYTES_MAX))
                return file.read(READ_BYTES_MAX).decode("utf-8", "replace")
        except OSError:
            return ""


def _entries(text: str) -> Iterator[tuple[str, str, str]]:
    """The resource, level and text of each entry of the log. An entry may have several lines, of which only the first is marked."""
    entry: list[str] = []
    for line in text.splitlines():
        begin = _BEGIN.match(line)
        if begin is None:
            entry[2:] = [f"{part} {line.strip()}" for part in entry[2:]]
            continue
        if entry:
            yield entry[0], entry[1], entry[2]
        entry = [begin["resource"], begin["level"], begin["text"]]
    if entry:
        yield entry[0], entry[1], entry[2]


# What a systemd unit wrote before its start failed. systemd itself says only that the unit has failed.


JOURNAL_LINES_MAX = 5
JOURNAL_PATIENCE_S = (
    1.0  # the cluster waits for it before it tries another node; a journal in memory answers in some milliseconds
)


async def journal_lines(loop: Loop, environment: Mapping[str, str], unit: str, since: int) -> str:
    """The last lines of the unit's own processes since a wall time; "" where the journal has none or does not answer in time."""
    program = shutil.which("journalctl", path=environment.get("PATH"))
    if program is None:
        return ""
    ended: asyncio.Future[Exit] = asyncio.get_running_loop().create_future()
    argv = (
        program,
        "--quiet",
        "--no-pager",
        "--output=cat",
        f"--lines={JOURNAL_LINES_MAX}",
        f"--since=@{since}",
        f"_SYSTEMD_UNIT={unit}",
    )
    try:
        process = RunningProcess(
            loop,
            argv,
            environment,
            directory=Path("/"),
            timeout_s=JOURNAL_PATIENCE_S,
            on_exit=lambda exit: None if ended.done() else ended.set_result(exit),
        )
    except SpawnError:
        return ""
    try:
        exit = await ended
    except asyncio.CancelledError:
        process.kill()
        raise
    return exit.output.decode("utf-8", "replace") if exit.code == 0 else ""
