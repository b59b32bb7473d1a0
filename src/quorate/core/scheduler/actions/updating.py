"""What required or unrunnable actions do to their neighbours.

Flags only ever lose (optional, runnable) or are counted anew (actions that need a minimum of runnable predecessors), so
the work list ends.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.values import INFINITY

from ..constraints.colocations import with_this
from ..working_set import Action, Node, Relation, Resource, ResourceVariant, Role, WorkingSet
from ..working_set.actions import find_action, op_key, order, split_key
from ..working_set.parts import METHODS, assigned_nodes, current_role, instances_of, is_within
from ..working_set.terms import (
    ALWAYS_IN_GRAPH,
    ASYMMETRIC,
    DONE_TASK,
    FIRST_IMPLIES_SAME_NODE_THEN,
    FIRST_IMPLIES_THEN,
    FIRST_IMPLIES_THEN_GRAPHED,
    IF_FIRST_UNMIGRATABLE,
    IF_ON_SAME_NODE,
    INTERMEDIATE_STOP,
    MIGRATABLE,
    MIN_RUNNABLE,
    MIN_RUNNABLE_FIRST,
    NESTED_REMOTE_PROBE,
    OPTIONAL,
    ORDERED,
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

FIRST_CHANGED, THEN_CHANGED = 1, 2
_MANY = 40  # relations to one action from which on it is not looked at whole for every change
_DEPTH = 24  # how far changes of members are followed before their collective's turn ends


def completion_key(key: str, rsc: Resource) -> str:
    """The key of the action that says that all of a collective's action is done. Other keys stay as they are."""
    if rsc.kind is ResourceVariant.PRIMITIVE or "notify" in key:
        return key
    _, task, interval = split_key(key)
    if interval:
        return key
    remapped = DONE_TASK.get(task, task)
    if remapped not in DONE_TASK.values():
        return key
    if rsc.notify and (rsc.kind is ResourceVariant.CLONE or rsc.top_with_bundle.kind is ResourceVariant.BUNDLE):
        return f"{rsc.id}_confirmed-post_notify_{remapped}_0"
    return op_key(rsc.id, remapped)


def block_colocation_dependents(ws: WorkingSet, action: Action, updater: RelationUpdater) -> None:
    """What must be with something that cannot start (or be promoted) does not start (or is not promoted) either.

    A collective fails its dependents only when none of its instances or members can do it.
    """
    if action.flags & RUNNABLE or action.rsc is None or action.task not in ("start", "promote"):
        return
    holder = action.rsc.top
    if holder.parent is not None:
        holder = holder.parent
    for child in holder.children:
        same = find_action(child, None, action.task, None)
        if same is None or same.flags & RUNNABLE:
            return
    for constraint in with_this(holder):
        if constraint.score < INFINITY or action.task == "promote" and constraint.primary_role is not Role.PROMOTED:
            continue
        task = "promote" if constraint.dependent_role is Role.PROMOTED else "start"
        _block(ws, constraint.dependent, task, action.rsc, updater)


def _block(ws: WorkingSet, rsc: Resource, task: str, cause: Resource, updater: RelationUpdater) -> None:
    for action in reversed(rsc.actions):
        if action.task == task and action.flags & RUNNABLE:
            action.block(f"colocation with {cause.id}")
            block_colocation_dependents(ws, action, updater)
            updater.settle(action)
            updater.blocked.append(action)
    for child in rsc.children:
        _block(ws, child, task, cause, updater)


class RelationUpdater:
    """Lets relations change their two actions, depth first, until nothing changes any more.

    What a change reaches is worked off before the next relation is looked at, and the newest relation comes first: the
    first cause that reaches an action is the one that is told. Where very many relations lead to an action, a change of
    one end asks only for those that it can move (a collective's flags are those of its members, so relations from
    collectives are looked at every time).
    """

    def __init__(self, ws: WorkingSet) -> None:
        self.ws = ws
        self.moved: list[Action] = []  # members whose collective was asked to change
        self.blocked: list[Action] = []  # by a colocation, when what waits for them may have been looked at already
        self.depth = 0
        self.budget = 200 * (len(ws.actions) + 100)

    def push(self, action: Action) -> None:
        """Have a changed member looked at again, and what follows it."""
        self.moved.append(action)
        for after in reversed(action.after):
            self.moved.append(after.action)

    def run(self, actions: list[Action]) -> None:
        for action in actions:
            if action.before or action.flags & MIN_RUNNABLE:
                self._work(action)
        for action in self.blocked:  # grows on the way; what waits for them cannot happen either
            for after in action.after[::-1]:
                self._work(after.action)

    def _work(self, action: Action) -> None:
        stack = [self._update(action, None)]
        while stack:
            following = next(stack[-1], None)
            if following is None:
                stack.pop()
            elif self.budget:
                self.budget -= 1
                stack.append(self._update(*following))

    def settle(self, action: Action) -> None:
        """A member has changed: what that reaches comes before the next member (unless too much is waiting)."""
        if self.depth >= _DEPTH:
            self.moved.append(action)
            return
        self.depth += 1
        self._work(action)
        self.depth -= 1

    def _update(self, then: Action, origin: Action | None) -> Iterator[tuple[Action, Action | None]]:
        """Work off the relations that lead to `then` (from `origin` alone, when given); yields what to update next."""
        changed = 0
        last = then.flags
        minimum = bool(then.flags & MIN_RUNNABLE)
        if minimum:
            then.runnable_before = 0
            if then.required_runnable_before == 0:
                then.required_runnable_before = 1
            then.flags &= ~RUNNABLE
        before = then.before[::-1]
        narrow = origin is not None and len(before) > _MANY and not minimum
        single = then.rsc is None or then.rsc.kind is ResourceVariant.PRIMITIVE
        for relation in before:
            first = relation.action
            if (
                single
                and relation.flags <= ORDERED
                and (first.rsc is None or first.rsc.kind is ResourceVariant.PRIMITIVE)
                and not self.moved
            ):
                continue  # a plain order changes neither
            if narrow and first is not origin and (first.rsc is None or first.rsc.kind is ResourceVariant.PRIMITIVE):
                continue
            result, first = self._relation(then, relation)
            changed |= result
            if self.moved:
                moved, self.moved = self.moved, []
                for action in moved:
                    yield action, None
            if result & FIRST_CHANGED:
                for after in first.after[::-1]:
                    yield after.action, first
                yield first, None
        if minimum:
            if last == then.flags:
                changed &= ~THEN_CHANGED
            else:
                changed |= THEN_CHANGED
        if changed & THEN_CHANGED:
            if last & RUNNABLE and not then.flags & RUNNABLE:
                block_colocation_dependents(self.ws, then, self)
            yield then, None
            for after in then.after[::-1]:
                yield after.action, then

    def _relation(self, then: Action, relation: Relation) -> tuple[int, Action]:
        """(what changed, the first action as it counts for the relation)"""
        first = relation.action
        first_node, then_node = first.node, then.node
        if first.rsc is not None and first.rsc.kind is ResourceVariant.GROUP and first.task == "start":
            places = assigned_nodes(first.rsc)
            first_node = places[0] if places else None
        if then.rsc is not None and then.rsc.kind is ResourceVariant.GROUP and then.task == "start":
            places = assigned_nodes(then.rsc)
            then_node = places[0] if places else None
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
                first.rsc.reload = False
        original = first
        if (
            first.rsc is not None
            and then.rsc is not None
            and first.rsc is not then.rsc
            and (not is_within(then.rsc, first.rsc))
            and first.rsc.kind is not ResourceVariant.PRIMITIVE
        ):
            expanded = find_action(first.rsc, completion_key(first.key, first.rsc), None, None)
            if expanded is not None:
                first = expanded
        first_flags = self.flags_for(first, then_node)
        then_flags = self.flags_for(then, first_node)
        if first is not original:
            if not order(first, then, relation.flags):
                return 0, first
            relation.flags = 0  # the whole's end stands for it now
            return THEN_CHANGED, first
        return self._by_flags(first, then, first_flags, then_flags, relation), first

    def flags_for(self, action: Action, node: Node | None) -> int:
        rsc = action.rsc
        if rsc is None or rsc.kind is ResourceVariant.PRIMITIVE:
            return action.flags
        flags_of = METHODS[rsc.kind].action_flags
        flags = flags_of(rsc, action, None)
        if node is None or rsc.kind not in (ResourceVariant.CLONE, ResourceVariant.BUNDLE):
            return flags
        runnable = bool(flags & RUNNABLE)
        flags = flags_of(rsc, action, node)
        if runnable and not flags & RUNNABLE:
            flags |= RUNNABLE
        return flags

    def _by_flags(self, first: Action, then: Action, first_flags: int, then_flags: int, relation: Relation) -> int:
        changed = 0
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
                changed |= self.apply(rsc, first, then, node, first_flags & OPTIONAL, OPTIONAL, FIRST_IMPLIES_THEN)
            elif not first_flags & OPTIONAL and then.flags & OPTIONAL:
                then.flags &= ~OPTIONAL
                changed |= THEN_CHANGED
        if flags & INTERMEDIATE_STOP and rsc is not None:
            changed |= self.apply(rsc, first, then, node, first_flags, OPTIONAL | RUNNABLE, INTERMEDIATE_STOP)
        if flags & THEN_IMPLIES_FIRST:
            if first.rsc is not None:
                changed |= self.apply(first.rsc, first, then, node, first_flags, OPTIONAL, THEN_IMPLIES_FIRST)
            elif not first_flags & OPTIONAL and first.flags & RUNNABLE and not then.flags & RUNNABLE:
                first.flags &= ~RUNNABLE
                changed |= FIRST_CHANGED
        if flags & PROMOTED_THEN_IMPLIES_FIRST and rsc is not None:
            changed |= self.apply(rsc, first, then, node, first_flags & OPTIONAL, OPTIONAL, PROMOTED_THEN_IMPLIES_FIRST)
        if flags & MIN_RUNNABLE_FIRST:
            if rsc is not None:
                changed |= self.apply(rsc, first, then, node, first_flags, RUNNABLE, MIN_RUNNABLE_FIRST)
            elif first_flags & RUNNABLE:
                then.runnable_before += 1
                if then.runnable_before >= then.required_runnable_before and not then.flags & RUNNABLE:
                    then.flags |= RUNNABLE
                    changed |= THEN_CHANGED
        if flags & NESTED_REMOTE_PROBE and rsc is not None:
            if not first_flags & RUNNABLE and first.rsc is not None and first.rsc.running_on:
                relation.flags = ORDERED
            else:
                changed |= self.apply(rsc, first, then, node, first_flags, RUNNABLE, UNRUNNABLE_FIRST_BLOCKS)
        if flags & UNRUNNABLE_FIRST_BLOCKS:
            if rsc is not None:
                changed |= self.apply(rsc, first, then, node, first_flags, RUNNABLE, UNRUNNABLE_FIRST_BLOCKS)
            elif not first_flags & RUNNABLE and then.flags & RUNNABLE:
                then.flags &= ~RUNNABLE
                changed |= THEN_CHANGED
        if flags & UNMIGRATABLE_THEN_BLOCKS and rsc is not None:
            changed |= self.apply(rsc, first, then, node, first_flags, OPTIONAL, UNMIGRATABLE_THEN_BLOCKS)
        if flags & IF_FIRST_UNMIGRATABLE and rsc is not None:
            changed |= self.apply(rsc, first, then, node, first_flags, OPTIONAL, IF_FIRST_UNMIGRATABLE)
        if flags & ASYMMETRIC and rsc is not None:
            changed |= self.apply(rsc, first, then, node, first_flags, RUNNABLE, ASYMMETRIC)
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
            changed |= THEN_CHANGED
        return changed

    # -- by variant

    def apply(
        self, rsc: Resource, first: Action, then: Action, node: Node | None, flags: int, mask: int, kind: int
    ) -> int:
        """Let the relation `kind` work on `first` and `then` on behalf of `rsc`."""
        if rsc.kind is ResourceVariant.PRIMITIVE:
            return self.plain(first, then, flags, mask, kind)
        if rsc.kind is ResourceVariant.GROUP:
            changed = self.plain(first, then, flags, mask, kind)
            if then.rsc is not None:
                for member in then.rsc.children:
                    action = find_action(member, None, then.task, node)
                    if action is not None:
                        result = self.apply(member, first, action, node, flags, mask, kind)
                        if result & THEN_CHANGED:
                            self.push(action)
                        changed |= result
            return changed
        return self._collective(first, then, node, flags, mask, kind)

    def _collective(self, first: Action, then: Action, node: Node | None, flags: int, mask: int, kind: int) -> int:
        if then.rsc is None or first.rsc is then.rsc:
            return 0
        if can_interleave(first, then):
            return update_interleaved(self, first, then, node, mask, kind)
        changed = self.plain(first, then, flags, mask, kind)
        for instance in instances_of(then.rsc):
            action = find_action(instance, None, then.task, node)
            if action is None:
                continue
            if not action_flags(instance, action, node) & RUNNABLE:
                continue
            result = self.apply(instance, first, action, node, flags, mask, kind)
            changed |= result
            if result & THEN_CHANGED:
                self.push(action)
        return changed

    def plain(self, first: Action, then: Action, flags: int, mask: int, kind: int) -> int:
        """One relation between two actions as they stand."""
        first_before, then_before = first.flags, then.flags
        if kind & ASYMMETRIC:
            _asymmetric(first, then)
        if kind & THEN_IMPLIES_FIRST and mask & OPTIONAL and not then.flags & OPTIONAL:
            if not flags & OPTIONAL:
                _lose(first, OPTIONAL, then)
            if flags & MIGRATABLE and not then.flags & MIGRATABLE:
                _lose(first, MIGRATABLE, then)
        if (
            kind & PROMOTED_THEN_IMPLIES_FIRST
            and mask & OPTIONAL
            and not then.flags & OPTIONAL
            and (then.rsc is not None and then.rsc.role is Role.PROMOTED)
        ):
            _lose(first, OPTIONAL, then)
            if not then.flags & MIGRATABLE:
                _lose(first, MIGRATABLE, then)
        if kind & UNMIGRATABLE_THEN_BLOCKS and mask & OPTIONAL:
            if not (then.flags & MIGRATABLE and then.flags & RUNNABLE):
                _lose(first, RUNNABLE, then)
            if not then.flags & OPTIONAL:
                _lose(first, OPTIONAL, then)
        if kind & IF_FIRST_UNMIGRATABLE and mask & OPTIONAL and not first.flags & RUNNABLE:
            _lose(then, MIGRATABLE, first)
            then.flags &= ~PSEUDO
        if kind & UNRUNNABLE_FIRST_BLOCKS and mask & RUNNABLE and then.flags & RUNNABLE and not flags & RUNNABLE:
            _lose(then, RUNNABLE, first)
            then.flags &= ~MIGRATABLE
        if (
            kind & FIRST_IMPLIES_THEN
            and mask & OPTIONAL
            and not flags & OPTIONAL
            and then.flags & OPTIONAL
            and not first.flags & MIGRATABLE
        ):
            _lose(then, OPTIONAL, first)
        if kind & INTERMEDIATE_STOP:
            _restart(first, then, mask)
        changed = 0
        if first.flags != first_before:
            changed |= FIRST_CHANGED
        if then.flags != then_before:
            changed |= THEN_CHANGED
            if then.rsc is not None and then.rsc.parent is not None:
                self.settle(then)
        return changed


def _lose(action: Action, flag: int, cause: Action) -> None:
    """Take `flag` from `action` because of `cause`. The first cause from another resource is what the summary tells;
    only a lost migration is told in place of what was known before."""
    if not action.flags & flag:
        return
    action.flags &= ~flag
    if action.rsc is cause.rsc and cause.rsc is not None:
        return
    if action.reason is None or flag == MIGRATABLE:
        name = f" {cause.rsc.id}" if cause.rsc is not None else ""
        action.reason = f"{_LOST[flag]}{name} {cause.task}"


_LOST = {RUNNABLE: "unrunnable", OPTIONAL: "required", MIGRATABLE: "unmigrateable"}


def _restart(first: Action, then: Action, mask: int) -> None:
    """A stop is needed when the start after it is (restart), or cannot be (stop)."""
    assert then.rsc is not None
    restart = mask & OPTIONAL and not then.flags & OPTIONAL
    hopeless = mask & RUNNABLE and not then.flags & RUNNABLE and then.rsc.managed and first.rsc is then.rsc
    if not restart and not hopeless:
        return
    if first.flags & RUNNABLE or not then.flags & OPTIONAL:
        _lose(first, OPTIONAL, then)
    if not then.flags & MIGRATABLE:
        _lose(first, MIGRATABLE, then)
    if not first.flags & (OPTIONAL | RUNNABLE):
        _lose(then, RUNNABLE, first)


def _asymmetric(first: Action, then: Action) -> None:
    """Something that cannot happen keeps what comes after from happening, unless that has happened already."""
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
            and rsc.assigned is not None
            and (len(rsc.running_on) == 1 and rsc.running_on[0] is rsc.assigned)
        ):
            return
    _lose(then, OPTIONAL, first)
    _lose(then, RUNNABLE, first)
