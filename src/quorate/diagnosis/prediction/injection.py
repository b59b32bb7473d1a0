"""Writes an event into a copy of the CIB, as the cluster would record it."""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.cluster import Node, Resource
from quorate.core.scheduler.execution import Outcome, build_unplanned_action, write_outcome
from quorate.model.cib import Cib, status
from quorate.model.cib.document import detach
from quorate.model.cib.drill_constraint import PREFER_ID_PREFIX
from quorate.model.cib.trial_edits import ensure_child
from quorate.model.return_codes import OCF_ERROR

_MONITOR_INTERVAL_MS = 60_000  # any interval will do for the monitor that finds a remote node lost


def override_attribute(cib: Cib, node: Node, name: str, value: str) -> None:
    """Set a transient node attribute, and remove the permanent one of that name."""
    for pair in cib.configuration.findall("nodes/node/instance_attributes/nvpair"):
        if pair.get("name") == name and next(pair.iterancestors("node")).get("uname") == node.name:
            detach(pair)
    status.set_node_state(cib, node.name, node.id)
    status.set_attribute(cib, node.name, name, value)


def mark_lost(cib: Cib, cluster: Cluster, node: Node) -> None:
    """Record that the node is lost unexpectedly. For a remote or guest node, its connection or container fails."""
    connection = node.remote_resource
    if connection is None:
        status.set_node_state(cib, node.name, node.id, in_ccm=False, crmd="offline", join="down", expected="member")
        return
    if node.is_remote:  # A remote node stays off, as a member does. A guest is started again.
        ban = etree.SubElement(
            ensure_child(cib.configuration, "constraints"),
            "rsc_location",
            id=f"lost-{connection.id}",
            rsc=connection.id,
        )
        rule = etree.SubElement(ban, "rule", id=f"lost-{connection.id}-rule", score="-INFINITY")
        etree.SubElement(rule, "expression", id=f"lost-{connection.id}-any", attribute="#uname", operation="defined")
    failed_resource = connection.container or connection
    for host in failed_resource.running_on:
        monitor = build_unplanned_action(
            failed_resource, failed_resource.history_id, host, "monitor", _MONITOR_INTERVAL_MS
        )
        write_outcome(cib, cluster, Outcome(monitor, OCF_ERROR))


def mark_down(cib: Cib, node: Node) -> None:
    """Record that the node has left the cluster, or is known to be off."""
    status.set_node_state(cib, node.name, node.id, in_ccm=False, crmd="offline", join="down", expected="down")


def add_move(cib: Cib, resource: Resource, node: Node, *, lifts_ban: bool = True) -> None:
    """Change the constraints as `crm resource move` does."""
    name = resource.id.partition(":")[0]
    constraints = ensure_child(cib.configuration, "constraints")
    for location in constraints.findall("rsc_location"):
        id = location.get("id")
        if id == f"{PREFER_ID_PREFIX}{name}" or (lifts_ban and id == f"cli-ban-{name}-on-{node.name}"):
            constraints.remove(location)
    is_promotable = resource.promotable or (resource.bundle is not None and resource.bundle.promoted_max > 0)
    etree.SubElement(
        constraints,
        "rsc_location",
        id=f"{PREFER_ID_PREFIX}{name}",
        rsc=name,
        role="Promoted" if is_promotable else "Started",
        node=node.name,
        score="INFINITY",
    )
