"""A node's record of drills (test failovers), and of the last readiness check of each service.

A readiness check only asks whether other nodes could start the service. A drill really moves the service to another
node and back. Every node keeps the record in a small file in its state directory. No cluster decision depends on it:
only `quorate doctor`, the history and `quorate prove` read it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

import msgspec

from quorate.model.encoding.decoding import decoded
from quorate.model.sentences import Sentence

FILE_NAME = "drills"
DRILLS_MAX = 200
CHECKS_MAX = 500
BYTES_MAX = 4 * 1024 * 1024


class ReadinessProblem(msgspec.Struct, frozen=True, kw_only=True):
    """A problem that would affect `services` on `node`."""

    node: str
    services: tuple[str, ...]
    severity: Literal["error", "warning"]  # "error": they would not start or not work; "warning": they might
    localized_message: Sentence = msgspec.field(name="said")  # the localized description


class ServiceReadinessCheck(msgspec.Struct, frozen=True, kw_only=True):
    """The last readiness check of the primitive `service`.

    It ran on `nodes` at the time `checked_at` (wall-clock seconds).
    """

    service: str
    checked_at: int = msgspec.field(name="at")
    nodes: tuple[str, ...]
    problems: tuple[ReadinessProblem, ...] = msgspec.field(default=(), name="lacks")


class DrillStep(msgspec.Struct, frozen=True, kw_only=True):
    """One move of a drill: the failover, or the return. Durations of -1 are unknown."""

    kind: Literal["take-over", "return"] = msgspec.field(name="what")
    origin: str
    target: str
    predicted_ms: int = -1  # the predicted outage
    measured_ms: int = -1  # the outage that a client measured
    took_ms: int = -1  # until the cluster reported the service as running


class Drill(msgspec.Struct, frozen=True, kw_only=True):
    """A drill that was run."""

    id: str
    service: str
    at: int
    user: str = msgspec.field(name="by")  # The user who ran it.
    cuts_power: bool = msgspec.field(name="is_hard")  # the drill cut the power of the active node
    cib_version: str = msgspec.field(name="version")  # "admin_epoch.epoch.num_updates"
    steps: tuple[DrillStep, ...] = ()
    outcome: str = ""  # "done", or why it ended early
    probe_target: str = msgspec.field(default="", name="client")  # what the client probed to measure the outage

    @property
    def is_done(self) -> bool:
        return self.outcome == "done"


class DrillRecord(msgspec.Struct, frozen=True, kw_only=True):
    checks: tuple[ServiceReadinessCheck, ...] = ()
    drills: tuple[Drill, ...] = ()

    def with_updates(self, updates: DrillRecord) -> DrillRecord:
        """Return the record with `updates` merged in.

        A new check replaces the old one of the same service, and a new drill the old one with the same id, regardless
        of timestamps.
        """
        updated_services = {check.service for check in updates.checks}
        checks = {
            check.service: check
            for check in (*(check for check in self.checks if check.service not in updated_services), *updates.checks)
        }
        drills = {drill.id: drill for drill in (*self.drills, *updates.drills)}
        return DrillRecord(
            checks=_newest(checks.values(), CHECKS_MAX),  # type: ignore[arg-type]
            drills=_newest(drills.values(), DRILLS_MAX),  # type: ignore[arg-type]
        )


class StoreDrillRecordRequest(msgspec.Struct, frozen=True, kw_only=True, tag="keep-drills"):
    """A request to other nodes to merge `updates` into its file. The reply is True."""

    updates: DrillRecord = msgspec.field(name="news")


_decoder = msgspec.json.Decoder(DrillRecord)


def _newest(entries: Iterable[ServiceReadinessCheck | Drill], limit: int) -> tuple[ServiceReadinessCheck | Drill, ...]:
    return tuple(entries)[-limit:]


def encode_record(record: DrillRecord) -> bytes:
    """Return the contents of the file. The oldest checks are dropped if it would be too large to read back."""
    while len(data := msgspec.json.format(msgspec.json.encode(record)) + b"\n") > BYTES_MAX and record.checks:
        record = msgspec.structs.replace(record, checks=record.checks[len(record.checks) // 10 + 1 :])
    return data


def parse_record(data: bytes) -> DrillRecord | None:
    """Return the record in the contents of the file, or None if they are invalid."""
    try:
        return decoded(_decoder, data)
    except msgspec.MsgspecError:
        return None
