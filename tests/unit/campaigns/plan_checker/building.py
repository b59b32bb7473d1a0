"""Builds small CIBs and graphs from text, so that the checker's tests need no scheduler."""

from __future__ import annotations

from itertools import pairwise

from lxml import etree

from quorate.model.graph import Action, ActionKind, Graph, Synapse
from tests.campaigns.plan_checker import Verdict, check_plan

NOW = 1_700_000_000
NODES = ("n1", "n2", "n3")
STATES = {
    "online": 'in_ccm="true" crmd="online" join="member" expected="member"',
    "joining": 'in_ccm="true" crmd="online" join="pending" expected="member"',
    "lost": 'in_ccm="false" crmd="offline" join="down" expected="member"',
}


def pairs(tag: str, **values: object) -> str:
    rows = "".join(f'<nvpair name="{name.replace("_", "-")}" value="{value}"/>' for name, value in values.items())
    return f"<{tag}>{rows}</{tag}>"


def primitive(id: str, content: str = "", **meta: object) -> str:
    return f'<primitive id="{id}" class="ocf" provider="heartbeat" type="Dummy">{pairs("meta_attributes", **meta)}{content}</primitive>'


def clone(id: str, **meta: object) -> str:
    return f'<clone id="{id}-clone">{pairs("meta_attributes", **meta)}{primitive(id)}</clone>'


def order(first: str, then: str, options: str = "") -> str:
    return f'<rsc_order id="order" first="{first}" then="{then}" {options}/>'


def colocation(dependent: str, primary: str, score: str = "INFINITY") -> str:
    return f'<rsc_colocation id="colocation" rsc="{dependent}" with-rsc="{primary}" score="{score}"/>'


def location(resource: str, node: str, score: object = "-INFINITY") -> str:
    return f'<rsc_location id="location" rsc="{resource}" node="{node}" score="{score}"/>'


def build_cib(
    resources: str,
    constraints: str = "",
    history: str = "",
    *,
    options: dict[str, object] | None = None,
    tags: str = "",
    has_quorum: bool = True,
    **nodes: str,
) -> etree._Element:
    """Return a CIB of three nodes with a disabled fence device, in which everything has been probed.

    `history` lists operations as in `build_graph`. A suffix "=RC" is the exit code, and "forget" erases the history.
    `nodes` gives a node one of the `STATES`, or the XML of its attributes.
    """
    entries = "".join(
        f'<node id="{name}" uname="{name}">{"" if nodes.get(name) in STATES else nodes.get(name, "")}</node>'
        for name in NODES
    )
    states = "".join(
        f'<node_state id="{name}" uname="{name}" {STATES.get(nodes.get(name, ""), STATES["online"])}>'
        "<lrm><lrm_resources/></lrm></node_state>"
        for name in NODES
    )
    cib = etree.fromstring(
        f"""<cib validate-with="pacemaker-3.9" have-quorum="{has_quorum}"><configuration>
        <crm_config>{pairs("cluster_property_set", **options or {})}</crm_config><nodes>{entries}</nodes>
        <resources>{resources}<primitive id="power" class="stonith" type="fence_dummy">
        {pairs("meta_attributes", target_role="Stopped")}</primitive></resources>
        <constraints>{constraints}</constraints><tags>{tags}</tags>
        <rsc_defaults>{pairs("meta_attributes", resource_stickiness=100)}</rsc_defaults>
        </configuration><status>{states}</status></cib>"""
    )
    probes = [f"monitor:{id}@{node}=7" for id in cib.xpath("//primitive/@id") for node in NODES]
    for call, word in enumerate([*probes, *history.split()], 1):
        _record(cib, word, call)
    return cib


def _record(cib: etree._Element, word: str, call: int) -> None:
    word, _, rc = word.partition("=")
    action = _parse_action(word, call)
    parent = cib.find(f"status/node_state[@uname='{action.node}']/lrm/lrm_resources")
    history = parent.find(f"*[@id='{action.resource}']")
    if history is None:
        history = etree.SubElement(parent, "lrm_resource", id=action.resource)
    if action.operation == "forget":
        parent.remove(history)
        return
    values = {"operation": action.operation, "call-id": str(call), "rc-code": rc or "0", "op-status": "0"}
    if action.in_flight_key:
        values |= {"call-id": "-1", "rc-code": "193", "op-status": "-1", "crm-debug-origin": "quorate"}
    etree.SubElement(history, "lrm_rsc_op", values, migrate_target=action.attributes["CRM_meta_migrate_target"])


def build_graph(text: str) -> Graph:
    """Return a graph from chains that are separated by ";". Within a chain, each action waits for the one before.

    An action is "OPERATION:RESOURCE@NODE", with ">TARGET" for a migration, "/HOST" for a router, and "*" if it is in flight.
    """
    ids = {word: id for id, word in enumerate(dict.fromkeys(text.replace(";", " ").split()))}
    edges = [edge for chain in text.split(";") for edge in pairwise(chain.split())]
    return Graph(
        synapses=tuple(
            Synapse(
                id=id,
                actions=(_parse_action(word, id),),
                inputs=tuple(ids[first] for first, then in edges if then == word),
            )
            for word, id in ids.items()
        )
    )


def _parse_action(word: str, id: int) -> Action:
    operation, _, rest = word.removesuffix("*").partition(":")
    resource, _, nodes = rest.partition("@")
    nodes, _, router = nodes.partition("/")
    node, _, target = nodes.partition(">")
    return Action(
        id=id,
        kind=ActionKind.RESOURCE if resource else ActionKind.CLUSTER,
        operation=operation,
        key=f"{resource}_{operation}_0",
        node=node,
        router_node=router or None,
        resource=resource or None,
        attributes={"CRM_meta_migrate_target": target},
        in_flight_key=word if word.endswith("*") else "",
    )


def judge(cib: etree._Element, plan: str) -> Verdict:
    return check_plan(cib, NOW, build_graph(plan))


def broken(cib: etree._Element, plan: str) -> set[str]:
    """Return "RULE RESOURCE" for each violation, or "RULE NODE" if it concerns a node."""
    return {
        f"{violation.rule.name} {violation.resource or violation.node}" for violation in judge(cib, plan).violations
    }
