"""How long the actions of each resource have taken on this node, kept in a small file in the state directory.

Judging a timeout takes months of data: the longest run, and how often the action timed out. The CIB status keeps only
the last run of each action, so every node keeps these statistics itself.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.encoding.decoding import decoded

FILE_NAME = "agent-times"
ENTRIES_MAX = 20_000
LONGEST_EXPIRY_S = 90 * 24 * 3600  # a longest run that is older than this is replaced by the next run


class ActionStats(msgspec.Struct, frozen=True, kw_only=True):
    """Duration statistics for one action of a resource."""

    runs: int = 0  # the number of successful runs
    longest_ms: int = 0  # the longest successful run
    longest_at: int = msgspec.field(default=0, name="at")  # wall-clock seconds
    timeouts: int = msgspec.field(default=0, name="cut_off")  # the number of runs that timed out
    longest_timeout_ms: int = msgspec.field(default=0, name="cut_off_ms")  # the longest timeout that was exceeded


DurationsByAction = Mapping[str, ActionStats]
"""The statistics by `action_key`."""

_decoder = msgspec.json.Decoder(dict[str, ActionStats])


def action_key(resource: str, operation: str, interval_ms: int = 0) -> str:
    """Return the key under which an action's durations are stored.

    All instances of a clone share one key. Monitors with different intervals get different keys, because they often
    check to different depths.
    """
    return f"{resource.partition(':')[0]} {operation} {interval_ms}"


def encode_durations(durations: DurationsByAction) -> bytes:
    """Return the contents of the file. If there are too many entries, the most recent are kept."""
    recent_entries = sorted(durations.items(), key=lambda item: item[1].longest_at)[-ENTRIES_MAX:]
    return msgspec.json.encode(dict(sorted(recent_entries))) + b"\n"


def parse_durations(data: bytes) -> dict[str, ActionStats]:
    """Return the durations in the contents of the file, or an empty dict if they are invalid."""
    try:
        return decoded(_decoder, data)
    except msgspec.MsgspecError:
        return {}


def with_run(stats: ActionStats, duration_ms: int, ran_at: int) -> ActionStats:
    if duration_ms >= stats.longest_ms or ran_at - stats.longest_at > LONGEST_EXPIRY_S:
        return msgspec.structs.replace(stats, runs=stats.runs + 1, longest_ms=duration_ms, longest_at=ran_at)
    return msgspec.structs.replace(stats, runs=stats.runs + 1)


def with_timeout(stats: ActionStats, timeout_ms: int) -> ActionStats:
    return msgspec.structs.replace(
        stats, timeouts=stats.timeouts + 1, longest_timeout_ms=max(stats.longest_timeout_ms, timeout_ms)
    )


def merge_durations(first: DurationsByAction, second: DurationsByAction) -> dict[str, ActionStats]:
    """Return the combined durations of two nodes."""
    combined = dict(first)
    for name, stats in second.items():
        previous_stats = combined.get(name, ActionStats())
        longest = max(previous_stats, stats, key=lambda candidate: candidate.longest_ms)
        combined[name] = ActionStats(
            runs=previous_stats.runs + stats.runs,
            longest_ms=longest.longest_ms,
            longest_at=longest.longest_at,
            timeouts=previous_stats.timeouts + stats.timeouts,
            longest_timeout_ms=max(previous_stats.longest_timeout_ms, stats.longest_timeout_ms),
        )
    return combined
