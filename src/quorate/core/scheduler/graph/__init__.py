# Derived in part from Pacemaker: lib/pacemaker/pcmk_graph_producer.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Builds the transition graph from the scheduled actions.

This last stage of the scheduler decides which actions go into the graph, which inputs each one waits for, and which
attributes it carries. As in Pacemaker, a synapse is an action together with the inputs that must complete before it.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache, lru_cache

import msgspec

from quorate.core.scheduler.actions import remote
from quorate.core.scheduler.actions.in_flight import is_unmanaged_action_in_flight
from quorate.model import graph as model
from quorate.model.cib import bundles
from quorate.model.cib.overlap import HARMLESS_META
from quorate.model.cib.start_requirements import START_REQUIRES_META
from quorate.model.cib.status_marks import SHUTDOWN_LOCK_META
from quorate.model.sentences import say

from ..actions.collectives import action_flags
from ..actions.notifications import create_notifications
from ..actions.unseen import stop_or_reprobe_unseen
from ..constraints.new_actions import relaxed_start_requirement
from ..facts.failcounts import strip_instance_number
from ..facts.nodes import is_quorate_cib
from ..facts.resource_options import parameters
from ..working_set import Action, Node, Relation, Resource, WorkingSet
from ..working_set.actions import notify_key, op_key
from ..working_set.parts import current_node
from ..working_set.terms import (
    ADDED_TO_GRAPH,
    ALWAYS_IN_GRAPH,
    BUNDLE,
    CLONE,
    GROUP,
    GUEST_ALLOWED,
    IF_ON_SAME_NODE_OR_TARGET,
    IF_REQUIRED_ON_SAME_NODE,
    MIGRATABLE,
    MIN_RUNNABLE_FIRST,
    ON_DC,
    OPTIONAL,
    ORDERED,
    PRIMITIVE,
    PSEUDO,
    RUNNABLE,
    UNLESS_FIRST_MIGRATES,
    UNMIGRATABLE_THEN_BLOCKS,
)

# Python 3.11 takes several times as long to look up a member in its enumeration as to read a constant.
_RESOURCE_KIND, _PSEUDO_KIND, _CLUSTER_KIND = (
    model.ActionKind.RESOURCE,
    model.ActionKind.PSEUDO,
    model.ActionKind.CLUSTER,
)
_STOPPING_TASKS = frozenset(("stop", "stopped", "demote", "demoted"))
_CLUSTER_TASKS = frozenset(
    ("stonith", "do_shutdown", "lrm_delete", "clear_failcount", "maintenance_nodes", "probe_complete")
)


class _ResourceFields(msgspec.Struct, frozen=True, kw_only=True):
    """The graph fields that all actions of one resource share."""

    is_primitive: bool = False
    # The history is stored under the resource's own ID, so its action keys need no rewriting.
    keeps_action_keys: bool = True
    resource: str | None = None
    resource_long: str | None = None
    agent_class: str | None = None
    agent_provider: str | None = None
    agent_type: str | None = None
    meta: dict[str, str] = {}


_NO_RESOURCE = _ResourceFields()


def build_graph(ws: WorkingSet) -> model.Graph:
    """Return the transition graph for the actions in the working set."""
    builder = _GraphBuilder(ws)
    builder.disable_invalid_orderings()
    for rsc in ws.resources:
        builder.add_resource(rsc)
    stop_or_reprobe_unseen(ws)
    remote.schedule_maintenance_update(ws)
    for action in reversed(ws.actions):
        if (
            action.rsc is not None
            and action.node is not None
            and action.node.shutdown
            and not action.rsc.maintenance
            and (not action.flags & (OPTIONAL | RUNNABLE) and action.task == "stop")
        ):
            ws.warn(
                "shutdown-blocked",
                say("warnings.shutdown-blocked", node=action.node.name, resource=action.rsc.id),
                action.rsc.id,
            )
        builder.add_action(action)
    return model.Graph(
        synapses=tuple(builder.synapses),
        transition_id=1,
        batch_limit=ws.options.batch_limit,
        migration_limit=ws.options.migration_limit,
        cluster_delay_ms=ws.cluster_delay_ms,
        stonith_timeout_ms=ws.fencing_timeout_ms,
        failed_stop_offset="INFINITY",
        failed_start_offset="INFINITY" if ws.start_failure_is_fatal else "1",
        recheck_at=ws.recheck_at,
        node_pending_timeout_ms=ws.node_pending_timeout_ms,
        shutdown_lock_ms=ws.shutdown_lock_ms,
    )


class _GraphBuilder:
    """Converts scheduled actions to synapses."""

    def __init__(self, ws: WorkingSet) -> None:
        self.ws = ws
        self.synapses: list[model.Synapse] = []
        # A cache of the agents' parameters, by (resource index, node index or -1).
        self.parameter_cache: dict[tuple[int, int], dict[str, str]] = {}
        self.fields_by_resource: dict[int, _ResourceFields] = {}
        # Most actions have the same meta-attributes as many others, such as the probes of one resource on all nodes.
        self.meta_attributes = cache(_meta_attributes)

    def add_resource(self, rsc: Resource) -> None:
        """Add the actions of a resource and of all its descendants."""
        if rsc.kind is BUNDLE:
            for child in resources_in_graph_order(rsc):
                self.add_resource(child)
            return
        if rsc.kind is CLONE:
            for action in rsc.actions:
                action_flags(rsc, action, None)
            create_notifications(self.ws, rsc)
            for child in rsc.children:
                self.add_resource(child)
            for action in reversed(rsc.actions):
                self.add_action(action)
            return
        for action in reversed(rsc.actions):
            self.add_action(action)
        for child in rsc.children:
            self.add_resource(child)

    def disable_invalid_orderings(self) -> None:
        """Disable the two kinds of ordering that could never be satisfied.

        The first kind orders a resource on a guest node before the container that runs this guest node. The second kind
        is a cycle of live migrations, each waiting for another to free capacity.
        """
        for action in reversed(self.ws.actions):
            if action.task != "migrate_to" and (action.rsc is None or not action.rsc.contained_resources):
                continue
            for relation in action.before:
                if self._is_invalid_ordering(action, relation):
                    relation.flags = 0

    def _is_invalid_ordering(self, action: Action, relation: Relation) -> bool:
        first = relation.action
        host = action.rsc
        if (
            host is not None
            and host.contained_resources
            and first.rsc is not None
            and not relation.flags & GUEST_ALLOWED
        ):
            node = first.node
            connection = node.remote_resource if node is not None else None
            if relation.flags and connection is not None and connection.container is host:
                self.ws.warn(
                    "guest-ordering", say("warnings.guest-ordering", resource=first.rsc.id, guest=host.id), host.id
                )
                return True
        return (
            relation.flags == IF_ON_SAME_NODE_OR_TARGET
            and action.task == "migrate_to"
            and (self._has_cycle(action, relation))
        )

    def _has_cycle(self, start: Action, relation: Relation) -> bool:
        """Return whether the input `relation` of `start` itself waits for `start`, directly or indirectly."""
        if not self.should_add_input(start, relation):
            return False
        visited_ids = {relation.action.id}
        stack = [relation.action]
        while stack:
            action = stack.pop()
            if action is start:
                return True
            for input_relation in action.before:
                if input_relation.action.id not in visited_ids and self.should_add_input(action, input_relation):
                    visited_ids.add(input_relation.action.id)
                    stack.append(input_relation.action)
        return False

    def add_action(self, action: Action) -> None:
        """Add a synapse for the action, unless it has one already or does not belong in the graph."""
        if action.flags & ADDED_TO_GRAPH or not self.should_add_action(action):
            return
        action.flags |= ADDED_TO_GRAPH
        input_ids: set[int] = set()
        for relation in action.before:
            if relation.action.id not in input_ids and self.should_add_input(action, relation):
                input_ids.add(relation.action.id)
        if action.task in _STOPPING_TASKS and is_quorate_cib(self.ws):
            input_ids.update(self._list_inputs_behind_blocked(action))
        self.synapses.append(
            model.Synapse(
                id=len(self.synapses),
                actions=(self.to_graph_action(action),),
                inputs=tuple(sorted(input_ids)),
                priority=action.synapse_priority,
            )
        )

    def _list_inputs_behind_blocked(self, action: Action) -> Iterator[int]:
        """Yield the inputs of those stops of collectives that precede the action, but are unrunnable.

        A dependent on a lost node blocks a clone's stop as a whole. Without quorum the local instance stops all the
        same, and must still wait for the local dependents.
        """
        actions = [action]
        for then in actions:  # The list grows during the loop.
            for relation in then.before:
                first = relation.action
                if first.flags & (PSEUDO | RUNNABLE) == PSEUDO and first.task in _STOPPING_TASKS:
                    if relation.flags and first not in actions:
                        actions.append(first)
                elif then is not action and self.should_add_input(then, relation):
                    yield first.id

    def should_add_action(self, action: Action) -> bool:
        flags = action.flags
        if not flags & RUNNABLE:
            return False
        if flags & OPTIONAL and not flags & ALWAYS_IN_GRAPH:
            return False
        rsc = action.rsc
        if (
            rsc is not None
            and not rsc.managed
            and action.task != "monitor"
            and not is_unmanaged_action_in_flight(self.ws, rsc, action.task)
        ):
            if action.meta.get("interval", "0") in ("", "0"):
                return False
        if flags & PSEUDO or action.task in ("stonith", "do_shutdown"):
            return True
        node = action.node
        if node is None:
            self.ws.warn("unplaced-action", say("warnings.unplaced-action", action=action.key), level="error")
            return False
        if flags & ON_DC:
            return True
        return (node.online and not node.unclean) or (node.is_guest and not node.remote_requires_reset)

    def should_add_input(self, action: Action, relation: Relation) -> bool:
        """Return whether the ordering `relation` becomes an input of `action` in the graph."""
        first = relation.action
        flags = relation.flags
        if not flags:
            return False
        if not first.flags & RUNNABLE and (flags == ORDERED or flags & (MIN_RUNNABLE_FIRST | UNMIGRATABLE_THEN_BLOCKS)):
            return False
        if flags & UNLESS_FIRST_MIGRATES and first.flags & MIGRATABLE:
            return False
        if flags & IF_ON_SAME_NODE_OR_TARGET:
            first_node = first.load_node or first.node
            if action.rsc is not None and action.task == "migrate_to":
                target = action.rsc.assigned_node
                if first_node is not target or target is None:
                    return False
            elif first_node is not (action.load_node or action.node) or first.flags & OPTIONAL:
                return False
        elif flags & IF_REQUIRED_ON_SAME_NODE:
            if first.node is not None and action.node is not None and first.node is not action.node:
                return False
            if first.flags & OPTIONAL:
                return False
        elif (
            first.rsc is not None
            and first.rsc is not action.rsc
            and first.rsc.failed
            and not first.rsc.managed
            and first.task == "stop"
            and action.rsc is not None
            and action.rsc.kind is CLONE
        ):
            return False
        if first.flags & OPTIONAL and not first.flags & ALWAYS_IN_GRAPH:
            return False
        if (
            flags == ORDERED
            and first.task == "stop"
            and first.flags & MIGRATABLE
            and action.task in ("stop", "demote")
            and (first.rsc is not action.rsc)
        ):
            return False  # An optional ordering does not wait for the stop that ends a live migration.
        return bool(first.flags & ADDED_TO_GRAPH) or self.should_add_action(first)

    # -- attributes

    def to_graph_action(self, action: Action) -> model.Action:
        """Convert a scheduler action to a graph action with its node, agent parameters and meta-attributes."""
        flags, rsc, node, task = action.flags, action.rsc, action.node, action.task
        if flags & PSEUDO:
            kind = _PSEUDO_KIND
        elif rsc is None or task in _CLUSTER_TASKS:
            kind = _CLUSTER_KIND
        else:
            kind = _RESOURCE_KIND
        is_on_remote = node is not None and node.is_remote_or_guest
        attributes: dict[str, str] = {}
        meta = action.meta
        fields = _NO_RESOURCE
        if rsc is not None:
            fields = self.fields_by_resource.get(rsc.index) or self._build_fields(rsc)
            meta = meta | fields.meta
            if fields.is_primitive and kind is not _PSEUDO_KIND:
                attributes = self._parameters(action, rsc)
                if is_on_remote:
                    add_host_meta(self.ws, rsc, meta, node, task)
                if start_requires := relaxed_start_requirement(self.ws, rsc, task):
                    meta[START_REQUIRES_META] = start_requires
                if rsc.skips_fencing:
                    meta[HARMLESS_META] = "true"
                if task == "stop" and node is not None and node is rsc.lock_node and not node.is_guest:
                    # A remote node whose connection is disabled has no time of shutdown.
                    meta[SHUTDOWN_LOCK_META] = str(rsc.lock_time or int(self.ws.now))
        needs_node_attributes = kind is _CLUSTER_KIND or fields.is_primitive and kind is _RESOURCE_KIND
        if node is not None and needs_node_attributes:
            attributes["CRM_meta_on_node"] = node.name
            attributes["CRM_meta_on_node_uuid"] = node.id
        attributes.update(self.meta_attributes(*meta.items()))
        for name, value in action.extra_parameters.items():
            attributes.setdefault(name, value)
        router: str | None = None
        if is_on_remote and not flags & PSEUDO:
            host = remote.router_node(self.ws, action)
            router = host.name if host is not None else None
        downed_ids: tuple[str, ...] = ()
        if task == "stonith":
            downed_ids = remote.downed_node_ids(self.ws, action)
        elif task == "do_shutdown" and node is not None:
            downed_ids = (node.id,)
        target_node = node if not flags & PSEUDO or task == "stonith" else None
        return model.Action(
            id=action.id,
            kind=kind,
            operation=task,
            key=action.key if rsc is None or fields.keeps_action_keys else self._history_key(action, rsc),
            node=target_node.name if target_node is not None else None,
            node_uuid=target_node.id if target_node is not None else None,
            router_node=router,
            resource=fields.resource,
            resource_long_id=fields.resource_long,
            resource_class=fields.agent_class,
            resource_provider=fields.agent_provider,
            resource_type=fields.agent_type,
            attributes=attributes,
            downed_nodes=downed_ids,
            priority=action.synapse_priority,
            reason=action.reason or "" if task == "stonith" else "",
        )

    def _build_fields(self, rsc: Resource) -> _ResourceFields:
        """Build and cache the fields that all actions of a resource share."""
        is_primitive = rsc.kind is PRIMITIVE
        short_id = rsc.id
        if is_primitive and not rsc.unique:
            short_id = rsc.history_id if rsc.removed else strip_instance_number(rsc.id)
        fields = self.fields_by_resource[rsc.index] = _ResourceFields(
            is_primitive=is_primitive,
            keeps_action_keys=not is_primitive or rsc.history_id == rsc.id,
            resource=short_id,
            resource_long=rsc.id if short_id != rsc.id else None,
            agent_class=rsc.agent_class if is_primitive else None,
            agent_provider=rsc.agent_provider if is_primitive else None,
            agent_type=rsc.agent_type if is_primitive else None,
            meta=self._graph_meta(rsc),
        )
        return fields

    def _history_key(self, action: Action, rsc: Resource) -> str:
        """Return the action's key under the resource's history ID, which differs from its ID for anonymous clone
        instances.
        """
        name = rsc.history_id
        if action.task == "cancel":
            return op_key(name, action.cancel_task or "monitor", int(action.meta.get("interval", "0")))
        if action.task == "notify":
            return notify_key(name, action.meta["notify_type"], action.meta["notify_operation"])
        return op_key(name, action.task, int(action.meta.get("interval", "0")))

    def _parameters(self, action: Action, rsc: Resource) -> dict[str, str]:
        """Return the agent's parameters as evaluated for the action's node."""
        cache_key = (rsc.index, action.node.index if action.node is not None and rsc.parameters_vary else -1)
        cached = self.parameter_cache.get(cache_key)
        if cached is None:
            cached = self.parameter_cache[cache_key] = dict(parameters(self.ws, rsc, action.node))
        attributes = cached.copy()
        remote.substitute_container_host_address(rsc, attributes)
        external_ip = rsc.meta.get("external-ip")
        if external_ip is not None:
            attributes["pcmk_external_ip"] = external_ip
        return attributes

    def _graph_meta(self, rsc: Resource) -> dict[str, str]:
        """Return the meta-attributes that every action of the resource carries."""
        meta: dict[str, str] = {}
        if rsc.kind is PRIMITIVE:
            if rsc.instance_number >= 0 and rsc.parent is not None and rsc.parent.kind in (CLONE, GROUP):
                meta["clone"] = str(rsc.instance_number)
            guest = rsc.meta.get("remote-node")
            if guest is not None:
                meta["remote_node"] = guest
            if bundles.NODE in rsc.meta:
                meta[bundles.NODE] = rsc.meta[bundles.NODE]
            if "kill-leftovers" in rsc.meta:
                meta["kill_leftovers"] = rsc.meta["kill-leftovers"]
            ancestor: Resource | None = rsc
            while ancestor is not None:
                if ancestor.container is not None and not (ancestor.is_bundled and not ancestor.is_remote_connection):
                    meta["container"] = ancestor.container.id
                ancestor = ancestor.parent
        clone = rsc if rsc.kind is CLONE else rsc.enclosing_clone
        if clone is not None and clone.clone is not None:
            clone_info = clone.clone
            meta["globally_unique"] = "true" if clone.unique else "false"
            meta["notify"] = "true" if clone.notify else "false"
            meta["clone_max"] = str(clone_info.clone_max)
            meta["clone_node_max"] = str(clone_info.clone_node_max)
            if clone.promotable:
                for name in ("promoted_max", "master_max"):
                    meta[name] = str(clone_info.promoted_max)
                for name in ("promoted_node_max", "master_node_max"):
                    meta[name] = str(clone_info.promoted_node_max)
        return meta


def _meta_attributes(*meta: tuple[str, str]) -> dict[str, str]:
    """Return the `CRM_meta_` attributes for the (name, value) pairs of meta-attributes, sorted by name."""
    return {_meta_name(name): value for name, value in sorted(meta)}


@lru_cache(maxsize=1024)
def _meta_name(name: str) -> str:
    """Return the `CRM_meta_` attribute name for a meta-attribute."""
    return "CRM_meta_" + name.replace("-", "_")


def resources_in_graph_order(bundle: Resource) -> list[Resource]:
    """Return the bundle's inner resources in the order in which their actions are added to the graph."""
    bundle_info = bundle.bundle
    assert bundle_info is not None
    resources: list[Resource] = [bundle_info.child] if bundle_info.child is not None else []
    for replica in bundle_info.replicas:
        resources += [part for part in (replica.ip, replica.container, replica.remote) if part is not None]
    return resources


def add_host_meta(ws: WorkingSet, rsc: Resource, meta: dict[str, str], node: Node | None, task: str = "") -> None:
    """Add the physical host to `meta` for an action on a guest node.

    A stop or demote gets the guest's current host. A start, promote or monitor gets its assigned host.
    """
    if node is None or not node.is_guest or node.remote_resource is None:
        return
    container = node.remote_resource.container
    assert container is not None
    if task in ("notify", "notified"):
        task = meta.get("notify_operation", task)
    if task in ("stop", "stopped", "demote", "demoted"):
        host = current_node(container)
    elif task in ("start", "running", "monitor", "promote", "promoted"):
        host = container.assigned_node
    else:
        return
    if host is not None:
        target = rsc.meta.get("container-attribute-target")
        if target is not None:
            meta["container-attribute-target"] = target
        meta["physical_host"] = host.name
