"""Draws a scheduler input: a configuration, which is cold, or has settled and is then disturbed by events.

Between two events the cluster may settle again, or its transition is cut off with actions in flight. The scheduler
itself writes this past, so a seed can give another input after the scheduler has changed.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import NamedTuple

from lxml import etree

from quorate.core.quorum.conditions import Presence
from tests.property.drawn.cluster import FAILED, NOT_RUNNING, Cluster
from tests.property.drawn.configurations import FAMILY_WEIGHTS, draw_configuration
from tests.property.scheduler_helpers import NOW as NOW

Event = Callable[[Cluster], str]  # It returns what it has done, or "" if it was not possible.


class DrawnInput(NamedTuple):
    cib: etree._Element
    story: tuple[str, ...]  # The family of the configuration, and what has happened since.


def _set_pair(cluster: Cluster, owner: etree._Element, tag: str, name: str, value: str) -> None:
    pair = owner.find(f"{tag}/nvpair[@name='{name}']")
    if pair is None:
        set_id = f"event-{owner.get('id')}-{name}"
        owner.insert(0, etree.Element(tag, id=set_id))
        pair = etree.SubElement(owner[0], "nvpair", id=f"{set_id}-value", name=name)
    pair.set("value", value)
    cluster.state.cib.invalidate_caches()


def _draw_node(cluster: Cluster) -> str:
    """Return an online node. The target of a migration is the most likely one, or else the host of a guest."""
    nodes = cluster.nodes(Presence.ONLINE)
    targets = cluster.root.xpath("status//lrm_rsc_op[@operation='migrate_to']/@migrate_target")
    hosts = [node for node, resource in cluster.monitors if resource.startswith("vm")]
    return cluster.rng.choice(nodes + 3 * [str(node) for node in targets or hosts if node in nodes])


def _draw_primitive(cluster: Cluster, names: list[str]) -> str:
    """Return one of the names. The lowest layer is the most likely one, because most depends on it."""
    return cluster.rng.choices(names, [10 if name.startswith("layer0") else 1 for name in names])[0]


def _draw_resource(cluster: Cluster) -> etree._Element:
    return cluster.rng.choice(cluster.root.xpath("configuration/resources/*[not(@class='stonith')]"))


def fail_monitor(cluster: Cluster) -> str:
    if not cluster.monitors:
        return ""
    name = _draw_primitive(cluster, [resource for _, resource in cluster.monitors])
    nodes = [node for node, resource in cluster.monitors if resource == name]
    service_hosts = [node for node, resource in cluster.monitors if resource.startswith("service") and node in nodes]
    node = cluster.rng.choice(nodes + 3 * service_hosts)
    cluster.finish(cluster.monitors.pop((node, name)), cluster.rng.choice((FAILED, NOT_RUNNING)))
    return f"monitor fails: {name} on {node}"


def change_parameter(cluster: Cluster) -> str:
    primitives = {primitive.get("id"): primitive for primitive in cluster.root.iter("primitive")}
    if not primitives:
        return ""
    name = _draw_primitive(cluster, list(primitives))
    _set_pair(cluster, primitives[name], "instance_attributes", "setting", str(cluster.call_count))
    return f"parameter changes: {name}"


def enter_standby(cluster: Cluster) -> str:
    node = _draw_node(cluster)
    _set_pair(cluster, cluster.root.find(f".//node[@uname='{node}']"), "instance_attributes", "standby", "on")
    return f"standby: {node}"


def ban_resource(cluster: Cluster) -> str:
    name, node = _draw_resource(cluster).get("id"), _draw_node(cluster)
    constraints, ban_id = cluster.root.find("configuration/constraints"), f"event-ban-{name}-{node}"
    if constraints.find(f"*[@id='{ban_id}']") is not None:
        return ""
    etree.SubElement(constraints, "rsc_location", id=ban_id, rsc=name, node=node, score="-INFINITY")
    cluster.state.cib.invalidate_caches()
    return f"ban: {name} on {node}"


def set_target_role(cluster: Cluster) -> str:
    resource = _draw_resource(cluster)
    is_promotable = resource.find("meta_attributes/nvpair[@name='promotable']") is not None
    role = cluster.rng.choice(("Stopped", "Unpromoted")) if is_promotable else "Stopped"
    _set_pair(cluster, resource, "meta_attributes", "target-role", role)
    return f"target-role: {resource.get('id')} {role}"


def undo_command(cluster: Cluster) -> str:
    changes = cluster.root.xpath("configuration//*[starts-with(@id, 'event-')][not(self::nvpair)]")
    if not changes:
        return ""
    change = cluster.rng.choice(changes)
    change.getparent().remove(change)
    cluster.state.cib.invalidate_caches()
    return f"undone: {change.get('id')}"


def lose_node(cluster: Cluster) -> str:
    if len(cluster.nodes(Presence.ONLINE)) < 2:
        return ""
    node, presence = _draw_node(cluster), cluster.rng.choice((Presence.LOST, Presence.LOST, Presence.DOWN))
    cluster.set_presence(node, presence)
    return f"node is {presence.value}: {node}"


def lose_quorum(cluster: Cluster) -> str:
    nodes = cluster.nodes(Presence.ONLINE)
    lost_nodes = cluster.rng.sample(nodes, len(nodes) - max(1, len(nodes) // 2))
    for node in lost_nodes:
        cluster.set_presence(node, Presence.LOST)
    cluster.root.set("have-quorum", "0")
    return f"quorum is lost: {' '.join(lost_nodes)}"


def reboot_node(cluster: Cluster) -> str:
    """Let the cluster settle without a node. The node is then joining, or has joined and is not probed yet."""
    if len(cluster.nodes(Presence.ONLINE)) < 2:
        return ""
    node = _draw_node(cluster)
    cluster.set_presence(node, Presence.DOWN)
    cluster.settle()
    is_pending = cluster.rng.random() < 0.6
    cluster.set_presence(node, Presence.JOINING if is_pending else Presence.ONLINE)
    return f"node is {'joining' if is_pending else 'unprobed'}: {node}"


def settle(cluster: Cluster) -> str:
    cluster.settle()
    return "settled"


def fail_action(cluster: Cluster) -> str:
    operation = cluster.rng.choice(("start", "start", "stop"))
    if cluster.run_transition(failing_operation=operation):
        return "transition is complete"
    if cluster.rng.random() < 0.7:
        cluster.finish_in_flight()
    return f"{operation} fails"


def cut_transition(cluster: Cluster) -> str:
    """Execute a part of the next plan. A migration is slow, so the cut most likely falls into one."""
    if cluster.run_transition(lambda request: cluster.rng.random() < (0.6 if "migrate" in request.operation else 0.2)):
        return "transition is complete"
    if cluster.rng.random() < 0.6:
        return "cut with actions in flight"
    cluster.finish_in_flight()
    return "cut between actions"


_EVENT_WEIGHTS: dict[Event, int] = {
    fail_monitor: 3,
    change_parameter: 2,
    enter_standby: 2,
    ban_resource: 2,
    set_target_role: 1,
    undo_command: 3,
    lose_node: 2,
    lose_quorum: 1,
    reboot_node: 2,
}
_FAVOURED_EVENTS: dict[str, dict[Event, int]] = {
    "layers": {fail_monitor: 14, change_parameter: 8},
    "database": {reboot_node: 9},
    "guests": {enter_standby: 20, undo_command: 15},
}


def _apply_event(cluster: Cluster, family: str) -> str:
    weights = _EVENT_WEIGHTS | _FAVOURED_EVENTS.get(family, {})
    while True:
        if description := cluster.rng.choices(list(weights), list(weights.values()))[0](cluster):
            return description


def draw_input(seed: int) -> DrawnInput:
    """Return the CIB that a live cluster would hand to its scheduler at the time `NOW`."""
    rng = random.Random(f"scheduler input {seed}")
    family = rng.choices(list(FAMILY_WEIGHTS), list(FAMILY_WEIGHTS.values()))[0]
    cluster = Cluster(draw_configuration(family, rng), rng)
    if rng.random() < (0.25 if family in ("plain", "rich") else 0.04):
        return DrawnInput(cluster.root, (family, "cold"))
    story = [family, rng.choices((settle, cut_transition, fail_action), (30, 1, 1))[0](cluster)]
    has_guests = family == "guests"
    for number in range(rng.choices(range(4), (1, 6, 18, 5) if has_guests else (1, 17, 9, 3))[0]):
        reaction = rng.choices((None, settle, cut_transition), (1, 1, 8 if has_guests else 2))[0]
        if number and reaction is not None:
            story.append(reaction(cluster))
        story.append(_apply_event(cluster, family))
    if rng.random() < 0.2:
        story.append(rng.choice((fail_action, fail_action, cut_transition))(cluster))
    return DrawnInput(cluster.root, tuple(story))
