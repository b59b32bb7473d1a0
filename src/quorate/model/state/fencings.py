"""The record of when each node was last fenced, and whether it worked: a small file beside the state that outlives the cluster's memory.

The history of fencing ends with the cluster's last node. That a device has worked half a year ago is worth knowing all the
same: a device that nobody has ever tried is the usual surprise. Every node keeps what it hears.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.decoding import decoded

NAME = "fencing-tried"
NODES_MAX = 256
MANUAL = "manual"  # the device of a fencing that a person has confirmed
LAPSE = "(lapse)"  # the device of a fencing that is nothing but time: the node is known to have stopped, not to be off


class Tried(msgspec.Struct, frozen=True, kw_only=True):
    """When the fencing of a node last worked and last failed, in wall seconds; 0: never. `device` and `took_s` of the last success;
    `reason` of the last failure."""

    worked_at: int = 0
    device: str = ""
    took_s: int = 0
    failed_at: int = 0
    reason: str = ""


_decoder = msgspec.json.Decoder(dict[str, Tried])


def render(record: Mapping[str, Tried]) -> bytes:
    """The bytes of the file. If there are too many nodes, those that were tried last are kept."""
    newest = sorted(record.items(), key=lambda item: max(item[1].worked_at, item[1].failed_at))[-NODES_MAX:]
    return msgspec.json.format(msgspec.json.encode(dict(sorted(newest)))) + b"\n"


def parse(data: bytes) -> dict[str, Tried] | None:
    """The record in a file's bytes; None for what is no such file."""
    try:
        return decoded(_decoder, data)
    except msgspec.MsgspecError:
        return None


def merged(record: Mapping[str, Tried], target: str, later: Tried) -> dict[str, Tried]:
    """The record with what has happened since: the later success and the later failure count."""
    before = record.get(target, Tried())
    works, fails = max(before, later, key=lambda t: t.worked_at), max(before, later, key=lambda t: t.failed_at)
    joined = Tried(
        worked_at=works.worked_at,
        device=works.device,
        took_s=works.took_s,
        failed_at=fails.failed_at,
        reason=fails.reason,
    )
    return {**record, target: joined}


def with_outcome(record: Mapping[str, Tried], target: str, outcome: Tried) -> dict[str, Tried]:
    """Add a fencing that has just ended. It counts as the latest: times from before the clock was set back are moved in front of it."""
    before, now = record.get(target, Tried()), max(outcome.worked_at, outcome.failed_at)
    worked_at, failed_at = (at if at <= now else now - 1 for at in (before.worked_at, before.failed_at))
    return merged(
        {**record, target: msgspec.structs.replace(before, worked_at=worked_at, failed_at=failed_at)}, target, outcome
    )
