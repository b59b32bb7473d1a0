"""Reads what resources use and what nodes provide. Source: Pacemaker Explained, "Utilization and Placement Strategy"."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

from quorate.model.values import parse_integer

from .cluster import Cluster
from .state import State


def demand_of(cluster: Cluster, resource_id: str) -> Counter[str]:
    """Return the utilization of a resource, which is empty unless the placement strategy considers it."""
    resource = cluster.resources.get(resource_id)
    if cluster.options.placement_strategy == "default" or resource is None or resource.bundle_nodes:
        return Counter()
    definition = resource.definition
    if resource.is_implicit:  # A bundle's container uses on its host what the primitive inside declares.
        inner = definition.xml.find("primitive")
        if inner is None or not any(node.container == resource_id for node in cluster.nodes.values()):
            return Counter()
        definition = cluster.configuration.resolver.resource(inner)
    return _parse_amounts(definition.own_values("utilization"))


def capacity_of(cluster: Cluster, node_name: str) -> Counter[str]:
    node = cluster.nodes[node_name]
    owners = [node.xml, None if node.state is None else node.state.find("transient_attributes")]
    values: dict[str, str] = {}
    for owner in owners:
        if owner is not None:
            values |= cluster.resolver.values(owner, "utilization")
    return _parse_amounts(values)


def has_room(cluster: Cluster, state: State, node: str, resource_ids: Iterable[str]) -> bool:
    """Return whether these resources fit on the node beside all that runs there in this state."""
    ids = set(resource_ids)
    names = {name for id in ids for name in demand_of(cluster, id)}
    if not names:
        return True
    ids.update(instance.resource for instance in state.phases if instance.node == node)
    load, capacity = sum((demand_of(cluster, id) for id in ids), Counter[str]()), capacity_of(cluster, node)
    return all(load[name] <= capacity[name] for name in names)


def _parse_amounts(values: Mapping[str, str]) -> Counter[str]:
    return +Counter({name: parse_integer(value) or 0 for name, value in values.items()})
