"""Keeps on this node's disk when each node was last fenced and whether it worked (`model/state/fencings`).

Only what a device has done counts: neither a person's word nor the end of a wait says that a device works.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from quorate import atomic_file
from quorate.core.fencing.virtual import WATCHDOG
from quorate.core.replication.apply import LAPSE
from quorate.core.replication.refuted import RAN_ON
from quorate.model.state.fencings import MANUAL, NAME, Tried, merged, parse, render

_NO_DEVICES = frozenset({MANUAL, WATCHDOG, LAPSE})


class FencingRecord:
    def __init__(self, state: Path) -> None:
        self._file = state / NAME

    def heard(self, code: str, fields: Mapping[str, str], wall: int) -> None:
        """Note the result of a fencing. Called with every report. Raises OSError when it cannot be kept."""
        if code == "fencing-refuted":
            reason = f"{fields.get('device', '')}: {RAN_ON}"
            self._write(render(merged(self._read(), fields.get("target", ""), Tried(failed_at=wall, reason=reason))))
            return
        if code not in ("fenced", "fencing-failed") or fields.get("action") not in ("off", "reboot"):
            return
        if fields.get("by_hand") == "true" or fields.get("device") in _NO_DEVICES:
            return
        took = fields.get("took_s", "")
        if code == "fenced":
            later = Tried(worked_at=wall, device=fields.get("device", ""), took_s=int(took) if took.isdecimal() else 0)
        else:
            later = Tried(failed_at=wall, reason=fields.get("reason", ""))
        self._write(render(merged(self._read(), fields.get("target", ""), later)))

    def _read(self) -> dict[str, Tried]:
        try:
            return parse(self._file.read_bytes()) or {}
        except FileNotFoundError:
            return {}

    def _write(self, data: bytes) -> None:
        atomic_file.write(self._file, data, 0o644, durable=False)  # nothing is decided by it
