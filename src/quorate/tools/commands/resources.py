"""Resources: finding them as users name them, where they run, their parameters and operations.

Configuration changes go through the CIB; what needs the running cluster (cleanup, refresh, fail, wait) is a request to
it. Ids of new attribute sets and pairs are crm_resource's. Source: crm_resource's manual, its output on CIB_file.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

import msgspec
from lxml import etree

from quorate.core.scheduler import WorkingSet, unpack
from quorate.core.scheduler.working_set import Node, Resource, ResourceVariant, Role
from quorate.model.cib import parse_fragment
from quorate.model.ids import MILLISECOND
from quorate.model.sentences import say
from quorate.model.values import parse_integer
from quorate.model.words import in_words

from ..backends import Backend
from ..failure import CommandFailed, Exit, NotFound
from ..monitor.resources import bundle_parts, nodes_of

INSTANCE, META, UTILIZATION = "instance_attributes", "meta_attributes", "utilization"
ELEMENT = "element"  # attributes of the XML element itself
LOOK_MS = 250  # between looks at a resource that is waited for
RESOURCE_TAGS = ("primitive", "group", "clone", "master", "bundle", "template")


class Location(msgspec.Struct, frozen=True, kw_only=True):
    node: str
    promoted: bool


class RecordedOperation(msgspec.Struct, frozen=True, kw_only=True):
    key: str
    node: str
    call: str
    rc: str
    status: int
    last_change: int | None
    exec_ms: str | None
    resource: Resource | None
    resource_id: str
    agent: str


def look(backend: Backend, now: int) -> WorkingSet:
    return unpack(backend.cib().root, now)


def require_state(backend: Backend, ws: WorkingSet) -> WorkingSet:
    """Return `ws` if the user may see what runs where, else raise CommandFailed(4): what a user may not see does not count as stopped. A
    node that has not joined the cluster yet has no states to hide."""
    if backend.live and ws.cib.find("status/node_state") is None:
        reply = backend.status()
        if reply.configuration_synced and b"<node_state" not in (reply.cib or b""):
            raise CommandFailed(Exit.INSUFFICIENT_PRIV, in_words(say("cluster.nodes-hidden")))
    return ws


def not_found(name: str) -> CommandFailed:
    return NotFound(f"Resource '{name}' not found")


def require(ws: WorkingSet, name: str, *, anonymous: bool = False) -> Resource:
    """Find a resource by id, or by the name that instances of a clone share (with `anonymous`: of an anonymous one). CommandFailed(105)."""
    found = find(ws, name, anonymous=anonymous)
    if found is None:
        raise not_found(name)
    return found


def require_whole(ws: WorkingSet, name: str) -> Resource:
    """What a constraint or a target role can be about: not a single instance of a clone. CommandFailed(2, 105)."""
    rsc = require(ws, name, anonymous=True)
    if ":" in name and rsc.enclosing_clone is not None:
        whole = rsc.enclosing_clone.id
        raise CommandFailed(
            Exit.INVALID_PARAM, f"Cannot operate on clone resource instance '{name}': give the whole clone, {whole}"
        )
    return rsc


def find(ws: WorkingSet, name: str, *, anonymous: bool = False) -> Resource | None:
    exact = ws.resource_by_id.get(name)
    if exact is not None:
        return exact
    for rsc in ws.all_resources:
        if not (anonymous and rsc.unique) and name in (rsc.history_id, rsc.xml.get("id")):
            return rsc
    return None


def locations(rsc: Resource, asked: str) -> list[Location]:
    """Where it runs; for a clone, and for the common name of its instances, of all instances."""
    collective = rsc if rsc.kind in (ResourceVariant.CLONE, ResourceVariant.BUNDLE) else rsc.parent
    if collective is not None and (
        collective is rsc or (collective.kind is ResourceVariant.CLONE and asked == rsc.history_id != rsc.id)
    ):
        found = [_at(node, child) for child in collective.children for node in nodes_of(child)]
        if collective.kind is ResourceVariant.BUNDLE:
            found = [_at(node, part) for part in bundle_parts(collective) for node in part.running_on]
        return found[::-1]  # the last instance first, as crm_resource has it
    return [_at(node, rsc) for node in reversed(nodes_of(rsc))]


def _at(node: Node, rsc: Resource) -> Location:
    return Location(node=node.name, promoted=rsc.kind is ResourceVariant.PRIMITIVE and rsc.role is Role.PROMOTED)


def raw_names(ws: WorkingSet) -> list[str]:
    """Ids of all primitives, instances by their own."""
    names: list[str] = []
    for rsc in ws.resources:
        _collect_raw(rsc, names)
    return names


def _collect_raw(rsc: Resource, names: list[str]) -> None:
    if rsc.kind is ResourceVariant.PRIMITIVE:
        names.append(rsc.id)
        return
    if rsc.bundle is not None:
        for replica in rsc.bundle.replicas:
            names += [part.id for part in (replica.container, replica.ip, replica.remote) if part is not None]
        names += [r.child.id for r in rsc.bundle.replicas if r.child is not None]
        return
    for child in rsc.children:
        _collect_raw(child, names)


def operations(ws: WorkingSet, *, resource: str | None, node: str | None, active: bool) -> Iterator[RecordedOperation]:
    """The recorded operations by node, in the order of their calls. `active`: only since the last start."""
    for state in ws.cib.iterfind("status/node_state"):
        known = ws.node_by_name.get(state.get("uname", "")) or ws.node_by_id.get(state.get("id", ""))
        if known is None or (node is not None and known.name != node):
            continue
        if not known.online and not ws.fencing_enabled:
            continue
        for entry in state.iterfind("lrm/lrm_resources/lrm_resource"):
            if resource is not None and entry.get("id") != resource:
                continue
            yield from _entry_operations(ws, known, entry, active)


def _entry_operations(ws: WorkingSet, node: Node, entry: etree._Element, active: bool) -> Iterator[RecordedOperation]:
    name = entry.get("id", "")
    rsc = find(ws, name)
    agent = ":".join(p for p in (entry.get("class"), entry.get("provider"), entry.get("type")) if p)
    ordered = sorted(entry.iterfind("lrm_rsc_op"), key=lambda op: parse_integer(op.get("call-id", "")) or 0)
    if active:
        from quorate.core.scheduler.facts.history_entries import active_span  # crmadmin starts sooner without it

        start, stop = active_span(ordered)
        ordered = [] if start < stop else ordered[max(start, 0) :]
    for op in ordered:
        change = op.get("last-rc-change")
        yield RecordedOperation(
            key=str(op.get("operation_key") or op.get("id", "")),
            node=node.name,
            call=op.get("call-id", "0"),
            rc=op.get("rc-code", ""),
            status=parse_integer(op.get("op-status", "")) or 0,
            last_change=parse_integer(change) if change else None,
            exec_ms=op.get("exec-time"),
            resource=rsc,
            resource_id=name,
            agent=rsc.agent if rsc is not None else agent,
        )


def parameter(ws: WorkingSet, rsc: Resource, name: str, kind: str) -> tuple[str | None, bool]:
    """The value, and whether it was looked up without regard to a node (it is active on several)."""
    if kind == ELEMENT:
        return rsc.xml.get(name), False
    where = nodes_of(rsc)
    several = len(where) > 1
    node = where[0] if len(where) == 1 else None
    if kind == META:
        return rsc.meta.get(name), several
    if kind == UTILIZATION:
        value = next((p.get("value") for p in rsc.xml.iterfind("utilization/nvpair") if p.get("name") == name), None)
        return value, several
    from quorate.core.scheduler.facts.resource_options import parameters

    return parameters(ws, rsc, node).get(name), several


def element_of(backend: Backend, name: str) -> etree._Element:
    """A copy of the resource's element in the configuration. CommandFailed(105)."""
    data = backend.query(section="resources", pretty=False)
    root = parse_fragment(data or b"<resources/>")
    base = name.partition(":")[0]
    for wanted in dict.fromkeys((name, base)):
        for element in root.iter(*RESOURCE_TAGS):
            if element.get("id") == wanted:
                return element
    raise not_found(name)


def set_element_attribute(backend: Backend, resource: str, name: str, value: str | None) -> bool:
    """An attribute of the resource's own element, such as its description; None deletes it. Whether anything was to be done."""
    element = element_of(backend, resource)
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
    element_of(backend, name)
    backend.change("delete", section="resources", xml=etree.tostring(element))


def clear_history(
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


def fail(backend: Backend, resource: str, node: str) -> None:
    backend.request("fail", resource=resource, node=node)


def wait(backend: Backend, timeout_ms: int) -> None:
    """Wait until the cluster has nothing left to do. CommandFailed(124) after the time."""
    backend.request("wait-idle", timeout=timeout_ms / 1000 + 5, timeout_ms=timeout_ms)


def wait_for(
    backend: Backend, reached: Callable[[WorkingSet, bool], bool], timeout_ms: int, wall: Callable[[], int]
) -> bool:
    """Wait until `reached` (told also whether the cluster is idle) says so, whatever else the cluster does. False: the time is over, or
    nothing is left to do and it has not come."""
    until = time.clock_gettime_ns(time.CLOCK_BOOTTIME) + timeout_ms * MILLISECOND
    while True:
        left_ms = (until - time.clock_gettime_ns(time.CLOCK_BOOTTIME)) // MILLISECOND
        is_idle = True
        try:
            wait(backend, max(1, min(LOOK_MS, left_ms)))
        except CommandFailed as failure:
            if failure.code != Exit.TIMEOUT:
                raise
            is_idle = False
        if reached(look(backend, wall()), is_idle):
            return True
        if is_idle or left_ms <= LOOK_MS:
            return False


def _meant(ws: WorkingSet, name: str) -> list[Resource]:
    """What a change of the configured resource concerns: all instances, by whichever name."""
    plain = name.partition(":")[0]
    return [rsc for rsc in ws.all_resources if rsc.id.partition(":")[0] == plain]


def where(ws: WorkingSet, name: str) -> list[Node]:
    return [node for rsc in _meant(ws, name) for node in nodes_of(rsc)]


def is_back(now: WorkingSet, before: WorkingSet, name: str, *, is_idle: bool) -> bool:
    """Whether as much of a resource runs as `before`. Promotions are waited for while the cluster is at work: an agent may ask for its own
    only at a later monitor."""
    running, promoted = active(now, name)
    ran, were_promoted = active(before, name)
    return running >= ran and (promoted >= were_promoted or is_idle)


def active(ws: WorkingSet, name: str) -> tuple[int, int]:
    """How many of its primitives and instances run, and how many of these are promoted."""
    up = [part for rsc in _meant(ws, name) for part in _up(rsc)]
    return len(up), sum(part.role is Role.PROMOTED for part in up)


def _up(rsc: Resource) -> list[Resource]:
    if rsc.kind is not ResourceVariant.PRIMITIVE:
        return [
            up
            for part in (bundle_parts(rsc) if rsc.kind is ResourceVariant.BUNDLE else rsc.children)
            for up in _up(part)
        ]
    return [rsc] if rsc.running_on and rsc.pending_task not in ("Starting", "Promoting") else []
