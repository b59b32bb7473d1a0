"""Unpacks the configured nodes with their kind, attributes and site, and distinguishes the CIB of a cluster that runs
quorate from one that Pacemaker wrote.
"""

from __future__ import annotations

import bisect
import re
from typing import TYPE_CHECKING

from quorate.model.cib.bundles import OLD_MEMBERS_ATTRIBUTE
from quorate.model.cib.resolved import builtin_node_attributes
from quorate.model.cib.status_marks import PENDING_ORIGIN
from quorate.model.sentences import say
from quorate.model.values import parse_digits, parse_score

from ..working_set import BundleInfo, Node, NodeKind, Role, WorkingSet
from .options import resolver_of

if TYPE_CHECKING:
    from lxml import etree


def _node_sort_key(node: Node) -> list[tuple[int, int, str]]:
    """Return a key for natural sorting, in which digits in a node name compare as numbers."""
    return [
        (0, parse_digits(part), "") if part.isdecimal() else (1, 0, part)
        for part in re.findall(r"\d+|\D+", node.name.lower())
    ]


def add_node(ws: WorkingSet, node_id: str, name: str, kind: NodeKind, score: int = 0) -> Node:
    node = Node(index=len(ws.nodes), id=node_id, name=name, kind=kind, base_score=score)
    ws.nodes.append(node)
    bisect.insort(ws.ordered_nodes, node, key=_node_sort_key)
    ws.node_by_name[name] = node
    ws.node_by_id.setdefault(node_id, node)
    node.unclean = ws.startup_fencing and ws.fencing_enabled if kind is NodeKind.CLUSTER else False
    is_remote = kind is not NodeKind.CLUSTER
    node.attributes.update(builtin_node_attributes(ws.cib, name, node_id, is_remote, ws.options.cluster_name))
    node.is_dc = node.attributes["#is_dc"] == "true"
    if node.is_dc:
        ws.dc = node
    return node


def _set_site_name(ws: WorkingSet, node: Node) -> None:
    name = node.attributes.get("site-name") or ws.options.cluster_name
    if name:
        node.attributes["#site-name"] = name


def read_node_attributes(ws: WorkingSet, node: Node, element: etree._Element, overwrite: bool) -> None:
    resolver = resolver_of(ws)
    sets = resolver.sets(element, "instance_attributes")
    resolver.merge(sets, node.attributes, resolver.rule_input(node.attributes), overwrite)
    _set_site_name(ws, node)


def unpack_nodes(ws: WorkingSet, nodes: etree._Element | None) -> None:
    if nodes is None:
        return
    for element in nodes:
        if element.tag != "node":
            continue
        node_id, name = element.get("id"), element.get("uname")
        if not node_id or not name:
            ws.warn("node-incomplete", say("warnings.node-incomplete"), node_id, level="error")
            continue
        kind = NodeKind.REMOTE if element.get("type") == "remote" else NodeKind.CLUSTER
        if element.get("type") == "ping":
            ws.warn("node-ping", say("warnings.node-ping", node=name), node_id)
            continue
        node = add_node(ws, node_id, name, kind, parse_score(element.get("score"), 0) or 0)
        read_node_attributes(ws, node, element, False)
        resolver = resolver_of(ws)
        resolver.merge(resolver.sets(element, "utilization"), node.utilization, resolver.rule_input(node.attributes))


# Some scheduling, such as that of guest connections, differs between quorate and Pacemaker. A CIB from Pacemaker is
# scheduled as Pacemaker would.

DC_VERSION_PREFIX = "quorate-"  # The prefix of the dc-version option in a cluster that runs quorate.


def is_quorate_cib(ws: WorkingSet) -> bool:
    """Return whether the CIB comes from a cluster that runs quorate rather than Pacemaker.

    A replaced configuration may lack dc-version, so the node states are checked too: only the cluster writes those.
    """
    is_quorate = ws.stage_cache.get("is_ours")
    if is_quorate is None:
        states = ws.cib.iterfind("status/node_state")
        has_quorate_version = (ws.options.dc_version or "").startswith(DC_VERSION_PREFIX)
        is_quorate = ws.stage_cache["is_ours"] = has_quorate_version or any(
            state.get("crm-debug-origin") == PENDING_ORIGIN for state in states
        )
    return bool(is_quorate)


def is_fenced_remote(ws: WorkingSet, node: Node) -> bool:
    """Return whether this is a remote node that was fenced, and has not been connected since.

    It runs nothing and may never return, so nothing is placed or probed there until its connection has started.
    Pacemaker counts on that start, and lets services wait for each attempt (decision 0190).
    """
    return node.is_remote and node.remote_was_fenced and is_quorate_cib(ws)


def is_guest_being_probed(ws: WorkingSet, node: Node) -> bool:
    """Return whether a guest only appears to be offline, because its container or connection is being probed again and
    nothing has failed.

    That happens after a cleanup, or after a restart of the cluster daemon on the guest's host. The probe answers
    shortly, and fencing the guest in the meantime would restart everything that runs there.
    """
    connection = node.remote_resource
    # "doubted" lists the (node index, resource) pairs whose history was cleared and that await a probe
    if connection is None or connection.container is None or "doubted" not in ws.stage_cache or not is_quorate_cib(ws):
        return False
    parts = (connection, connection.container)
    probed_names = {
        name for index, name in ws.stage_cache["doubted"] if ws.nodes[index].online and not ws.nodes[index].unclean
    }
    if any(part.failed or any(host.unclean for host in part.running_on) for part in parts):
        return False
    unknown_parts = [part for part in parts if part.role is not Role.STARTED]
    return bool(unknown_parts) and all(part.id in probed_names for part in unknown_parts)


def is_guest_migrating(ws: WorkingSet, node: Node) -> bool:
    """Return whether a guest node only appears to be offline, because its connection is stopped for a live migration."""
    connection = node.remote_resource
    machine = connection.container if connection is not None else None
    if connection is None or machine is None or connection.failed or connection.role is not Role.STOPPED:
        return False
    is_healthy = not machine.failed and all(host.online and not host.unclean for host in machine.running_on)
    return machine.migratable and machine.managed and bool(machine.running_on) and is_healthy and is_quorate_cib(ws)


def runs_quorate_daemon(ws: WorkingSet, info: BundleInfo) -> bool:
    """Return whether `quorate remote` is the main process of the bundle's containers."""
    return (
        info.child is not None
        and info.agent != "rkt"
        and is_quorate_cib(ws)
        and OLD_MEMBERS_ATTRIBUTE not in ws.cib.attrib
    )
