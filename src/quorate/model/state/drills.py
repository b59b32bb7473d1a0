"""What a node keeps of drills: the last check of each service ("could it start there?"), and the takeovers that were really tried.

A small file beside the state, which every node writes. Nothing is decided by it: the doctor, the history and the proof read it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

import msgspec

from quorate.model.decoding import decoded
from quorate.model.sentences import Sentence

NAME = "drills"
DRILLS_MAX = 200
CHECKS_MAX = 500
BYTES_MAX = 4 * 1024 * 1024


class Lack(msgspec.Struct, frozen=True, kw_only=True):
    """What would hinder `services` on `node`. `error`: they would not start, or would not work; `warning`: they may."""

    node: str
    services: tuple[str, ...]
    severity: Literal["error", "warning"]
    said: Sentence


class ServiceCheck(msgspec.Struct, frozen=True, kw_only=True):
    """The last check of a service. `service`: a primitive, looked at on `nodes` at `at` (wall seconds)."""

    service: str
    at: int
    nodes: tuple[str, ...]
    lacks: tuple[Lack, ...] = ()


class DrillStep(msgspec.Struct, frozen=True, kw_only=True):
    """One move of a drill. `what`: "take-over" or "return". Milliseconds without an answer, as predicted and as a client has measured them;
    -1: unknown."""

    what: Literal["take-over", "return"]
    origin: str
    target: str
    predicted_ms: int = -1
    measured_ms: int = -1
    took_ms: int = -1  # until the cluster says that the service runs


class Drill(msgspec.Struct, frozen=True, kw_only=True):
    """A drill that was run. `outcome`: "done", or why it ended early. `version`: of the configuration, "admin_epoch.epoch.num_updates"."""

    id: str
    service: str
    at: int
    by: str
    is_hard: bool
    version: str
    steps: tuple[DrillStep, ...] = ()
    outcome: str = ""
    client: str = ""  # what was asked for an answer

    @property
    def is_done(self) -> bool:
        return self.outcome == "done"


class DrillRecord(msgspec.Struct, frozen=True, kw_only=True):
    checks: tuple[ServiceCheck, ...] = ()
    drills: tuple[Drill, ...] = ()

    def with_news(self, news: DrillRecord) -> DrillRecord:
        """Add news. It replaces the check of the same service and the drill with the same id, whatever times they carry."""
        checked = {check.service for check in news.checks}
        checks = {
            check.service: check
            for check in (*(check for check in self.checks if check.service not in checked), *news.checks)
        }
        drills = {drill.id: drill for drill in (*self.drills, *news.drills)}
        return DrillRecord(
            checks=_newest(checks.values(), CHECKS_MAX),  # type: ignore[arg-type]
            drills=_newest(drills.values(), DRILLS_MAX),  # type: ignore[arg-type]
        )


class KeepDrills(msgspec.Struct, frozen=True, kw_only=True, tag="keep-drills"):
    """A request to the couriers: each node adds the news to its file. Answer: True."""

    news: DrillRecord


_decoder = msgspec.json.Decoder(DrillRecord)


def _newest(found: Iterable[ServiceCheck | Drill], most: int) -> tuple[ServiceCheck | Drill, ...]:
    return tuple(found)[-most:]


def render(record: DrillRecord) -> bytes:
    """The bytes of the file, without the oldest checks where the file would be too long to be read."""
    while len(data := msgspec.json.format(msgspec.json.encode(record)) + b"\n") > BYTES_MAX and record.checks:
        record = msgspec.structs.replace(record, checks=record.checks[len(record.checks) // 10 + 1 :])
    return data


def parse(data: bytes) -> DrillRecord | None:
    """The record in a file's bytes; None for what is no such file."""
    try:
        return decoded(_decoder, data)
    except msgspec.MsgspecError:
        return None
