"""The record on this node's disk of when each node was last fenced, and whether that worked (`model/state/fencings`).

Only fencing by a real device is recorded, because the record is meant to show whether the devices work. Manual
confirmations and watchdog self-fencing are ignored.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from quorate.base import atomic_file
from quorate.core.fencing.watchdog_fencing import WATCHDOG_DEVICE
from quorate.core.replication.apply import SELF_FENCING_DEVICE
from quorate.core.replication.refuted import STILL_RUNNING_REASON
from quorate.model.state.fencings import (
    FILE_NAME,
    MANUAL_DEVICE,
    NEW_BOOT_DEVICE,
    FencingAttempts,
    encode_record,
    parse_record,
    with_outcome,
)
from quorate.model.values import parse_digits

# the "device" names for a manual confirmation, the watchdog and an expired self-fencing wait
_PSEUDO_DEVICES = frozenset({MANUAL_DEVICE, WATCHDOG_DEVICE, SELF_FENCING_DEVICE, NEW_BOOT_DEVICE})
RECORDED_CODES = frozenset({"fenced", "fencing-failed", "fencing-refuted"})


class FencingRecordFile:
    """The file with the latest fencing outcome for each node."""

    def __init__(self, state_dir: Path) -> None:
        self._file = state_dir / FILE_NAME

    def on_report(self, code: str, fields: Mapping[str, str], wall_seconds: int) -> None:
        """Record the outcome of a fencing. Other reports are ignored. Raises OSError if the file cannot be
        written.
        """
        if code == "fencing-refuted":
            reason = f"{fields.get('device', '')}: {STILL_RUNNING_REASON}"
            # "fencing-refuted" means that the node kept running although the device had reported success
            self._write(
                encode_record(
                    with_outcome(
                        self._read(),
                        fields.get("target", ""),
                        FencingAttempts(failed_at=wall_seconds, failure_reason=reason),
                    )
                )
            )
            return
        if code not in ("fenced", "fencing-failed") or fields.get("action") not in ("off", "reboot"):
            return
        if fields.get("by_hand") == "true" or fields.get("device") in _PSEUDO_DEVICES:
            return
        duration_text = fields.get("took_s", "")
        if code == "fenced":
            outcome = FencingAttempts(
                succeeded_at=wall_seconds,
                device=fields.get("device", ""),
                took_s=parse_digits(duration_text) if duration_text.isdecimal() else 0,
            )
        else:
            outcome = FencingAttempts(failed_at=wall_seconds, failure_reason=fields.get("reason", ""))
        self._write(encode_record(with_outcome(self._read(), fields.get("target", ""), outcome)))

    def _read(self) -> dict[str, FencingAttempts]:
        try:
            return parse_record(self._file.read_bytes()) or {}
        except FileNotFoundError:
            return {}

    def _write(self, data: bytes) -> None:
        atomic_file.write(self._file, data, 0o644, durable=True)  # A power cut often follows a fencing.
