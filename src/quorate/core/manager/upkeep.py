"""What the DC sees to in the configuration by itself, whenever that, the view or the members have changed."""

from __future__ import annotations

from collections.abc import Sequence

from lxml import etree

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.core.quorum.conditions import is_present, settled_by
from quorate.core.replication.guard import CLIENT
from quorate.core.replication.output import Output
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib.remotes import remote_names
from quorate.model.sentences import Said, say
from quorate.model.settings.agreed import has_place

from .cluster import KnownCluster


class Upkeep(ManagerPart):
    """A part that keeps something in the configuration right. When nothing else is left to do, `_look` says what is due."""

    EVENTS = (ev.Drained,)
    name = ""  # in the ids of its requests

    def __init__(self, cluster: KnownCluster) -> None:
        self._cluster = cluster
        self._seen: tuple[object, ...] = ()
        self._number = 0

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        cluster, situation = self._cluster, self._cluster.situation
        if situation.dc != cluster.configuration.node or not situation.rights.write:
            return []
        seen = (*cluster.policy_key(), situation.view, situation.online)
        if seen == self._seen:
            return []
        self._seen = seen
        return self._look()

    def _look(self) -> list[Output]:
        return []

    def _change(self, kind: str, section: str, xml: bytes) -> fx.Log:
        cluster, node = self._cluster, self._cluster.node
        self._number += 1
        return fx.Log(
            entry=entries.Change(
                request=f"{self.name}:{node}:{cluster.situation.incarnation}:{self._number}",
                origin=node, client=CLIENT, user="", kind=kind, section=section, xml=xml, allow_create=True, at=cluster.wall,
            )
        )  # fmt: skip


# ---- the nodes of the configuration ----------------------------------------------------------------------------------
# The nodes of the configuration: members always have a place there, and who is taken out is neither fenced nor waited for.
# Decided here: that the DC gives each member that the CIB's `nodes` do not have its element, as Pacemaker's controller does (nothing runs
# on a node without one), and what `crm_node --remove` may take out. What is known of the machine itself stays as it is.


def element_of(state: ReplicatedState, name: str) -> bytes | None:
    """Enough of a node's element to find it by."""
    for node in state.cib.configuration.iterfind("nodes/node"):
        if node.get("uname") == name:
            return _element(node.get("id") or "", name)
    return None


def objection_to_removal(state: ReplicatedState, name: str) -> Said:
    """Why a node may not be taken out; "" when it may."""
    record = state.nodes.get(name)
    if name in remote_names(state.cib):
        return say("refusals.is-remote", node=name)
    if record is None or not record.id or settled_by(record.presence) is not None:
        return ""
    if is_present(record.presence):
        return say("refusals.is-member", node=name)
    return say("refusals.may-be-on", node=name)


def _element(id: str, name: str) -> bytes:
    return etree.tostring(etree.Element("node", {"id": id, "uname": name}))


class Members(Upkeep):
    name = "members"

    def _look(self) -> list[Output]:
        state = self._cluster.state
        missing = [
            name for name in self._cluster.situation.online if element_of(state, name) is None and has_place(state.cib, name)
        ]
        new = b"".join(_element(str(state.record(name).id), name) for name in missing)
        return [self._change("modify", "nodes", b"<nodes>" + new + b"</nodes>")] if new else []
