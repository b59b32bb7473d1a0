# Derived from Pacemaker (unpack.c, clone.c, remote.c): add_removed, _add, _add_guest_connection.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Lists the resources: each configured one, each clone instance, and what bundles and guest nodes imply."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from lxml import etree
from msgspec.structs import replace

from quorate.model.cib.bundles import NODE
from quorate.model.cib.document import attributes_of, element_xpath
from quorate.model.cib.resolved import META, ResolvedResource, guest_node_name
from quorate.model.sentences import say
from quorate.model.values import is_true

from ..cluster import BUNDLE, CLONE, GROUP, BundleInfo, ClusterSettings, NodeSettings, ResourceSettings
from .bundles import Bundle, read_bundle
from .clones import read_clone
from .implicit import apply_template, build_connection
from .nodes import NodeList
from .reader import Reader
from .resource_options import KIND_OF_TAG, read_resource_settings

_find_possible_node_providers = element_xpath(
    "(configuration/resources | configuration/resources/group)"
    "/primitive[@type='remote' or @template or meta_attributes//nvpair/@name='remote-node']"
)


class Slot(msgspec.Struct, frozen=True, eq=False):
    """The place of a resource in the tree. With the verdicts on its histories, it becomes a `Resource`."""

    index: int
    id: str
    settings: ResourceSettings
    parent: Slot | None
    children: list[Slot]
    number: int  # The instance number, or -1.
    removed: bool

    @property
    def top(self) -> Slot:
        """The outermost ancestor below any bundle, or the slot itself."""
        return self if self.parent is None or self.parent.settings.kind is BUNDLE else self.parent.top

    def walk(self) -> Iterator[Slot]:
        """Yield the slot and its descendants."""
        yield self
        for child in self.children:
            yield from child.walk()


class ReplicaSlots(msgspec.Struct, frozen=True):
    offset: int
    container: Slot
    ip: Slot | None
    remote: Slot | None
    child: Slot | None
    node: NodeSettings | None
    ip_address: str | None


class Inventory:
    """Collects the nodes and resources. The status may add to the configured ones: what was removed may still run."""

    def __init__(self, reader: Reader, cluster: ClusterSettings) -> None:
        self.reader, self.cluster = reader, cluster
        self.nodes = NodeList(reader, cluster)
        self.slots: list[Slot] = []
        self.by_id: dict[str, Slot] = {}
        self.container_ids: dict[Slot, str] = {}
        self.bundles: dict[Slot, tuple[BundleInfo, list[ReplicaSlots]]] = {}
        self.templates: dict[str, list[str]] = {
            template.get("id", ""): [] for template in cluster.cib.iterfind("configuration/resources/template")
        }
        self.tags = {
            tag.get("id", ""): [member.get("id", "") for member in tag.iterfind("obj_ref[@id]")]
            for tag in cluster.cib.iterfind("configuration/tags/tag[@id]")
        }
        providers = [reader.resource(element) for element in _find_possible_node_providers(cluster.cib)]
        for provider in providers:  # The number of nodes is the default of `clone-max`, so they come first.
            if name := provider.id if provider.is_remote_connection else guest_node_name(provider.xml):
                self.nodes.ensure_remote(name)
        for element in cluster.cib.iterfind("configuration/resources/*"):
            if element.tag in KIND_OF_TAG:
                self._add(element, None)
        for provider in providers:
            if provider.id in self.by_id:
                self._add_guest_connection(self.by_id[provider.id])
        self.configured_node_count = len(self.nodes.nodes)

    def container_of(self, slot: Slot) -> Slot | None:
        container = self.by_id.get(self.container_ids.get(slot, ""))
        return None if container is slot else container

    def add_instance(self, clone: Slot) -> Slot:
        """Add the clone's next instance. One beyond `clone-max` counts as removed."""
        assert clone.settings.clone is not None
        number = len(clone.children)
        is_removed, first = number >= clone.settings.clone.clone_max, clone.children[0]
        instance = self._place(first.settings, clone, number, is_removed)
        for member in first.children:
            self._place(member.settings, instance, number, is_removed)
        return instance

    def add_removed(self, history: etree._Element) -> Slot:
        """Add a primitive of which only an `lrm_resource` is left."""
        container = history.get("container")
        element = etree.Element("primitive", dict(attributes_of(history)))
        definition = ResolvedResource(self.reader, element, None)
        settings = read_resource_settings(
            self.reader, self.cluster, definition, element, is_unique=True, has_container=container in self.by_id
        )
        if not self.cluster.options.stop_orphan_resources:
            settings = replace(settings, managed=False)
        if container:
            settings = replace(settings, meta={**settings.meta, "container": container})
        return self._place(settings, None, -1, True)

    def _place(self, settings: ResourceSettings, parent: Slot | None, number: int, is_removed: bool) -> Slot:
        definition = settings.definition
        name = definition.id if number < 0 else f"{definition.id}:{number}"
        slot = Slot(len(self.slots), name, settings, parent, [], number, is_removed)
        self.slots.append(slot)
        self.by_id.setdefault(name, slot)
        if parent is not None:
            parent.children.append(slot)
        if "container" in settings.meta and settings.agent_class:
            self.container_ids[slot] = settings.meta["container"]
        return slot

    def _add(
        self, element: etree._Element | None, parent: Slot | None, number: int = -1, is_removed: bool = False
    ) -> Slot | None:
        """Add the resource with its descendants, unless it is invalid."""
        if element is None or (definition := self._resolve(element, parent, number)) is None:
            return None
        reader, kind, node_count = self.reader, KIND_OF_TAG[str(element.tag)], len(self.nodes.nodes)
        clone = read_clone(reader, definition, node_count) if kind is CLONE else None
        bundle = read_bundle(reader, self.cluster, element, node_count) if kind is BUNDLE else None
        if clone is not None:
            is_unique = definition.is_globally_unique
        elif bundle is not None:
            is_unique = bundle.info.replicas_per_host > 1
        elif kind in (CLONE, BUNDLE):
            return None
        else:
            is_unique = parent is None or number < 0 or parent.settings.unique
        container = definition.meta.get("container", definition.id)
        has_container = container != definition.id and (container in self.by_id or reader.find(container) is not None)
        xml = apply_template(definition)
        settings = read_resource_settings(
            reader, self.cluster, definition, xml, is_unique=is_unique, has_container=has_container, clone=clone
        )
        slot = self._place(settings, parent, number, is_removed)
        if settings.notify and number == 0 and parent and not (parent.settings.notify or slot.top.settings.notify):
            text = say("warnings.clone-notify", resource=definition.id, clone=slot.top.id)
            reader.warn("clone-notify", text, definition.id)
        if kind is GROUP:
            for member in element.iterchildren("primitive"):
                self._add(member, slot, number, is_removed)
        elif bundle is not None:
            self.bundles[slot] = bundle.info, list(self._add_replicas(slot, bundle))
        elif clone is not None:
            if self._add(clone.child_xml, slot, 0, not clone.clone_max) is None:
                del self.by_id[self.slots.pop().id]
                if parent is not None:
                    parent.children.pop()
                return None
            for _ in range(1, clone.clone_max):
                self.add_instance(slot)
        return slot

    def _add_replicas(self, slot: Slot, bundle: Bundle) -> Iterator[ReplicaSlots]:
        """Add the parts of a bundle, and yield each replica that has a container."""
        primitive, definition = bundle.primitive, slot.settings.definition
        meta = {} if primitive is None else ResolvedResource(self.reader, primitive, definition).meta
        clone = self._add(bundle.build_clone(is_true(meta.get("notify"))), slot)
        for replica in bundle.list_replicas(self.by_id):
            ip = self._add(bundle.build_address(replica), slot)
            container = self._add(bundle.build_container(replica), slot)
            if container is None:
                continue
            connection = instance = node = None
            if clone is not None:
                instance, node = clone.children[replica.number], self.nodes.ensure_remote(replica.node)
                connection = self._add(bundle.build_connection(replica), slot)
            yield ReplicaSlots(replica.number, container, ip, connection, instance, node, replica.address)

    def _add_guest_connection(self, machine: Slot) -> None:
        """Add the connection that a virtual machine's `remote-node` implies."""
        node = guest_node_name(machine.settings.xml)
        if not node or node in self.by_id:
            return
        options = {name: value for name, value in self.reader.values(machine.settings.xml, META).items() if value}
        meta = {
            "is-managed": options.get("is-managed"),
            "allow-migrate": options.get("remote-allow-migrate"),
            NODE: node if self.cluster.policy.bundle_daemon else None,  # With it, the history names a deleted machine.
        }
        parameters = {"addr": options.get("remote-addr"), "port": options.get("remote-port")}
        start = {"name": "start", "interval": "0", "timeout": options.get("remote-connect-timeout", "60s")}
        self._add(build_connection(node, machine.id, meta, parameters, start), None)

    def _resolve(self, element: etree._Element, parent: Slot | None, number: int) -> ResolvedResource | None:
        reader = self.reader
        definition = ResolvedResource(reader, element, None if parent is None else parent.settings.definition)
        name, template = definition.id if number < 0 else f"{definition.id}:{number}", element.get("template")
        if not definition.id:
            reader.warn("resource-incomplete", say("warnings.without-id", element=str(element.tag)), level="error")
        elif template is not None and definition.template is None:
            text = say("warnings.no-template", resource=definition.id, template=template)
            reader.warn("no-template", text, level="error")
        elif name in self.by_id:
            reader.warn("resource-twice", say("warnings.resource-twice", resource=name), level="error")
        else:
            if template is not None:
                self.templates.setdefault(template, []).append(definition.id)
            return definition
        return None
