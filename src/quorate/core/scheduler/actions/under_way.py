"""The plan for what is under way already (`facts/under_way`): adopted, awaited, or taken as not done yet."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from ..constraints.new_actions import demote_action
from ..facts.under_way import UNDOES, Begun, Place, all_begun
from ..working_set import Action, Node, Resource, ResourceVariant, Role, WorkingSet
from ..working_set.actions import find_actions, op_key, order
from ..working_set.terms import DONE_TASK, OPTIONAL, ORDERED, PSEUDO, RUNNABLE

if TYPE_CHECKING:
    from quorate.model.graph import Graph


def lasting(ws: WorkingSet) -> frozenset[Place]:
    """What is being brought to life and stays where it is by this plan."""
    return frozenset(
        begun.place
        for begun in all_begun(ws)
        if begun.op.task in UNDOES and not begun.taken_back and _stays(begun.rsc, begun.node, begun.op.task)
    )


def _stays(rsc: Resource, node: Node, task: str) -> bool:
    if rsc.failed or node.unclean or not node.online or rsc.running_on != [node]:
        return False
    if rsc.assigned is not node or rsc.next_role < (Role.PROMOTED if task == "promote" else Role.STARTED):
        return False
    undone = (find_actions(rsc, op_key(rsc.id, undoing), node) for undoing in UNDOES[task])
    return all(action.flags & OPTIONAL for actions in undone for action in actions)


def take_back(ws: WorkingSet) -> None:
    """Take back what is under way, after everything has its place: what lasts is read as it was before it began; what ends is needed."""
    places: frozenset[Place] = ws.extra.get("lasting", frozenset())
    for begun in all_begun(ws):
        rsc, node = begun.rsc, begun.node
        if begun.place in places and rsc.running_on == [node] and rsc.assigned is node:
            begun.taken_back = True
            if not rsc.managed:
                _await(ws, rsc, begun.op.task)
            if begun.op.task == "promote":
                rsc.role = Role.UNPROMOTED
            else:
                rsc.role, rsc.start_pending = Role.STOPPED, False
                _leave(rsc, node)
        elif begun.op.task == "demote" and rsc.managed and node in rsc.running_on:
            demote_action(ws, rsc, node, False)


def _await(ws: WorkingSet, rsc: Resource, task: str) -> None:
    """Note that the end of a task is awaited. That end is an event of each collective that the resource belongs to, and its fellows are
    told."""
    awaited: set[tuple[str, str]] = ws.extra.setdefault("awaited", set())
    holder: Resource | None = rsc
    while holder is not None:
        awaited |= {(holder.id, each) for each in (task, DONE_TASK[task], "notify", "notified")}
        awaited |= {(fellow.id, "notify") for fellow in holder.children}
        holder = holder.parent


def is_awaited(ws: WorkingSet, rsc: Resource, task: str) -> bool:
    """Whether this action of an unmanaged resource is under way."""
    return (rsc.id, task) in ws.extra.get("awaited", ())


def _leave(rsc: Resource, node: Node) -> None:
    rsc.running_on.remove(node)
    node.running.remove(rsc)
    holder = rsc.parent
    while (
        holder is not None and node in holder.running_on and not any(node in one.running_on for one in holder.children)
    ):
        holder.running_on.remove(node)
        holder = holder.parent


def is_ending(ws: WorkingSet, rsc: Resource, task: str) -> bool:
    """Whether a stop (a demotion) of the resource is under way where it is."""
    return any(begun.rsc is rsc and begun.op.task == task and begun.node in rsc.running_on for begun in all_begun(ws))


def adopt(ws: WorkingSet) -> None:
    """Once it is known what is needed: the actions that are under way already."""
    adopted: dict[int, str] = ws.extra.setdefault("adopted", {})
    for begun in all_begun(ws):
        action = _again(begun)
        if action is not None:
            adopted[action.id] = begun.op.xml.get("transition-key") or ""
    for begun in all_begun(ws):
        if begun.op.task == "promote" and (clone := begun.rsc.enclosing_clone) is not None:
            _promote_one_after_another(adopted, _actions(clone, "promote"))


def _promote_one_after_another(adopted: dict[int, str], promotions: list[Action]) -> None:
    """An agent may choose the next instances in the middle of its own promotion, as Galera's does. They look for one that is promoted,
    and give up where there is none."""
    for first in promotions:
        for then in promotions:
            if first.id in adopted and then.id not in adopted:
                order(first, then, ORDERED)


def _again(begun: Begun) -> Action | None:
    """The plan's own action that is this operation."""
    rsc, task = begun.rsc, begun.op.task
    if task in UNDOES and not begun.taken_back:
        return None  # if there is one, it comes after something else
    for action in find_actions(rsc, op_key(rsc.id, task), begun.node):
        if action.flags & (OPTIONAL | PSEUDO) or not action.flags & RUNNABLE:
            continue
        ends = ("migrate_source", "migrate_target")
        if all(action.meta.get(end) == begun.op.xml.get(end) for end in ends if task.startswith("migrate_")):
            return action
    return None


def has_begun(ws: WorkingSet, clone: Resource, task: str) -> bool:
    """Whether each instance that this is to happen to is in the middle of it: it was announced before."""
    adopted: dict[int, str] = ws.extra.get("adopted", {})
    if not adopted:
        return False
    needed = [action for action in _actions(clone, task) if not action.flags & OPTIONAL and action.flags & RUNNABLE]
    return bool(needed) and all(action.id in adopted for action in needed)


def _actions(rsc: Resource, task: str) -> list[Action]:
    if rsc.kind is ResourceVariant.PRIMITIVE:
        return [action for action in rsc.actions if action.task == task]
    return [action for child in rsc.children for action in _actions(child, task)]


def marked(ws: WorkingSet, graph: Graph) -> Graph:
    """The graph with the keys of what is under way."""
    adopted: dict[int, str] = ws.extra.get("adopted", {})
    if not adopted:
        return graph
    replace = msgspec.structs.replace
    return replace(
        graph,
        synapses=tuple(
            replace(synapse, actions=tuple(replace(one, under_way=adopted.get(one.id, "")) for one in synapse.actions))
            if any(one.id in adopted for one in synapse.actions)
            else synapse
            for synapse in graph.synapses
        ),
    )
