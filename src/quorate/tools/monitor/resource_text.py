"""Writes the list of resources as text, as crm_mon and crm_resource print it.

It also writes the sections about storage sets (a RAID with its volumes, which fails over between storage controllers).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from quorate.core.scheduler.working_set import BundleReplica, Node, Resource, ResourceVariant, Role, WorkingSet
from quorate.model.reports import exit_description

from .formatting import Lines
from .options import ShownParts
from .resources import (
    all_managed,
    collective_remarks,
    current_node,
    current_role,
    description_text,
    display_id,
    failed_probe,
    format_primitive,
    has_flag_in_tree,
    is_active,
    nodes_of,
    replica_parts,
    runs_on_any,
    single_location,
)
from .status import ClusterStatus, name_key
from .storage_sets import SetLocation, SetState, states

Names = frozenset[str] | None  # None means no filter


class ResourceText:
    """Writes resources into `lines`.

    `only_nodes` and `only_resources` are the names to show, or None for all. `with_nodes` says whether to show where a
    primitive runs (crm_resource --list does not).
    """

    def __init__(
        self,
        ws: WorkingSet,
        lines: Lines,
        shown: ShownParts,
        *,
        only_nodes: Names = None,
        only_resources: Names = None,
        with_nodes: bool = True,
    ) -> None:
        self.ws = ws
        self.lines = lines
        self.shown = shown
        self.only_nodes = only_nodes
        self.only_resources = only_resources
        self.with_nodes = with_nodes

    def write_list(self) -> None:
        """Write the resources section. Write nothing if resources are listed by node and inactive ones are not shown."""
        shown = self.shown
        if shown.by_node:
            if not shown.inactive:
                return
            title, empty = "Inactive Resources", "No inactive resources"
        elif shown.inactive:
            title, empty = "Full List of Resources", "No resources"
        else:
            title, empty = "Active Resources", "No active resources"
        self.lines.section(title)
        if not self.write_items():
            self.lines.item(empty)
        self.lines.end_section()

    def write_items(self) -> bool:
        """Write the resources without a title, and return whether there were any."""
        before = len(self.lines.lines)
        if self.shown.brief and not self.shown.by_node:
            self.write_brief(
                [r for r in self.ws.resources if r.kind is ResourceVariant.PRIMITIVE and self._matches_filter(r)]
            )
        for rsc in self.ws.resources:
            if self._is_listed(rsc):
                self.write(rsc, self.only_resources)
        return len(self.lines.lines) > before

    def _is_listed(self, rsc: Resource) -> bool:
        wholly, partly = is_active(rsc, wholly=True), is_active(rsc, wholly=False)
        if rsc.removed and not wholly:
            return False
        if self.shown.by_node:
            return not wholly
        if self.shown.brief and rsc.kind is ResourceVariant.PRIMITIVE:
            return False
        if not partly:
            return self.shown.inactive
        return runs_on_any(rsc, self.only_nodes)

    def _matches_filter(self, rsc: Resource, only: Names = None) -> bool:
        only = self.only_resources if only is None else only
        if only is None:
            return True
        names = {rsc.id, rsc.history_id, display_id(rsc)}
        return bool(names & only) or any(self._matches_filter(child, only) for child in rsc.children)

    def write(self, rsc: Resource, only: Names) -> None:
        if only is not None and not self._matches_filter(rsc, only):
            return
        if rsc.kind is ResourceVariant.PRIMITIVE:
            # internal resources are implied by the configured ones
            if rsc.meta.get("internal") != "true" or self.shown.detail:
                self._write_primitive(rsc)
        elif rsc.kind is ResourceVariant.GROUP:
            self._write_group(rsc, only)
        elif rsc.kind is ResourceVariant.CLONE:
            self._write_clone(rsc, only)
        else:
            self._write_bundle(rsc, only)

    def _write_primitive(self, rsc: Resource) -> None:
        node = (current_node(rsc) or rsc.pending_node or rsc.lock_node) if self.with_nodes else None
        self.lines.item(self._format_line(rsc, display_id(rsc), node))

    def _format_line(self, rsc: Resource, name: str, node: Node | None) -> str:
        return format_primitive(self.ws, rsc, name, node, with_node=self.with_nodes, described=self.shown.description)

    def _description(self, rsc: Resource) -> str:
        return description_text(rsc) if self.shown.description else ""

    def _write_group(self, rsc: Resource, only: Names) -> None:
        inner = None if only is not None and {rsc.id, display_id(rsc)} & only else only
        inactive = sum(not is_active(child, wholly=True) for child in rsc.children)
        remarks = []
        partly = is_active(rsc, wholly=False) and inactive
        if partly and not self.shown.inactive:
            remarks.append(f"{inactive} member{'' if inactive == 1 else 's'} inactive")
        remarks += collective_remarks(rsc)
        if not self.shown.inactive and not is_active(rsc, wholly=False):
            return  # an instance of a clone that runs nowhere
        self.lines.begin(f"Resource Group: {rsc.id}{_in_parentheses(remarks)}{self._description(rsc)}:")
        if self.shown.brief:
            self.write_brief(rsc.children, totals=True)
        else:
            for child in rsc.children:
                if self.shown.inactive or is_active(child, wholly=True):
                    self.write(child, inner)
        self.lines.end()

    def _write_clone(self, rsc: Resource, only: Names) -> None:
        inner = None if only is not None and (rsc.id in only or rsc.history_id in only) else only
        remarks = ["promotable"] * rsc.promotable + ["unique"] * rsc.unique + collective_remarks(rsc)
        child_id = _clone_child_id(rsc)
        self.lines.begin(f"Clone Set: {rsc.id} [{child_id}]{_in_parentheses(remarks)}{self._description(rsc)}:")
        promoted: list[Node] = []
        started: list[Node] = []
        for child in rsc.children:
            if inner is not None and not self._matches_filter(child, inner):
                continue
            if self._has_own_line(rsc, child):
                if not is_active(child, wholly=False) or runs_on_any(child, self.only_nodes):
                    self.write(child, inner)
            elif is_active(child, wholly=False):
                location = single_location(child)
                assert location is not None
                (promoted if current_role(child) > Role.UNPROMOTED else started).append(location)
        if not self.shown.detail:
            self._write_node_list("Promoted", promoted)
            self._write_node_list("Unpromoted" if rsc.promotable else "Started", started)
            if self.shown.inactive and not rsc.unique:
                self._write_stopped_lists(rsc, len(promoted) + len(started))
        self.lines.end()

    def _has_own_line(self, clone: Resource, child: Resource) -> bool:
        """Return whether an instance gets its own line, instead of only its node's name in a list."""
        partly = is_active(child, wholly=False)
        if self.shown.detail:
            return True
        if clone.unique:
            return partly or not child.removed
        if child.pending_task is not None and child.pending_task != "Monitoring":
            return True
        if not partly:
            return False
        if has_flag_in_tree(child, "removed") or not all_managed(child) or has_flag_in_tree(child, "failed"):
            return True
        if not is_active(child, wholly=True):
            return True
        location = single_location(child)
        return location is None or (not location.online and location.unclean)

    def _write_node_list(self, title: str, nodes: list[Node]) -> None:
        names = sorted({n.name for n in nodes if self.only_nodes is None or n.name in self.only_nodes}, key=name_key)
        if names:
            self.lines.item(f"{title}: [ {' '.join(names)} ]")

    def _write_stopped_lists(self, rsc: Resource, active: int) -> None:
        """List the nodes without a running instance, grouped by reason, if fewer instances run than clone-max allows."""
        assert rsc.clone is not None
        if rsc.clone.clone_max <= active:
            return
        running = {node.index for node in nodes_of(rsc)}
        by_reason: dict[str, list[Node]] = {}
        for node in self.ws.nodes:
            if node.index in running or not self._may_be_listed(rsc, node):
                continue
            reason = "Stopped (disabled)" if rsc.target_role is Role.STOPPED else "Stopped"
            probe = next((p for c in rsc.children if (p := failed_probe(self.ws, c, node.name)) is not None), None)
            if probe is not None:
                reason = f"Stopped ({exit_description(probe)})"
            by_reason.setdefault(reason, []).append(node)
        for reason in sorted(by_reason):
            self._write_node_list(reason, by_reason[reason])

    def _may_be_listed(self, rsc: Resource, node: Node) -> bool:
        """Return whether the clone may run on the node or, while that is unknown (in an asymmetric cluster), was probed
        there.
        """
        return node.index in (rsc.allowed or rsc.known_on)

    def _write_bundle(self, rsc: Resource, only: Names) -> None:
        bundle = rsc.bundle
        assert bundle is not None
        inner = None if only is not None and rsc.id in only else only
        flags = ["unique"] * rsc.unique + collective_remarks(rsc)
        kind = "Container bundle set" if len(bundle.replicas) > 1 else "Container bundle"
        remarks = "".join(f" ({flag})" for flag in flags) + self._description(rsc)
        self.lines.begin(f"{kind}: {rsc.id} [{bundle.image}]{remarks}:")
        for replica in bundle.replicas:
            if (
                self.only_nodes is not None
                and replica.container.running_on
                and not any(node.name in self.only_nodes for node in replica.container.running_on)
            ):
                continue
            parts = [part for part in replica_parts(replica) if inner is None or self._matches_filter(part, inner)]
            if self.shown.detail or (
                inner is not None and parts
            ):  # show the parts that match the filter, not the whole replica
                self._write_replica_detail(replica, len(bundle.replicas), parts)
            elif parts:
                self._write_replica(replica)
        self.lines.end()

    def _write_replica_detail(self, replica: BundleReplica, count: int, parts: list[Resource]) -> None:
        if count > 1:
            self.lines.begin(f"Replica[{replica.offset}]")
        else:
            self.lines.indent()
        for part in parts:
            self._write_primitive(part)
        self.lines.end()

    def _write_replica(self, replica: BundleReplica) -> None:
        rsc = replica.child or replica.container
        name = display_id(replica.remote) if replica.remote is not None else display_id(replica.container)
        if replica.ip_address:
            name += f" ({replica.ip_address})"
        node = replica.container.running_on[0] if replica.container.running_on and self.with_nodes else None
        self.lines.item(self._format_line(rsc, name, node))

    def write_brief(self, resources: list[Resource], *, by_node: bool = False, totals: bool = False) -> None:
        """Write the number of active resources by agent and node. With `totals`, or if inactive ones are listed, add
        the total.
        """
        totals = totals or (self.shown.inactive and not by_node)
        total: Counter[str] = Counter(r.agent for r in resources)
        active: dict[str, Counter[str]] = {}
        for rsc in resources:
            if rsc.removed and not is_active(rsc, wholly=True):
                total[rsc.agent] -= 1
                continue
            for node in rsc.running_on:
                if node.online or node.unclean or not rsc.managed:
                    active.setdefault(rsc.agent, Counter())[node.name] += 1
        for agent in sorted(total):
            nodes = active.get(agent, Counter())
            for name in sorted(nodes, key=name_key):
                count = f"{nodes[name]}/{total[agent]}" if totals else str(nodes[name])
                self.lines.item(f"{count}\t({agent}):\tActive {'' if by_node else name}")
            if not nodes and not by_node and self.shown.inactive and total[agent] > 0:
                self.lines.item(f"0/{total[agent]}\t({agent}):\tActive")


def _clone_child_id(rsc: Resource) -> str:
    if rsc.clone is not None and rsc.clone.child_xml is not None:
        return str(rsc.clone.child_xml.get("id"))
    return rsc.children[0].history_id if rsc.children else ""


def _in_parentheses(remarks: list[str]) -> str:
    return f" ({', '.join(remarks)})" if remarks else ""


# The sections on storage sets that are not on their home node or that need an operator. Only clusters with storage sets
# have them.


def write_storage_sets(status: ClusterStatus, lines: Lines) -> None:
    resource_by_id = status.ws.resource_by_id
    set_states = [
        state
        for state in states(status.ws)
        if status.shows_resource(resource_by_id.get(state.storage_set.resource), state.storage_set.resource)
    ]
    away = [
        f"{state.storage_set.name}: {state.location_text}"
        for state in set_states
        if state.whereabouts is SetLocation.AWAY
    ]
    problems = [line for state in set_states for line in _format_problems(state)]
    for title, items in (("Storage Sets Away From Home", away), ("Storage Sets With Problems", problems)):
        if items:
            lines.section(title)
            for item in items:
                lines.item(item)
            lines.end_section()


def _format_problems(state: SetState) -> Iterator[str]:
    if state.worry:
        yield state.worry
    if state.node and not state.task:
        for volume, missing in state.unserved.items():
            if missing:
                yield f"{state.storage_set.name}: no client reaches the files of {volume}, because {missing[0]} does not run"
