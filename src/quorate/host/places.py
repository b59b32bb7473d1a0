"""Where a node's sockets and files are, from its settings and the environment; the directories are made here.

`QUORATE_CONFIG` names the settings' file, `QUORATE_RUN` another run directory.
"""

from __future__ import annotations

import os
from pathlib import Path

import msgspec

from quorate.base import directories
from quorate.base.locations import config_path as config_path
from quorate.host import run_reserve
from quorate.model.settings import FILE_BYTES_MAX, Settings

_SOCKET_PATH_MAX = 107  # sun_path
_IN_STATE = frozenset(("cib", "history", "pengine", "recording", "secrets", "shadow"))
UMASK = (
    0o022  # of the daemons, whatever they were started with: what is private says so itself, and sockets must be found
)


class PlaceError(Exception):
    """A directory cannot be used; one sentence with the remedy."""


class Places(msgspec.Struct, frozen=True, kw_only=True):
    run: Path
    state: Path

    @property
    def engine_socket(self) -> Path:
        return self.run / "engine.sock"

    @property
    def manager_socket(self) -> Path:
        return self.run / "manager.sock"

    @property
    def worker_socket(self) -> Path:
        return self.run / "scheduler.sock"

    @property
    def stamp(self) -> Path:
        return self.run / "manager.stamp"

    @property
    def renewals(self) -> Path:
        return self.run / "engine.renewals"

    @property
    def feeder_terms(self) -> Path:
        return self.run / "feeder.terms"

    @property
    def feeder_state(self) -> Path:
        return self.run / "feeder.state"

    @property
    def courier_socket(self) -> Path:
        return self.run / "courier.sock"

    @property
    def console(self) -> Path:
        """What the console may read: the directory belongs to root and the console's group."""
        return self.run / "console"

    @property
    def console_socket(self) -> Path:
        """The courier's, for the console."""
        return self.console / "m.sock"

    @property
    def door_socket(self) -> Path:
        """The courier's, for `quorate console open`."""
        return self.run / "door.sock"

    @property
    def secrets(self) -> Path:
        return self.state / "secrets"

    @property
    def counter(self) -> Path:
        return self.state / "engine-counter"


def places(settings: Settings) -> Places:
    return Places(run=Path(os.environ.get("QUORATE_RUN") or settings.run_dir), state=Path(settings.state_dir))


def load_settings(path: Path) -> Settings:
    """Read quorate.toml. Raises model.settings.SettingsError for what stands in the file, PlaceError when there is none to read."""
    try:
        with open(path, "rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except FileNotFoundError:
        raise PlaceError(f"{path}: there is no such file; make a first one with `quorate init`") from None
    except OSError as error:
        raise PlaceError(f"{path}: cannot be read: {error.strerror}") from None
    return Settings.parse_bytes(data, str(path))


def change_mark(path: Path) -> tuple[int, int]:
    """A value that changes when a file is written or replaced; zeros without a file."""
    try:
        facts = path.stat()
    except OSError:
        return (0, 0)
    return (facts.st_ino, facts.st_mtime_ns)


def make_places(where: Places) -> None:
    """The run directory is open to look up sockets in (they check who asks), the state directory is private. One that somebody else has
    made is mended, unless others may use it, too."""
    for directory, mode, key in ((where.run, 0o755, "run_dir"), (where.state, 0o750, "state_dir")):
        try:
            if directory == where.run or _is_ours(directory):
                directories.own(directory, mode)
        except OSError as error:
            raise PlaceError(f"{directory}: cannot be made: {error.strerror}; choose another {key}") from None
        if not os.access(directory, os.W_OK | os.X_OK):
            raise PlaceError(f"{directory}: cannot be written; run as root or choose another {key}")
    longest = len(os.fsencode(where.worker_socket))
    if longest > _SOCKET_PATH_MAX:
        excess = longest - _SOCKET_PATH_MAX
        raise PlaceError(f"{where.run}: the path is too long for sockets by {excess} bytes; shorten run_dir")


def _is_ours(state: Path) -> bool:
    """Whether nobody else has a folder there: `state_dir = "/data"` may name a disk on which others have theirs. Raises OSError."""
    return (
        "quorate" in state.name
        or not state.exists()
        or all(each.name in _IN_STATE for each in state.iterdir() if each.is_dir())
    )


# What a process that is started again must know of its former run: a file in the run directory, which does not survive the boot.


def save_facts(path: Path, data: bytes) -> None:
    """Write the file of facts, whole or not at all. Raises OSError."""
    run_reserve.write(path, data, 0o600, recycles=True)  # agents' parameters are in it


def load_facts(path: Path) -> bytes:
    """Read the file of facts. It gives b"" when there is none."""
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return b""
