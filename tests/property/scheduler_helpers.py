"""Generate, settle and disturb random clusters. Shared by test_scheduler.py and other test files."""

from __future__ import annotations

import random
from copy import deepcopy

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.model.cib import Cib
from tests.transitions import simulate_transition

NOW = 1_700_000_000
AGENT = 'class="ocf" provider="pacemaker" type="{}"'
STATE = 'in_ccm="true" crmd="online" join="member" expected="member"'


def _resource(rnd: random.Random, number: int) -> str:
    kind = rnd.choice(("primitive", "primitive", "group", "clone", "promotable"))
    stickiness = f'<meta_attributes id="t{number}"><nvpair id="ts{number}" name="resource-stickiness" value="10"/></meta_attributes>'
    operations = f'<operations><op id="o{number}" name="monitor" interval="10s"/></operations>'
    if kind == "primitive":
        return f'<primitive id="r{number}" {AGENT.format("Dummy")}>{stickiness}{operations}</primitive>'
    if kind == "group":
        members = "".join(f'<primitive id="r{number}m{i}" {AGENT.format("Dummy")}/>' for i in range(rnd.randint(1, 3)))
        return f'<group id="r{number}">{stickiness}{members}</group>'
    if kind == "clone":
        meta = f'<nvpair id="v{number}" name="interleave" value="{rnd.choice(("true", "false"))}"/>'
        return (
            f'<clone id="r{number}"><meta_attributes id="t{number}">{meta}</meta_attributes>'
            f'<primitive id="r{number}c" {AGENT.format("Dummy")}/></clone>'
        )
    meta = f'<nvpair id="v{number}" name="promotable" value="true"/>'
    return (
        f'<clone id="r{number}"><meta_attributes id="t{number}">{meta}</meta_attributes>'
        f'<primitive id="r{number}c" {AGENT.format("Stateful")}/></clone>'
    )


def cluster(seed: int, nodes: int) -> etree._Element:
    """Build a random CIB with primitives, groups and clones, and location, colocation and order constraints."""
    rnd = random.Random(seed)
    count = rnd.randint(1, 6)
    resources = [_resource(rnd, number) for number in range(count)]
    constraints = []
    for position in range(count):
        name = f"r{position}"
        if rnd.random() < 0.5:
            score = rnd.choice(("50", "-50", "-INFINITY", "INFINITY"))
            constraints.append(
                f'<rsc_location id="l{position}" rsc="{name}" node="n{rnd.randint(1, nodes)}" score="{score}"/>'
            )
        if position and rnd.random() < 0.4:
            other = f"r{rnd.randrange(position)}"
            constraints.append(f'<rsc_order id="d{position}" first="{other}" then="{name}"/>')
        if position and rnd.random() < 0.4:
            other = f"r{rnd.randrange(position)}"
            score = rnd.choice(("10", "INFINITY", "-INFINITY", "-20"))
            constraints.append(f'<rsc_colocation id="c{position}" rsc="{name}" with-rsc="{other}" score="{score}"/>')
    scores = {
        n: "".join(f'<nvpair id="s{n}-{i}" name="master-r{i}c" value="{rnd.choice((5, 10))}"/>' for i in range(count))
        for n in range(1, nodes + 1)
    }
    return etree.fromstring(
        '<cib have-quorum="1" dc-uuid="1"><configuration><crm_config><cluster_property_set id="s"><nvpair id="f" '
        'name="fencing-enabled" value="false"/></cluster_property_set></crm_config><nodes>'
        + "".join(f'<node id="{i}" uname="n{i}"/>' for i in range(1, nodes + 1))
        + f"</nodes><resources>{''.join(resources)}</resources><constraints>{''.join(constraints)}</constraints>"
        + "</configuration><status>"
        + "".join(
            f'<node_state id="{i}" uname="n{i}" {STATE}><transient_attributes id="{i}"><instance_attributes id="s{i}">'
            f'{scores[i]}</instance_attributes></transient_attributes><lrm id="{i}"><lrm_resources/></lrm></node_state>'
            for i in range(1, nodes + 1)
        )
        + "</status></cib>"
    )


def settled(root: etree._Element) -> etree._Element:
    """Return the CIB after its next transition has been simulated."""
    scheduled = schedule(root, NOW)
    result = deepcopy(root)
    simulate_transition(Cib(result), scheduled.cluster, scheduled.graph)
    return result


def disturbed(root: etree._Element, seed: int) -> etree._Element:
    """Return the CIB after one random change: a node leaves or goes into standby, or a resource is stopped or
    banned.
    """
    rnd = random.Random(seed)
    result = deepcopy(root)
    node = rnd.choice(list(result.iterfind("configuration/nodes/node")))
    resource = rnd.choice(list(result.find("configuration/resources")))
    match rnd.choice(("standby", "leaves", "stopped", "forbidden")):
        case "standby":
            block = etree.SubElement(node, "instance_attributes", {"id": "x"})
            etree.SubElement(block, "nvpair", {"id": "xs", "name": "standby", "value": "on"})
        case "leaves":
            for state in result.iterfind("status/node_state"):
                if state.get("uname") == node.get("uname"):
                    state.attrib.update({"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"})
                    for element in list(state):
                        state.remove(element)
        case "stopped":
            block = etree.Element("meta_attributes", {"id": "x"})
            etree.SubElement(block, "nvpair", {"id": "xt", "name": "target-role", "value": "Stopped"})
            resource.insert(0, block)
        case _:
            etree.SubElement(
                result.find("configuration/constraints"),
                "rsc_location",
                {"id": "x", "rsc": resource.get("id"), "node": node.get("uname"), "score": "-INFINITY"},
            )
    return result
