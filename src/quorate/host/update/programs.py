"""The programs that an updater runs: without a terminal, in English, and with all that they print in one log."""

from __future__ import annotations

import os
import shlex
import signal
import subprocess
import tempfile
from collections.abc import Collection, Sequence
from pathlib import Path

import msgspec

from quorate.host.log import timestamp
from quorate.model import python

LOG_BYTES_MAX = 8 * 1024 * 1024  # then it becomes the one old log
OUTPUT_BYTES_MAX = 16 * 1024 * 1024
LINES_TOLD = 3
_NOBODY_THERE = {
    "LC_ALL": "C.UTF-8", "LANGUAGE": "C", "DEBIAN_FRONTEND": "noninteractive", "APT_LISTCHANGES_FRONTEND": "none",
    "UCF_FORCE_CONFFOLD": "1", "NEEDRESTART_SUSPEND": "1",
}  # fmt: skip
_COMPLAINTS = ("E: ", "Err:", "dpkg: error", "Error", "error:", "Problem")


class Trouble(Exception):
    """A task cannot be done; one sentence, with the remedy where there is one."""


class Ended(msgspec.Struct, frozen=True, kw_only=True):
    code: int
    output: str

    @property
    def complaint(self) -> str:
        """The lines that say most likely what is wrong."""
        lines = [line.strip() for line in self.output.splitlines() if line.strip()]
        return "; ".join([line for line in lines if line.startswith(_COMPLAINTS)][:LINES_TOLD] or lines[-LINES_TOLD:])


class Programs:
    """Runs the programs of an update, and logs their output. `seconds`: after which a program is ended. `variables`: for all of them."""

    def __init__(self, log: Path, seconds: float, variables: dict[str, str] | None = None) -> None:
        self.log = log
        self._seconds = seconds
        self._environment = {**python.without_variables(os.environ), **_NOBODY_THERE, **(variables or {})}

    def must(self, what: str, words: Sequence[str], *, good: Collection[int] = (0,), is_endless: bool = False) -> Ended:
        """Run a program that must succeed. Raises Trouble that begins with `what` when it ends with another code."""
        ended = self.run(words, is_endless=is_endless)
        if ended.code not in good:
            said = f": {ended.complaint}" if ended.complaint else ""
            raise Trouble(f"{what} ({Path(words[0]).name} ends with {ended.code}{said}); see {self.log}")
        return ended

    def run(self, words: Sequence[str], *, is_endless: bool = False) -> Ended:
        """Run a program. `is_endless`: it is never ended, because a package manager that is killed leaves more harm than one that hangs.
        Output goes to a file, for a daemon that a package starts would hold a pipe open. Raises Trouble."""
        try:
            with tempfile.TemporaryFile(dir=self.log.parent) as file:
                process = subprocess.Popen(
                    words, stdin=subprocess.DEVNULL, stdout=file, stderr=subprocess.STDOUT, env=self._environment, cwd="/",
                    start_new_session=True,
                )  # fmt: skip
                code = self._awaited(process, None if is_endless else self._seconds)
                file.seek(max(0, file.tell() - OUTPUT_BYTES_MAX))
                output = file.read().decode(errors="replace")
        except OSError as error:
            raise Trouble(f"{words[0]} cannot be run: {error.strerror}") from None
        self._keep(f"{timestamp()} {shlex.join(words)}\n{output}{timestamp()} exit code {code}\n")
        if code is None:
            raise Trouble(f"{Path(words[0]).name} has not ended within {self._seconds:g} s; see {self.log}")
        return Ended(code=code, output=output)

    @staticmethod
    def _awaited(process: subprocess.Popen[bytes], seconds: float | None) -> int | None:
        try:
            return process.wait(seconds)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            return None

    def _keep(self, text: str) -> None:
        """Append to the log. Raises Trouble: without room for this, nothing should be installed either."""
        try:
            if self.log.exists() and self.log.stat().st_size > LOG_BYTES_MAX:
                self.log.replace(self.log.with_suffix(".old"))
            with open(self.log, "a", errors="replace") as file:
                file.write(text)
        except OSError as error:
            raise Trouble(f"{self.log} cannot be written: {error.strerror}") from None
