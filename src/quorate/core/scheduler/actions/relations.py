# Derived from Pacemaker: lib/pacemaker/pcmk_sched_ordering.c, pcmk_sched_migration.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""The scheduler step that turns orderings, which name resources and action keys, into relations between concrete
actions.

As in Pacemaker, an ordering says that its `first` action comes before its `then` action.
"""

from __future__ import annotations

from ..constraints.new_actions import new_action
from ..facts.nodes import is_quorate_cib
from ..working_set import Action, Ordering, Resource, Role, WorkingSet
from ..working_set.actions import find_actions, is_simple_key_of, op_key, order_actions, split_resource_key
from ..working_set.parts import current_role
from ..working_set.terms import DANGLING_MIGRATION_STOP, FIRST_IMPLIES_THEN, RUNNABLE
from .absent_providers import block_without_providers
from .probe_orders import order_probes
from .providers import block_stops_beneath_blocked, settle_migrations
from .updating import RelationUpdater, block_colocation_dependents


def apply_orderings(ws: WorkingSet) -> None:
    """Create the relations for all orderings and probes, and propagate the action flags along them."""
    for ordering in ws.orderings:
        _expand_ordering(ws, ordering)
    updater = RelationUpdater(ws)
    for action in ws.actions[::-1]:
        if not action.flags & RUNNABLE:
            block_colocation_dependents(ws, action, updater)
    order_probes(ws)
    if is_quorate_cib(ws):
        block_stops_beneath_blocked(ws)
    updater.run(ws.actions[::-1])
    while is_quorate_cib(ws) and (block_without_providers(ws, updater) or settle_migrations(ws)):
        updater.run(ws.actions[::-1])


def _actions_by_task(rsc: Resource, key: str) -> list[Action]:
    """Return the resource's actions with this key, or else those with the same task and interval under its own id."""
    actions = find_actions(rsc, key)
    if not actions and not is_simple_key_of(key, rsc.id):
        task, interval = split_resource_key(key, rsc.id)
        own_key = op_key(rsc.id, task, interval)
        if own_key != key:
            actions = find_actions(rsc, own_key)
    return actions


def _expand_ordering(ws: WorkingSet, ordering: Ordering) -> None:
    first_rsc = ordering.first_rsc
    if first_rsc is None:
        if ordering.then_rsc is not None:
            _order_then_actions(ws, ordering.first, ordering.then_rsc, ordering)
        else:
            order_actions(ordering.first, ordering.then, ordering.flags)
        return
    if ordering.first is not None:
        first_actions = [ordering.first]
    else:
        assert ordering.first_key is not None
        first_actions = _actions_by_task(first_rsc, ordering.first_key)
    if not first_actions:
        if first_rsc is ordering.then_rsc:
            return
        assert ordering.first_key is not None
        task, interval = split_resource_key(ordering.first_key, first_rsc.id)
        role = current_role(first_rsc)
        if role is Role.STOPPED and task == "stop" or role is Role.UNPROMOTED and task == "demote":
            return
        first_actions = [new_action(ws, first_rsc, op_key(first_rsc.id, task, interval), task, None, True)]
    for first in first_actions:
        then_rsc = ordering.then_rsc
        if then_rsc is None and ordering.then is not None:
            then_rsc = ordering.then.rsc
        if then_rsc is not None:
            _order_then_actions(ws, first, then_rsc, ordering)
        elif ordering.then is not None:
            order_actions(first, ordering.then, ordering.flags)


def _order_then_actions(ws: WorkingSet, first: Action | None, rsc: Resource, ordering: Ordering) -> None:
    """Order the `then` actions of an ordering after `first`. Without a `first` action they become unrunnable."""
    flags = ordering.flags
    if ordering.then is not None:
        then_actions = [ordering.then]
    else:
        assert ordering.then_key is not None
        then_actions = _actions_by_task(rsc, ordering.then_key)
    if first is not None and first.rsc is rsc and first.flags & DANGLING_MIGRATION_STOP:
        flags &= ~FIRST_IMPLIES_THEN
    for then in then_actions:
        if first is not None:
            order_actions(first, then, flags)
        else:
            then.flags &= ~RUNNABLE
