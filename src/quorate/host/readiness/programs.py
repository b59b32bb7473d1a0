"""Runs a program of the system to learn something: no shell, no input, a time limit, a bounded answer."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Mapping, Sequence

import msgspec

SECONDS = 20.0
BYTES_MAX = 8 * 1024 * 1024
PATH = "/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin:/usr/local/bin"


class ProgramResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a program. `code` None: it did not end in time. -1: it could not be run."""

    code: int | None
    out: str = ""
    errors: str = ""


def run(
    argv: Sequence[str], *, environ: Mapping[str, str] | None = None, stdin: bytes = b"", seconds: float = SECONDS
) -> ProgramResult:
    own = {"PATH": os.environ.get("PATH", PATH), "LC_ALL": "C"}
    try:
        child = subprocess.Popen(
            list(argv), stdin=subprocess.PIPE if stdin else subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            env=dict(environ) if environ is not None else own, start_new_session=True,
        )  # fmt: skip
    except OSError as error:
        return ProgramResult(code=-1, errors=str(error.strerror))
    code: int | None
    try:
        out, errors = child.communicate(stdin or None, timeout=seconds)
        code = child.returncode
    except subprocess.TimeoutExpired:
        os.killpg(child.pid, signal.SIGKILL)
        out, errors = child.communicate()
        code = None
    return ProgramResult(
        code=code, out=out[:BYTES_MAX].decode(errors="replace"), errors=errors[:BYTES_MAX].decode(errors="replace")
    )


def output(argv: Sequence[str]) -> str:
    """What it says, whatever its exit code; "" where it cannot be run."""
    return run(argv).out
