"""The record of when each node was last fenced and whether it worked, kept in a small file in the state directory.

The fencing history is lost when the last node of the cluster stops. It is still useful to know that a device worked
half a year ago, because an untested device is a common cause of surprises. Every node records the fencings that it
learns of.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.decoding import decoded

NAME = "fencing-tried"
NODES_MAX = 256
MANUAL = "manual"  # the device name for a fencing that an operator confirmed
# the device name for a self-fencing wait: the node is known to have stopped, but not to be off
LAPSE = "(lapse)"


class FencingAttempts(msgspec.Struct, frozen=True, kw_only=True):
    """The last successful and the last failed fencing of a node. Times are wall-clock seconds, and 0 means never."""

    worked_at: int = 0
    device: str = ""  # the device of the last success
    took_s: int = 0  # the duration of the last success
    failed_at: int = 0
    reason: str = ""  # the reason for the last failure


_decoder = msgspec.json.Decoder(dict[str, FencingAttempts])


def render(record: Mapping[str, FencingAttempts]) -> bytes:
    """Return the contents of the file. If there are too many nodes, those with the most recent attempts are kept."""
    newest = sorted(record.items(), key=lambda item: max(item[1].worked_at, item[1].failed_at))[-NODES_MAX:]
    return msgspec.json.format(msgspec.json.encode(dict(sorted(newest)))) + b"\n"


def parse(data: bytes) -> dict[str, FencingAttempts] | None:
    """Return the record in the contents of the file, or None if they are invalid."""
    try:
        return decoded(_decoder, data)
    except msgspec.MsgspecError:
        return None


def merge_attempts(
    record: Mapping[str, FencingAttempts], target: str, later: FencingAttempts
) -> dict[str, FencingAttempts]:
    """Return the record with `attempts` merged in for `target`. The more recent success and the more recent failure
    win.
    """
    before = record.get(target, FencingAttempts())
    last_success, last_failure = (
        max(before, later, key=lambda t: t.worked_at),
        max(before, later, key=lambda t: t.failed_at),
    )
    joined = FencingAttempts(
        worked_at=last_success.worked_at,
        device=last_success.device,
        took_s=last_success.took_s,
        failed_at=last_failure.failed_at,
        reason=last_failure.reason,
    )
    return {**record, target: joined}


def with_outcome(
    record: Mapping[str, FencingAttempts], target: str, outcome: FencingAttempts
) -> dict[str, FencingAttempts]:
    """Return the record with a fencing that has just finished.

    It always counts as the latest. If the clock was set back, older timestamps are moved to just before it.
    """
    before, now = record.get(target, FencingAttempts()), max(outcome.worked_at, outcome.failed_at)
    worked_at, failed_at = (at if at <= now else now - 1 for at in (before.worked_at, before.failed_at))
    return merge_attempts(
        {**record, target: msgspec.structs.replace(before, worked_at=worked_at, failed_at=failed_at)}, target, outcome
    )
