"""What the DC sees to in the configuration by itself, whenever that, the view or the members have changed."""

from __future__ import annotations

from collections.abc import Sequence

from lxml import etree

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.core.quorum.conditions import is_present, settled_by
from quorate.core.quorum.rights import one_may_take_over, sides_may_overlap
from quorate.core.replication.guard import CLIENT, refusal, refusal_element
from quorate.core.replication.state import ReplicatedState
from quorate.core.scheduler import refused_resources
from quorate.core.scheduler.constraints.defence import ACCEPTED, REFUSED
from quorate.model import entries
from quorate.model.cib.remotes import remote_names
from quorate.model.sentences import Said, Sentence, say
from quorate.model.settings.agreed import has_place

from .cluster import KnownCluster
from .configuration import ManagerConfiguration
from .waiting_for import row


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
                origin=node,
                client=CLIENT,
                user="",
                kind=kind,
                section=section,
                xml=xml,
                allow_create=True,
                at=cluster.wall,
            )
        )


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
            name
            for name in self._cluster.situation.online
            if element_of(state, name) is None and has_place(state.cib, name)
        ]
        new = b"".join(_element(str(state.record(name).id), name) for name in missing)
        return [self._change("modify", "nodes", b"<nodes>" + new + b"</nodes>")] if new else []


# Exclusive services are not started until the operator says so in so many words.
# Decided here: whether nothing but fencing keeps two sides apart (`rests_on_fencing`), and that the configuration then carries the
# cluster option `two-nodes-without-defence`. A fresh cluster is born with `refused`; no change of the configuration takes that away but
# `accepted`, the operator's word, which is never touched (`replication/guard`); the DC adds it where a defence was taken out of the
# settings, and removes it when there is one again. What follows from it is the scheduler's (`scheduler/defence`): without fencing nothing
# exclusive is started while it says `refused`.


SHOWN_MAX = 5


def rests_on_fencing(configuration: ManagerConfiguration, policy: str) -> bool:
    """Whether two sides that lose sight of each other would run the same things, were it not for fencing: one may take over while the
    other goes on; or, of two nodes, the one that loses need not have stopped by then."""
    electorate = configuration.electorate
    if sides_may_overlap(electorate, policy):
        return True
    if len(configuration.nodes) != 2 or not one_may_take_over(electorate, policy):
        return False
    return not (configuration.self_fences and policy in ("stop", "suicide"))


class Safety(Upkeep):
    name = CLIENT

    def __init__(self, cluster: KnownCluster) -> None:
        super().__init__(cluster)
        self._refused: tuple[object, tuple[str, ...]] = (None, ())

    def _look(self) -> list[Output]:
        cluster = self._cluster
        said = cluster.options.two_nodes_without_defence
        if rests_on_fencing(cluster.configuration, cluster.options.policy):
            return [] if said in (REFUSED, ACCEPTED) else [self._change("modify", "crm_config", refusal())]
        return [self._change("delete", "crm_config", etree.tostring(refusal_element()[0]))] if said == REFUSED else []

    def banner(self, *, fencing: bool) -> Sentence | None:
        """What the status says of it; None when there is nothing to say."""
        cluster = self._cluster
        if fencing or not rests_on_fencing(cluster.configuration, cluster.options.policy):
            return None
        count = len(cluster.configuration.nodes)
        if cluster.options.two_nodes_without_defence == ACCEPTED:
            return say("manager.two-accepted") if count == 2 else say("manager.nodes-accepted", count=count)
        at = cluster.policy_key()
        if self._refused[0] != at:
            self._refused = (at, refused_resources(cluster.state.cib.root, cluster.wall))
        names = self._refused[1]
        if not names:
            return None
        services = row(names, SHOWN_MAX)
        if count == 2:
            return say("manager.two-undefended", services=services)
        return say("manager.nodes-undefended", count=count, services=services)
