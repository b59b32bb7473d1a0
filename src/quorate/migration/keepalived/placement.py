"""Asks the scheduler what it would do if it managed the imported groups."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.migration.core.configuration import active_nodes_by_resource
from quorate.model.addresses.reports import FAILURE_ATTRIBUTE_PREFIX, TROUBLE_ATTRIBUTE_PREFIX, address_trouble
from quorate.model.cib import Cib, apply
from quorate.model.cib.document import Element
from quorate.model.cib.nvpairs import cluster_options_location, set_pair
from quorate.model.cib.resolved import ResolvedResource, resolved
from quorate.model.cib.status import get_attribute, put_history, set_attribute, transient_attributes
from quorate.model.masking.masks import mask_secrets
from quorate.model.messages.peer_requests import KeepalivedInspection
from quorate.tools.doctor.imported_scripts import imported_primitives

from .groups import MAINTENANCE_PAIR, imported_elements, imported_groups, is_made_for

_RUNNING, _NOT_RUNNING = "0", "7"  # The exit codes of a probe.


def forecast_cib(cib: Cib, inspections: Mapping[str, KeepalivedInspection], now: int) -> Cib:
    """Return the CIB as `manage` would see it: the groups are probed again, and the clones have started."""
    cib = cib.copy()
    apply(cib, set_pair(cib, cluster_options_location(), "maintenance-mode", "false"))
    assignments = _assignments(cib, now)
    for resource in list(imported_primitives(cib)):
        for node, inspection in inspections.items():
            is_active = (
                (resource.id, node) in assignments if _is_cloned(resource) else resource.id in inspection.active_ids
            )
            put_history(cib, node, _probed_history(resource, _RUNNING if is_active else _NOT_RUNNING))
            if is_active and resource.id in inspection.check_failures:
                value = "0" if inspection.check_failures[resource.id] else "1"
                set_attribute(cib, node, resource.parameters(node).get("name", resource.id), value)
    return cib.copy()


def expected_moves(cib: Cib, now: int) -> Iterator[str]:
    """Describe each address that would not simply stay where it is if the imported groups left maintenance."""
    future_cib = cib.copy()
    for element in imported_elements(future_cib, "group"):
        for pair in element.iterfind(MAINTENANCE_PAIR):
            pair.set("value", "false")
    _forget_rankings(future_cib)
    targets = dict(_assignments(future_cib, now))
    active_nodes = active_nodes_by_resource(cib)
    for group in imported_groups(cib):
        for resource, label in group.labels.items() if group.is_in_maintenance else ():
            holders, target = sorted(active_nodes.get(resource, ())), targets.get(resource)
            if holders != [target]:
                yield f"{label} is on {' and '.join(holders) or 'no node'}, and would be on {target or 'no node'}"


def stopped_clones(cib: Cib) -> Iterator[str]:
    """Describe each imported check, notifier or director that does not run where it should."""
    active_nodes = active_nodes_by_resource(cib)
    for resource, node in _clone_instances(cib):
        if node not in active_nodes.get(resource.id, ()):
            yield f"{resource.id} does not run on {node} (see `quorate explain {resource.id}`)"


def failed_checks(cib: Cib) -> Iterator[str]:
    """Describe each imported check that fails on a node."""
    for resource, node in _clone_instances(cib):
        name = resource.parameters(node).get("name", "")
        if get_attribute(cib, node, name) == "0":
            reason = get_attribute(cib, node, FAILURE_ATTRIBUTE_PREFIX + name)
            yield f"{resource.id} fails on {node}" + (f": {mask_secrets(reason)}" if reason else "")


def _forget_rankings(cib: Cib) -> None:
    """Drop the verdicts that only postpone a move, such as that of a node on which quorate has just started."""
    for address in (member for group in imported_groups(cib) for member in group.ips):
        for node in resolved(cib).cluster_nodes():
            if address_trouble(transient_attributes(cib, node), address) is None:
                set_attribute(cib, node, TROUBLE_ATTRIBUTE_PREFIX + address, None)


def _is_cloned(resource: ResolvedResource) -> bool:
    return resource.lineage[-1].xml.tag == "clone"


def _clone_instances(cib: Cib) -> Iterator[tuple[ResolvedResource, str]]:
    for resource in filter(_is_cloned, imported_primitives(cib)):
        yield from ((resource, node) for node in resolved(cib).cluster_nodes() if is_made_for(cib, resource, node))


def _assignments(cib: Cib, now: int) -> list[tuple[str, str]]:
    """Return each primitive with each node that the scheduler gives it."""
    result = schedule(cib.root, now)
    return [
        (resource.definition.id, node.name)
        for node in result.cluster.nodes
        for resource, assignment in result.placement.assignments.items()
        if assignment.node is node
    ]


def _probed_history(resource: ResolvedResource, code: str) -> Element:
    agent = {name: value for name in ("class", "provider", "type") if (value := resource.agent_xml.get(name))}
    history = etree.Element("lrm_resource", {"id": resource.id, **agent})
    probe = {"id": f"{resource.id}_last_0", "operation": "monitor", "interval": "0", "call-id": "1"}
    result = {"rc-code": code, "op-status": "0", "transition-key": f"1:1:{code}:forecast"}
    etree.SubElement(history, "lrm_rsc_op", probe | result)
    return history
