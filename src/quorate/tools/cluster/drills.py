"""Reads and updates the record of drills (test failovers with `quorate drill`), on this node and on its peers.

Every node keeps the record in a file of its own, whose format is in `model/state/drills`.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Mapping
from pathlib import Path

from quorate.base import atomic_file
from quorate.model.state.drills import (
    BYTES_MAX,
    FILE_NAME,
    DrillRecord,
    StoreDrillRecordRequest,
    encode_record,
    parse_record,
)

from ..failure import CommandFailed
from .peer_requests import ask_peers

_PEER_TIMEOUT_SECONDS = 20.0


def read_drill_record(state_dir: str | Path) -> DrillRecord:
    """Read the record of drills. Raises OSError if it cannot be read.

    A missing or damaged file gives an empty record, because the record is only history.
    """
    try:
        with open(Path(state_dir, FILE_NAME), "rb") as file:
            return parse_record(file.read(BYTES_MAX)) or DrillRecord()
    except FileNotFoundError:
        return DrillRecord()


def update_drill_record(state_dir: str | Path, update: DrillRecord) -> None:
    """Merge `update` into this node's record. A lock serializes concurrent writers. Raises OSError."""
    path = Path(state_dir, FILE_NAME)
    lock_fd = os.open(Path(state_dir), os.O_RDONLY | os.O_CLOEXEC)
    try:
        fcntl.flock(lock_fd, fcntl.LOCK_EX)
        atomic_file.write(path, encode_record(read_drill_record(state_dir).with_updates(update)), 0o644, durable=False)
    finally:
        os.close(lock_fd)


def broadcast_drill_update(environ: Mapping[str, str], update: DrillRecord, nodes: tuple[str, ...]) -> tuple[str, ...]:
    """Send `update` to all `nodes` for their records, and return the nodes that could not store it."""
    try:
        outcome = ask_peers(
            environ, StoreDrillRecordRequest(updates=update), nodes, timeout_seconds=_PEER_TIMEOUT_SECONDS
        )
    except CommandFailed:
        return nodes
    return tuple(name for name in nodes if name not in outcome.answers or outcome.answers[name].problem)
