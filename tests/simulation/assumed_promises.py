"""Keeps the nodes' self-fencing promises assumed, as they are until every voter has been a member once."""

from __future__ import annotations

from unittest import mock

from quorate.core.manager.own_promise import OwnPromise


def with_assumed_promises():
    """Return a decorator or context manager under which no node states a promise."""
    return mock.patch.object(OwnPromise, "_wants_assumed_promise", lambda _: True)
