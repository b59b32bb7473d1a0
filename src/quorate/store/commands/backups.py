"""Saves the values of the two-node key-value store to a file and restores them, for `quorate store backup` and
`quorate store restore`.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

from quorate.model.store import backup, requests
from quorate.model.store.entries import REQUEST_BYTES_MAX, RestorePart
from quorate.model.words import in_words
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.node_files import write_atomically
from quorate.tools.store.client import StoreConnection, reply_error

PART_BYTES_MAX = REQUEST_BYTES_MAX - 4096  # the size limit for one part of a restore, which must fit in one request
ROW_OVERHEAD_BYTES = 16  # approximate encoding overhead per key
RETRY_INTERVAL_SECONDS, RETRY_TIMEOUT_SECONDS = 0.2, 10.0


def create_backup(connection: StoreConnection, wall_time: float) -> tuple[bytes, int]:
    """Return the contents of a backup file and the number of keys in it. `wall_time` is recorded as the time of the
    backup.
    """
    state = connection.query_state()
    reply = connection.send_request(requests.ReadRequest(b"\0", b"\0"))  # as in etcd, this range means all keys
    if not isinstance(reply, requests.ReadResult):
        raise reply_error(reply)
    values = backup.persistent_values(dict(reply.rows))
    timestamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(wall_time))
    return backup.encode_backup(values, node=state.node, taken_at=timestamp, revision=reply.revision), len(values)


def write_backup_file(file: Path, data: bytes) -> None:
    """Write a backup file that only its owner can read, because Patroni's configuration may contain passwords."""
    try:
        write_atomically(file, data, 0o600)
    except OSError as error:  # `error` names the temporary file, so the message uses `file` instead
        raise CommandFailed(Exit.CANTCREAT, f"{file}: {error.strerror}") from None


def read_backup_file(file: Path) -> dict[bytes, bytes]:
    """Read and decode a backup file. Raises CommandFailed."""
    try:
        with open(file, "rb") as stream:
            data = stream.read(backup.FILE_BYTES_MAX + 1)
    except OSError as error:
        raise CommandFailed(Exit.NOINPUT, f"{file}: {error.strerror}") from None
    try:
        return backup.decode_backup(data)
    except backup.BackupError as error:
        raise CommandFailed(Exit.DATAERR, f"{file}: {in_words(error.localized_message)}") from None


def restore_values(connection: StoreConnection, values: Mapping[bytes, bytes]) -> None:
    """Send the values to the store in parts. The last part applies them all atomically.

    If the reply to a part is lost, the restore must be started again from the beginning.
    """
    restore_id = secrets.randbits(60)
    parts = list(_split_into_parts(values))
    for index, rows in enumerate(parts):
        _send_part(connection, RestorePart(restore_id, rows, index, is_last=index == len(parts) - 1))


def _send_part(connection: StoreConnection, part: RestorePart) -> None:
    """Send one part. Retry for a limited time while the store is unavailable, but only if the part certainly was not
    applied.
    """
    start_time = time.clock_gettime(time.CLOCK_BOOTTIME)
    while True:
        answer = connection.send_request(requests.RestoreRequest(part))
        if isinstance(answer, requests.TransactionDone):
            return
        is_timed_out = time.clock_gettime(time.CLOCK_BOOTTIME) - start_time > RETRY_TIMEOUT_SECONDS
        if not isinstance(answer, requests.UnavailableReply) or answer.may_take_effect or is_timed_out:
            raise reply_error(answer)
        time.sleep(RETRY_INTERVAL_SECONDS)


def _split_into_parts(values: Mapping[bytes, bytes]) -> Iterator[tuple[tuple[bytes, bytes], ...]]:
    """Split the values into parts that each fit in one message. If there are no values, yield one empty part."""
    part: list[tuple[bytes, bytes]] = []
    size = 0
    for key, value in values.items():
        row_size = len(key) + len(value) + ROW_OVERHEAD_BYTES
        if part and size + row_size > PART_BYTES_MAX:
            yield tuple(part)
            part, size = [], 0
        part.append((key, value))
        size += row_size
    yield tuple(part)
