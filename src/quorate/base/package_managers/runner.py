"""Runs the updater's programs without a terminal and in English, and writes all their output to one log."""

from __future__ import annotations

import copy
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Collection, Sequence
from pathlib import Path

import msgspec

from quorate import _build
from quorate.base.checks.programs import NotChecked, require_trusted
from quorate.base.checks.trusted_paths import command_paths
from quorate.base.timestamps import timestamp
from quorate.model import python

LOG_BYTES_MAX = 8 * 1024 * 1024  # Beyond this size the log is rotated; one old log is kept.
OUTPUT_BYTES_MAX = 16 * 1024 * 1024
ERROR_LINES_MAX = 3
_UNATTENDED_ENV = {
    "LC_ALL": "C.UTF-8",
    "LANGUAGE": "C",
    "DEBIAN_FRONTEND": "noninteractive",
    "APT_LISTCHANGES_FRONTEND": "none",
    "UCF_FORCE_CONFFOLD": "1",
    "NEEDRESTART_SUSPEND": "1",
}
_ERROR_PREFIXES = ("E: ", "Err:", "dpkg: error", "Error", "error:", "Problem")


class TaskFailed(Exception):
    """An update task failed. The message is one sentence, with the remedy if there is one."""


class ProgramKilled(TaskFailed):
    """A program was killed by a signal, so it may have left its work half done."""


class ProgramResult(msgspec.Struct, frozen=True, kw_only=True):
    """The exit code and output of a program."""

    code: int
    output: str

    @property
    def error_summary(self) -> str:
        """Return the lines of the output that most likely describe the error."""
        lines = [line.strip() for line in self.output.splitlines() if line.strip()]
        return "; ".join(
            [line for line in lines if line.startswith(_ERROR_PREFIXES)][:ERROR_LINES_MAX] or lines[-ERROR_LINES_MAX:]
        )


class UpdateProgramRunner:
    """Runs the programs of an update and logs their output.

    `timeout_s` is the time after which a program is killed. `variables` are added to the environment of every program.
    """

    def __init__(self, log: Path, timeout_s: float, variables: dict[str, str] | None = None) -> None:
        self.log = log
        self._timeout_seconds = timeout_s
        self._environment = {**python.without_python_variables(os.environ), **_UNATTENDED_ENV, **(variables or {})}

    def with_variable(self, name: str, value: str) -> UpdateProgramRunner:
        """Return a runner whose programs get one more environment variable."""
        runner = copy.copy(self)
        runner._environment = {**self._environment, name: value}
        return runner

    def run_checked(
        self, failure_text: str, argv: Sequence[str], *, success_codes: Collection[int] = (0,), no_timeout: bool = False
    ) -> ProgramResult:
        """Run a program that must succeed. Raises TaskFailed, with a message that begins with `failure_text`, for any
        other exit code.
        """
        result = self.run(argv, no_timeout=no_timeout)
        if result.code not in success_codes:
            detail = f": {result.error_summary}" if result.error_summary else ""
            failure = ProgramKilled if result.code < 0 else TaskFailed
            raise failure(f"{failure_text} ({Path(argv[0]).name} exited with {result.code}{detail}); see {self.log}")
        return result

    def run(self, argv: Sequence[str], *, no_timeout: bool = False) -> ProgramResult:
        """Run a program and return its result. Raises TaskFailed.

        With `no_timeout` it is never killed, because a killed package manager does more harm than one that hangs. The
        output goes to a file, because a daemon that a package starts would hold a pipe open.
        """
        if argv[0] not in (sys.executable, _build.own_interpreter()):
            _require_trusted(argv)
        try:
            with tempfile.TemporaryFile(dir=self.log.parent) as file:
                process = subprocess.Popen(
                    argv,
                    stdin=subprocess.DEVNULL,
                    stdout=file,
                    stderr=subprocess.STDOUT,
                    env=self._environment,
                    cwd="/",
                    start_new_session=True,
                )
                code = self._wait_or_kill(process, None if no_timeout else self._timeout_seconds)
                file.seek(max(0, file.tell() - OUTPUT_BYTES_MAX))
                output = file.read().decode(errors="replace")
        except OSError as error:
            raise TaskFailed(f"{argv[0]} cannot be run: {error.strerror}") from None
        self._append_to_log(f"{timestamp()} {shlex.join(argv)}\n{output}{timestamp()} exit code {code}\n")
        if code is None:
            raise TaskFailed(f"{Path(argv[0]).name} did not exit within {self._timeout_seconds:g} s; see {self.log}")
        return ProgramResult(code=code, output=output)

    @staticmethod
    def _wait_or_kill(process: subprocess.Popen[bytes], seconds: float | None) -> int | None:
        """Return the exit code of a process, or kill its process group after `seconds` and return None."""
        try:
            return process.wait(seconds)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            return None

    def _append_to_log(self, text: str) -> None:
        """Append text to the log. Raises TaskFailed, because nothing should be installed if there is no space even for
        this.
        """
        try:
            if self.log.exists() and self.log.stat().st_size > LOG_BYTES_MAX:
                self.log.replace(self.log.with_suffix(".old"))
            with open(self.log, "a", errors="replace") as file:
                file.write(text)
        except OSError as error:
            raise TaskFailed(f"{self.log} cannot be written: {error.strerror}") from None


def require_program(argv: Sequence[str]) -> None:
    """Check that root can run the user's command, before the node leaves the cluster. Raises TaskFailed."""
    if shutil.which(argv[0]) is None:
        raise TaskFailed(f"{argv[0]} is missing, or is not executable; copy it to every node")
    _require_trusted(argv)


def _require_trusted(argv: Sequence[str]) -> None:
    """Check that no user other than root can change the program. Raises TaskFailed."""
    try:
        require_trusted(argv[0], command_paths(argv))
    except NotChecked as refusal:
        raise TaskFailed(f"{refusal}; copy it to a place that only root can write") from None
