"""Schedules the remaining steps of the migrations whose guests count as arrived (`facts/begun_migrations`).

The steps are created after the orderings have been applied, because nothing may call them off, and they restart
nothing. Whatever else the plan does with such a guest, including a further migration, follows them.
"""

from __future__ import annotations

from itertools import pairwise

from ..constraints.new_actions import new_action
from ..working_set import Action, BegunMigration, Node, Requires, Resource, WorkingSet
from ..working_set.actions import op_key, order_actions
from ..working_set.terms import IF_ON_SAME_NODE, MIGRATABLE, ORDERED
from .primitive import set_migration_meta


def are_migrations_continued(ws: WorkingSet) -> bool:
    """Return whether an ordinary plan lets each migrating guest arrive on its target."""
    return all(_find_planned(migration, "migrate_from", migration.target) for migration in ws.begun_migrations.values())


def schedule_remaining_steps(ws: WorkingSet) -> None:
    """Add the remaining steps of each migration, and order them before all that depends on its guest."""
    # These are collected first, so that the steps of one migration never wait for those of another.
    successors = {name: _list_successors(ws, migration) for name, migration in ws.begun_migrations.items()}
    source_stops: dict[str, Action] = {}
    all_steps: set[Action] = set()
    for name, migration in ws.begun_migrations.items():
        steps = _create_steps(ws, migration)
        for first, then in pairwise(steps):
            order_actions(first, then, ORDERED)
        source_stops[name] = steps[-1]
        all_steps.update(step for step in steps if step.task != "stop" or step.node is migration.source)
    for name, source_stop in source_stops.items():
        for action, flags in successors[name]:
            if action not in all_steps:
                order_actions(source_stop, action, flags)


def _find_planned(migration: BegunMigration, task: str, node: Node) -> Action | None:
    actions = migration.rsc.actions_by_task.get(task, ())
    return next((action for action in actions if action.node is node and action.runnable and not action.optional), None)


def _find_final_stop(migration: BegunMigration) -> Action | None:
    """Return the stop on the target if it shuts the guest down, and is not part of a further migration."""
    if _find_planned(migration, "migrate_to", migration.target):
        return None
    return _find_planned(migration, "stop", migration.target)


def _create_steps(ws: WorkingSet, migration: BegunMigration) -> list[Action]:
    """Return the steps in their order. The last is the stop on the source.

    A guest that has to stop gets no `migrate_from`. The cause may be a lost ticket or lock, which forbids that.
    """
    rsc, final_stop = migration.rsc, _find_final_stop(migration)
    steps = []
    for task, node in migration.remaining_steps:
        if task == "migrate_from" and final_stop is not None:
            continue
        step = new_action(ws, rsc, op_key(rsc.id, task), task, node, False)
        step.before.clear()  # An ordering may have created the action already, without a node.
        if task != "stop":
            set_migration_meta(step, migration.source, migration.target)
        if final_stop is None:
            step.flags |= MIGRATABLE
        if task == "migrate_from":
            _order_arrival(ws, rsc, step)
        steps.append(step)
    if final_stop is not None:
        steps.insert(-1, final_stop)
    return steps


def _order_arrival(ws: WorkingSet, rsc: Resource, arrival: Action) -> None:
    """Let `migrate_from` wait for the guest's probes and for fencing, as a start does."""
    for probe in rsc.action_by_key.get(op_key(rsc.id, "monitor"), ()):
        order_actions(probe, arrival, ORDERED)
    for fencing in ws.fence_actions.values() if rsc.requires >= Requires.FENCING else ():
        if fencing.node is not None and fencing.node.unclean and not fencing.node.is_guest:
            order_actions(fencing, arrival, ORDERED)


def _list_successors(ws: WorkingSet, migration: BegunMigration) -> list[tuple[Action, int]]:
    """Return the actions that wait for the end of the migration, each with the flags of its ordering."""
    rsc, source = migration.rsc, migration.source
    successors = [
        (action, ORDERED)
        for key in (f"load_stopped_{source.name}", f"do_shutdown-{source.name}")
        for action in ws.action_by_key.get(key, ())
        if rsc.utilization or action.task == "do_shutdown"
    ]
    for connection in (source.remote_resource, migration.target.remote_resource):
        if connection is not None:
            successors += [(action, ORDERED) for action in connection.actions if action.task in ("stop", "migrate_to")]
    if (final_stop := _find_final_stop(migration)) is not None:
        milestones = [final_stop]
    else:
        successors += [(action, ORDERED) for action in rsc.actions if action.key != op_key(rsc.id, "monitor")]
        milestones = [action for action in rsc.actions if action.task in ("start", "stop", "migrate_from")]
        ancestor = rsc.parent
        while ancestor is not None:
            milestones += [action for action in ancestor.actions if action.task in ("running", "stopped")]
            ancestor = ancestor.parent
    return successors + [
        (relation.action, relation.flags)
        for milestone in milestones
        for relation in milestone.after
        if not relation.flags & IF_ON_SAME_NODE or relation.action.node is source
    ]
