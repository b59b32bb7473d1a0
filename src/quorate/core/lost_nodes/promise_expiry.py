"""Decides from when a lost node's promise to self-fence is waited for, and whether that wait proves anything.

A promise says that the node runs no services once a set time (`off_ms`) has passed since the promise was last renewed.
It is renewed whenever nodes with a majority of the votes answer the node. The wait depends only on the lost node's
promise. It counts from the last moment at which a member of this partition could have renewed that promise (rules 3 and
4 of docs/decisions/0500-self-fencing-promises.md). Unlike a hold, it is a proof, so it must never be too short.

A view is the agreed membership. `view.nodes` are the nodes whose engine (the membership process) is in it, and
`view.members` are those whose manager is in it too.
"""

from __future__ import annotations

import msgspec

from quorate.model.engine.group import View
from quorate.model.ids import MILLISECOND
from quorate.model.self_fencing.promises import Promise, wait_ms

from . import waits


class PromiseExpiry(msgspec.Struct, frozen=True):
    """The expiry of a lost node's promise."""

    node: str
    wait_ms: int  # the length of the whole wait
    expires_at: int  # BOOTTIME ns


class Departure(msgspec.Struct, frozen=True, kw_only=True):
    """What this node knows of how a lost node left. Times are in BOOTTIME ns."""

    node: str
    node_id: int
    lost_at: int  # when this partition agreed on the loss
    left_at: int | None  # when its manager left the view, or when its engine did if that was later
    # Since when no member has heard it. This is None while its engine is heard, and for a release without promises.
    silent_since: int | None


def find_departed_ids(previous_view: View, view: View) -> list[int]:
    """Return the nodes whose `Departure.left_at` is now. Each new view of the engines renews it for all non-members."""
    is_new_ring = (previous_view.id.counter, previous_view.id.coordinator) != (view.id.counter, view.id.coordinator)
    candidates = {*previous_view.nodes, *view.nodes} if is_new_ring else previous_view.members
    return [node for node in candidates if node not in view.members]


def is_proof(promise: Promise, *, is_fencing_enabled: bool) -> bool:
    """Return whether the promise's expiry shows that the node has stopped. In place of fencing, it needs a watchdog."""
    return promise.off_ms > 0 and (promise.has_watchdog or not is_fencing_enabled)


def last_possible_renewal_at(promise: Promise, departure: Departure, view: View) -> int | None:
    """Return the last moment at which this partition can have renewed the promise, or None while it still renews it."""
    if departure.node_id in view.members:
        return None
    if departure.node_id in view.nodes:  # Its engine is still answered, for as long as its manager may be absent.
        left_at = departure.lost_at if departure.left_at is None else departure.left_at
        return max(departure.lost_at, left_at + promise.grace_ms * MILLISECOND)
    left_at = max(departure.lost_at, departure.left_at or 0)
    return left_at if departure.silent_since is None else min(left_at, departure.silent_since)


def find_expiry(
    promise: Promise, departure: Departure, view: View, *, granted_at: int, drift_ppm: int
) -> PromiseExpiry | None:
    """Return when the promise expires, or None while it is still renewed.

    `granted_at` is when an arbiter gave its votes to this partition, or 0. The wait is longer than the promised time by
    a margin, and by what the clocks may drift.
    """
    if (renewed_until := last_possible_renewal_at(promise, departure, view)) is None:
        return None
    duration_ms = wait_ms(promise.off_ms, drift_ppm)
    return PromiseExpiry(
        departure.node, duration_ms, waits.promise_expiry_until(renewed_until, granted_at, duration_ms)
    )
