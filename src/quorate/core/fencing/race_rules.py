"""Chooses the rules of a fence race. Both partitions must follow the same ones, so the oldest member decides.

The rules that only an earlier release needs are in `former`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec

from quorate.model import entries


class RaceRules(msgspec.Struct, frozen=True, kw_only=True):
    """The rules of the last view that had another member. The defaults hold until there has been such a view."""

    has_older_version: bool = False  # A member lacks `entries.PROMISES`, so its delay leaves no time for retries.
    shares_fence_times: bool = False  # All members know `entries.STORED_FENCE_TIMES`.
    has_former_turns: bool = False  # A member lacks `entries.CONFIGURED_TURNS`.
    has_paced_turns: bool = True  # All members know `entries.PATIENCE`.
    has_plain_turns: bool = False  # All members know `entries.PLAIN_TURNS`.


def choose_race_rules(members_older_than: Callable[[int], Sequence[str]]) -> RaceRules:
    """Return the rules of a view. The function returns the members that lack a version of the log's rules."""
    return RaceRules(
        has_older_version=bool(members_older_than(entries.PROMISES)),
        shares_fence_times=not members_older_than(entries.STORED_FENCE_TIMES),
        has_former_turns=bool(members_older_than(entries.CONFIGURED_TURNS)),
        has_paced_turns=not members_older_than(entries.PATIENCE),
        has_plain_turns=not members_older_than(entries.PLAIN_TURNS),
    )
