"""Where a cluster of ours differs in its connections to guests. Files of Pacemaker's clusters are planned as Pacemaker does."""

from __future__ import annotations

from quorate.model.cib.bundles import RESTING
from quorate.model.cib.status_marks import ORIGIN

from ..working_set import BundleInfo, Node, Role, WorkingSet

OURS = "quorate-"  # how the option dc-version begins


def is_ours(ws: WorkingSet) -> bool:
    """Whether this is a cluster of ours, not a file of Pacemaker's. Who replaces the configuration may leave out the version; the states of
    the nodes are the cluster's own."""
    known = ws.extra.get("is_ours")
    if known is None:
        states = ws.cib.iterfind("status/node_state")
        is_named = (ws.options.dc_version or "").startswith(OURS)
        known = ws.extra["is_ours"] = is_named or any(state.get("crm-debug-origin") == ORIGIN for state in states)
    return bool(known)


def is_looked_for(ws: WorkingSet, node: Node) -> bool:
    """Whether a guest only seems to be away: its container or its connection is probed again, after a cleanup or by a new manager, and
    nothing has failed. The probe tells in a moment. Fencing it meanwhile would restart all that runs there."""
    connection = node.remote_resource
    if connection is None or connection.container is None or "doubted" not in ws.extra or not is_ours(ws):
        return False
    parts = (connection, connection.container)
    doubted = {name for index, name in ws.extra["doubted"] if ws.nodes[index].online and not ws.nodes[index].unclean}
    if any(part.failed or any(host.unclean for host in part.running_on) for part in parts):
        return False
    unknown = [part for part in parts if part.role is not Role.STARTED]
    return bool(unknown) and all(part.id in doubted for part in unknown)


def runs_our_daemon(ws: WorkingSet, info: BundleInfo) -> bool:
    """Whether `quorate remote` is the first process of the bundle's containers."""
    return info.child is not None and info.agent != "rkt" and is_ours(ws) and RESTING not in ws.cib.attrib
