"""What the lock service needs of a disk: read everything once, then write changes durably, one batch after the other; and the mark by
which a store that was put back from a backup is known."""

from __future__ import annotations

import os
import uuid
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

import msgspec

from quorate.core.locks import Lock
from quorate.host import clock


class StoreError(Exception):
    """A batch was not written, or may not have been; one sentence. `is_final`: the service must end, since what is on the disk
    is no longer known (a failed fsync), or belongs to another. `is_taken`: another service has started on it, and goes on."""

    def __init__(self, text: str, *, is_final: bool, is_taken: bool = False) -> None:
        super().__init__(text)
        self.is_final = is_final
        self.is_taken = is_taken


class Contents(msgspec.Struct, frozen=True, kw_only=True):
    """What a store holds. `locks` and `plain_locks` without instants. `is_new`: made in the place of one that is gone, or perhaps an old
    one that was put back, and no service has settled on it yet: it may lack leases that are out."""

    locks: tuple[Lock, ...]
    plain_locks: tuple[Lock, ...]
    last_token: int
    is_new: bool


class Batch(msgspec.Struct, frozen=True, kw_only=True):
    """Locks as they are now; one without an owner is to be forgotten."""

    locks: Sequence[Lock]
    plain_locks: Sequence[Lock]
    last_token: int
    is_settled: bool  # what may have been out before the start has run out


class Store(Protocol):
    """Where locks are kept. Called from one thread at a time, never the event loop's."""

    def load(self) -> Contents: ...

    def write(self, batch: Batch) -> None:
        """Write a batch. Returns when all of it is durable. Raises `StoreError`."""

    def tend(self) -> tuple[str, ...]:
        """Look after the store, and return what threatens it, one sentence each. Called every few minutes."""

    def close(self) -> None: ...


class RunMark:
    """Which run of the service has written the store last, and how far it has come: in a directory that is in no backup and that
    a boot empties. A store of another run, or behind that, is an old one and does not know what was granted since. It is written
    before anybody hears of what is in the store."""

    def __init__(self, directory: Path | None) -> None:
        """Prepare the mark of a new run. `directory` None: there is no such directory; every store counts as an old one."""
        self.run = str(uuid.uuid4())
        self._path = directory / "store-mark" if directory else None

    def fits(self, run: str, count: int) -> bool:
        """Whether a store that names this run, and has come so far, is as it was left. Before the first run it names the boot."""
        if self._path is None:
            return False
        try:
            known, least = self._path.read_text().split()
            return run == known and count >= int(least)
        except FileNotFoundError:
            return run == clock.boot_id()
        except (OSError, ValueError):
            return False

    def write(self, count: int) -> None:
        """Write the mark. Raises `StoreError`."""
        if self._path is None:
            return
        try:
            descriptor = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
            try:
                os.write(descriptor, f"{self.run} {count:020}\n".encode())  # as long as the former, so never half of it
            finally:
                os.close(descriptor)
        except OSError as error:
            raise StoreError(f"{self._path}: cannot be written: {error.strerror}", is_final=True) from None


def run_directory() -> Path | None:
    """What systemd has given this service; None when something else runs it."""
    given = os.environ.get("RUNTIME_DIRECTORY", "")
    return Path(given) if given else None
