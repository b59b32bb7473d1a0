"""The two partitions of a fence race."""

from __future__ import annotations

import msgspec


class RacePartitions(msgspec.Struct, frozen=True, kw_only=True):
    """The two partitions of a fence race, as one of them sees them."""

    local_nodes: tuple[str, ...]
    other_nodes: tuple[str, ...]
    is_heavier: bool  # This partition was running more than the other.
    is_faulty: bool  # It knows of a fault of its own.
    is_target_unseen: bool = (
        False  # This manager has never been in a view with the target, which may be about to fence.
    )
