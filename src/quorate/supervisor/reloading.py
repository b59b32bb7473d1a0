"""How `quorate reload` and the supervisor speak: each writes one small file in the run directory, whole or not at all.

The command says which installation is to take over. The supervisor says what runs, and how far a reload is.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import TypeVar

import msgspec

from quorate import __version__
from quorate.base import atomic_file
from quorate.host import run_reserve
from quorate.host.places import change_mark
from quorate.model.untrusted import decode_json

FORMAT = 1  # of what one supervisor hands to the next (`handover`); one that does not know it cannot take over
_ASKED, _TOLD = "reload", "supervisor"
_T = TypeVar("_T")


class ReloadRequest(msgspec.Struct, frozen=True):
    """A request for a reload. `python`: the interpreter of the installation that is to take over. `takes_sockets`: it goes on with the
    listening sockets."""

    request: str
    python: str
    takes_sockets: bool = False


class SupervisorStatus(msgspec.Struct, frozen=True):
    """What the supervisor says of itself and of its last reload. `engine_at`: when the engine was started in place of another one
    (BOOTTIME), 0 if it was not. The rest is about the last reload: `step` is what is done now, `problems` what was not done, and why.
    `has_begun`: the next supervisor runs; until then nothing has changed."""

    process: int
    version: str = __version__
    format: int = FORMAT
    engine_at: int = 0
    request: str = ""
    step: str = ""
    problems: tuple[str, ...] = ()
    has_begun: bool = False
    is_over: bool = True


class Reloads:
    """The supervisor's end."""

    def __init__(self, run: Path) -> None:
        self._run = run
        self._mark = change_mark(run / _ASKED)  # what a former run was asked
        self.told = SupervisorStatus(os.getpid())

    def begin(self) -> None:
        """Write the supervisor's first report. Raises OSError."""
        run_reserve.write(self._run / _TOLD, msgspec.json.encode(self.told), 0o600)

    def asked(self) -> ReloadRequest | None:
        """What was not asked before."""
        mark = change_mark(self._run / _ASKED)
        if mark == self._mark:
            return None
        self._mark = mark
        return _read(self._run / _ASKED, ReloadRequest)

    def tell(self, told: SupervisorStatus) -> None:
        if told == self.told:
            return
        self.told = told
        try:
            run_reserve.write(self._run / _TOLD, msgspec.json.encode(told), 0o600)
        except OSError:
            return  # the command gives up waiting; the log has the same


def ask(run: Path, asked: ReloadRequest) -> None:
    """Ask the supervisor for a reload. Raises OSError."""
    atomic_file.write(run / _ASKED, msgspec.json.encode(asked), 0o600, durable=False)


def told(run: Path) -> SupervisorStatus | None:
    """Read the supervisor's report. None where a supervisor runs that cannot be reloaded, or none."""
    return _read(run / _TOLD, SupervisorStatus)


def _read(path: Path, kind: type[_T]) -> _T | None:
    try:
        return decode_json(path.read_bytes(), kind)
    except (OSError, msgspec.MsgspecError):
        return None
