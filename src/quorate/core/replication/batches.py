"""Decides when the DC of a large view holds its requests for actions back, to send them together.

Every member acknowledges what it has received to all others. The DC is the busiest node, so the others would acknowledge
each of its requests by itself. So a request waits while earlier ones are uncommitted. Requests that are made at the same
moment are sent at once. The held requests are in the `Outbox`.
"""

from __future__ import annotations

from quorate.core.membership.configuration import LARGE_VIEW_NODES_MIN
from quorate.model import entries


class RequestBatches:
    """A batch is *held* while it is queued, and *open* from when it is sent until it is committed."""

    def __init__(self) -> None:
        self.is_holding = False
        self.sent_at = 0  # When the last batch was sent.

    def should_hold(self, entry: entries.Entry, now: int, *, synced_count: int, awaits_commit: bool) -> bool:
        """Return whether an entry joins the next batch. `awaits_commit` says that only an open batch delays it."""
        if not isinstance(entry, entries.ActionRequest) or synced_count < LARGE_VIEW_NODES_MIN:
            return False
        return self.is_holding or (awaits_commit and now != self.sent_at)
