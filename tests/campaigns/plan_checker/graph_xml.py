"""Reads the XML of a transition graph, as `crm_simulate --save-graph` writes it."""

from __future__ import annotations

from quorate.model.cib.document import Element, attributes_of, parse_fragment
from quorate.model.graph import Action, ActionKind, Graph, Synapse


def parse_graph(xml: bytes) -> Graph:
    """Return the actions and their order. The options of the graph keep their defaults."""
    return Graph(
        synapses=tuple(
            Synapse(
                id=int(synapse.attrib["id"]),
                actions=tuple(map(_parse_action, synapse.iterfind("action_set/*"))),
                inputs=tuple(int(trigger.attrib["id"]) for trigger in synapse.iterfind("inputs/trigger/*")),
            )
            for synapse in parse_fragment(xml).iterfind("synapse")
        )
    )


def _parse_action(element: Element) -> Action:
    primitive, attributes = element.find("primitive"), element.find("attributes")
    return Action(
        id=int(element.attrib["id"]),
        kind=ActionKind(element.tag),
        operation=element.get("operation", ""),
        key=element.get("operation_key", ""),
        node=element.get("on_node"),
        resource=None if primitive is None else primitive.get("id"),
        resource_long_id=None if primitive is None else primitive.get("long-id"),
        attributes={} if attributes is None else dict(attributes_of(attributes)),
    )
