# Derived from Pacemaker (unpack.c): advance, _IN_PLACE, _EFFECTS.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Folds one resource's history on one node into a verdict. `histories` turns the entries into the events for that.

Source: docs/dev/scheduler/state.md, "Verdicts".
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from ..cluster import Entry, Fault, OnFail, Role
from .entries import Result, classify
from .findings import Migration


class Effect(msgspec.Struct, frozen=True):
    """What an entry says about the role, and about the failures before it."""

    role: Role | None  # None stands for the resource's lowest active role.
    keeps: frozenset[Role] = frozenset()  # These roles stay as they are.
    closes: frozenset[OnFail] = frozenset()  # All failures are closed if their most severe response is one of these.


class Event(msgspec.Struct, frozen=True):
    """An entry with its meaning."""

    entry: Entry
    result: Result
    effect: Effect
    response: OnFail = OnFail.IGNORE  # Any other opens a failure.
    role_limit: Role = Role.UNKNOWN  # It applies while that failure is open.
    faults: Sequence[Fault] = ()  # Their bans outlast the failure.
    is_ignored: bool = False
    migration: Migration | None = None


class Verdict(msgspec.Struct, frozen=True):
    role: Role = Role.UNKNOWN
    response: OnFail = OnFail.IGNORE  # The most severe of the open failures.
    role_limit: Role | None = None  # The lowest of the open failures. `UNKNOWN` lifts that of an earlier verdict.
    failed_key: str | None = None  # The operation key of the latest open failure.


_ALL = frozenset(OnFail)
_IN_PLACE = _ALL - {OnFail.BAN, OnFail.STOP, OnFail.STANDBY, OnFail.FENCE}  # The resource may stay on the node.
_ACTIVE_ROLES = frozenset(role for role in Role if role > Role.STOPPED)

UNCHANGED = Effect(None, keeps=frozenset(Role))
ACTIVE = Effect(None, keeps=_ACTIVE_ROLES)
ABSENT = Effect(Role.STOPPED, closes=_ALL)
STOPPED, STARTED, PROMOTED = Effect(Role.STOPPED), Effect(Role.STARTED), Effect(Role.PROMOTED)
_LOWEST = Effect(None)

SUCCEEDED, FAILED, PENDING, IN_FLIGHT = range(4)  # The columns of the table.
_EFFECTS = {
    # A start in flight hides the record of the last stop, so an older monitor may show a role that has ended.
    "start": (Effect(Role.STARTED, closes=_IN_PLACE), ACTIVE, _LOWEST, Effect(None, closes=_ALL)),
    "stop": (Effect(Role.STOPPED, closes=_IN_PLACE), ACTIVE, UNCHANGED, _LOWEST),
    "promote": (Effect(Role.PROMOTED, closes=_IN_PLACE), PROMOTED, PROMOTED, Effect(Role.PROMOTED, closes=_ALL)),
    "demote": (
        Effect(Role.UNPROMOTED, closes=frozenset({OnFail.DEMOTE})),
        Effect(Role.UNPROMOTED),
        UNCHANGED,
        PROMOTED,
    ),
    "migrate_to": (UNCHANGED, STARTED, UNCHANGED, Effect(None, keeps=_ACTIVE_ROLES | {Role.STOPPED})),
    "migrate_from": (Effect(Role.STARTED, closes=_IN_PLACE), STARTED, UNCHANGED, ACTIVE),
    "monitor": (ACTIVE, ACTIVE, UNCHANGED, UNCHANGED),
}
_OTHER_EFFECTS = (ACTIVE, ACTIVE, UNCHANGED, ACTIVE)


def find_effect(task: str, column: int) -> Effect:
    return _EFFECTS.get(task, _OTHER_EFFECTS)[column]


def advance(verdict: Verdict, event: Event, lowest_role: Role, has_reconnect_interval: bool) -> Verdict:
    """Return the verdict after one more event."""
    entry, effect = event.entry, event.effect
    role = verdict.role if verdict.role in effect.keeps else effect.role or lowest_role
    works_again = entry.key == verdict.failed_key and entry.task == "monitor" and classify(entry) is Result.SUCCESS
    is_recovery = verdict.response in (effect.closes | _IN_PLACE if works_again else effect.closes)
    if is_recovery and not (has_reconnect_interval and verdict.response is OnFail.RESET_REMOTE):
        verdict = Verdict(role_limit=Role.UNKNOWN)
    if not event.response:
        return Verdict(role, verdict.response, verdict.role_limit, verdict.failed_key)
    role_limit = min(filter(None, (verdict.role_limit, event.role_limit)), default=verdict.role_limit)
    return Verdict(role, max(verdict.response, event.response), role_limit, entry.key)
