"""Writes the list of resources as text, as crm_mon and crm_resource print it.

It also writes the sections about storage sets. A storage set is a RAID with its volumes. It normally runs on its home
node, and fails over to another storage controller (a cluster node).

A resource that is `removed` is an orphan: it is no
longer configured. Its `history_id` is its ID in the CIB's status section.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

import msgspec

from quorate.core.scheduler.cluster import Cluster, Node, Resource, ResourceVariant, Role, parse_role
from quorate.core.scheduler.cluster.queries import current_role, is_active_now
from quorate.model.reports import exit_description

from .formatting import Item, ListWriter, format_count, name_lists
from .options import DisplayOptions
from .resources import (
    Activity,
    active_nodes_of,
    activity_of,
    collective_remarks,
    current_node,
    description_text,
    display_id,
    failed_probe_exit_code,
    format_primitive,
    format_remarks,
    is_changing_role,
    replica_parts,
    shown_target_role,
    tree_of,
)
from .selection import EVERYTHING, Selection, listed_resources, section_for
from .status import ClusterStatus, natural_sort_key
from .storage_sets import StorageSetLocation, StorageSetState, storage_set_states


class ResourceOutline(msgspec.Struct, frozen=True):
    """Turns resources into the items of a nested list."""

    cluster: Cluster
    options: DisplayOptions
    with_nodes: bool = True  # Whether to say where a primitive runs. `crm_resource --list` does not.

    def write_section(self, writer: ListWriter, selection: Selection = EVERYTHING) -> None:
        """Write the resources section, if the options call for one."""
        section = section_for(self.options)
        if section is None:
            return
        is_brief = self.options.brief and not self.options.by_node
        counted = {rsc for rsc in self.cluster.resources if is_brief and rsc.kind is ResourceVariant.PRIMITIVE}
        listed = [rsc for rsc in listed_resources(self.cluster, self.options, selection) if rsc not in counted]
        counts = self._agent_counts(list(filter(selection.has_part_of, counted)), with_totals=self.options.inactive)
        writer.begin_section(section.title)
        writer.add_items(counts + self.items(listed, selection) or [Item(section.empty_text)])
        writer.end_section()

    def items(self, resources: Sequence[Resource], selection: Selection = EVERYTHING) -> list[Item]:
        """Return an item for each of the resources that is selected by name, and that the options do not hide."""
        items = []
        for rsc in filter(selection.has_part_of, resources):
            match rsc.kind:
                case ResourceVariant.PRIMITIVE if self.options.detail or rsc.meta.get("internal") != "true":
                    items.append(self._primitive(rsc))
                case ResourceVariant.GROUP if self.options.inactive or is_active_now(rsc):
                    items.append(self._group(rsc, selection.inside(rsc)))
                case ResourceVariant.CLONE:
                    items.append(self._clone(rsc, selection.inside(rsc)))
                case ResourceVariant.BUNDLE:
                    items.append(self._bundle(rsc, selection.inside(rsc)))
        return items

    def _primitive(self, rsc: Resource) -> Item:
        return self._line(rsc, display_id(rsc), current_node(rsc) or rsc.pending_node or rsc.lock_node)

    def _line(self, rsc: Resource, name: str, node: Node | None) -> Item:
        node = node if self.with_nodes else None
        is_described = self.options.has_descriptions
        return Item(
            format_primitive(self.cluster, rsc, name, node, with_node=self.with_nodes, with_description=is_described)
        )

    def _collective(self, rsc: Resource, heading: str, members: Sequence[Item]) -> Item:
        return Item(f"{heading}{description_text(rsc) if self.options.has_descriptions else ''}:", members)

    def _group(self, group: Resource, selection: Selection) -> Item:
        shown = [rsc for rsc in group.children if self.options.inactive or is_active_now(rsc)]
        hidden_count = len(group.children) - len(shown)
        hidden = f"{format_count(hidden_count, 'member')} inactive" if hidden_count else ""
        heading = f"Resource Group: {group.id}{format_remarks(hidden, *collective_remarks(group))}"
        members = (
            self._agent_counts(group.children, with_totals=True) if self.options.brief else self.items(shown, selection)
        )
        return self._collective(group, heading, members)

    def _clone(self, clone: Resource, selection: Selection) -> Item:
        """Return a clone with the instances that are written out, and then the lists of nodes that stand for the rest."""
        instances = list(filter(selection.has_part_of, clone.children))
        lists: list[Item] = []
        if self.options.detail or clone.unique:
            written = [rsc for rsc in instances if self.options.detail or not rsc.removed or is_active_now(rsc)]
        else:
            hosts = {rsc: host for rsc in instances if (host := _untroubled_host(rsc))}
            written = [rsc for rsc in instances if rsc not in hosts and (is_active_now(rsc) or is_changing_role(rsc))]
            lists = self._node_lists(clone, hosts, selection)
        remarks = format_remarks("promotable" * clone.promotable, "unique" * clone.unique, *collective_remarks(clone))
        lines = self.items([rsc for rsc in written if not selection.is_elsewhere(rsc)], selection)
        return self._collective(clone, f"Clone Set: {clone.id} [{_clone_child_id(clone)}]{remarks}", lines + lists)

    def _node_lists(self, clone: Resource, hosts: Mapping[Resource, Node], selection: Selection) -> list[Item]:
        """Return the nodes by the clone's state there. `hosts` has the node of each untroubled instance."""
        assert clone.clone is not None
        target_role = parse_role(shown_target_role(clone))
        unpromoted = "Unpromoted (target-role)" if target_role is Role.UNPROMOTED else "Unpromoted"
        running = unpromoted if clone.promotable else "Started"
        entries = [
            ("Promoted" if current_role(rsc) is Role.PROMOTED else running, node.name) for rsc, node in hosts.items()
        ]
        if self.options.inactive and len(hosts) < clone.clone.clone_max:
            candidates = {self.cluster.nodes[index] for index in clone.base_scores or clone.known_on}
            vacant = candidates.difference(active_nodes_of(clone))
            entries += [(self._stopped_label(clone, node, target_role), node.name) for node in vacant]
        entries.sort(key=lambda entry: (natural_sort_key(entry[1]), entry[1]))
        labels = ["Promoted", running, *sorted({label for label, _ in entries})]
        return name_lists(labels, ((label, name) for label, name in entries if selection.has_node(name)))

    def _stopped_label(self, clone: Resource, node: Node, target_role: Role) -> str:
        codes = (failed_probe_exit_code(self.cluster, instance, node.name) for instance in clone.children)
        reasons = map(exit_description, filter(None, codes))
        return "Stopped" + format_remarks(next(reasons, "disabled" if target_role is Role.STOPPED else ""))

    def _bundle(self, bundle: Resource, selection: Selection) -> Item:
        assert bundle.bundle is not None
        is_set = len(bundle.bundle.replicas) > 1
        replicas = [
            replica for replica in bundle.bundle.replicas if not selection.excludes_all(replica.container.running_on)
        ]
        if self.options.detail or selection.resources is not None:
            parts = {
                replica.offset: list(filter(selection.has_part_of, replica_parts(replica))) for replica in replicas
            }
            members = [
                Item(f"Replica[{offset}]" if is_set else "", list(map(self._primitive, selected)))
                for offset, selected in parts.items()
                if selected or self.options.detail
            ]
        else:
            members = [
                self._line(
                    replica.child or replica.container,
                    display_id(replica.remote or replica.container) + format_remarks(replica.ip_address),
                    next(iter(replica.container.running_on), None),
                )
                for replica in replicas
            ]
        remarks = "".join(map(format_remarks, ("unique" * bundle.unique, *collective_remarks(bundle))))
        heading = f"Container bundle{' set' * is_set}: {bundle.id} [{bundle.bundle.image}]{remarks}"
        return self._collective(bundle, heading, members)

    def _agent_counts(self, primitives: Sequence[Resource], *, with_totals: bool) -> list[Item]:
        """Return how many of the primitives are active, by agent and node."""
        totals = Counter(rsc.agent for rsc in primitives if not rsc.removed or is_active_now(rsc))
        rows = _count_active(primitives)
        if self.options.inactive:
            rows += [(agent, "", 0) for agent in totals.keys() - {agent for agent, _, _ in rows}]
        return [
            Item(f"{count}{f'/{totals[agent]}' * with_totals}\t({agent}):\tActive {node}".rstrip())
            for agent, node, count in sorted(rows, key=lambda row: row[0])
        ]


def agent_counts_on_node(primitives: Sequence[Resource]) -> list[Item]:
    """Return how many of a node's primitives are active, by agent. Their copies on other nodes get lines too."""
    return [Item(f"{count}\t({agent}):\tActive ") for agent, _, count in _count_active(primitives)]


def _count_active(primitives: Sequence[Resource]) -> list[tuple[str, str, int]]:
    """Return sorted rows of an agent, the name of a node, and the number of such primitives that are active there."""
    counts = Counter(
        (rsc.agent, node.name)
        for rsc in primitives
        for node in rsc.running_on
        if node.online or node.unclean or not rsc.managed
    )
    rows = [(agent, node, count) for (agent, node), count in counts.items()]
    return sorted(rows, key=lambda row: (row[0], natural_sort_key(row[1]), row[1]))


def _untroubled_host(instance: Resource) -> Node | None:
    """Return the node of a clone instance, if its role and that node are all there is to say about it."""
    is_troubled = is_changing_role(instance) or any(
        rsc.failed or rsc.removed or not rsc.managed for rsc in tree_of(instance)
    )
    match active_nodes_of(instance):
        case [node] if node.online and not is_troubled and activity_of(instance) is Activity.FULL:
            return node
    return None


def _clone_child_id(rsc: Resource) -> str:
    if rsc.clone is not None and rsc.clone.child_xml is not None:
        return str(rsc.clone.child_xml.get("id"))
    return rsc.children[0].history_id if rsc.children else ""


# The sections on storage sets that are not on their home node or that need an operator. Only clusters with storage sets
# have them.


def write_storage_sets(status: ClusterStatus, writer: ListWriter) -> None:
    resource_by_id = status.cluster.resource_by_id
    set_states = [
        state
        for state in storage_set_states(status.cluster)
        if status.shows_resource(resource_by_id.get(state.storage_set.resource), state.storage_set.resource)
    ]
    away_lines = [
        f"{state.storage_set.name}: {state.location_text}"
        for state in set_states
        if state.location is StorageSetLocation.FAILED_OVER
    ]
    problems = [line for state in set_states for line in _format_problems(state)]
    for title, items in (("Storage Sets Away From Home", away_lines), ("Storage Sets With Problems", problems)):
        if items:
            writer.begin_section(title)
            for item in items:
                writer.add_item(item)
            writer.end_section()


def _format_problems(state: StorageSetState) -> Iterator[str]:
    if state.degraded_reason:
        yield state.degraded_reason
    if state.node and not state.pending_task:
        for volume, missing in state.missing_resources.items():
            if missing:
                yield f"{state.storage_set.name}: no client reaches the files of {volume}, because {missing[0]} does not run"
