"""Refuses the requests that would stop Corosync, or change its addresses, while the DLM depends on it (`model/dlm`)."""

from __future__ import annotations

from quorate.core.quorum.conditions import is_present
from quorate.core.scheduler.outcome import filter_unmanaged
from quorate.model import dlm
from quorate.model.sentences import LocalizedText, say
from quorate.model.settings import SerialLink
from quorate.model.settings.agreed import AgreedSettings

from .cluster import ClusterKnowledge


def stop_refusal(cluster: ClusterKnowledge, node: str) -> LocalizedText:
    """Return why the node must not leave the cluster, or "". A node that leaves does not stop what is unmanaged."""
    cib = cluster.state.cib
    if not dlm.has_lockspaces(cib, node):
        return ""
    daemons = dlm.daemon_resources(cib)
    if daemons and not filter_unmanaged(cib.root, cluster.local_time, node, daemons):
        return ""
    return say("dlm.stop-refused", node=node)


def settings_refusal(cluster: ClusterKnowledge, agreed: AgreedSettings, proposed: AgreedSettings) -> LocalizedText:
    """Return why the DLM forbids this change of the settings, or ""."""
    if agreed.engine != "corosync":
        return ""
    state = cluster.state
    nodes = tuple(
        name
        for name, presence in state.presences.items()
        if is_present(presence) and dlm.has_lockspaces(state.cib, name)
    )
    if proposed.engine != agreed.engine:
        if nodes:
            return say("dlm.engine-refused", nodes=nodes)
        daemons = dlm.daemon_resources(state.cib)
        return say("dlm.engine-needed", names=daemons) if daemons else ""
    moved_nodes = tuple(name for name in nodes if _addresses(agreed, name) != _addresses(proposed, name))
    return say("dlm.address-refused", nodes=moved_nodes) if moved_nodes else ""


def _addresses(settings: AgreedSettings, node: str) -> dict[int, str | None]:
    """Return the node's addresses by link number. The kernel keeps those that it was given for its first lockspace."""
    return {link.number: link.addresses.get(node) for link in settings.links if not isinstance(link, SerialLink)}
