"""Writes the list of resources as text, as crm_mon and crm_resource print it.

It also writes the sections about storage sets. A storage set is a RAID with its volumes. It normally runs on its home
node, and fails over to another storage controller (a cluster node).

A resource that is `removed` is an orphan: it is no
longer configured. Its `history_id` is its ID in the CIB's status section.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from quorate.core.scheduler.cluster import BundleReplica, Cluster, Node, Resource, ResourceVariant, Role
from quorate.model.reports import exit_description

from .formatting import ListWriter
from .options import DisplayOptions
from .resources import (
    active_nodes_of,
    collective_remarks,
    current_node,
    current_role,
    description_text,
    display_id,
    failed_probe_exit_code,
    format_primitive,
    has_flag_in_tree,
    is_active,
    is_fully_managed,
    only_active_node,
    replica_parts,
    runs_on_any,
)
from .status import ClusterStatus, natural_sort_key
from .storage_sets import StorageSetLocation, StorageSetState, storage_set_states

NameFilter = frozenset[str] | None  # None means no filter


class ResourceListWriter:
    """Writes the resource list of a status as text.

    `only_nodes` and `only_resources` are the names to show, or None for all. `with_nodes` says whether to show where a
    primitive runs (crm_resource --list does not).
    """

    def __init__(
        self,
        cluster: Cluster,
        writer: ListWriter,
        options: DisplayOptions,
        *,
        only_nodes: NameFilter = None,
        only_resources: NameFilter = None,
        with_nodes: bool = True,
    ) -> None:
        self.cluster = cluster
        self.writer = writer
        self.options = options
        self.only_nodes = only_nodes
        self.only_resources = only_resources
        self.with_nodes = with_nodes

    def write_list(self) -> None:
        """Write the resources section. Write nothing if resources are listed by node and inactive ones are not shown."""
        options = self.options
        if options.by_node:
            if not options.inactive:
                return
            title, empty_text = "Inactive Resources", "No inactive resources"
        elif options.inactive:
            title, empty_text = "Full List of Resources", "No resources"
        else:
            title, empty_text = "Active Resources", "No active resources"
        self.writer.begin_section(title)
        if not self.write_items():
            self.writer.add_item(empty_text)
        self.writer.end_section()

    def write_items(self) -> bool:
        """Write the resources without a title, and return whether there were any."""
        initial_line_count = len(self.writer.lines)
        if self.options.brief and not self.options.by_node:
            self.write_brief(
                [r for r in self.cluster.resources if r.kind is ResourceVariant.PRIMITIVE and self._matches_filter(r)]
            )
        for rsc in self.cluster.resources:
            if self._is_listed(rsc):
                self.write_resource(rsc, self.only_resources)
        return len(self.writer.lines) > initial_line_count

    def _is_listed(self, rsc: Resource) -> bool:
        is_fully_active, is_partly_active = is_active(rsc, fully=True), is_active(rsc, fully=False)
        if rsc.removed and not is_fully_active:
            return False
        if self.options.by_node:
            return not is_fully_active
        if self.options.brief and rsc.kind is ResourceVariant.PRIMITIVE:
            return False
        if not is_partly_active:
            return self.options.inactive
        return runs_on_any(rsc, self.only_nodes)

    def _matches_filter(self, rsc: Resource, name_filter: NameFilter = None) -> bool:
        name_filter = self.only_resources if name_filter is None else name_filter
        if name_filter is None:
            return True
        names = {rsc.id, rsc.history_id, display_id(rsc)}
        return bool(names & name_filter) or any(self._matches_filter(child, name_filter) for child in rsc.children)

    def write_resource(self, rsc: Resource, name_filter: NameFilter) -> None:
        if name_filter is not None and not self._matches_filter(rsc, name_filter):
            return
        if rsc.kind is ResourceVariant.PRIMITIVE:
            # resources that the cluster creates implicitly are shown only with --show-detail
            if rsc.meta.get("internal") != "true" or self.options.detail:
                self._write_primitive(rsc)
        elif rsc.kind is ResourceVariant.GROUP:
            self._write_group(rsc, name_filter)
        elif rsc.kind is ResourceVariant.CLONE:
            self._write_clone(rsc, name_filter)
        else:
            self._write_bundle(rsc, name_filter)

    def _write_primitive(self, rsc: Resource) -> None:
        node = (current_node(rsc) or rsc.pending_node or rsc.lock_node) if self.with_nodes else None
        self.writer.add_item(self._format_line(rsc, display_id(rsc), node))

    def _format_line(self, rsc: Resource, name: str, node: Node | None) -> str:
        return format_primitive(
            self.cluster, rsc, name, node, with_node=self.with_nodes, with_description=self.options.show_descriptions
        )

    def _description(self, rsc: Resource) -> str:
        return description_text(rsc) if self.options.show_descriptions else ""

    def _write_group(self, rsc: Resource, name_filter: NameFilter) -> None:
        child_filter = None if name_filter is not None and {rsc.id, display_id(rsc)} & name_filter else name_filter
        inactive_count = sum(not is_active(child, fully=True) for child in rsc.children)
        remarks = []
        is_partly_active = is_active(rsc, fully=False) and inactive_count
        if is_partly_active and not self.options.inactive:
            remarks.append(f"{inactive_count} member{'' if inactive_count == 1 else 's'} inactive")
        remarks += collective_remarks(rsc)
        if not self.options.inactive and not is_active(rsc, fully=False):
            return  # an instance of a clone that runs nowhere
        self.writer.begin_list(f"Resource Group: {rsc.id}{_in_parentheses(remarks)}{self._description(rsc)}:")
        if self.options.brief:
            self.write_brief(rsc.children, with_totals=True)
        else:
            for child in rsc.children:
                if self.options.inactive or is_active(child, fully=True):
                    self.write_resource(child, child_filter)
        self.writer.end_list()

    def _write_clone(self, rsc: Resource, name_filter: NameFilter) -> None:
        child_filter = (
            None
            if name_filter is not None and (rsc.id in name_filter or rsc.history_id in name_filter)
            else name_filter
        )
        remarks = ["promotable"] * rsc.promotable + ["unique"] * rsc.unique + collective_remarks(rsc)
        child_id = _clone_child_id(rsc)
        self.writer.begin_list(f"Clone Set: {rsc.id} [{child_id}]{_in_parentheses(remarks)}{self._description(rsc)}:")
        promoted_nodes: list[Node] = []
        started_nodes: list[Node] = []
        for child in rsc.children:
            if child_filter is not None and not self._matches_filter(child, child_filter):
                continue
            if self._has_own_line(rsc, child):
                if not is_active(child, fully=False) or runs_on_any(child, self.only_nodes):
                    self.write_resource(child, child_filter)
            elif is_active(child, fully=False):
                location = only_active_node(child)
                assert location is not None
                (promoted_nodes if current_role(child) > Role.UNPROMOTED else started_nodes).append(location)
        if not self.options.detail:
            self._write_node_list("Promoted", promoted_nodes)
            self._write_node_list("Unpromoted" if rsc.promotable else "Started", started_nodes)
            if self.options.inactive and not rsc.unique:
                self._write_stopped_lists(rsc, len(promoted_nodes) + len(started_nodes))
        self.writer.end_list()

    def _has_own_line(self, clone: Resource, child: Resource) -> bool:
        """Return whether an instance gets its own line, instead of only its node's name in a list."""
        is_partly_active = is_active(child, fully=False)
        if self.options.detail:
            return True
        if clone.unique:
            return is_partly_active or not child.removed
        if child.pending_task is not None and child.pending_task != "Monitoring":
            return True
        if not is_partly_active:
            return False
        if has_flag_in_tree(child, "removed") or not is_fully_managed(child) or has_flag_in_tree(child, "failed"):
            return True
        if not is_active(child, fully=True):
            return True
        location = only_active_node(child)
        return location is None or (not location.online and location.unclean)

    def _write_node_list(self, title: str, nodes: list[Node]) -> None:
        names = sorted(
            {n.name for n in nodes if self.only_nodes is None or n.name in self.only_nodes}, key=natural_sort_key
        )
        if names:
            self.writer.add_item(f"{title}: [ {' '.join(names)} ]")

    def _write_stopped_lists(self, rsc: Resource, active_count: int) -> None:
        """List the nodes without a running instance, grouped by reason, if fewer instances run than clone-max allows."""
        assert rsc.clone is not None
        if rsc.clone.clone_max <= active_count:
            return
        running_indexes = {node.index for node in active_nodes_of(rsc)}
        by_reason: dict[str, list[Node]] = {}
        for node in self.cluster.nodes:
            if node.index in running_indexes or not self._is_candidate_node(rsc, node):
                continue
            reason = "Stopped (disabled)" if rsc.target_role is Role.STOPPED else "Stopped"
            probe_exit_code = next(
                (p for c in rsc.children if (p := failed_probe_exit_code(self.cluster, c, node.name)) is not None), None
            )
            if probe_exit_code is not None:
                reason = f"Stopped ({exit_description(probe_exit_code)})"
            by_reason.setdefault(reason, []).append(node)
        for reason in sorted(by_reason):
            self._write_node_list(reason, by_reason[reason])

    def _is_candidate_node(self, rsc: Resource, node: Node) -> bool:
        """Return whether the clone is allowed to run on the node.

        In an asymmetric cluster the allowed nodes may not be known. The nodes on which the clone was probed are then
        used instead.
        """
        return node.index in (rsc.base_scores or rsc.known_on)

    def _write_bundle(self, rsc: Resource, name_filter: NameFilter) -> None:
        bundle = rsc.bundle
        assert bundle is not None
        child_filter = None if name_filter is not None and rsc.id in name_filter else name_filter
        flags = ["unique"] * rsc.unique + collective_remarks(rsc)
        kind = "Container bundle set" if len(bundle.replicas) > 1 else "Container bundle"
        remarks = "".join(f" ({flag})" for flag in flags) + self._description(rsc)
        self.writer.begin_list(f"{kind}: {rsc.id} [{bundle.image}]{remarks}:")
        for replica in bundle.replicas:
            if (
                self.only_nodes is not None
                and replica.container.running_on
                and not any(node.name in self.only_nodes for node in replica.container.running_on)
            ):
                continue
            parts = [
                part
                for part in replica_parts(replica)
                if child_filter is None or self._matches_filter(part, child_filter)
            ]
            # with a filter, show only the parts that match it, not the whole replica
            if self.options.detail or (child_filter is not None and parts):
                self._write_replica_detail(replica, len(bundle.replicas), parts)
            elif parts:
                self._write_replica(replica)
        self.writer.end_list()

    def _write_replica_detail(self, replica: BundleReplica, replica_count: int, parts: list[Resource]) -> None:
        if replica_count > 1:
            self.writer.begin_list(f"Replica[{replica.offset}]")
        else:
            self.writer.begin_untitled_list()
        for part in parts:
            self._write_primitive(part)
        self.writer.end_list()

    def _write_replica(self, replica: BundleReplica) -> None:
        rsc = replica.child or replica.container
        name = display_id(replica.remote) if replica.remote is not None else display_id(replica.container)
        if replica.ip_address:
            name += f" ({replica.ip_address})"
        node = replica.container.running_on[0] if replica.container.running_on and self.with_nodes else None
        self.writer.add_item(self._format_line(rsc, name, node))

    def write_brief(self, resources: Sequence[Resource], *, by_node: bool = False, with_totals: bool = False) -> None:
        """Write the number of active resources by agent and node. With `with_totals`, or if inactive ones are listed,
        add the total.
        """
        with_totals = with_totals or (self.options.inactive and not by_node)
        count_by_agent: Counter[str] = Counter(r.agent for r in resources)
        active_by_agent: dict[str, Counter[str]] = {}
        for rsc in resources:
            if rsc.removed and not is_active(rsc, fully=True):
                count_by_agent[rsc.agent] -= 1
                continue
            for node in rsc.running_on:
                if node.online or node.unclean or not rsc.managed:
                    active_by_agent.setdefault(rsc.agent, Counter())[node.name] += 1
        for agent in sorted(count_by_agent):
            nodes = active_by_agent.get(agent, Counter())
            for name in sorted(nodes, key=natural_sort_key):
                count = f"{nodes[name]}/{count_by_agent[agent]}" if with_totals else str(nodes[name])
                self.writer.add_item(f"{count}\t({agent}):\tActive {'' if by_node else name}")
            if not nodes and not by_node and self.options.inactive and count_by_agent[agent] > 0:
                self.writer.add_item(f"0/{count_by_agent[agent]}\t({agent}):\tActive")


def _clone_child_id(rsc: Resource) -> str:
    if rsc.clone is not None and rsc.clone.child_xml is not None:
        return str(rsc.clone.child_xml.get("id"))
    return rsc.children[0].history_id if rsc.children else ""


def _in_parentheses(remarks: list[str]) -> str:
    return f" ({', '.join(remarks)})" if remarks else ""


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
