"""What is seen of a running cluster, before anything is said of it: nodes with their states, and the services that should run."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import cached_property
from typing import Literal

from quorate.core.scheduler import WorkingSet, schedule
from quorate.core.scheduler.working_set import Node, Resource, Role
from quorate.model.cib import Cib
from quorate.model.messages.protocol import FenceRecord, NodeFacts, StatusReply

from .condition import State, is_disabled, parts_of, state_of, with_failures
from .next_loss import Unfenceable, constrained, unfenceable

NodeState = Literal["online", "joining", "absent", "fencing", "off"]
_STATES: dict[str, NodeState] = {
    "online": "online", "graced": "online", "joining": "joining", "down": "off", "left": "off", "lapsed": "off",
}  # fmt: skip


def being_fenced(reply: StatusReply) -> dict[str, FenceRecord]:
    return {fence.target: fence for fence in reply.fences if fence.state == "pending" and fence.action != "on"}


def state_of_node(node: NodeFacts, fenced: dict[str, FenceRecord]) -> NodeState:
    if node.name in fenced:
        return "fencing"
    if not node.presence and node.in_view:  # a manager that does not tell it yet
        return "online" if node.manager and node.synced else "joining"
    return _STATES.get(node.presence, "absent")


def state_beside(node: Node, fenced: Collection[str]) -> NodeState:
    """The state of a remote or guest node, which is no member."""
    return "fencing" if node.name in fenced else "online" if node.online else "absent" if node.unclean else "off"


class ClusterStates:
    """The states of the nodes and services of a running cluster. `nodes` has members and remote nodes. `services` has those that should run
    here, with their states."""

    def __init__(self, cib: Cib, now: int, reply: StatusReply) -> None:
        self.cib, self.reply = cib, reply
        self.ws: WorkingSet = constrained(cib, now)
        fenced = being_fenced(reply)
        self.nodes = {node.name: state_of_node(node, fenced) for node in reply.nodes}
        beside = [node for node in self.ws.ordered_nodes if node.is_remote_or_guest and not node.is_bundle_node]
        self.nodes |= {node.name: state_beside(node, fenced) for node in beside}
        failures = with_failures(self.ws)
        known = [rsc for rsc in self.ws.resources if _is_service(rsc) and not rsc.removed]
        self.has_services = bool(known)
        self.without_ticket = tuple(rsc for rsc in known if not is_disabled(rsc) and not _has_ticket(rsc))
        self.disabled = tuple(rsc.id for rsc in known if is_disabled(rsc))
        states = {rsc.id: state_of(rsc, failures) for rsc in known}
        self.services: list[tuple[Resource, State]] = [
            (rsc, states[rsc.id]) for rsc in known if states[rsc.id] != "disabled" and not is_disabled(rsc) and _has_ticket(rsc)
        ]

    @cached_property
    def planned(self) -> WorkingSet:
        """What the cluster is to do next: only asked for where nothing else says why a service does not run."""
        found = schedule(self.cib.root, self.ws.now).working_set
        assert found is not None
        return found

    @cached_property
    def unfenceable(self) -> tuple[Unfenceable, ...]:
        return tuple(unfenceable(self.cib, self.ws, self.reply))

    @property
    def lost_since(self) -> int | None:
        away = self.those("absent", "fencing")
        return min((node.lost_at for node in self.reply.nodes if node.lost_at and node.name in away), default=None)

    @property
    def resting(self) -> tuple[str, ...]:
        """Nodes that are here and take nothing: in standby or in maintenance."""
        return tuple(node.name for node in self.ws.ordered_nodes if node.online and (node.standby or node.maintenance))

    def waking(self) -> tuple[str, ...]:
        """The commands that let these nodes take services again."""
        nodes = [self.ws.node_by_name[name] for name in self.resting]
        standby = " ".join(node.name for node in nodes if node.standby and not node.is_updated)
        online = [f"crm node online {standby}"] if standby else []
        online += ["quorate update abandon"] if any(node.is_updated for node in nodes) else []
        return (*online, *(f"crm node ready {node.name}" for node in nodes if node.maintenance))

    def those(self, *states: NodeState) -> tuple[str, ...]:
        return tuple(name for name, state in self.nodes.items() if state in states)


def _is_service(rsc: Resource) -> bool:
    parts = list(parts_of(rsc))
    if parts:
        return any(map(_is_service, parts))
    return not rsc.is_fencing_device and not rsc.is_remote_connection


def _has_ticket(rsc: Resource) -> bool:
    return all(each.ticket.granted and not each.ticket.standby for each in rsc.tickets if each.role is not Role.PROMOTED)


def primitives_of(rsc: Resource) -> Iterator[Resource]:
    parts = list(parts_of(rsc))
    for part in parts:
        yield from primitives_of(part)
    if not parts:
        yield rsc
