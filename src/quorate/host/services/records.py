"""Stores the main processes of each service (resource) in the run directory, so that the cluster daemon (the *manager*)
still knows them after a restart.

A main process is one that an agent action left running and whose parent is not part of the service.

The keeper (the wrapper process around an agent action) writes a service's record at the end of the action, and the
manager completes it. A record that cannot be written or read is not an error: the service's processes are then found
through its cgroup.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

import msgspec

from quorate.base import atomic_file
from quorate.host import run_reserve
from quorate.model.encoding.decoding import decoded

from .processes import Process

RECORD_FORMAT = 2  # the version of the file format; see docs/dev/stored-formats.md
_NAME_BYTES_MAX = 250  # leaves room for the prefix of an unfinished file


class KeeperRecord(msgspec.Struct, frozen=True):
    """The main processes of a service. The keeper writes `main_processes` or `error`, and the manager adds the rest."""

    main_processes: tuple[Process, ...] = msgspec.field(default=(), name="first")
    error: int = 0  # the errno with which executing the agent failed
    sessions: dict[int, int] = {}  # session IDs of the main processes, by PID
    definition_checksum: int = msgspec.field(
        default=0, name="definition"
    )  # `ServiceDefinition.checksum`; 0 if it is not known
    format: int = 1  # Format 1 has only `main_processes` and `error`. The keeper always writes format 1.
    start_periods: list[tuple[int, int]] | None = None  # None if the keeper or an older release wrote the record


_DECODER = msgspec.json.Decoder(KeeperRecord)


class KeeperRecords:
    """The directory with a record for each service."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def path_of(self, service: str) -> Path | None:
        """Return the path of a service's record, or None if the service's name is not a valid file name."""
        return None if "/" in service or len(os.fsencode(service)) > _NAME_BYTES_MAX else self.directory / service

    def load(self) -> dict[str, KeeperRecord]:
        """Return the records that an earlier manager has left, by service. Remove its unfinished files."""
        records = {}
        for file in self.directory.glob("*"):
            if atomic_file.is_unfinished(file.name):
                with contextlib.suppress(OSError):
                    file.unlink()
            elif (record := self.read(file.name)) is not None:
                records[file.name] = record
        return records

    def read(self, service: str) -> KeeperRecord | None:
        """Return a service's record, or None if it is missing, damaged or of a later format."""
        if (file := self.path_of(service)) is not None:
            with contextlib.suppress(OSError, msgspec.MsgspecError):
                record = decoded(_DECODER, file.read_bytes())
                return record if record.format <= RECORD_FORMAT else None
        return None

    def write(self, service: str, record: KeeperRecord) -> None:
        if (file := self.path_of(service)) is not None:
            with contextlib.suppress(OSError):
                # `run_reserve` keeps spare files, so that writing works even if /run is full. The replaced file becomes
                # a spare.
                run_reserve.write(file, msgspec.json.encode(record), 0o600, recycles=True)

    def remove(self, service: str) -> None:
        if (file := self.path_of(service)) is not None:
            with contextlib.suppress(OSError):
                file.unlink()
