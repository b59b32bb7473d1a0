"""Decides which resources the status shows, for both text and XML."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from quorate.core.scheduler.cluster import Cluster, Node, Resource
from quorate.core.scheduler.cluster.queries import is_active_now

from .options import DisplayOptions
from .resources import Activity, active_nodes_of, activity_of, display_id


class Selection(NamedTuple):
    """The names that --node and --resource select. None selects all."""

    nodes: frozenset[str] | None = None
    resources: frozenset[str] | None = None

    def has_node(self, name: str) -> bool:
        return self.nodes is None or name in self.nodes

    def has_part_of(self, rsc: Resource) -> bool:
        """Return whether the resource, or anything in it, is selected by name."""
        if self.resources is None or {rsc.id, rsc.history_id, display_id(rsc)} & self.resources:
            return True
        return any(map(self.has_part_of, rsc.children))

    def excludes_all(self, nodes: Sequence[Node]) -> bool:
        """Return whether there are nodes, of which none is selected."""
        return bool(nodes) and not any(self.has_node(node.name) for node in nodes)

    def is_elsewhere(self, rsc: Resource) -> bool:
        """Return whether the resource is active, but on no selected node."""
        return self.nodes is not None and is_active_now(rsc) and self.excludes_all(active_nodes_of(rsc))

    def inside(self, collective: Resource) -> Selection:
        """Return the selection among a collective's members. Naming the collective selects them all."""
        is_named = not {collective.id, display_id(collective)}.isdisjoint(self.resources or ())
        return Selection(self.nodes) if is_named else self


EVERYTHING = Selection()


class Section(NamedTuple):
    """One form of the resources section."""

    title: str
    empty_text: str
    activities: set[Activity]  # The top-level resources that it lists.


# The keys are --group-by-node and --inactive. With only the first, the node list says it all.
_SECTIONS = {
    (False, False): Section("Active Resources", "No active resources", {Activity.PARTIAL, Activity.FULL}),
    (False, True): Section("Full List of Resources", "No resources", set(Activity)),
    (True, True): Section("Inactive Resources", "No inactive resources", {Activity.NONE, Activity.PARTIAL}),
}


def section_for(options: DisplayOptions) -> Section | None:
    return _SECTIONS.get((options.by_node, options.inactive))


def listed_resources(cluster: Cluster, options: DisplayOptions, selection: Selection) -> list[Resource]:
    """Return the top-level resources of the resources section, before any are selected by name."""
    section = section_for(options)
    configured = section.activities if section else set()
    removed = configured & {Activity.FULL}
    listed = [rsc for rsc in cluster.resources if activity_of(rsc) in (removed if rsc.removed else configured)]
    return listed if options.by_node else [rsc for rsc in listed if not selection.is_elsewhere(rsc)]
