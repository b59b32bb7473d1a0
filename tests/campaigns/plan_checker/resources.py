"""Flattens groups, clones and bundles into the primitives that run, including the implicit ones.

Source: Pacemaker Explained, "Cluster Resources" and "Collective Resources".
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.cib import bundles
from quorate.model.cib.overlap import overlap_declarations
from quorate.model.cib.resolved import ResolvedResource, Resolver, guest_node_name
from quorate.model.values import is_true, parse_score

from .state import Role


class Resource(msgspec.Struct, frozen=True, kw_only=True):
    """A primitive as the history names it. All instances of an anonymous clone are one resource."""

    id: str
    definition: ResolvedResource  # For an implicit resource, that of its bundle or guest.
    is_implicit: bool = False
    is_harmless: bool = False
    clone: str = ""  # The ID of the clone or bundle that it is part of.
    siblings: tuple[str, ...]  # All numbered instances of the same primitive, or else only its own ID.
    active_max: int = 1
    node_max: int = 1  # This limit and the next two apply to all siblings together.
    promoted_max: int = 0
    promoted_node_max: int = 1
    is_connection: bool = False  # It connects the remote or guest node that has its ID as name.
    container: str = ""  # For the connection to a guest node, the resource that runs the guest.
    bundle_nodes: tuple[str, ...] = ()  # For the primitive inside a bundle, its only nodes.

    @property
    def meta(self) -> Mapping[str, str]:
        return self.definition.meta

    @property
    def is_anonymous(self) -> bool:
        return bool(self.clone) and self.id == self.definition.id

    @property
    def is_in_bundle(self) -> bool:
        return self.definition.lineage[-1].xml.tag == "bundle"

    @property
    def is_fence_device(self) -> bool:
        return self.definition.is_fence_device

    @property
    def is_migratable(self) -> bool:
        return not self.is_implicit and is_true(self.meta.get("allow-migrate"), self.is_connection)

    @property
    def needs_cluster_node(self) -> bool:
        return self.is_connection or self.is_fence_device or "remote-node" in self.meta

    @property
    def needs_quorum(self) -> bool:
        return not self.is_harmless and self.meta.get("requires") != "nothing"

    @property
    def needs_fencing(self) -> bool:
        return self.needs_quorum and not self.is_fence_device and self.meta.get("requires") != "quorum"

    @property
    def stickiness(self) -> int:
        return read_number(self.meta, "resource-stickiness", 1 if self.clone else 0)

    @property
    def roles(self) -> tuple[Role, ...]:
        return (Role.STARTED, Role.PROMOTED) if self.promoted_max else (Role.STARTED,)

    def limit(self, role: Role) -> int:
        """Return how many instances may have the role at once."""
        return self.active_max if role is Role.STARTED else self.promoted_max


class Subject(msgspec.Struct, frozen=True, kw_only=True):
    """What an ID in a constraint stands for."""

    members: tuple[tuple[str, ...], ...]  # The siblings of each primitive, in the order of their group.
    inner: str = ""  # The primitive inside a bundle, whose members are its containers.
    is_clone: bool = False
    is_interleaved: bool = False
    clone_min: int = 0

    def members_in(self, role: Role) -> tuple[tuple[str, ...], ...]:
        return ((self.inner,),) if self.inner and role is Role.PROMOTED else self.members

    def ids(self, role: Role = Role.STARTED) -> tuple[str, ...]:
        return tuple(id for siblings in self.members_in(role) for id in siblings)

    def service_ids(self) -> tuple[str, ...]:
        """Return what an order holds back. A bundle's containers may start early, but not the service inside."""
        return (self.inner,) if self.inner else self.ids()


class Chain(msgspec.Struct, frozen=True):
    """Resources of which each follows the one before, such as the members of a group."""

    source: str
    ids: tuple[str, ...]
    is_ordered: bool = True
    is_colocated: bool = True


def read_number(values: Mapping[str, str], name: str, default: int) -> int:
    number = parse_score(values.get(name), default)
    return default if number is None else number


class Inventory:
    """The resources of a configuration, and the names by which constraints can refer to them."""

    def __init__(self, resolver: Resolver) -> None:
        self.resources: dict[str, Resource] = {}
        self.subjects: dict[str, Subject] = {}
        self.chains: list[Chain] = []
        self.top_ids: list[str] = []
        self.aliases: dict[str, list[str]] = {}  # The IDs that each tag and template stands for.
        self._resolver = resolver
        self._harmless_ids = overlap_declarations(resolver.root).harmless_ids
        remote_names = {
            primitive.id if primitive.is_remote_connection else guest_node_name(primitive.xml)
            for primitive in resolver.primitives()
        }
        self._node_count = len({*resolver.cluster_nodes(), *filter(None, remote_names)})
        for element in resolver.root.iterfind("configuration/resources/*"):
            if element.tag != "template":
                definition = resolver.resource(element)
                self.top_ids.append(definition.id)
                self._add(definition, None)
        for tag in resolver.root.iterfind("configuration/tags/tag"):
            self.aliases[tag.get("id", "")] = [reference.get("id", "") for reference in tag.iterfind("obj_ref")]

    def _add(self, definition: ResolvedResource, clone: ResolvedResource | None) -> None:
        tag = definition.xml.tag
        if tag == "bundle":
            self._add_bundle(definition)
            return
        if tag in ("clone", "master"):
            clone = definition
        members = [self._add_primitive(definition, clone)] if tag == "primitive" else []
        for element in definition.xml.iterchildren("primitive", "group"):
            child = ResolvedResource(self._resolver, element, definition)
            self._add(child, clone)
            members += self.subjects[child.id].members
        if tag == "group":
            options = definition.meta
            is_ordered, is_colocated = is_true(options.get("ordered"), True), is_true(options.get("collocated"), True)
            self.chains += [Chain(definition.id, ids, is_ordered, is_colocated) for ids in zip(*members, strict=True)]
        meta = {} if clone is None else clone.meta
        self.subjects[definition.id] = Subject(
            members=tuple(members),
            is_clone=clone is not None,
            is_interleaved=is_true(meta.get("interleave")),
            clone_min=read_number(meta, "clone-min", 0),
        )

    def _add_primitive(self, definition: ResolvedResource, clone: ResolvedResource | None) -> tuple[str, ...]:
        meta = {} if clone is None else clone.meta
        count = 1 if clone is None else read_number(meta, "clone-max", self._node_count)
        is_unique = clone is not None and clone.is_globally_unique and self._has_parameters(clone)
        ids = tuple(f"{definition.id}:{number}" for number in range(count)) if is_unique else (definition.id,)
        for id in ids:
            self.resources[id] = Resource(
                id=id,
                definition=definition,
                is_harmless=definition.id in self._harmless_ids,
                clone="" if clone is None else clone.id,
                siblings=ids,
                active_max=1 if is_unique else count,
                node_max=read_number(meta, "clone-node-max", 1),
                promoted_max=read_number(meta, "promoted-max", 1) if clone is not None and clone.is_promotable else 0,
                promoted_node_max=read_number(meta, "promoted-node-max", 1),
                is_connection=definition.is_remote_connection,
            )
        if template := definition.xml.get("template"):
            self.aliases.setdefault(template, []).append(definition.id)
        if guest := guest_node_name(definition.xml):
            self._add_guest_connection(guest, definition.id, definition)
        return ids

    def _has_parameters(self, clone: ResolvedResource) -> bool:
        """Return whether all agents take parameters, without which the instances cannot differ."""
        primitives = map(self._resolver.resource, clone.xml.iter("primitive"))
        return all(primitive.agent_class not in ("lsb", "systemd", "service", "upstart") for primitive in primitives)

    def _add_guest_connection(self, node: str, container: str, owner: ResolvedResource) -> None:
        self.resources[node] = Resource(
            id=node, definition=owner, is_implicit=True, siblings=(node,), is_connection=True, container=container
        )
        self.subjects[node] = Subject(members=((node,),))
        self.chains.append(Chain(owner.id, (container, node), is_colocated=False))

    def _add_bundle(self, bundle: ResolvedResource) -> None:
        runtime = bundles.runtime_of(bundle.xml)
        if runtime is None:
            return
        promoted_max = bundles.promoted_max(bundle.xml)
        count = parse_score(runtime.get("replicas")) or promoted_max or 1
        if not promoted_max and is_true(bundle.meta.get("promotable")):
            promoted_max = read_number(bundle.meta, "promoted-max", 1)
        containers = tuple(f"{bundle.id}-{runtime.tag}-{number}" for number in range(count))
        addresses = _bundle_address_ids(bundle, count)
        node_max = parse_score(runtime.get("replicas-per-host")) or 1
        for ids in (containers, addresses):
            for id in ids:
                self.resources[id] = Resource(
                    id=id, definition=bundle, is_implicit=True, clone=bundle.id, siblings=ids, node_max=node_max
                )
        self.chains += [Chain(bundle.id, pair) for pair in zip(addresses, containers, strict=False)]
        for container, node in bundles.containers_of(bundle.xml).items():
            self._add_guest_connection(node, container, bundle)
            self._node_count += 1
        inner = ""
        if (element := bundle.xml.find("primitive")) is not None:
            inner = element.get("id", "")
            self.resources[inner] = Resource(
                id=inner,
                definition=ResolvedResource(self._resolver, element, bundle),
                clone=bundle.id,
                siblings=(inner,),
                active_max=count,
                promoted_max=promoted_max,
                bundle_nodes=tuple(bundles.nodes_of(bundle.xml)),
            )
        self.subjects[bundle.id] = Subject(
            members=(containers,),
            inner=inner,
            is_clone=True,
            is_interleaved=is_true(bundle.meta.get("interleave"), True),
        )


def _bundle_address_ids(bundle: ResolvedResource, count: int) -> tuple[str, ...]:
    network = bundle.xml.find("network[@ip-range-start]")
    prefix, _, first = ("" if network is None else network.get("ip-range-start", "")).rpartition(".")
    if not first.isdecimal():
        return ()
    return tuple(f"{bundle.id}-ip-{prefix}.{int(first) + number}" for number in range(count))
