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
LONGEST_EXPIRY_S = 90 * 24 * 3600  # a longest run that is older than this is replaced by the next run


class ActionStats(msgspec.Struct, frozen=True, kw_only=True):
    """Duration statistics for one action of a resource."""

    runs: int = 0  # the number of successful runs
    longest_ms: int = 0  # the longest successful run
    at: int = 0  # when that run was, in wall-clock seconds
    cut_off: int = 0  # the number of runs that timed out
    cut_off_ms: int = 0  # the longest timeout that was exceeded


Durations = Mapping[str, ActionStats]
"""The statistics by `action_key`."""

_decoder = msgspec.json.Decoder(dict[str, ActionStats])


def key(resource: str, operation: str, interval_ms: int = 0) -> str:
    """Return the key under which an action's durations are stored.

    All instances of a clone share one key. Monitors are distinguished by their interval, which stands in for their
    check depth.
    """
    return f"{resource.partition(':')[0]} {operation} {interval_ms}"


def render(durations: Durations) -> bytes:
    """Return the contents of the file. If there are too many entries, the most recent are kept."""
    kept = sorted(durations.items(), key=lambda item: item[1].at)[-ENTRIES_MAX:]
    return msgspec.json.encode(dict(sorted(kept))) + b"\n"


def parse(data: bytes) -> dict[str, ActionStats]:
    """Return the durations in the contents of the file, or an empty dict if they are invalid."""
    try:
        return decoded(_decoder, data)
    except msgspec.MsgspecError:
        return {}


def with_run(before: ActionStats, ms: int, at: int) -> ActionStats:
    if ms >= before.longest_ms or at - before.at > LONGEST_EXPIRY_S:
        return msgspec.structs.replace(before, runs=before.runs + 1, longest_ms=ms, at=at)
    return msgspec.structs.replace(before, runs=before.runs + 1)


def with_timeout(before: ActionStats, timeout_ms: int) -> ActionStats:
    return msgspec.structs.replace(before, cut_off=before.cut_off + 1, cut_off_ms=max(before.cut_off_ms, timeout_ms))


def merge_durations(first: Durations, second: Durations) -> dict[str, ActionStats]:
    """Return the combined durations of two nodes."""
    combined = dict(first)
    for name, stats in second.items():
        before = combined.get(name, ActionStats())
        longest = max(before, stats, key=lambda candidate: candidate.longest_ms)
        combined[name] = ActionStats(
            runs=before.runs + stats.runs,
            longest_ms=longest.longest_ms,
            at=longest.at,
            cut_off=before.cut_off + stats.cut_off,
            cut_off_ms=max(before.cut_off_ms, stats.cut_off_ms),
        )
    return combined
