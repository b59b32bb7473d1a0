"""The record of when each node was last fenced and whether it worked, kept in a small file in the state directory.

The fencing history is lost when the last node of the cluster stops. It is still useful to know that a device worked
half a year ago, because an untested device is a common cause of surprises. Every node records the fencings that it
learns of.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.encoding.decoding import decoded

FILE_NAME = "fencing-tried"
NODES_MAX = 256
WATCHDOG_DEVICE = "watchdog"  # The device name that Pacemaker's fencing topology uses.
STILL_RUNNING_REASON = "the device said that the node is off, and the node ran on"
MANUAL_DEVICE = "manual"  # the device name for a fencing that an operator confirmed
# The device name that is recorded when a node obeyed an order to reset, and is back already. Under the name of a wait,
# the result would make nodes of every release record that the promise of the new boot has expired.
NEW_BOOT_DEVICE = "self-reset"


class FencingAttempts(msgspec.Struct, frozen=True, kw_only=True):
    """The last successful and the last failed fencing of a node. Times are wall-clock seconds, and 0 means never."""

    succeeded_at: int = msgspec.field(default=0, name="worked_at")
    device: str = ""  # the device of the last success
    took_s: int = 0  # the duration of the last success
    failed_at: int = 0
    failure_reason: str = msgspec.field(default="", name="reason")


_decoder = msgspec.json.Decoder(dict[str, FencingAttempts])


def encode_record(record: Mapping[str, FencingAttempts]) -> bytes:
    """Return the contents of the file. If there are too many nodes, those with the most recent attempts are kept."""
    newest = sorted(record.items(), key=lambda item: max(item[1].succeeded_at, item[1].failed_at))[-NODES_MAX:]
    return msgspec.json.format(msgspec.json.encode(dict(sorted(newest)))) + b"\n"


def parse_record(data: bytes) -> dict[str, FencingAttempts] | None:
    """Return the record in the contents of the file, or None if they are invalid."""
    try:
        return decoded(_decoder, data)
    except msgspec.MsgspecError:
        return None


def merge_attempts(
    record: Mapping[str, FencingAttempts], target: str, attempts: FencingAttempts
) -> dict[str, FencingAttempts]:
    """Return the record with `attempts` merged in for `target`. The more recent success and the more recent failure
    win.
    """
    previous = record.get(target, FencingAttempts())
    last_success, last_failure = (
        max(previous, attempts, key=lambda t: t.succeeded_at),
        max(previous, attempts, key=lambda t: t.failed_at),
    )
    merged_attempts = FencingAttempts(
        succeeded_at=last_success.succeeded_at,
        device=last_success.device,
        took_s=last_success.took_s,
        failed_at=last_failure.failed_at,
        failure_reason=last_failure.failure_reason,
    )
    return {**record, target: merged_attempts}


def with_outcome(
    record: Mapping[str, FencingAttempts], target: str, outcome: FencingAttempts
) -> dict[str, FencingAttempts]:
    """Return the record with a fencing that has just finished.

    That fencing always counts as the latest. If the clock was set back, recorded times may lie in the future; they are
    moved to one second before it.
    """
    previous, now = record.get(target, FencingAttempts()), max(outcome.succeeded_at, outcome.failed_at)
    succeeded_at, failed_at = (at if at <= now else now - 1 for at in (previous.succeeded_at, previous.failed_at))
    return merge_attempts(
        {**record, target: msgspec.structs.replace(previous, succeeded_at=succeeded_at, failed_at=failed_at)},
        target,
        outcome,
    )
