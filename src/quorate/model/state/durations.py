"""How long the actions of each resource have taken on this node: a small file beside the state that outlives the status section.

The status keeps the last run of each action only, and the recording some days. Whether a time-out fits is seen over months: the longest run
counts, and how often one was cut off. Every node keeps its own.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.decoding import decoded

NAME = "agent-times"
ENTRIES_MAX = 20_000
FORGOTTEN_S = 90 * 24 * 3600  # then a longest run counts no more


class Took(msgspec.Struct, frozen=True, kw_only=True):
    """How long one action of a resource has taken. `runs` that have ended well, the longest of them, and when that was (wall seconds).
    `cut_off`: how many were ended by their time-out, `cut_off_ms` the longest of these time-outs."""

    runs: int = 0
    longest_ms: int = 0
    at: int = 0
    cut_off: int = 0
    cut_off_ms: int = 0


Durations = Mapping[str, Took]
"""By `key`."""

_decoder = msgspec.json.Decoder(dict[str, Took])


def key(resource: str, operation: str, interval_ms: int = 0) -> str:
    """The name under which an action's durations are kept. All instances of a clone are one resource. Monitors differ in their interval,
    which stands for how deep they look."""
    return f"{resource.partition(':')[0]} {operation} {interval_ms}"


def render(found: Durations) -> bytes:
    """The bytes of the file. If there are too many entries, the latest are kept."""
    kept = sorted(found.items(), key=lambda item: item[1].at)[-ENTRIES_MAX:]
    return msgspec.json.encode(dict(sorted(kept))) + b"\n"


def parse(data: bytes) -> dict[str, Took]:
    """The durations in a file's bytes; none for what is no such file."""
    try:
        return decoded(_decoder, data)
    except msgspec.MsgspecError:
        return {}


def with_run(before: Took, ms: int, at: int) -> Took:
    if ms >= before.longest_ms or at - before.at > FORGOTTEN_S:
        return msgspec.structs.replace(before, runs=before.runs + 1, longest_ms=ms, at=at)
    return msgspec.structs.replace(before, runs=before.runs + 1)


def with_cut_off(before: Took, timeout_ms: int) -> Took:
    return msgspec.structs.replace(before, cut_off=before.cut_off + 1, cut_off_ms=max(before.cut_off_ms, timeout_ms))


def merged(one: Durations, other: Durations) -> dict[str, Took]:
    """The durations of two nodes together."""
    found = dict(one)
    for name, took in other.items():
        before = found.get(name, Took())
        longest = max(before, took, key=lambda each: each.longest_ms)
        found[name] = Took(
            runs=before.runs + took.runs,
            longest_ms=longest.longest_ms,
            at=longest.at,
            cut_off=before.cut_off + took.cut_off,
            cut_off_ms=max(before.cut_off_ms, took.cut_off_ms),
        )
    return found
