"""A transition graph: the ordered actions that lead from the current state to the desired one, and their XML.

`core/scheduler` creates it, `core/controller` executes it, and tools display it. The XML is exactly that of Pacemaker's
`transition_graph`, which agents' meta attributes and `crm_simulate --save-graph` depend on.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Iterator
from functools import cache

import msgspec
from lxml import etree

from quorate.model.dates.time import format_interval
from quorate.model.sentences import LocalizedText
from quorate.model.text.patterns import lazy_pattern


class ActionKind(enum.Enum):
    RESOURCE = "rsc_op"  # Run an agent's action on a node.
    PSEUDO = "pseudo_event"  # A point in the ordering; nothing is run.
    CLUSTER = "crm_event"  # stonith, do_shutdown, lrm_delete, clear_failcount, ...


class Action(msgspec.Struct, frozen=True, kw_only=True):
    """One action of a transition."""

    id: int
    kind: ActionKind
    # start, stop, monitor, promote, demote, notify, migrate_to, migrate_from, reload-agent, stonith, ...
    operation: str
    key: str  # RESOURCE_OPERATION_INTERVALMS, or OPERATION-NODE for cluster events.
    node: str | None = None  # The name of the target node.
    node_uuid: str | None = None
    # The cluster node that executes the action for a remote or guest node.
    router_node: str | None = msgspec.field(default=None, name="router")
    resource: str | None = None  # The short ID that the status section and the agent use.
    # The ID with the instance number, if that differs.
    resource_long_id: str | None = msgspec.field(default=None, name="resource_long")
    resource_class: str | None = None
    resource_provider: str | None = None
    resource_type: str | None = None
    # The content of the XML's <attributes>: the agent's parameters by plain name, and the CRM_meta_* values.
    attributes: dict[str, str] = {}
    # The nodes that are down once this action is done (fencing).
    downed_nodes: tuple[str, ...] = msgspec.field(default=(), name="downed")
    priority: int = 0
    # The transition key of the same operation, if it was requested earlier and is still in flight.
    in_flight_key: str = msgspec.field(default="", name="under_way")
    reason: LocalizedText = ""  # Why a node is fenced, for display. It is not in the XML.


class Synapse(msgspec.Struct, frozen=True, kw_only=True):
    """Actions that may begin once every action in `inputs` is confirmed. In quorate's own graphs, each synapse has one
    action.
    """

    id: int
    actions: tuple[Action, ...]
    inputs: tuple[int, ...]
    priority: int = 0


class PlacementProblem(msgspec.Struct, frozen=True, kw_only=True):
    """Why failures exclude a node for a resource, or why the resource runs nowhere if `node` is empty."""

    resource: str
    node: str = ""
    why: str


class Graph(msgspec.Struct, frozen=True, kw_only=True):
    """A transition graph, with the options as the scheduler computed them."""

    synapses: tuple[Synapse, ...]
    transition_id: int = 0
    batch_limit: int = 0
    migration_limit: int = -1
    cluster_delay_ms: int = 60_000
    stonith_timeout_ms: int = 60_000
    failed_stop_offset: str = "INFINITY"
    failed_start_offset: str = "INFINITY"
    recheck_at: int | None = None  # The next wall-clock second at which a date changes the outcome.
    node_pending_timeout_ms: int = 0
    shutdown_lock_ms: int = 0


FEATURE_SET = "3.20.0"
# A valid attribute name. Other names are written as <param> elements.
_ATTRIBUTE_NAME = lazy_pattern(r"[A-Za-z_][A-Za-z0-9_.-]*")


def to_element(graph: Graph) -> etree._Element:
    root = etree.Element("transition_graph")
    root.set("cluster-delay", format_interval(graph.cluster_delay_ms))
    root.set("fencing-timeout", format_interval(graph.stonith_timeout_ms))
    root.set("failed-stop-offset", graph.failed_stop_offset)
    root.set("failed-start-offset", graph.failed_start_offset)
    if graph.batch_limit:
        root.set("batch-limit", str(graph.batch_limit))
    root.set("transition_id", str(graph.transition_id))
    if graph.migration_limit > 0:
        root.set("migration-limit", str(graph.migration_limit))
    if graph.recheck_at is not None:
        root.set("recheck-by", str(graph.recheck_at))
    if graph.node_pending_timeout_ms:
        root.set("node-pending-timeout", format_interval(graph.node_pending_timeout_ms))
    if graph.shutdown_lock_ms:
        root.set("shutdown-lock-limit", format_interval(graph.shutdown_lock_ms))
    by_id = {action.id: action for synapse in graph.synapses for action in synapse.actions}
    for synapse in graph.synapses:
        element = etree.SubElement(root, "synapse", {"id": str(synapse.id)})
        if synapse.priority:
            element.set("priority", str(synapse.priority))
        actions = etree.SubElement(element, "action_set")
        for action in synapse.actions:
            _add_action(actions, action, True)
        inputs = etree.SubElement(element, "inputs")
        for action_id in synapse.inputs:
            input_action = by_id.get(action_id)
            if input_action is not None:
                _add_action(etree.SubElement(inputs, "trigger"), input_action, False)
    return root


def _add_action(parent: etree._Element, action: Action, with_details: bool) -> None:
    element = etree.SubElement(parent, action.kind.value)
    element.set("id", str(action.id))
    element.set("operation", action.operation)
    element.set("operation_key", action.key)
    if action.resource_long_id is not None and action.kind is not ActionKind.CLUSTER and action.resource is not None:
        element.set("internal_operation_key", action.resource_long_id + action.key[len(action.resource) :])
    if action.node is not None:
        element.set("on_node", action.node)
    if action.node_uuid is not None:
        element.set("on_node_uuid", action.node_uuid)
    if action.router_node is not None and action.router_node != action.node:
        element.set("router_node", action.router_node)
    if not with_details:
        return
    if action.kind is not ActionKind.PSEUDO and action.resource is not None and action.resource_class is not None:
        primitive = etree.SubElement(element, "primitive", {"id": action.resource})
        if action.resource_long_id is not None:
            primitive.set("long-id", action.resource_long_id)
        primitive.set("class", action.resource_class)
        if action.resource_provider is not None:
            primitive.set("provider", action.resource_provider)
        primitive.set("type", action.resource_type or "")
    attributes = etree.SubElement(element, "attributes")
    for name in sorted(action.attributes):
        if _ATTRIBUTE_NAME.fullmatch(name) is None:
            etree.SubElement(attributes, "param", {"name": name, "value": action.attributes[name]})
        else:
            attributes.set(name, action.attributes[name])
    if action.downed_nodes:
        downed = etree.SubElement(element, "downed")
        for node in action.downed_nodes:
            etree.SubElement(downed, "node", {"id": node})


def to_bytes(graph: Graph) -> bytes:
    return b"".join(iter_xml_chunks(graph))


# A streaming writer. A cold start of a large cluster has a hundred thousand actions. Writing them as text, one synapse
# at a time, avoids holding a second tree or the whole text in memory. The output equals that of `to_element`,
# pretty-printed.

_NEEDS_ESCAPE = lazy_pattern(r"[^ !#-%'-;=?-\x7f]")  # The characters that must be escaped in an attribute value.


def _escape(match: re.Match[str]) -> str:
    character = match[0]
    entity = {"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;"}.get(character)
    return entity if entity is not None else f"&#{ord(character)};"


def _escape_value(value: str) -> str:
    return _NEEDS_ESCAPE.sub(_escape, value) if _NEEDS_ESCAPE.search(value) is not None else value


def iter_xml_chunks(graph: Graph) -> Iterator[bytes]:
    """Yield the XML as ASCII, in pieces of about one synapse each."""
    head = etree.tostring(to_element(msgspec.structs.replace(graph, synapses=()))).decode()
    if not graph.synapses:
        yield head.encode() + b"\n"
        return
    yield head.removesuffix("/>").encode() + b">\n"
    writer = _ActionWriter()
    start_tags = {
        action.id: writer.format_start_tag(action) for synapse in graph.synapses for action in synapse.actions
    }
    for synapse in graph.synapses:
        priority = f' priority="{synapse.priority}"' if synapse.priority else ""
        rows = [
            f'  <synapse id="{synapse.id}"{priority}>\n    <action_set>\n'
            if synapse.actions
            else f'  <synapse id="{synapse.id}"{priority}>\n    <action_set/>\n'
        ]
        for action in synapse.actions:
            rows.append(writer.format_element(start_tags[action.id], action))
        if synapse.actions:
            rows.append("    </action_set>\n")
        input_tags = [start_tags[number] for number in synapse.inputs if number in start_tags]
        if input_tags:
            rows.append("    <inputs>\n")
            rows += [f"      <trigger>\n        {start}/>\n      </trigger>\n" for start in input_tags]
            rows.append("    </inputs>\n  </synapse>\n")
        else:
            rows.append("    <inputs/>\n  </synapse>\n")
        yield "".join(rows).encode("ascii")
    yield b"</transition_graph>\n"


class _ActionWriter:
    """Writes the actions of one graph. They share most names and values, so each is checked and escaped only once."""

    def __init__(self) -> None:
        self._escape = cache(_escape_value)
        self._format_target = cache(_format_target)
        self._format_primitive = cache(_format_primitive)
        self._format_attribute = cache(_format_attribute)

    def format_start_tag(self, action: Action) -> str:
        """Return the action's start tag, without the closing bracket."""
        escape = self._escape
        internal_key = ""
        if (
            action.resource_long_id is not None
            and action.kind is not ActionKind.CLUSTER
            and action.resource is not None
        ):
            long_key = action.resource_long_id + action.key[len(action.resource) :]
            internal_key = f' internal_operation_key="{escape(long_key)}"'
        return (
            f'<{action.kind._value_} id="{action.id}" operation="{escape(action.operation)}" '
            f'operation_key="{escape(action.key)}"{internal_key}'
            f"{self._format_target(action.node, action.node_uuid, action.router_node)}"
        )

    def format_element(self, start_tag: str, action: Action) -> str:
        """Return the action's whole element, given its start tag."""
        primitive = downed = ""
        if action.resource_class is not None and action.resource is not None and action.kind is not ActionKind.PSEUDO:
            primitive = self._format_primitive(
                action.resource,
                action.resource_long_id,
                action.resource_class,
                action.resource_provider,
                action.resource_type,
            )
        values = action.attributes
        names = sorted(values)
        attributes = list(map(self._format_attribute, names, map(values.__getitem__, names)))
        attributes_end = "/>"
        if not all(attributes):
            params = "".join(
                f'          <param name="{_escape_value(name)}" value="{_escape_value(values[name])}"/>\n'
                for name, attribute in zip(names, attributes, strict=True)
                if not attribute
            )
            attributes_end = f">\n{params}        </attributes>"
        if action.downed_nodes:
            nodes = "".join(f'          <node id="{_escape_value(node)}"/>\n' for node in action.downed_nodes)
            downed = f"        <downed>\n{nodes}        </downed>\n"
        return (
            f"      {start_tag}>\n{primitive}        <attributes{''.join(attributes)}{attributes_end}\n"
            f"{downed}      </{action.kind._value_}>\n"
        )


def _format_target(node: str | None, node_uuid: str | None, router_node: str | None) -> str:
    """Return the attributes that say where an action runs."""
    values = {"on_node": node, "on_node_uuid": node_uuid, "router_node": router_node if router_node != node else None}
    return "".join(_format_attribute(name, value) for name, value in values.items() if value is not None)


def _format_primitive(
    resource: str, long_id: str | None, agent_class: str, provider: str | None, agent_type: str | None
) -> str:
    long_id_text = f' long-id="{_escape_value(long_id)}"' if long_id is not None else ""
    provider_text = f' provider="{_escape_value(provider)}"' if provider is not None else ""
    return (
        f'        <primitive id="{_escape_value(resource)}"{long_id_text} class="{_escape_value(agent_class)}"'
        f'{provider_text} type="{_escape_value(agent_type or "")}"/>\n'
    )


def _format_attribute(name: str, value: str) -> str:
    """Return an XML attribute with a leading space, or "" if an attribute cannot have this name."""
    return f' {name}="{_escape_value(value)}"' if _ATTRIBUTE_NAME.fullmatch(name) is not None else ""
