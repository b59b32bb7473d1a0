"""The record on this node's disk of when each node was last fenced, and whether that worked (`model/state/fencings`).

Only fencing by a device counts. A manual confirmation or an expired wait does not show that a device works.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from quorate.base import atomic_file
from quorate.core.fencing.watchdog_fencing import WATCHDOG
from quorate.core.replication.apply import LAPSE
from quorate.core.replication.refuted import RAN_ON
from quorate.model.state.fencings import MANUAL, NAME, FencingAttempts, parse, render, with_outcome

# the "device" names for a manual confirmation, the watchdog and an expired self-fencing wait
_NO_DEVICES = frozenset({MANUAL, WATCHDOG, LAPSE})


class FencingRecord:
    """The file with the latest fencing outcome for each node."""

    def __init__(self, state: Path) -> None:
        self._file = state / NAME

    def on_report(self, code: str, fields: Mapping[str, str], wall: int) -> None:
        """Record the outcome of a fencing. This is called with every log report. Raises OSError if the file cannot be
        written.
        """
        if code == "fencing-refuted":
            reason = f"{fields.get('device', '')}: {RAN_ON}"
            self._write(
                render(
                    with_outcome(self._read(), fields.get("target", ""), FencingAttempts(failed_at=wall, reason=reason))
                )
            )
            return
        if code not in ("fenced", "fencing-failed") or fields.get("action") not in ("off", "reboot"):
            return
        if fields.get("by_hand") == "true" or fields.get("device") in _NO_DEVICES:
            return
        took = fields.get("took_s", "")
        if code == "fenced":
            outcome = FencingAttempts(
                worked_at=wall, device=fields.get("device", ""), took_s=int(took) if took.isdecimal() else 0
            )
        else:
            outcome = FencingAttempts(failed_at=wall, reason=fields.get("reason", ""))
        self._write(render(with_outcome(self._read(), fields.get("target", ""), outcome)))

    def _read(self) -> dict[str, FencingAttempts]:
        try:
            return parse(self._file.read_bytes()) or {}
        except FileNotFoundError:
            return {}

    def _write(self, data: bytes) -> None:
        atomic_file.write(self._file, data, 0o644, durable=False)  # no decision depends on this file
