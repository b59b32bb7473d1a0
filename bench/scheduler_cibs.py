"""Synthetic CIBs for the scheduler benchmark: `cold` (nothing probed yet) and `lost` (all ran, then one node was lost).

Of the configured primitives, 40 % stand alone, 45 % are in groups of five, 10 % are clones (the first three on every
node, the rest on three nodes) and 5 % are promotable clones. Every second standalone primitive prefers a node, some are
banned from one, and some are colocated or anti-colocated with another. Every group is ordered after a clone, and every
fourth is colocated with a promoted instance. The CIBs use the old option names, which both schedulers accept. The same
arguments always give the same CIB.
"""

from __future__ import annotations

import random
from typing import Final

from lxml import etree

from quorate.core.scheduler import schedule_bytes
from quorate.model.cib.digests import parameters_digest
from quorate.model.graph import Action, ActionKind

NOW: Final = 1_795_261_900
_OPTIONS = {"stonith-enabled": "false", "no-quorum-policy": "stop", "have-watchdog": "false", "dc-version": "2.1.5"}
_STATE = 'in_ccm="true" crmd="online" join="member" expected="member"'


class _Plan:
    """The nodes and resources of a synthetic cluster, with methods that generate the sections of its CIB."""

    def __init__(self, nodes: int, resources: int) -> None:
        self.nodes = [f"n{number:02}" for number in range(1, nodes + 1)]
        self.random = random.Random(nodes * 100_000 + resources)
        groups, clones, promotable = max(1, resources * 45 // 500), max(1, resources // 10), max(1, resources // 20)
        self.primitives = [f"p{number}" for number in range(resources - 5 * groups - clones - promotable)]
        self.groups = [f"g{number}" for number in range(groups)]
        self.clones = [f"c{number}" for number in range(clones)]
        self.promotable = [f"m{number}" for number in range(promotable)]

    def resources(self) -> str:
        count = len(self.nodes)
        rows = [_primitive(name) for name in self.primitives]
        rows += [
            f'<group id="{name}">{"".join(_primitive(f"{name}r{k}") for k in range(5))}</group>' for name in self.groups
        ]
        for number, name in enumerate(self.clones):
            meta = {"clone-max": count if number < 3 else min(3, count), "interleave": "true"}
            rows.append(f'<clone id="{name}">{_meta(name, meta)}{_primitive(f"{name}r")}</clone>')
        for name in self.promotable:
            meta = {"promotable": "true", "clone-max": min(3, count), "promoted-max": 1, "interleave": "true"}
            rows.append(f'<clone id="{name}">{_meta(name, meta)}{_primitive(f"{name}r", True)}</clone>')
        return "".join(rows)

    def constraints(self) -> str:
        rows = []
        for number, name in enumerate(self.primitives):
            if number % 2 == 0:
                rows.append(self.location(name, "50"))
            elif number % 10 == 5:
                rows.append(self.location(name, "-INFINITY"))
            if number % 5 == 1 and number > 1:
                rows.append(_colocation(name, self.primitives[number - 1], "INFINITY"))
                rows.append(f'<rsc_order id="o-{name}" first="{self.primitives[number - 1]}" then="{name}"/>')
            elif number % 7 == 3 and number > 3:
                rows.append(_colocation(name, self.primitives[number - 2], "-100"))
        for number, name in enumerate(self.groups):
            rows.append(
                f'<rsc_order id="o-{name}" first="{self.clones[number % min(3, len(self.clones))]}" then="{name}"/>'
            )
            rows.append(self.location(name, "100"))
            if number % 4 == 0 and number // 4 < len(self.promotable):
                master = self.promotable[number // 4]
                rows.append(
                    f'<rsc_colocation id="m-{name}" rsc="{name}" with-rsc="{master}" with-rsc-role="Promoted" '
                    'score="INFINITY"/>'
                )
                rows.append(
                    f'<rsc_order id="om-{name}" first="{master}" first-action="promote" then="{name}" '
                    'then-action="start"/>'
                )
        return "".join(rows)

    def location(self, name: str, score: str) -> str:
        return f'<rsc_location id="l-{name}" rsc="{name}" node="{self.random.choice(self.nodes)}" score="{score}"/>'

    def status(self) -> str:
        rows = []
        for number, name in enumerate(self.nodes, 1):
            scores = "".join(
                f'<nvpair id="s{number}-{k}" name="master-{clone}r" value="{10 if (k + number) % len(self.nodes) == 0 else 5}"/>'
                for k, clone in enumerate(self.promotable)
            )
            rows.append(
                f'<node_state id="{number}" uname="{name}" {_STATE}><transient_attributes id="{number}">'
                f'<instance_attributes id="s{number}">{scores}</instance_attributes></transient_attributes>'
                f'<lrm id="{number}"><lrm_resources/></lrm></node_state>'
            )
        return "".join(rows)


def _primitive(name: str, promotable: bool = False) -> str:
    if promotable:
        operations = (
            f'<op id="{name}-a" name="monitor" interval="10s" role="Promoted"/>'
            f'<op id="{name}-b" name="monitor" interval="11s" role="Unpromoted"/>'
        )
    else:
        operations = f'<op id="{name}-a" name="monitor" interval="10s" timeout="20s"/>'
    return (
        f'<primitive id="{name}" class="ocf" provider="pacemaker" type="{"Stateful" if promotable else "Dummy"}">'
        f'<instance_attributes id="{name}-i"><nvpair id="{name}-i-s" name="state" value="/run/{name}.state"/>'
        f"</instance_attributes>{_meta(name, {'resource-stickiness': 10})}<operations>{operations}</operations></primitive>"
    )


def _meta(name: str, pairs: dict[str, object]) -> str:
    inside = "".join(f'<nvpair id="{name}-t-{key}" name="{key}" value="{value}"/>' for key, value in pairs.items())
    return f'<meta_attributes id="{name}-t">{inside}</meta_attributes>'


def _colocation(name: str, other: str, score: str) -> str:
    return f'<rsc_colocation id="w-{name}" rsc="{name}" with-rsc="{other}" score="{score}"/>'


def cold(nodes: int, resources: int) -> bytes:
    plan = _Plan(nodes, resources)
    options = "".join(f'<nvpair id="o-{name}" name="{name}" value="{value}"/>' for name, value in _OPTIONS.items())
    members = "".join(f'<node id="{number}" uname="{name}"/>' for number, name in enumerate(plan.nodes, 1))
    return (
        '<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" '
        f'have-quorum="1" dc-uuid="1"><configuration><crm_config><cluster_property_set id="cib-bootstrap-options">{options}'
        f"</cluster_property_set></crm_config><nodes>{members}</nodes><resources>{plan.resources()}</resources>"
        f"<constraints>{plan.constraints()}</constraints></configuration><status>{plan.status()}</status></cib>"
    ).encode()


def apart(nodes: int, resources: int) -> bytes:
    """Return the CIB of a cold cluster that has only primitives. Each prefers a node, and one set keeps them apart."""
    root, names = etree.fromstring(cold(nodes, 0)), [f"p{number}" for number in range(resources)]
    plan, members = _Plan(nodes, resources), "".join(f'<resource_ref id="{name}"/>' for name in names)
    sections = {
        "resources": "".join(map(_primitive, names)),
        "constraints": "".join(plan.location(name, "50") for name in names)
        + f'<rsc_colocation id="apart" score="-INFINITY"><resource_set id="set">{members}</resource_set></rsc_colocation>',
    }
    for tag, content in sections.items():
        next(root.iter(tag))[:] = list(etree.fromstring(f"<{tag}>{content}</{tag}>"))
    return etree.tostring(root)


def lost(nodes: int, resources: int) -> bytes:
    """Return the CIB of the cold cluster after everything has started and its second node has just been lost."""
    data = cold(nodes, resources)
    root = etree.fromstring(data)
    node_states = {str(state.get("uname")): state for state in root.iter("node_state")}
    entries: dict[tuple[str, str], etree._Element] = {}
    for synapse in schedule_bytes(data, NOW).graph.synapses:
        for action in synapse.actions:
            if action.kind is ActionKind.RESOURCE and action.operation != "notify":
                _record(node_states, entries, action)
    gone = node_states["n02"]
    gone.attrib.update({"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"})
    return etree.tostring(root)


def _record(
    node_states: dict[str, etree._Element], entries: dict[tuple[str, str], etree._Element], action: Action
) -> None:
    """Add the action's result to the resource history as the executor would.

    It replaces an earlier one with its key.
    """
    assert action.node is not None and action.resource is not None
    interval = action.attributes.get("CRM_meta_interval", "0")
    target = action.attributes.get("CRM_meta_op_target_rc", "0")
    key = f"{action.resource}_last_0" if interval == "0" else f"{action.resource}_monitor_{interval}"
    lrm = node_states[action.node].find("lrm/lrm_resources")
    assert lrm is not None
    holder = entries.get((action.node, action.resource))
    if holder is None:
        holder = entries[action.node, action.resource] = etree.SubElement(
            lrm,
            "lrm_resource",
            {"id": action.resource, "class": "ocf", "provider": "pacemaker", "type": action.resource_type or ""},
        )
    rank = {"monitor": 0, "start": 1, "promote": 2}
    for old in holder:
        if old.get("id") == key:
            if rank.get(str(old.get("operation")), 0) > rank.get(action.operation, 0):
                return
            holder.remove(old)
    parameters = {name: value for name, value in action.attributes.items() if not name.startswith("CRM_meta_")}
    if interval != "0":
        parameters["CRM_meta_timeout"] = action.attributes.get("CRM_meta_timeout", "20000")
    transition = f"{action.id}:1:{target}:01234567-89ab-cdef-0123-456789abcdef"
    etree.SubElement(
        holder,
        "lrm_rsc_op",
        {
            "id": key,
            "operation_key": f"{action.resource}_{action.operation}_{interval}",
            "operation": action.operation,
            "crm_feature_set": "3.16.1",
            "transition-key": transition,
            "transition-magic": f"0:{target};{transition}",
            "exit-reason": "",
            "call-id": str(action.id),
            "rc-code": target,
            "op-status": "0",
            "interval": interval,
            "last-rc-change": str(NOW - 60),
            "exec-time": "5",
            "queue-time": "0",
            "op-digest": parameters_digest(parameters),
        },
    )
