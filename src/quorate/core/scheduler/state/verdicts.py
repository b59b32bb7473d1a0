# Derived from Pacemaker (unpack.c): fold, _settles, find_failure_effect.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Folds the history of one resource on one node into a verdict.

Each entry has an effect, which does not depend on the entries before it. `fold` combines the effects in their order.

Source: docs/dev/scheduler/state.md, "Verdicts".
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from quorate.model import return_codes as codes
from quorate.model.cib.holdings import NEVER_STARTED_ATTRIBUTE
from quorate.model.cib.status import effective_rc

from ..cluster import Entry, Fault, NodeSettings, OnFail, OperationSettings, ResourceSettings, Role
from ..cluster.queries import operation_settings
from .entries import ANSWERED_STATUSES, DEGRADED_RCS, Result, classify, is_in_flight


class BanKind(NamedTuple):
    reason: Fault
    covers_clone: bool = False  # It applies to all instances of an anonymous clone.
    covers_all_nodes: bool = False


class Effect(msgspec.Struct, frozen=True):
    """What one entry does to the verdict."""

    role: Role | None = None  # None leaves the role as it is.
    is_active: bool = False  # If the role is not an active one after that, it becomes the lowest that is.
    settles: frozenset[OnFail] = frozenset()  # These responses are no longer due.
    response: OnFail = OnFail.IGNORE
    role_limit: Role | None = None
    bans: tuple[BanKind, ...] = ()
    is_listed: bool = False  # The entry is shown among the failures.
    is_ignored: bool = False  # It is a failure that counts as a success.
    blocks: bool = False  # The resource is blocked, whatever the response is.


Effects = Sequence[tuple[Entry, Effect]]


class Verdict(msgspec.Struct, frozen=True):
    """What a history says."""

    role: Role = Role.UNKNOWN
    response: OnFail = OnFail.IGNORE  # The most severe one that is still due.
    role_limit: Role | None = None  # UNKNOWN lifts a limit, and None says nothing.
    failures: Mapping[Entry, Effect] = {}  # Their bans and blocks last, even if the response is settled.


class Circumstances(msgspec.Struct, frozen=True):
    """What the effect of a failure depends on, apart from its entry."""

    rsc: ResourceSettings
    node: NodeSettings
    is_removed: bool
    is_fenceable: bool
    is_free_of_data: bool
    can_heal: bool
    is_being_retried: bool  # A start has failed, and the node tries it again by itself.


class _Row(msgspec.Struct, frozen=True):
    """The effects of a task."""

    succeeded: Effect
    failed: Role | None  # The resource is active in any case.
    pending: Effect  # Pacemaker has requested it, and may have lost it.
    in_flight: Effect  # quorate has requested it.


_STOP_FAILED = BanKind(Fault.FAILED_STOP)
_HARD_ERROR = BanKind(Fault.NODE_ERROR, covers_clone=True)
_FATAL_ERROR = BanKind(Fault.CONFIGURATION_ERROR, covers_clone=True, covers_all_nodes=True)
_STAYS_STOPPED = BanKind(Fault.MUST_STOP, covers_clone=True, covers_all_nodes=True)

_ALL = frozenset(OnFail)
# The responses that a recovery settles. The others last until the failure is cleaned up.
_RECOVERY = _ALL - {OnFail.BAN, OnFail.STOP, OnFail.STANDBY, OnFail.FENCE}
NOTHING, ACTIVE = Effect(), Effect(is_active=True)
_JUST_ACTIVE = Effect(Role.UNKNOWN, is_active=True)
STOPPED, STARTED, _PROMOTED = (Effect(role, settles=_RECOVERY) for role in (Role.STOPPED, Role.STARTED, Role.PROMOTED))
_DEMOTED = Effect(Role.UNPROMOTED, settles=frozenset({OnFail.DEMOTE}))
_FOUND_PROMOTED = Effect(Role.PROMOTED)
_FOUND_STOPPED = Effect(Role.STOPPED, settles=_ALL)
_UNUSABLE = Effect(Role.STOPPED, settles=_ALL, bans=(BanKind(Fault.UNUSABLE, covers_clone=True),), is_listed=True)

_OTHER_TASK = _Row(ACTIVE, None, NOTHING, ACTIVE)
_TASKS = {
    "start": _Row(STARTED, None, _JUST_ACTIVE, Effect(is_active=True, settles=_ALL)),
    "stop": _Row(STOPPED, None, NOTHING, _JUST_ACTIVE),
    "promote": _Row(_PROMOTED, Role.PROMOTED, _FOUND_PROMOTED, Effect(Role.PROMOTED, settles=_ALL)),
    "demote": _Row(_DEMOTED, Role.UNPROMOTED, NOTHING, _FOUND_PROMOTED),
    "migrate_to": _Row(NOTHING, Role.STARTED, NOTHING, NOTHING),  # `migrations` adds what the other end shows.
    "migrate_from": _Row(STARTED, Role.STARTED, NOTHING, NOTHING),
    "monitor": _Row(ACTIVE, None, NOTHING, NOTHING),
}
_FINDINGS = {codes.OCF_NOT_RUNNING: _FOUND_STOPPED, codes.OCF_PROMOTED: _FOUND_PROMOTED}


def fold(effects: Effects, rsc: ResourceSettings, lowest_role: Role) -> Verdict:
    """Combine the effects of a history. `lowest_role` is the lowest active role that the resource can have."""
    unsettled: list[tuple[Entry, Effect]] = []
    limit = None
    for entry, effect in effects:
        if _settles(entry, effect, unsettled, rsc):
            unsettled, limit = [], Role.UNKNOWN
        if effect.response:
            unsettled.append((entry, effect))
    return Verdict(
        find_role(effects, lowest_role),
        _find_response(unsettled),
        min((effect.role_limit for _, effect in unsettled if effect.role_limit is not None), default=limit),
        {entry: effect for entry, effect in effects if effect.is_listed},
    )


def find_role(effects: Effects, lowest_role: Role) -> Role:
    """Return the last role that an entry states. It is an active one if any entry since then shows activity."""
    is_active, role = False, None
    for _, effect in reversed(effects):
        is_active |= effect.is_active
        if (role := effect.role) is not None:
            break
    role = role or Role.UNKNOWN
    return lowest_role if is_active and role <= Role.STOPPED else role


def _find_response(failures: Effects) -> OnFail:
    return max(effect.response for _, effect in failures) if failures else OnFail.IGNORE


def _settles(entry: Entry, effect: Effect, failures: Effects, rsc: ResourceSettings) -> bool:
    """Return whether the entry settles the most severe of the open failures, and so all of them."""
    response = _find_response(failures)
    if response is OnFail.RESET_REMOTE and rsc.remote_reconnect_ms:
        return False
    is_repeated = bool(failures) and entry.task == "monitor" and entry.key == failures[-1][0].key
    return response in effect.settles or (is_repeated and response in _RECOVERY and classify(entry) is Result.SUCCESS)


def find_effect(entry: Entry, result: Result) -> Effect:
    """Return the effect of an entry that is no failure."""
    row = _TASKS.get(entry.task, _OTHER_TASK)
    if result is Result.SUCCESS:
        effect = _find_success(entry.task, effective_rc(entry.rc))
        return replace(effect, is_listed=True) if entry.rc in DEGRADED_RCS else effect
    if result is Result.PENDING:
        return row.in_flight if is_in_flight(entry) else row.pending
    return _UNUSABLE if result is Result.UNUSABLE else NOTHING


def find_failure_effect(entry: Entry, result: Result, circumstances: Circumstances) -> Effect:
    settings = operation_settings(circumstances.rsc, circumstances.node, entry.task, entry.interval_ms)
    task, response, limit = entry.task, _choose_response(entry, settings.on_fail), settings.role_after_failure
    is_stop, is_everywhere = task == "stop", result is Result.FATAL and not circumstances.is_free_of_data
    ban_conditions = {
        _STOP_FAILED: is_stop,
        _HARD_ERROR: result >= Result.HARD and not is_everywhere,
        _FATAL_ERROR: is_everywhere,
        _STAYS_STOPPED: limit is Role.STOPPED,
    }
    bans = tuple(ban for ban, applies in ban_conditions.items() if applies)
    blocks = (
        is_stop
        and result is Result.HARD
        and entry.status in ANSWERED_STATUSES
        and not (circumstances.is_fenceable or circumstances.can_heal)
    )
    role = _TASKS.get(task, _OTHER_TASK).failed
    if role is None and effective_rc(entry.rc) in (codes.OCF_PROMOTED, codes.OCF_FAILED_PROMOTED):
        role = Role.PROMOTED
    if is_stop and _counts_as_stopped(entry, settings, circumstances):
        bans = (_STOP_FAILED._replace(covers_clone=True), *(ban for ban in bans if ban is _HARD_ERROR))
        return replace(STOPPED, bans=bans, is_listed=True, blocks=blocks)
    if not response or (is_stop and response is OnFail.RESTART_CONTAINER):
        effect = _find_success(task, codes.OCF_PROMOTED if role is Role.PROMOTED else codes.OCF_OK)
        if entry.target_rc == codes.OCF_NOT_RUNNING and role is not Role.PROMOTED:
            effect = NOTHING  # A failure is no proof of absence.
        return replace(effect, response=response, is_listed=True, is_ignored=True, blocks=blocks)
    if task == "demote" and response is OnFail.BLOCK:
        role, limit = Role.PROMOTED, Role.STOPPED
    role_limit = None if limit is Role.STARTED else limit
    return Effect(role, True, response=response, role_limit=role_limit, bans=bans, is_listed=True, blocks=blocks)


def _choose_response(entry: Entry, on_fail: OnFail) -> OnFail:
    """Return `on-fail`, but never fence for what the cluster has not started, and never ignore a missing agent."""
    if _was_never_started(entry) and (entry.is_probe or (entry.task == "stop" and on_fail > OnFail.BLOCK)):
        return OnFail.BLOCK
    return OnFail.BAN if not on_fail and entry.status == codes.OP_STATUS_NOT_INSTALLED else on_fail


def _counts_as_stopped(stop: Entry, settings: OperationSettings, circumstances: Circumstances) -> bool:
    """Return whether a failed stop leaves nothing that could run, or nothing that could do harm."""
    is_missing = stop.status == codes.OP_STATUS_NOT_INSTALLED or stop.rc == codes.OCF_NOT_INSTALLED
    if _was_never_started(stop) and (is_missing or circumstances.is_removed):
        return True
    is_stuck = settings.on_fail is OnFail.BLOCK or circumstances.is_being_retried
    return is_stuck and circumstances.rsc.skips_fencing and not settings.has_explicit_on_fail


def _was_never_started(entry: Entry) -> bool:
    return entry.xml.get(NEVER_STARTED_ATTRIBUTE) == "true"


def _find_success(task: str, rc: int) -> Effect:
    finding = _FINDINGS.get(rc) if task in ("monitor", "asyncmon") or rc == codes.OCF_NOT_RUNNING else None
    return finding or _TASKS.get(task, _OTHER_TASK).succeeded
