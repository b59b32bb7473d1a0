"""How long the actions of each resource have taken on this node, kept in a small file in the state directory.

The CIB status keeps only the last run of each action, and the recording only a few days. Judging a timeout takes months
of data: the longest run, and how often the action timed out. Every node keeps its own file.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.decoding import decoded

NAME = "agent-times"
ENTRIES_MAX = 20_000
FORGOTTEN_S = 90 * 24 * 3600  # a longest run that is older than this is replaced by the next run


class Took(msgspec.Struct, frozen=True, kw_only=True):
    """Duration statistics for one action of a resource."""

    runs: int = 0  # the number of successful runs
    longest_ms: int = 0  # the longest successful run
    at: int = 0  # when that run was, in wall-clock seconds
    cut_off: int = 0  # the number of runs that timed out
    cut_off_ms: int = 0  # the longest timeout that was exceeded


Durations = Mapping[str, Took]
"""By `key`."""

_decoder = msgspec.json.Decoder(dict[str, Took])


def key(resource: str, operation: str, interval_ms: int = 0) -> str:
    """Return the key under which an action's durations are stored.

    All instances of a clone share one key. Monitors are distinguished by their interval, which stands in for their
    check depth.
    """
    return f"{resource.partition(':')[0]} {operation} {interval_ms}"


def render(found: Durations) -> bytes:
    """Return the contents of the file. If there are too many entries, the most recent are kept."""
    kept = sorted(found.items(), key=lambda item: item[1].at)[-ENTRIES_MAX:]
    return msgspec.json.encode(dict(sorted(kept))) + b"\n"


def parse(data: bytes) -> dict[str, Took]:
    """Return the durations in the contents of the file, or an empty dict if they are invalid."""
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
    """Return the combined durations of two nodes."""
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
