"""Parse a transition graph from its XML. Only tests need this, because quorate itself only writes that format."""

from __future__ import annotations

from lxml import etree

from quorate.model.dates.time import parse_interval_ms
from quorate.model.graph import Action, ActionKind, Graph, Synapse


def from_element(root: etree._Element) -> Graph:
    """Parse a graph as `to_element` writes it. Raises ValueError if the element is not a transition graph."""
    if root.tag != "transition_graph":
        raise ValueError(f"<{root.tag}> is not a transition_graph")
    synapses: list[Synapse] = []
    for element in root.iterfind("synapse"):
        actions = tuple(_read(child) for child in element.iterfind("action_set/*"))
        inputs = tuple(int(child.get("id", "-1")) for child in element.iterfind("inputs/trigger/*"))
        synapses.append(
            Synapse(
                id=int(element.get("id", "0")),
                actions=actions,
                inputs=inputs,
                priority=int(element.get("priority", "0")),
            )
        )

    def span(name: str, default: int) -> int:
        found = parse_interval_ms(root.get(name), default)
        return default if found is None else found

    recheck = root.get("recheck-by")
    return Graph(
        synapses=tuple(synapses),
        transition_id=int(root.get("transition_id", "0")),
        batch_limit=int(root.get("batch-limit", "0")),
        migration_limit=int(root.get("migration-limit", "-1")),
        cluster_delay_ms=span("cluster-delay", 60_000),
        stonith_timeout_ms=span("fencing-timeout", 60_000),
        failed_stop_offset=root.get("failed-stop-offset", "INFINITY"),
        failed_start_offset=root.get("failed-start-offset", "INFINITY"),
        recheck_at=int(recheck) if recheck is not None else None,
        node_pending_timeout_ms=span("node-pending-timeout", 0),
        shutdown_lock_ms=span("shutdown-lock-limit", 0),
    )


def _read(element: etree._Element) -> Action:
    primitive = element.find("primitive")
    attributes = element.find("attributes")
    return Action(
        id=int(element.get("id", "0")),
        kind=ActionKind(element.tag),
        operation=element.get("operation", ""),
        key=element.get("operation_key", ""),
        node=element.get("on_node"),
        node_uuid=element.get("on_node_uuid"),
        router_node=element.get("router_node"),
        resource=primitive.get("id") if primitive is not None else None,
        resource_long_id=primitive.get("long-id") if primitive is not None else None,
        resource_class=primitive.get("class") if primitive is not None else None,
        resource_provider=primitive.get("provider") if primitive is not None else None,
        resource_type=primitive.get("type") if primitive is not None else None,
        attributes=_read_attributes(attributes) if attributes is not None else {},
        downed_nodes=tuple(str(node.get("id")) for node in element.iterfind("downed/node")),
    )


def _read_attributes(element: etree._Element) -> dict[str, str]:
    found = {str(name): str(value) for name, value in element.attrib.items()}
    for child in element.iterfind("param"):
        found[child.get("name", "")] = child.get("value", "")
    return found
