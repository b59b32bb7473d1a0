"""Corrections that the DC makes to the configuration on its own, whenever the configuration or the membership has
changed.

`Members` adds missing nodes to the CIB. `Safety` maintains the option that blocks services in a cluster with no
protection against split brain. The checks for removing a node are here too.
"""

from __future__ import annotations

from collections.abc import Sequence

from lxml import etree

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.core.quorum.conditions import is_present, settled_by
from quorate.core.quorum.rights import can_any_partition_take_over, partitions_may_overlap
from quorate.core.replication.guard import CLIENT, refusal_element, refusal_xml
from quorate.core.replication.state import ReplicatedState
from quorate.core.scheduler import refused_resources
from quorate.core.scheduler.constraints.defence import ACCEPTED, REFUSED
from quorate.model import entries
from quorate.model.cib.remotes import remote_names
from quorate.model.sentences import Said, Sentence, say
from quorate.model.settings.agreed import is_configured_node

from .cluster import KnownCluster
from .configuration import ManagerConfiguration
from .waiting_for import format_with_commas


class Upkeep(ManagerPart):
    """The base class of manager parts that keep something in the configuration correct.

    On the DC, `_corrections` is called when the manager has nothing else to do and something has changed.
    """

    EVENTS = (ev.Drained,)
    name = ""  # the prefix of the part's request ids

    def __init__(self, cluster: KnownCluster) -> None:
        self._cluster = cluster
        self._seen: tuple[object, ...] = ()  # the inputs of the last check
        self._number = 0

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        cluster, situation = self._cluster, self._cluster.situation
        if situation.dc != cluster.configuration.node or not situation.rights.write:
            return []
        inputs = (*cluster.policy_key(), situation.view, situation.online)
        if inputs == self._seen:
            return []
        self._seen = inputs
        return self._corrections()

    def _corrections(self) -> list[Output]:
        """Return the effects that log the changes that are needed now."""
        return []

    def _change(self, kind: str, section: str, xml: bytes) -> fx.Log:
        """Return the effect that logs a CIB change in the name of the cluster itself."""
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


# The `nodes` section of the CIB. Every member has an element there, and a node that is removed is neither fenced nor
# waited for.
# The DC adds an element for each member that lacks one, as Pacemaker's controller does, because nothing runs on a node
# without one. The code below also decides which nodes `crm_node --remove` may remove. What is known about the machine
# itself is not changed.


def node_element(state: ReplicatedState, name: str) -> bytes | None:
    """Return a minimal `node` element that identifies the node in the CIB, or None if it is not configured."""
    for node in state.cib.configuration.iterfind("nodes/node"):
        if node.get("uname") == name:
            return _element(node.get("id") or "", name)
    return None


def removal_refusal(state: ReplicatedState, name: str) -> Said:
    """Return why a node may not be removed, or "" if it may."""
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
    """Adds each online member that is missing from the CIB's `nodes` section."""

    name = "members"

    def _corrections(self) -> list[Output]:
        state = self._cluster.state
        missing = [
            name
            for name in self._cluster.situation.online
            if node_element(state, name) is None and is_configured_node(state.cib, name)
        ]
        new = b"".join(_element(str(state.record(name).id), name) for name in missing)
        return [self._change("modify", "nodes", b"<nodes>" + new + b"</nodes>")] if new else []


# Without protection against split brain, exclusive services are not started until the operator explicitly accepts the
# risk.
#
# If only fencing keeps two partitions apart (`relies_on_fencing`), the configuration carries the cluster option
# `two-nodes-without-defence`. A new cluster starts with the value `refused`. No configuration change removes that,
# except setting it to `accepted`, which is the operator's decision and is never altered (`replication/guard`). The DC
# adds the option when a protection is removed from the settings, and deletes `refused` when there is one again.
#
# The scheduler acts on the option (`scheduler/defence`): while fencing is disabled and the value is `refused`, it
# starts no exclusive service.


SHOWN_MAX = 5  # the most service names that the banner lists


def relies_on_fencing(configuration: ManagerConfiguration, policy: str) -> bool:
    """Return whether only fencing prevents two partitions that lose contact from running the same services.

    That is so if one partition may take over while the other continues, or, with two nodes, if the losing node need not
    have stopped by the time the other takes over.
    """
    electorate = configuration.electorate
    if partitions_may_overlap(electorate, policy):
        return True
    if len(configuration.nodes) != 2 or not can_any_partition_take_over(electorate, policy):
        return False
    return not (configuration.self_fences and policy in ("stop", "suicide"))


class Safety(Upkeep):
    """Adds or deletes `two-nodes-without-defence=refused` as the settings require, and builds the banner about it."""

    name = CLIENT

    def __init__(self, cluster: KnownCluster) -> None:
        super().__init__(cluster)
        self._refused: tuple[object, tuple[str, ...]] = (None, ())  # a cache: its key, and the blocked services

    def _corrections(self) -> list[Output]:
        cluster = self._cluster
        value = cluster.options.two_nodes_without_defence
        if relies_on_fencing(cluster.configuration, cluster.options.policy):
            return [] if value in (REFUSED, ACCEPTED) else [self._change("modify", "crm_config", refusal_xml())]
        return [self._change("delete", "crm_config", etree.tostring(refusal_element()[0]))] if value == REFUSED else []

    def banner(self, *, fencing: bool) -> Sentence | None:
        """Return the status banner about the missing protection against split brain, or None if there is nothing to
        report.
        """
        cluster = self._cluster
        if fencing or not relies_on_fencing(cluster.configuration, cluster.options.policy):
            return None
        count = len(cluster.configuration.nodes)
        if cluster.options.two_nodes_without_defence == ACCEPTED:
            return say("manager.two-accepted") if count == 2 else say("manager.nodes-accepted", count=count)
        cache_key = cluster.policy_key()
        if self._refused[0] != cache_key:
            self._refused = (cache_key, refused_resources(cluster.state.cib.root, cluster.wall))
        names = self._refused[1]
        if not names:
            return None
        services = format_with_commas(names, SHOWN_MAX)
        if count == 2:
            return say("manager.two-undefended", services=services)
        return say("manager.nodes-undefended", count=count, services=services)
