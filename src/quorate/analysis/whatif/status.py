"""Gives a simulated cluster the tickets, fail counts and node attributes that the real one had before an incident."""

from __future__ import annotations

import copy
from collections.abc import Collection

from lxml import etree

from quorate.analysis.proof.proved_cluster import attributes_to_restore
from quorate.analysis.proof.shifted_status import FAIL_COUNT_PREFIX
from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.messages import protocol
from quorate.simulation.cluster import SimulatedCluster


def has_status_to_restore(cib: Cib, nodes: Collection[str]) -> bool:
    return cib.status.find("tickets/ticket_state") is not None or bool(attributes_to_restore(cib, nodes))


def hold_scheduler(cluster: SimulatedCluster) -> None:
    """Keep the scheduler from touching any service until `release_scheduler`."""
    for node in cluster.nodes.values():
        node.edit_scheduler_input = _enter_maintenance


def restore_status(cluster: SimulatedCluster, cib: Cib, nodes: tuple[str, ...]) -> None:
    """Request the changes that restore the status of these online nodes. Failures count as recent."""
    if (tickets := cib.status.find("tickets")) is not None:
        status = etree.Element("status")
        status.append(copy.deepcopy(tickets))
        _modify(cluster, nodes[0], status)
    for node, name, value in attributes_to_restore(cib, nodes):
        _set_attribute(cluster, node, name, value)
        if name.startswith(FAIL_COUNT_PREFIX):
            time_name = f"last-failure-{name.removeprefix(FAIL_COUNT_PREFIX)}"
            _set_attribute(cluster, node, time_name, str(cluster.nodes[node].wall_time))


def release_scheduler(cluster: SimulatedCluster, online_node: str) -> None:
    """Give the scheduler the real configuration, and make it run with a ticket that nothing needs."""
    for node in cluster.nodes.values():
        node.edit_scheduler_input = None
    status = etree.Element("status")
    etree.SubElement(etree.SubElement(status, "tickets"), "ticket_state", id="simulated-trigger", granted="false")
    _modify(cluster, online_node, status)


def _enter_maintenance(root: Element) -> None:
    for node in root.iterfind("configuration/nodes/node"):
        name = f"simulated-hold-{node.get('id')}"
        attributes = etree.SubElement(node, "instance_attributes", id=name, score="INFINITY")
        etree.SubElement(attributes, "nvpair", id=f"{name}-on", name="maintenance", value="true")


def _modify(cluster: SimulatedCluster, node: str, status: Element) -> None:
    serial, request_id = cluster.new_request("status")
    xml = etree.tostring(status)
    cluster.ask(
        node,
        protocol.CibChange(
            serial=serial, request=request_id, kind="modify", section="status", xml=xml, allow_create=True
        ),
    )


def _set_attribute(cluster: SimulatedCluster, node: str, name: str, value: str) -> None:
    serial, request_id = cluster.new_request("attribute")
    cluster.ask(node, protocol.AttributeSet(serial=serial, request=request_id, name=name, value=value, node=node))
