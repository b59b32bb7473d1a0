"""The meaning of a configuration, and the rules that need nothing else but a view of the instances."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import lru_cache

import msgspec
from lxml import etree

from quorate.model.cib.document import Element
from quorate.model.cib.resolved import Resolver
from quorate.model.options import read_options
from quorate.model.values import INFINITY

from .constraints import Colocation, Constraints, Dependency
from .resources import Inventory
from .state import ROLE_TAKEN_BY, Instance, Role, View


class Configuration:
    """The resources and their relations, indexed by resource ID. It knows nothing of the status section."""

    def __init__(self, cib: Element, now: int) -> None:
        self.resolver = Resolver(cib, now)
        self.options = read_options(cib, now).options
        inventory = Inventory(self.resolver)
        self.resources = inventory.resources
        self.constraints = Constraints(self.resolver, inventory)
        self.colocations: defaultdict[str, list[Colocation]] = defaultdict(list)  # By dependent.
        self.followers: defaultdict[str, list[Colocation]] = defaultdict(list)  # By primary.
        self.needs: defaultdict[str, list[Dependency]] = defaultdict(list)  # By dependent.
        self.dependents: defaultdict[str, list[Dependency]] = defaultdict(list)  # By provider.
        self.group_members = {id: chain.ids for chain in inventory.chains if chain.is_colocated for id in chain.ids}
        for colocation in self.constraints.colocations:
            self.colocations[colocation.dependent].append(colocation)
            for primary in colocation.primaries:
                self.followers[primary].append(colocation)
        for dependency in self.constraints.dependencies:
            self._add_dependency(dependency)
            if not dependency.is_local and self._is_colocated_with_clone(dependency):
                self._add_dependency(msgspec.structs.replace(dependency, is_local=True, minimum=1))

    def _add_dependency(self, dependency: Dependency) -> None:
        self.needs[dependency.dependent].append(dependency)
        for provider in dependency.providers:
            self.dependents[provider].append(dependency)

    def _is_colocated_with_clone(self, dependency: Dependency) -> bool:
        """Return whether the dependent must also run with the clone that it needs, and so needs the local instance."""
        resources = [self.resources[id] for id in (*dependency.providers, dependency.dependent)]
        if not resources[0].clone or any(resource.bundle_nodes for resource in resources):
            return False
        return any(
            colocation.primaries == dependency.providers
            and (colocation.score, colocation.attribute) == (INFINITY, "#uname")
            and colocation.role in (Role.STARTED, dependency.role)
            and dependency.provider_role in (Role.STARTED, colocation.primary_role)
            for colocation in self.colocations[dependency.dependent]
        )

    def resource_id(self, history_id: str) -> str:
        """Return the ID without its instance number if it belongs to an anonymous clone."""
        resource = self.resources.get(history_id.partition(":")[0])
        return resource.id if resource is not None and resource.clone else history_id

    def later_ids(self, id: str) -> list[str]:
        """Return all resources whose start is ordered after this one, also indirectly."""
        orderings = [
            ordering
            for ordering in self.constraints.orderings
            if ordering.first_operation in ROLE_TAKEN_BY and ordering.then_operation == "start"
        ]

        def successors(id: str) -> list[str]:
            return [then for ordering in orderings if id in ordering.first for then in ordering.then]

        return reachable_ids(successors(id), successors)

    def has_promotion_cycle(self, id: str) -> bool:
        """Return whether orders put the resource's promotion before itself, or before the start that it needs."""
        successors = {f"start {other}": [f"promote {other}"] for other in self.resources}
        for ordering in self.constraints.orderings:
            for first in ordering.first if ordering.kind != "Serialize" else ():
                later = successors.setdefault(f"{ordering.first_operation} {first}", [])
                later += [f"{ordering.then_operation} {then}" for then in ordering.then]
        promotion = f"promote {id}"
        return promotion in reachable_ids(successors.get(promotion, ()), lambda step: successors.get(step, ()))

    def has_colocation_cycle(self, id: str) -> bool:
        """Return whether the resource follows itself through colocations, unless they all just mean "together"."""

        def primaries(id: str) -> list[str]:
            return [primary for colocation in self.colocations[id] for primary in colocation.primaries]

        ids = reachable_ids(primaries(id), primaries)
        return id in ids and any(
            colocation.score < INFINITY or self.resources[other].clone
            for other in ids
            for colocation in self.colocations[other]
        )

    def colocated_ids(self, id: str) -> list[str]:
        """Return the resource and all that colocations connect it with, in either direction."""

        def neighbours(id: str) -> list[str]:
            primaries = [primary for colocation in self.colocations[id] for primary in colocation.primaries]
            return primaries + [colocation.dependent for colocation in self.followers[id]]

        return reachable_ids([id], neighbours)


def reachable_ids(roots: Iterable[str], neighbours: Callable[[str], Iterable[str]]) -> list[str]:
    """Return the roots and everything that can be reached from them."""
    ids = list(roots)
    visited = set(ids)
    for id in ids:
        for neighbour in neighbours(id):
            if neighbour not in visited:
                visited.add(neighbour)
                ids.append(neighbour)
    return ids


def read_configuration(cib: Element, now: int) -> Configuration:
    """Return the meaning of the CIB's configuration at the wall-clock second `now`. The last few are cached."""
    copy = etree.Element("cib", {"validate-with": cib.get("validate-with", "none")})
    section = b"".join(etree.tostring(element) for element in cib.iterchildren("configuration"))
    xml = etree.tostring(copy).removesuffix(b"/>") + b">" + section + b"</cib>"
    return Configuration(etree.fromstring(xml), now) if b"<date_expression" in xml else _read_timeless(xml)


@lru_cache(maxsize=8)
def _read_timeless(xml: bytes) -> Configuration:
    return Configuration(etree.fromstring(xml), 0)


def is_met(dependency: Dependency, view: View, node: str, without: Instance | None = None) -> bool:
    """Return whether a dependent on this node has enough ready providers, not counting the instance `without`."""
    count = sum(
        (provider, provider_node) != without and (provider_node == node or not dependency.is_local)
        for provider in dependency.providers
        for provider_node in view.ready_nodes(provider, dependency.provider_role)
    )
    return count >= dependency.minimum


def unmet_needs(configuration: Configuration, view: View, instance: Instance, role: Role) -> list[Dependency]:
    """Return the dependencies that forbid the instance to take the role now."""
    return [
        dependency
        for dependency in configuration.needs[instance.resource]
        if dependency.role is role and not is_met(dependency, view, instance.node)
    ]


def active_dependents(configuration: Configuration, view: View, instance: Instance, role: Role) -> list[Instance]:
    """Return the instances that would lose something that they need if this one gave up the role now."""
    dependents = (
        Instance(dependency.dependent, node)
        for dependency in configuration.dependents[instance.resource]
        if dependency.is_lasting and dependency.provider_role is role
        for node in view.active_nodes(dependency.dependent, dependency.role)
        if (node == instance.node or not dependency.is_local) and not is_met(dependency, view, node, instance)
    )
    return list(dict.fromkeys(dependents))


def rival_instances(configuration: Configuration, view: View, instance: Instance, role: Role) -> list[Instance]:
    """Return the other instances in the role, if they leave no room for this one in the cluster or on its node."""
    resource = configuration.resources.get(instance.resource)
    if resource is None:
        return []
    siblings = [
        Instance(id, node) for id in resource.siblings for node in view.active_nodes(id, role) if (id, node) != instance
    ]
    rivals = [other for other in siblings if role is Role.PROMOTED or other.resource == resource.id]
    if len(rivals) >= resource.limit(role):
        return rivals
    rivals = [other for other in siblings if other.node == instance.node]
    return rivals if len(rivals) >= (resource.node_max if role is Role.STARTED else resource.promoted_node_max) else []
