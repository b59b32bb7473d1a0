# Derived from Pacemaker: lib/pacemaker/pcmk_sched_actions.c, pcmk_sched_ordering.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Propagates action flags along ordering relations: a required or unrunnable action changes the actions ordered before
and after it.

The scheduler runs this once all actions are ordered. A relation leads from a `first` action to a `then` action, and a
collective is a group, clone or bundle.

Propagation terminates because flags are only ever cleared (optional, runnable) or recounted (for actions that need a
minimum number of runnable predecessors).
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.values import INFINITY

from ..constraints.colocations import with_this_colocations
from ..working_set import Action, Node, Relation, Resource, Role, WorkingSet
from ..working_set.actions import find_action, op_key, order_actions, split_key
from ..working_set.parts import VARIANT_METHODS, assigned_nodes, current_role, instances_of, is_descendant_of
from ..working_set.terms import (
    ALWAYS_IN_GRAPH,
    ASYMMETRIC,
    BUNDLE,
    CLONE,
    COMPLETION_PSEUDO_ACTIONS,
    FIRST_IMPLIES_SAME_NODE_THEN,
    FIRST_IMPLIES_THEN,
    FIRST_IMPLIES_THEN_GRAPHED,
    GROUP,
    IF_FIRST_UNMIGRATABLE,
    IF_ON_SAME_NODE,
    INTERMEDIATE_STOP,
    MIGRATABLE,
    MIN_RUNNABLE,
    MIN_RUNNABLE_FIRST,
    NESTED_REMOTE_PROBE,
    OPTIONAL,
    ORDERED,
    PRIMITIVE,
    PROMOTED_THEN_IMPLIES_FIRST,
    PSEUDO,
    RUNNABLE,
    THEN_CANCELS_FIRST,
    THEN_IMPLIES_FIRST,
    THEN_IMPLIES_FIRST_GRAPHED,
    UNMIGRATABLE_THEN_BLOCKS,
    UNRUNNABLE_FIRST_BLOCKS,
)
from .collectives import action_flags, can_interleave, update_interleaved

FIRST_CHANGED, THEN_CHANGED = 1, 2  # Change bits: which of a relation's two actions had its flags changed.
_MANY_RELATIONS = 40  # An action with more incoming relations is not fully rechecked on every change.
_DEPTH_MAX = 24  # The recursion limit of `propagate_member_change`. Deeper changes are queued.


def completion_key(key: str, rsc: Resource) -> str:
    """Return the key of the action that marks the completion of a collective's action. Other keys are returned
    unchanged.
    """
    if rsc.kind is PRIMITIVE or "notify" in key:
        return key
    _, task, interval = split_key(key)
    if interval:
        return key
    completion_task = COMPLETION_PSEUDO_ACTIONS.get(task, task)
    if completion_task not in COMPLETION_PSEUDO_ACTIONS.values():
        return key
    if rsc.notify and (rsc.kind is CLONE or rsc.top_with_bundle.kind is BUNDLE):
        return f"{rsc.id}_confirmed-post_notify_{completion_task}_0"
    return op_key(rsc.id, completion_task)


def block_colocation_dependents(ws: WorkingSet, action: Action, updater: RelationUpdater) -> None:
    """Block the start or promotion of resources that must be colocated with one that cannot be started or promoted.

    A collective blocks its dependents only if none of its instances or members can perform the action.
    """
    if action.flags & RUNNABLE or action.rsc is None or action.task not in ("start", "promote"):
        return
    top_rsc = action.rsc.top
    if top_rsc.parent is not None:
        top_rsc = top_rsc.parent
    for child in top_rsc.children:
        child_action = find_action(child, None, action.task, None)
        if child_action is None or child_action.flags & RUNNABLE:
            return
    for constraint in with_this_colocations(top_rsc):
        if constraint.score < INFINITY or action.task == "promote" and constraint.primary_role is not Role.PROMOTED:
            continue
        task = "promote" if constraint.dependent_role is Role.PROMOTED else "start"
        _block_actions(ws, constraint.dependent, task, action.rsc, updater)


def _block_actions(ws: WorkingSet, rsc: Resource, task: str, cause: Resource, updater: RelationUpdater) -> None:
    for action in reversed(rsc.actions):
        if action.task == task and action.flags & RUNNABLE:
            action.block(f"colocation with {cause.id}")
            block_colocation_dependents(ws, action, updater)
            updater.propagate_member_change(action)
            updater.blocked_actions.append(action)
    for child in rsc.children:
        _block_actions(ws, child, task, cause, updater)


class RelationUpdater:
    """Applies the relations to the flags of their two actions, depth first, until nothing changes.

    The consequences of a change are processed before the next relation, and the newest relation comes first. The order
    matters because the first cause that reaches an action is reported as its reason.

    If an action has very many incoming relations, a change of one predecessor only rechecks the relations from that
    predecessor. Relations from collectives are always rechecked, because a collective's flags derive from its members.
    """

    def __init__(self, ws: WorkingSet) -> None:
        self.ws = ws
        # Member actions to recheck, after a relation was applied to their collective.
        self.changed_members: list[Action] = []
        # Actions that a colocation has blocked; their successors may have been checked already.
        self.blocked_actions: list[Action] = []
        self.depth = 0
        # The number of further updates that this sweep may make, which bounds its run time.
        self.remaining_updates = self._updates_max = 200 * (len(ws.actions) + 100)

    def queue_member_change(self, action: Action) -> None:
        """Queue a changed member action and its successors for rechecking."""
        self.changed_members.append(action)
        for relation in reversed(action.after):
            self.changed_members.append(relation.action)

    def run(self, actions: list[Action]) -> None:
        """Apply the relations until the flags of all actions are stable.

        One sweep is not enough. A collective takes its flags from its members only when they are read, so a change of
        a member does not reach the collective's successors by itself.
        """
        self.sweep(actions)
        followers = [action for action in actions if _follows_other_collective(action)]
        states: set[tuple[int, ...]] = set()
        while followers and (state := tuple(action.flags for action in actions)) not in states:
            states.add(state)
            self.sweep(followers)

    def sweep(self, actions: list[Action]) -> None:
        """Update each of these actions once, and everything that its changes reach."""
        self.remaining_updates = self._updates_max
        for action in actions:
            if action.before or action.flags & MIN_RUNNABLE:
                self._propagate(action)
        # The list grows during the loop. Successors of these actions are blocked too.
        for action in self.blocked_actions:
            for relation in action.after[::-1]:
                self._propagate(relation.action)

    def _propagate(self, action: Action) -> None:
        """Update an action and everything that its changes reach, using an explicit stack instead of recursion."""
        stack = [self._update(action, None)]
        while stack:
            next_update = next(stack[-1], None)
            if next_update is None:
                stack.pop()
            elif self.remaining_updates:
                self.remaining_updates -= 1
                stack.append(self._update(*next_update))

    def propagate_member_change(self, action: Action) -> None:
        """Propagate a member's change before the next member is handled, or queue it if the nesting is too deep."""
        if self.depth >= _DEPTH_MAX:
            self.changed_members.append(action)
            return
        self.depth += 1
        self._propagate(action)
        self.depth -= 1

    def _update(self, then: Action, changed_predecessor: Action | None) -> Iterator[tuple[Action, Action | None]]:
        """Apply the relations that lead to `then`, and yield the (action, changed predecessor) pairs to update next.

        If `changed_predecessor` is given and there are very many relations, the other primitive predecessors are
        skipped.
        """
        change_bits = 0
        previous_flags = then.flags
        needs_min_runnable = bool(then.flags & MIN_RUNNABLE)
        if needs_min_runnable:
            then.runnable_before = 0
            if then.required_runnable_before == 0:
                then.required_runnable_before = 1
            then.flags &= ~RUNNABLE
        incoming_relations = then.before[::-1]
        checks_origin_only = (
            changed_predecessor is not None and len(incoming_relations) > _MANY_RELATIONS and not needs_min_runnable
        )
        is_primitive = then.rsc is None or then.rsc.kind is PRIMITIVE
        for relation in incoming_relations:
            first = relation.action
            if (
                is_primitive
                and relation.flags <= ORDERED
                and (first.rsc is None or first.rsc.kind is PRIMITIVE)
                and not self.changed_members
            ):
                continue  # A plain ordering changes neither action.
            if (
                checks_origin_only
                and first is not changed_predecessor
                and (first.rsc is None or first.rsc.kind is PRIMITIVE)
            ):
                continue
            relation_change_bits, first = self._apply_relation(then, relation)
            change_bits |= relation_change_bits
            if self.changed_members:
                changed_members, self.changed_members = self.changed_members, []
                for action in changed_members:
                    yield action, None
            if relation_change_bits & FIRST_CHANGED:
                for outgoing in first.after[::-1]:
                    yield outgoing.action, first
                yield first, None
        if needs_min_runnable:
            if previous_flags == then.flags:
                change_bits &= ~THEN_CHANGED
            else:
                change_bits |= THEN_CHANGED
        if change_bits & THEN_CHANGED:
            if previous_flags & RUNNABLE and not then.flags & RUNNABLE:
                block_colocation_dependents(self.ws, then, self)
            yield then, None
            for outgoing in then.after[::-1]:
                yield outgoing.action, then

    def _apply_relation(self, then: Action, relation: Relation) -> tuple[int, Action]:
        """Apply one relation. Return the change bits and the effective first action, which for a collective is its
        completion action.
        """
        first = relation.action
        first_node, then_node = first.node, then.node
        if first.rsc is not None and first.rsc.kind is GROUP and first.task == "start":
            nodes = assigned_nodes(first.rsc)
            first_node = nodes[0] if nodes else None
        if then.rsc is not None and then.rsc.kind is GROUP and then.task == "start":
            nodes = assigned_nodes(then.rsc)
            then_node = nodes[0] if nodes else None
        if (
            relation.flags & IF_ON_SAME_NODE
            and first_node is not None
            and then_node is not None
            and (first_node is not then_node)
        ):
            relation.flags = 0
        if not relation.flags:
            return 0, first
        if first.rsc is not None and relation.flags & THEN_CANCELS_FIRST and not then.flags & OPTIONAL:
            first.flags |= OPTIONAL
            if first.task in ("reload", "reload-agent"):
                first.rsc.is_reload_scheduled = False
        original_first = first
        if (
            first.rsc is not None
            and then.rsc is not None
            and first.rsc is not then.rsc
            and (not is_descendant_of(then.rsc, first.rsc))
            and first.rsc.kind is not PRIMITIVE
        ):
            completion_action = find_action(first.rsc, completion_key(first.key, first.rsc), None, None)
            if completion_action is not None:
                first = completion_action
        first_flags = self.effective_flags(first, then_node)
        then_flags = self.effective_flags(then, first_node)
        if first is not original_first:
            if not order_actions(first, then, relation.flags):
                return 0, first
            relation.flags = 0  # The relation from the collective's completion action replaces this one.
            return THEN_CHANGED, first
        return self._apply_relation_flags(first, then, first_flags, then_flags, relation), first

    def effective_flags(self, action: Action, node: Node | None) -> int:
        """Return an action's effective flags for a relation with an action on `node`."""
        rsc = action.rsc
        if rsc is None or rsc.kind is PRIMITIVE:
            return action.flags
        flags_of = VARIANT_METHODS[rsc.kind].action_flags
        flags = flags_of(rsc, action, None)
        if node is None or rsc.kind not in (CLONE, BUNDLE):
            return flags
        is_runnable = bool(flags & RUNNABLE)
        flags = flags_of(rsc, action, node)
        if is_runnable and not flags & RUNNABLE:
            flags |= RUNNABLE
        return flags

    def _apply_relation_flags(
        self, first: Action, then: Action, first_flags: int, then_flags: int, relation: Relation
    ) -> int:
        """Apply each rule that the relation's flags select, and return the change bits."""
        change_bits = 0
        node = then.node
        flags = relation.flags
        rsc = then.rsc
        if flags & FIRST_IMPLIES_SAME_NODE_THEN:
            relation.flags &= ~FIRST_IMPLIES_SAME_NODE_THEN
            relation.flags |= FIRST_IMPLIES_THEN
            flags = relation.flags
            node = first.node
        if flags & FIRST_IMPLIES_THEN:
            if rsc is not None:
                change_bits |= self.apply(rsc, first, then, node, first_flags & OPTIONAL, OPTIONAL, FIRST_IMPLIES_THEN)
            elif not first_flags & OPTIONAL and then.flags & OPTIONAL:
                then.flags &= ~OPTIONAL
                change_bits |= THEN_CHANGED
        if flags & INTERMEDIATE_STOP and rsc is not None:
            change_bits |= self.apply(rsc, first, then, node, first_flags, OPTIONAL | RUNNABLE, INTERMEDIATE_STOP)
        if flags & THEN_IMPLIES_FIRST:
            if first.rsc is not None:
                change_bits |= self.apply(first.rsc, first, then, node, first_flags, OPTIONAL, THEN_IMPLIES_FIRST)
            elif not first_flags & OPTIONAL and first.flags & RUNNABLE and not then.flags & RUNNABLE:
                first.flags &= ~RUNNABLE
                change_bits |= FIRST_CHANGED
        if flags & PROMOTED_THEN_IMPLIES_FIRST and rsc is not None:
            change_bits |= self.apply(
                rsc, first, then, node, first_flags & OPTIONAL, OPTIONAL, PROMOTED_THEN_IMPLIES_FIRST
            )
        if flags & MIN_RUNNABLE_FIRST:
            if rsc is not None:
                change_bits |= self.apply(rsc, first, then, node, first_flags, RUNNABLE, MIN_RUNNABLE_FIRST)
            elif first_flags & RUNNABLE:
                then.runnable_before += 1
                if then.runnable_before >= then.required_runnable_before and not then.flags & RUNNABLE:
                    then.flags |= RUNNABLE
                    change_bits |= THEN_CHANGED
        if flags & NESTED_REMOTE_PROBE and rsc is not None:
            if not first_flags & RUNNABLE and first.rsc is not None and first.rsc.running_on:
                relation.flags = ORDERED
            else:
                change_bits |= self.apply(rsc, first, then, node, first_flags, RUNNABLE, UNRUNNABLE_FIRST_BLOCKS)
        if flags & UNRUNNABLE_FIRST_BLOCKS:
            if rsc is not None:
                change_bits |= self.apply(rsc, first, then, node, first_flags, RUNNABLE, UNRUNNABLE_FIRST_BLOCKS)
            elif not first_flags & RUNNABLE and then.flags & RUNNABLE:
                then.flags &= ~RUNNABLE
                change_bits |= THEN_CHANGED
        if flags & UNMIGRATABLE_THEN_BLOCKS and rsc is not None:
            change_bits |= self.apply(rsc, first, then, node, first_flags, OPTIONAL, UNMIGRATABLE_THEN_BLOCKS)
        if flags & IF_FIRST_UNMIGRATABLE and rsc is not None:
            change_bits |= self.apply(rsc, first, then, node, first_flags, OPTIONAL, IF_FIRST_UNMIGRATABLE)
        if flags == ORDERED and can_interleave(first, then):
            change_bits |= update_interleaved(self, first, then, node, RUNNABLE, ORDERED)
        if flags & ASYMMETRIC and rsc is not None:
            change_bits |= self.apply(rsc, first, then, node, first_flags, RUNNABLE, ASYMMETRIC)
        if first.flags & RUNNABLE and flags & FIRST_IMPLIES_THEN_GRAPHED and not first_flags & OPTIONAL:
            then.flags |= ALWAYS_IN_GRAPH
        if flags & THEN_IMPLIES_FIRST_GRAPHED and not then_flags & OPTIONAL:
            first.flags |= ALWAYS_IN_GRAPH
        if (
            flags & (FIRST_IMPLIES_THEN | THEN_IMPLIES_FIRST | INTERMEDIATE_STOP)
            and first.rsc is not None
            and first.task == "stop"
            and not first.rsc.managed
            and first.rsc.blocked
            and not first.flags & RUNNABLE
            and then.flags & RUNNABLE
        ):
            then.flags &= ~RUNNABLE
            change_bits |= THEN_CHANGED
        return change_bits

    # Applying a relation, by resource variant.

    def apply(
        self,
        rsc: Resource,
        first: Action,
        then: Action,
        node: Node | None,
        first_flags: int,
        mask: int,
        relation_type: int,
    ) -> int:
        """Apply the relation type to `first` and `then` on behalf of `rsc` and its members, and return the change bits.

        The caller passes the effective flags of `first`. `mask` selects the action flags that may be affected.
        """
        if rsc.kind is PRIMITIVE:
            return self.apply_to_pair(first, then, first_flags, mask, relation_type)
        if rsc.kind is GROUP:
            changed = self.apply_to_pair(first, then, first_flags, mask, relation_type)
            if then.rsc is not None:
                for member in then.rsc.children:
                    action = find_action(member, None, then.task, node)
                    if action is not None:
                        result = self.apply(member, first, action, node, first_flags, mask, relation_type)
                        if result & THEN_CHANGED:
                            self.queue_member_change(action)
                        changed |= result
            return changed
        return self._apply_to_collective(first, then, node, first_flags, mask, relation_type)

    def _apply_to_collective(
        self, first: Action, then: Action, node: Node | None, first_flags: int, mask: int, relation_type: int
    ) -> int:
        if then.rsc is None or first.rsc is then.rsc:
            return 0
        if can_interleave(first, then):
            return update_interleaved(self, first, then, node, mask, relation_type)
        changed = self.apply_to_pair(first, then, first_flags, mask, relation_type)
        for instance in instances_of(then.rsc):
            action = find_action(instance, None, then.task, node)
            if action is None:
                continue
            if not action_flags(instance, action, node) & RUNNABLE:
                continue
            result = self.apply(instance, first, action, node, first_flags, mask, relation_type)
            changed |= result
            if result & THEN_CHANGED:
                self.queue_member_change(action)
        return changed

    def apply_to_pair(self, first: Action, then: Action, first_flags: int, mask: int, relation_type: int) -> int:
        """Apply one relation to the two actions themselves, ignoring any members."""
        old_first_flags, old_then_flags = first.flags, then.flags
        if relation_type & ASYMMETRIC:
            _apply_asymmetric_ordering(first, then)
        if relation_type & THEN_IMPLIES_FIRST and mask & OPTIONAL and not then.flags & OPTIONAL:
            if not first_flags & OPTIONAL:
                _clear_flag(first, OPTIONAL, then)
            if first_flags & MIGRATABLE and not then.flags & MIGRATABLE:
                _clear_flag(first, MIGRATABLE, then)
        if (
            relation_type & PROMOTED_THEN_IMPLIES_FIRST
            and mask & OPTIONAL
            and not then.flags & OPTIONAL
            and (then.rsc is not None and then.rsc.role is Role.PROMOTED)
        ):
            _clear_flag(first, OPTIONAL, then)
            if not then.flags & MIGRATABLE:
                _clear_flag(first, MIGRATABLE, then)
        if relation_type & UNMIGRATABLE_THEN_BLOCKS and mask & OPTIONAL:
            if not (then.flags & MIGRATABLE and then.flags & RUNNABLE):
                _clear_flag(first, RUNNABLE, then)
            if not then.flags & OPTIONAL:
                _clear_flag(first, OPTIONAL, then)
        if relation_type & IF_FIRST_UNMIGRATABLE and mask & OPTIONAL and not first.flags & RUNNABLE:
            _clear_flag(then, MIGRATABLE, first)
            then.flags &= ~PSEUDO
        if (
            relation_type & UNRUNNABLE_FIRST_BLOCKS
            and mask & RUNNABLE
            and then.flags & RUNNABLE
            and not first_flags & RUNNABLE
        ):
            _clear_flag(then, RUNNABLE, first)
            then.flags &= ~MIGRATABLE
        if (
            relation_type & FIRST_IMPLIES_THEN
            and mask & OPTIONAL
            and not first_flags & OPTIONAL
            and then.flags & OPTIONAL
            and not first.flags & MIGRATABLE
        ):
            _clear_flag(then, OPTIONAL, first)
        if relation_type & INTERMEDIATE_STOP:
            _apply_restart_ordering(first, then, mask)
        changed = 0
        if first.flags != old_first_flags:
            changed |= FIRST_CHANGED
        if then.flags != old_then_flags:
            changed |= THEN_CHANGED
            if then.rsc is not None and then.rsc.parent is not None:
                self.propagate_member_change(then)
        return changed


def _follows_other_collective(action: Action) -> bool:
    """Return whether the action is ordered after a collective to which it does not belong."""
    top = action.rsc.top_with_bundle if action.rsc is not None else None
    for relation in action.before:
        first_rsc = relation.action.rsc
        if first_rsc is not None and first_rsc.kind is not PRIMITIVE and first_rsc.top_with_bundle is not top:
            return True
    return False


def _clear_flag(action: Action, flag: int, cause: Action) -> None:
    """Clear `flag` on `action` because of `cause`.

    The first cause from another resource becomes the reason shown in the summary. Only clearing `MIGRATABLE` overwrites
    an earlier reason.
    """
    if not action.flags & flag:
        return
    action.flags &= ~flag
    if action.rsc is cause.rsc and cause.rsc is not None:
        return
    if action.reason is None or flag == MIGRATABLE:
        name = f" {cause.rsc.id}" if cause.rsc is not None else ""
        action.reason = f"{_REASON_BY_FLAG[flag]}{name} {cause.task}"


_REASON_BY_FLAG = {RUNNABLE: "unrunnable", OPTIONAL: "required", MIGRATABLE: "unmigrateable"}


def _apply_restart_ordering(first: Action, then: Action, mask: int) -> None:
    """Require a stop if the start after it is required (a restart) or unrunnable (a plain stop)."""
    assert then.rsc is not None
    is_restart = mask & OPTIONAL and not then.flags & OPTIONAL
    cannot_start = mask & RUNNABLE and not then.flags & RUNNABLE and then.rsc.managed and first.rsc is then.rsc
    if not is_restart and not cannot_start:
        return
    if first.flags & RUNNABLE or not then.flags & OPTIONAL:
        _clear_flag(first, OPTIONAL, then)
    if not then.flags & MIGRATABLE:
        _clear_flag(first, MIGRATABLE, then)
    if not first.flags & (OPTIONAL | RUNNABLE):
        _clear_flag(then, RUNNABLE, first)


def _apply_asymmetric_ordering(first: Action, then: Action) -> None:
    """Pass a blocked `first` on to `then`, unless the resource has reached the state that `then` leads to."""
    rsc = then.rsc
    if rsc is None or first.flags & RUNNABLE:
        return
    if then.flags & OPTIONAL:
        role = current_role(rsc)
        if role is Role.STOPPED and then.task == "stop":
            return
        if (
            role >= Role.STARTED
            and then.task == "start"
            and rsc.assigned_node is not None
            and (len(rsc.running_on) == 1 and rsc.running_on[0] is rsc.assigned_node)
        ):
            return
    _clear_flag(then, OPTIONAL, first)
    _clear_flag(then, RUNNABLE, first)
