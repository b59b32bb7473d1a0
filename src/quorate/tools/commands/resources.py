# Derived from Pacemaker (unpack.c): _select_present_run.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Resource operations that the command-line tools share: lookup by name, locations, parameters and operation history.

Configuration changes go through the CIB. Whatever needs the running cluster (cleanup, refresh, fail, wait) is sent to
it as a request. New attribute sets and pairs get the ids that crm_resource would give them.
A `Backend` is the live cluster or a CIB file. The behaviour follows crm_resource's
manual and its output for CIB files.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

import msgspec
from lxml import etree

from quorate.core.scheduler import Cluster, unpack
from quorate.core.scheduler.cluster import Node, Resource, ResourceVariant, Role
from quorate.core.scheduler.outcome import primitives
from quorate.model.cib import Cib, parse_fragment
from quorate.model.cib.crash_loops import find_crashes
from quorate.model.ids import MILLISECOND
from quorate.model.sentences import say
from quorate.model.values import parse_integer
from quorate.model.words import in_words

from ..backends import Backend
from ..failure import CommandFailed, Exit, NotFound
from ..monitor.resources import active_nodes_of, bundle_parts

INSTANCE, META, UTILIZATION = "instance_attributes", "meta_attributes", "utilization"
XML_ATTRIBUTES = "element"  # used in place of a set tag, for the attributes of the resource's XML element itself
POLL_INTERVAL_MS = 250  # the interval at which `wait_for_condition` polls
RESOURCE_TAGS = ("primitive", "group", "clone", "master", "bundle", "template")


class ResourceLocation(msgspec.Struct, frozen=True, kw_only=True):
    """A node on which a resource runs, and whether it is promoted there."""

    node: str
    promoted: bool


class RecordedOperation(msgspec.Struct, frozen=True, kw_only=True):
    """One entry of a resource's operation history (an lrm_rsc_op element)."""

    key: str
    node: str
    call_id: str
    rc: str
    status: int
    last_change: int | None
    exec_ms: str | None
    resource: Resource | None
    resource_id: str
    agent: str


def load_cluster(backend: Backend, now: int) -> Cluster:
    """Fetch the CIB and unpack it."""
    return unpack(backend.cib().root, now)


def require_status_visible(backend: Backend, cluster: Cluster) -> Cluster:
    """Return `cluster` if the user may see the cluster's status, else raise CommandFailed(4).

    If ACLs hide the status section, every resource would wrongly appear stopped. An empty status section is not an
    error on a node that has not joined the cluster yet.
    """
    if backend.live and cluster.cib.find("status/node_state") is None:
        reply = backend.status()
        if reply.configuration_synced and b"<node_state" not in (reply.cib or b""):
            raise CommandFailed(Exit.INSUFFICIENT_PRIV, in_words(say("cluster.nodes-hidden")))
    return cluster


def not_found_error(name: str) -> CommandFailed:
    return NotFound(f"Resource '{name}' not found")


def require_resource(cluster: Cluster, name: str, *, anonymous: bool = False) -> Resource:
    """Return the resource with this id, or an instance of the clone whose instances share this name.

    With `anonymous`, a shared name matches anonymous clones only. Raises CommandFailed(105).
    """
    rsc = lookup_resource(cluster, name, anonymous=anonymous)
    if rsc is None:
        raise not_found_error(name)
    return rsc


def require_whole_resource(cluster: Cluster, name: str) -> Resource:
    """Return the resource with this id, but refuse a single clone instance.

    Constraints and target roles cannot apply to a single instance. Raises CommandFailed(2, 105).
    """
    rsc = require_resource(cluster, name, anonymous=True)
    if ":" in name and rsc.enclosing_clone is not None:
        clone_id = rsc.enclosing_clone.id
        raise CommandFailed(Exit.INVALID_PARAM, f"'{name}' is only one instance: give the whole clone, {clone_id}")
    return rsc


def lookup_resource(cluster: Cluster, name: str, *, anonymous: bool = False) -> Resource | None:
    """Look a resource up like `require_resource`, but return None if there is none."""
    exact_match = cluster.resource_by_id.get(name)
    if exact_match is not None:
        return exact_match
    for rsc in cluster.all_resources:
        if not (anonymous and rsc.unique) and name in (rsc.history_id, rsc.xml.get("id")):
            return rsc
    return None


def resource_locations(rsc: Resource, name: str) -> list[ResourceLocation]:
    """Return where the resource runs. For a clone, or if `name` is the shared name of its instances, cover all
    instances.
    """
    collective = rsc if rsc.kind in (ResourceVariant.CLONE, ResourceVariant.BUNDLE) else rsc.parent
    if collective is not None and (
        collective is rsc or (collective.kind is ResourceVariant.CLONE and name == rsc.history_id != rsc.id)
    ):
        instance_locations = [
            _location(node, child) for child in collective.children for node in active_nodes_of(child)
        ]
        if collective.kind is ResourceVariant.BUNDLE:
            instance_locations = [
                _location(node, part) for part in bundle_parts(collective) for node in part.running_on
            ]
        return instance_locations[::-1]  # the last instance comes first, as in crm_resource
    return [_location(node, rsc) for node in reversed(active_nodes_of(rsc))]


def _location(node: Node, rsc: Resource) -> ResourceLocation:
    return ResourceLocation(
        node=node.name, promoted=rsc.kind is ResourceVariant.PRIMITIVE and rsc.role is Role.PROMOTED
    )


def all_primitive_ids(cluster: Cluster) -> list[str]:
    """Return the ids of all primitives. Each clone instance is listed under its own id."""
    names: list[str] = []
    for rsc in cluster.resources:
        _collect_primitive_ids(rsc, names)
    return names


def _collect_primitive_ids(rsc: Resource, names: list[str]) -> None:
    if rsc.kind is ResourceVariant.PRIMITIVE:
        names.append(rsc.id)
        return
    if rsc.bundle is not None:
        for replica in rsc.bundle.replicas:
            names += [part.id for part in (replica.container, replica.ip, replica.remote) if part is not None]
        names += [r.child.id for r in rsc.bundle.replicas if r.child is not None]
        return
    for child in rsc.children:
        _collect_primitive_ids(child, names)


def recorded_operations(
    cluster: Cluster, *, resource: str | None, node: str | None, since_last_start: bool
) -> Iterator[RecordedOperation]:
    """Yield the recorded operations node by node, in call order."""
    for state in cluster.cib.iterfind("status/node_state"):
        state_node = cluster.node_by_name.get(state.get("uname", "")) or cluster.node_by_id.get(state.get("id", ""))
        if state_node is None or (node is not None and state_node.name != node):
            continue
        if not state_node.online and not cluster.fencing_enabled:
            continue
        for entry in state.iterfind("lrm/lrm_resources/lrm_resource"):
            if resource is not None and entry.get("id") != resource:
                continue
            yield from _entry_operations(cluster, state_node, entry, since_last_start)


def _entry_operations(
    cluster: Cluster, node: Node, entry: etree._Element, since_last_start: bool
) -> Iterator[RecordedOperation]:
    name = entry.get("id", "")
    rsc = lookup_resource(cluster, name)
    agent = ":".join(p for p in (entry.get("class"), entry.get("provider"), entry.get("type")) if p)
    ordered_ops = sorted(entry.iterfind("lrm_rsc_op"), key=lambda op: parse_integer(op.get("call-id", "")) or 0)
    for op in _select_present_run(ordered_ops) if since_last_start else ordered_ops:
        last_change_text = op.get("last-rc-change")
        yield RecordedOperation(
            key=str(op.get("operation_key") or op.get("id", "")),
            node=node.name,
            call_id=op.get("call-id", "0"),
            rc=op.get("rc-code", ""),
            status=parse_integer(op.get("op-status", "")) or 0,
            last_change=parse_integer(last_change_text) if last_change_text else None,
            exec_ms=op.get("exec-time"),
            resource=rsc,
            resource_id=name,
            agent=rsc.agent if rsc is not None else agent,
        )


def _select_present_run(ops: list[etree._Element]) -> list[etree._Element]:
    """Return the operations since the best evidence that the resource came up, or none if it was stopped since."""

    def newest(*actions: str) -> list[int]:
        return [index for index, op in enumerate(ops) if op.get("operation") in actions][-1:]

    after_stop = max(newest("stop"), default=-1) + 1
    found_running = [
        index
        for index, op in enumerate(ops[after_stop:], after_stop)
        if op.get("operation") == "monitor" and op.get("rc-code") in ("0", "8")
    ]
    first = [*newest("start", "migrate_from"), *newest("promote", "demote"), *found_running, 0][0]
    return ops[first:] if first >= after_stop else []


def parameter_value(cluster: Cluster, rsc: Resource, name: str, kind: str) -> tuple[str | None, bool]:
    """Return an attribute's value, and whether the resource is active on several nodes.

    In that case, node-specific rules are not evaluated for any particular node."""
    if kind == XML_ATTRIBUTES:
        return rsc.xml.get(name), False
    nodes = active_nodes_of(rsc)
    is_on_several_nodes = len(nodes) > 1
    node = nodes[0] if len(nodes) == 1 else None
    if kind == META:
        return rsc.meta.get(name), is_on_several_nodes
    if kind == UTILIZATION:
        return rsc.definition.own_values(UTILIZATION).get(name), is_on_several_nodes
    from quorate.core.scheduler.cluster.queries import parameters

    return parameters(rsc, node).get(name), is_on_several_nodes


def resource_element(backend: Backend, name: str) -> etree._Element:
    """Return a copy of the resource's element in the configuration. Raises CommandFailed(105)."""
    data = backend.query(section="resources", pretty=False)
    root = parse_fragment(data or b"<resources/>")
    base = name.partition(":")[0]
    for resource_id in dict.fromkeys((name, base)):
        for element in root.iter(*RESOURCE_TAGS):
            if element.get("id") == resource_id:
                return element
    raise not_found_error(name)


def set_element_attribute(backend: Backend, resource: str, name: str, value: str | None) -> bool:
    """Set an XML attribute of the resource's element, such as its description, or delete it if `value` is None.

    Return whether anything changed.
    """
    element = resource_element(backend, resource)
    if name == "id":
        raise CommandFailed(Exit.USAGE, f"the id of {resource} cannot be changed here; use `crm configure rename`")
    if element.get(name) == value:
        return False
    if value is None:
        del element.attrib[name]
    else:
        element.set(name, value)
    backend.change("replace", section="resources", xml=etree.tostring(element, with_tail=False))
    return True


def delete_resource(backend: Backend, name: str, tag: str) -> None:
    element = etree.Element(tag, id=name)
    resource_element(backend, name)
    backend.change("delete", section="resources", xml=etree.tostring(element))


def clear_operation_history(
    backend: Backend,
    *,
    resource: str | None,
    node: str | None,
    operation: str | None = None,
    interval_ms: int | None = None,
    failures_only: bool,
) -> None:
    backend.request(
        "clear-history",
        resource=resource,
        node=node,
        operation=operation,
        interval_ms=interval_ms,
        failures_only=failures_only,
    )


def fail_resource(backend: Backend, resource: str, node: str, reason: str = "") -> None:
    """Report a failure of the resource. `reason` is given if an agent reports it, rather than a person."""
    backend.request("fail", resource=resource, node=node, reason=reason)


def wait_until_idle(backend: Backend, timeout_ms: int) -> None:
    """Wait until the cluster is idle. Raises CommandFailed(124) on timeout."""
    backend.request("wait-idle", timeout=timeout_ms / 1000 + 5, timeout_ms=timeout_ms)


def wait_for_condition(
    backend: Backend, is_reached: Callable[[Cluster, bool], bool], timeout_ms: int, wall_clock: Callable[[], int]
) -> bool:
    """Wait until `is_reached(cluster, is_idle)` is true, even if the cluster is still busy with other things.

    Return False on timeout, or if the cluster is idle and the condition does not hold.
    """
    deadline = time.clock_gettime_ns(time.CLOCK_BOOTTIME) + timeout_ms * MILLISECOND
    while True:
        remaining_ms = (deadline - time.clock_gettime_ns(time.CLOCK_BOOTTIME)) // MILLISECOND
        is_idle = True
        try:
            wait_until_idle(backend, max(1, min(POLL_INTERVAL_MS, remaining_ms)))
        except CommandFailed as failure:
            if failure.code != Exit.TIMEOUT:
                raise
            is_idle = False
        if is_reached(load_cluster(backend, wall_clock()), is_idle):
            return True
        if is_idle or remaining_ms <= POLL_INTERVAL_MS:
            return False


def _instances(cluster: Cluster, name: str) -> list[Resource]:
    """Return all instances of the configured resource, even if `name` is the id of only one of them."""
    base_id = name.partition(":")[0]
    return [rsc for rsc in cluster.all_resources if rsc.id.partition(":")[0] == base_id]


def running_nodes(cluster: Cluster, name: str) -> list[Node]:
    """Return the nodes on which the instances of a resource run."""
    return [node for rsc in _instances(cluster, name) for node in active_nodes_of(rsc)]


def is_running_again(current: Cluster, before: Cluster, name: str, *, is_idle: bool) -> bool:
    """Return whether at least as many instances of a resource run, and are promoted, as in `before`.

    Promotions are awaited only while the cluster is busy, because an agent may not set its promotion score until a
    later monitor.
    """
    running_count, promoted_count = count_active(current, name)
    old_running_count, old_promoted_count = count_active(before, name)
    return running_count >= old_running_count and (promoted_count >= old_promoted_count or is_idle)


def has_failed_part(cluster: Cluster, name: str) -> bool:
    """Return whether a part of a resource counts as active only because it has not been stopped since its failure."""
    return any(part.failed for rsc in _instances(cluster, name) for part in _running_primitives(rsc))


def has_crashed_since(current: Cluster, before: Cluster, name: str) -> bool:
    """Return whether a part of a resource has started and then died since `before`."""
    ids = {part.history_id for rsc in _instances(current, name) for part in primitives(rsc)}
    old_cib, new_cib = Cib(before.cib), Cib(current.cib)
    return any(
        find_crashes(new_cib, node.name, id) not in (None, find_crashes(old_cib, node.name, id))
        for node in current.nodes
        for id in ids
    )


def count_active(cluster: Cluster, name: str) -> tuple[int, int]:
    """Return how many primitives and instances of a resource run, and how many of these are promoted."""
    running_primitives = [part for rsc in _instances(cluster, name) for part in _running_primitives(rsc)]
    return len(running_primitives), sum(part.role is Role.PROMOTED for part in running_primitives)


def _running_primitives(rsc: Resource) -> list[Resource]:
    if rsc.kind is not ResourceVariant.PRIMITIVE:
        return [
            primitive
            for part in (bundle_parts(rsc) if rsc.kind is ResourceVariant.BUNDLE else rsc.children)
            for primitive in _running_primitives(part)
        ]
    return [rsc] if rsc.running_on and rsc.pending_task not in ("Starting", "Promoting") else []
