"""Reads from a CIB's status section where services run now, and steers a forming simulated cluster to those places.

A cold start would often choose other places, for example after a failover with stickiness. The steering constraints
are added only to the scheduler's input, and only while the cluster forms, so they never reach the simulated CIB.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

import msgspec
from lxml import etree

from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import Resource, Role
from quorate.core.scheduler.outcome import primitives
from quorate.model.cib import Cib, status
from quorate.model.cib.document import Element, detach
from quorate.simulation.node import WALL_EPOCH
from quorate.simulation.services import primitive_id

_OFFLINE_VALUES = (None, "offline", "0")  # of the attribute `crmd` of a node_state
_STEERING_ID_PREFIX = "simulated-present"
_RANK_SCORE = 10_000
# These options would keep the simulated cluster, which starts empty, from starting what runs in the real one.
_HANDS_OFF_OPTIONS = ("is-managed", "maintenance", "maintenance-mode")


class PresentPlace(msgspec.Struct, frozen=True, kw_only=True):
    """Where the instances of one primitive run."""

    steered_id: str  # the id that a location constraint must name; "" if none can, as inside a bundle
    nodes: frozenset[str]
    promoted_nodes: frozenset[str]
    is_managed: bool


class PresentState(msgspec.Struct, frozen=True, kw_only=True):
    """The places and roles in a running cluster. It is empty if no node is online, as in a file without a status."""

    places: dict[str, PresentPlace] = {}  # by primitive
    offline_nodes: tuple[str, ...] = ()
    bundle_hosts: dict[str, tuple[str, ...]] = {}  # bundle -> the nodes of its running containers, in replica order
    # primitive -> node -> the promotion score of the instance there, or None if it has none
    promotion_scores: dict[str, dict[str, str | None]] = {}

    def steer(self, root: Element) -> None:
        """Edit the scheduler's input so that each primitive can run, and be promoted, only where it is now."""
        for pair in root.findall("configuration//nvpair"):
            if pair.get("name") in _HANDS_OFF_OPTIONS:
                detach(pair)
        constraints = root.find("configuration/constraints")
        assert constraints is not None
        for place in self.places.values():
            if place.steered_id and (place.nodes or not place.is_managed):
                _ban_elsewhere(constraints, place.steered_id, place.nodes)
            if place.steered_id and place.promoted_nodes:
                _ban_elsewhere(constraints, place.steered_id, place.promoted_nodes, role="Promoted")
        for bundle, hosts in self.bundle_hosts.items():
            _ban_elsewhere(constraints, bundle, hosts)
            for rank, host in enumerate(hosts):  # Each replica in turn takes the best node that is left.
                score, location_id = str((len(hosts) - rank) * _RANK_SCORE), f"{_STEERING_ID_PREFIX}-{len(constraints)}"
                etree.SubElement(constraints, "rsc_location", id=location_id, rsc=bundle, node=host, score=score)


def read_present_state(cib: Cib, member_names: Iterable[str]) -> PresentState:
    """Return the present state. The CIB's date rules must already be frozen (`shifted_status`)."""
    if all(state.get("crmd") in _OFFLINE_VALUES for state in cib.status.iterchildren("node_state")):
        return PresentState()
    cluster = unpack(cib.root, WALL_EPOCH)
    online_nodes = {node.name for node in cluster.nodes if node.online}
    if not online_nodes:
        return PresentState()
    places: dict[str, PresentPlace] = {}
    bundle_hosts: dict[str, tuple[str, ...]] = {}
    scores: dict[str, dict[str, str | None]] = {}
    for resource in cluster.resources:
        element = cib.find_id(resource.id)
        if resource.removed or element is None:
            continue
        containers = [replica.container for replica in resource.bundle.replicas] if resource.bundle is not None else []
        if hosts := tuple(node.name for container in containers for node in container.running_on if node.online):
            bundle_hosts[resource.id] = hosts
        instances_by_name: dict[str, list[Resource]] = {}
        for instance in primitives(resource):
            instances_by_name.setdefault(primitive_id(instance.id), []).append(instance)
        for name, instances in instances_by_name.items():
            promoted_instances = [instance for instance in instances if instance.role is Role.PROMOTED]
            place = places[name] = PresentPlace(
                steered_id=_steered_id(element, name),
                nodes=_nodes_of(instances) & online_nodes,
                promoted_nodes=_nodes_of(promoted_instances) & online_nodes,
                is_managed=all(instance.managed for instance in instances),
            )
            if place.promoted_nodes:
                scores[name] = {node: _promotion_score(cib, node, name) for node in sorted(place.nodes)}
    known_nodes = {node.name for node in cluster.nodes}
    return PresentState(
        places=places,
        bundle_hosts=bundle_hosts,
        offline_nodes=tuple(name for name in member_names if name in known_nodes - online_nodes),
        promotion_scores=scores,
    )


def _nodes_of(instances: Iterable[Resource]) -> frozenset[str]:
    return frozenset(node.name for instance in instances for node in instance.running_on)


def _steered_id(top_level: Element, name: str) -> str:
    if top_level.tag == "bundle":  # A constraint can only name the whole bundle.
        return ""
    if top_level.tag in ("clone", "master"):
        first_primitive = next(top_level.iter("primitive"))
        return top_level.get("id", "") if first_primitive.get("id") == name else ""
    return name


def _promotion_score(cib: Cib, node: str, primitive: str) -> str | None:
    """Return the transient promotion score, or else the permanent one, which some agents use."""
    name = f"master-{primitive}"
    permanent_scores = (
        pair.get("value")
        for element in cib.configuration.iterfind("nodes/node")
        if element.get("uname") == node
        for pair in element.iterfind("instance_attributes/nvpair")
        if pair.get("name") == name
    )
    return status.get_attribute(cib, node, name) or next(permanent_scores, None)


def _ban_elsewhere(constraints: Element, resource: str, nodes: Collection[str], role: str = "") -> None:
    ban_id = f"{_STEERING_ID_PREFIX}-{len(constraints)}"
    location = etree.SubElement(constraints, "rsc_location", id=ban_id, rsc=resource)
    rule = etree.SubElement(location, "rule", {"role": role} if role else {}, id=f"{ban_id}-rule", score="-INFINITY")
    etree.SubElement(rule, "expression", id=f"{ban_id}-any", attribute="#uname", operation="defined")
    for number, node in enumerate(sorted(nodes)):
        etree.SubElement(rule, "expression", id=f"{ban_id}-{number}", attribute="#uname", operation="ne", value=node)
