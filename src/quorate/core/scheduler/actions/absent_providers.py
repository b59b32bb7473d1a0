"""Blocks the starts and promotions whose ordering is satisfied only by an instance that they cannot use.

A *provider* is the `first` resource of a mandatory ordering. This applies only to a cluster that runs quorate (decision
0951).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from quorate.model.values import INFINITY

from ..constraints.colocations import with_this_colocations
from ..facts.activity import is_left_running
from ..facts.failcounts import strip_instance_number
from ..working_set import Action, Resource, Role, WorkingSet
from ..working_set.parts import is_descendant_of, primitives_below
from ..working_set.terms import BUNDLE, CLONE, COMPLETION_PSEUDO_ACTIONS, MIN_RUNNABLE, UNRUNNABLE_FIRST_BLOCKS
from .in_flight import is_in_flight
from .updating import RelationUpdater, block_colocation_dependents

_TASKS = ("start", "promote")


def block_without_providers(ws: WorkingSet, updater: RelationUpdater) -> bool:
    """Block each such action, and return whether there was one."""
    findings = [*_list_after_lost(ws), *_list_beside_blocked(ws)]
    for action, provider in findings:
        action.block(f"unrunnable {provider.id} start")
        block_colocation_dependents(ws, action, updater)
    return bool(findings)


def _list_after_lost(ws: WorkingSet) -> Iterator[tuple[Action, Resource]]:
    """Yield the actions whose provider runs only on lost nodes that may return, or is stopping on a joining one.

    That provider counts as running so that its dependents are left alone, but it may be dead.
    """
    if not ws.stage_cache.get("holding") and not ws.stage_cache.get("joining"):
        return
    for action in ws.actions:
        if action.task in _TASKS and action.runnable and not action.optional and not action.pseudo:
            for first in () if _is_restart(ws, action) else _list_prerequisites(action):
                if (provider := _find_lost_provider(ws, first)) is not None:
                    yield action, provider


def _find_lost_provider(ws: WorkingSet, first: Action) -> Resource | None:
    """Return a lost provider that a prerequisite cannot spare. With `clone-min` or `require-all`, it has several."""
    choices = [first]
    if first.flags & MIN_RUNNABLE:
        choices = [relation.action for relation in first.before if relation.action.runnable]
    lost = [rsc for rsc, task in _list_providers(choices) if rsc.kind is not BUNDLE and _is_lost(ws, rsc, task)]
    return lost[0] if lost and len(choices) - len(lost) < max(1, first.required_runnable_before) else None


def _is_restart(ws: WorkingSet, action: Action) -> bool:
    """Return whether the action restores a service in place, rather than one that an earlier plan has given up."""
    rsc = action.rsc
    return rsc is not None and action.node in rsc.running_on and (rsc.failed or not is_in_flight(ws, rsc, "stop"))


def _is_lost(ws: WorkingSet, provider: Resource, task: str) -> bool:
    """Return whether one of the provider's primitives has the role of this task only in such places."""
    is_lost_by_name: dict[str, bool] = {}
    for part in primitives_below(provider):
        name = strip_instance_number(part.id)
        for action in part.actions_by_task.get(task, ()):
            if action.runnable and action.node is not None and (action.optional or action.pseudo or part.managed):
                is_lost = action.node.unclean and is_left_running(ws, part, action.node)
                is_lost |= part.serves_while_blocked and is_in_flight(ws, part, "stop")
                is_lost_by_name[name] = is_lost and is_lost_by_name.get(name, True)
    return any(is_lost_by_name.values())


def _list_beside_blocked(ws: WorkingSet) -> Iterator[tuple[Action, Resource]]:
    """Yield the starts that need a clone on their own node, where it is stopped and cannot start yet."""
    for clone in ws.resources:
        if clone.kind is not CLONE or clone.unique:
            continue
        stopped_parts = (part for part in primitives_below(clone) if not part.running_on)
        nodes = {start.node for part in stopped_parts for start in _list_required_starts(part) if not start.runnable}
        for colocation in with_this_colocations(clone) if nodes else ():
            is_local = colocation.score >= INFINITY and colocation.node_attribute == "#uname"
            if not is_local or colocation.dependent_role is Role.PROMOTED:
                continue
            for start in _list_required_starts(colocation.dependent):
                if (
                    start.runnable
                    and start.node in nodes
                    and (clone, "start") in _list_providers(_list_prerequisites(start))
                ):
                    yield start, clone


def _list_required_starts(rsc: Resource) -> Iterator[Action]:
    starts = (start for part in primitives_below(rsc) for start in part.actions_by_task.get("start", ()))
    return (start for start in starts if not start.optional)


def _list_prerequisites(action: Action) -> Iterator[Action]:
    """Yield the actions of other resources without which this one, or that of its collectives, cannot run."""
    rsc = action.rsc
    while rsc is not None:
        relations = (relation for then in rsc.actions_by_task.get(action.task, ()) for relation in then.before)
        for first in (relation.action for relation in relations if relation.flags & UNRUNNABLE_FIRST_BLOCKS):
            if first.rsc is None or not (first.rsc is rsc or is_descendant_of(rsc, first.rsc)):
                yield first
        rsc = rsc.parent


def _list_providers(prerequisites: Iterable[Action]) -> Iterator[tuple[Resource, str]]:
    """Yield the resource and the task of each start or promotion, or of its completion."""
    for first in prerequisites:
        for task in _TASKS:
            if first.rsc is not None and first.key.endswith((f"_{task}_0", f"_{COMPLETION_PSEUDO_ACTIONS[task]}_0")):
                yield first.rsc, task
