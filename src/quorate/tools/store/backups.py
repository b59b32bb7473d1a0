"""The values of the store in a file, and back."""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

from quorate.model.store import backup, requests
from quorate.model.store.entries import REQUEST_BYTES_MAX, Refill
from quorate.model.words import in_words

from ..failure import CommandFailed, Exit
from ..node_files import write_whole
from .client import StoreConnection, failure

PART_BYTES = REQUEST_BYTES_MAX - 4096
ROW_BYTES = 16  # what a value takes beside itself, about
AGAIN_SECONDS, PATIENCE_SECONDS = 0.2, 10.0


def taken(connection: StoreConnection, at: float) -> tuple[bytes, int]:
    """The file, and how many keys are in it. `at`: the time of day."""
    looks = connection.looks()
    found = connection.ask(requests.Read(b"\0", b"\0"))
    if not isinstance(found, requests.Found):
        raise failure(found)
    values = backup.values_of(dict(found.rows))
    when = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(at))
    return backup.encode(values, node=looks.node, taken=when, revision=found.revision), len(values)


def write(file: Path, data: bytes) -> None:
    """Write a backup. Only its owner may read it: Patroni's configuration may hold passwords."""
    try:
        write_whole(file, data, 0o600)
    except OSError as error:  # it names a file that is written beside this one
        raise CommandFailed(Exit.CANTCREAT, f"{file}: {error.strerror}") from None


def read(file: Path) -> dict[bytes, bytes]:
    try:
        with open(file, "rb") as opened:
            data = opened.read(backup.FILE_BYTES_MAX + 1)
    except OSError as error:
        raise CommandFailed(Exit.NOINPUT, f"{file}: {error.strerror}") from None
    try:
        return backup.decode(data)
    except backup.BackupError as error:
        raise CommandFailed(Exit.DATAERR, f"{file}: {in_words(error.said)}") from None


def restore(connection: StoreConnection, values: Mapping[bytes, bytes]) -> None:
    """The last part changes everything at one stroke. If the answer to a part is lost, the restore must begin anew."""
    number = secrets.randbits(60)
    parts = list(_parts(values))
    for place, rows in enumerate(parts):
        _send(connection, Refill(number, rows, place, is_last=place == len(parts) - 1))


def _send(connection: StoreConnection, part: Refill) -> None:
    began = time.clock_gettime(time.CLOCK_BOOTTIME)
    while True:
        answer = connection.ask(requests.Restore(part))
        if isinstance(answer, requests.TransactionDone):
            return
        is_late = time.clock_gettime(time.CLOCK_BOOTTIME) - began > PATIENCE_SECONDS
        if not isinstance(answer, requests.Unavailable) or answer.may_count or is_late:
            raise failure(answer)
        time.sleep(AGAIN_SECONDS)


def _parts(values: Mapping[bytes, bytes]) -> Iterator[tuple[tuple[bytes, bytes], ...]]:
    """Each small enough for one message; one part without anything where there is nothing."""
    part: list[tuple[bytes, bytes]] = []
    size = 0
    for key, value in values.items():
        more = len(key) + len(value) + ROW_BYTES
        if part and size + more > PART_BYTES:
            yield tuple(part)
            part, size = [], 0
        part.append((key, value))
        size += more
    yield tuple(part)
