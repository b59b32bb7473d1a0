"""Reads the status section: the nodes, the state of each instance, begun migrations, quorum and tickets.

Source: Pacemaker Explained, "Nodes" and "Status".
"""

from __future__ import annotations

import enum

import msgspec

from quorate.model.cib.document import Element
from quorate.model.cib.holdings import ARRIVING_FROM_ATTRIBUTE, HOLDING_ATTRIBUTE, RETURN_AWAITED_ATTRIBUTE
from quorate.model.cib.resolved import Resolver, builtin_node_attributes
from quorate.model.cib.status_marks import is_awaiting_probe
from quorate.model.cib.update_marks import drained_node
from quorate.model.return_codes import OP_STATUS_NOT_CONNECTED
from quorate.model.values import is_true

from .configuration import read_configuration
from .history import History, read_history
from .state import Instance


class Presence(enum.Enum):
    """How a node takes part in the cluster."""

    ONLINE = "online"
    JOINING = "joining"  # It is a member, but cannot execute anything yet.
    OFFLINE = "offline"  # It is known to run nothing.
    LOST = "lost"  # It may run anything until it is fenced.


class Node(msgspec.Struct, kw_only=True):
    """A cluster node, remote node or guest node."""

    name: str
    xml: Element | None  # Its entry in the configuration.
    state: Element | None
    attributes: dict[str, str]
    is_remote: bool  # This includes guest nodes.
    container: str  # The resource that runs a guest node.
    presence: Presence = Presence.OFFLINE

    def has_flag(self, name: str) -> bool:
        return _is_set(self.attributes.get(name))

    @property
    def is_holding(self) -> bool:
        """Whether it left the cluster in order, and still runs exactly what its history shows."""
        return self.presence is Presence.LOST and self.state is not None and HOLDING_ATTRIBUTE in self.state.attrib

    @property
    def is_awaited(self) -> bool:
        """Whether it is joining, or the DC gives it time to return."""
        return self.presence is Presence.JOINING or (
            self.state is not None and RETURN_AWAITED_ATTRIBUTE in self.state.attrib
        )


class Migration(msgspec.Struct, frozen=True):
    """A live migration whose source has not been stopped yet."""

    source: Instance
    target: Instance
    has_arrived: bool  # The target has reported a result since.


class Cluster:
    """A CIB at the wall-clock second `now`."""

    def __init__(self, cib: Element, now: int) -> None:
        self.cib, self.now = cib, now
        self.configuration = read_configuration(cib, now)
        self.resources, self.options = self.configuration.resources, self.configuration.options
        self.resolver = Resolver(cib, now)
        self.is_live = (self.options.dc_version or "").startswith("quorate-")
        self.has_quorum = is_true(cib.get("have-quorum")) or self.options.no_quorum_policy == "ignore"
        self.has_fence_device = any(resource.is_fence_device for resource in self.resources.values())
        self.drained_node = drained_node(cib)
        self.tickets = {ticket.get("id", ""): ticket for ticket in cib.iterfind("status/tickets/ticket_state")}
        self.nodes = self._read_nodes()
        self.histories: dict[Instance, History] = {}
        self.duplicates: set[Instance] = set()  # Old histories can show an anonymous clone twice on one node.
        for node in sorted(self.nodes.values(), key=lambda node: (node.is_remote, bool(node.container))):
            node.presence = self._remote_presence(node) if node.is_remote else self._member_presence(node)
            if node.presence is not Presence.OFFLINE or node.has_flag("maintenance"):
                self._read_histories(node)
        self.migrations = {
            instance.resource: migration
            for instance, history in self.histories.items()
            if (migration := self._read_migration(instance, history)) is not None
        }
        self.failed_standby_nodes = {
            instance.node
            for instance, history in self.histories.items()
            if any(failure.on_fail == "standby" for failure in history.failures)
        }

    @property
    def lacks_protection(self) -> bool:
        """Whether the cluster refuses to run services, because it could not fence a node."""
        if self.options.stonith_enabled:
            return not self.has_fence_device and not self.options.have_watchdog
        return self.options.two_nodes_without_defence == "refused"

    @property
    def has_joining_node(self) -> bool:
        return any(node.presence is Presence.JOINING for node in self.nodes.values())

    def histories_of(self, resource: str) -> dict[str, History]:
        """Return the resource's history on each node that has one."""
        return {node: history for node in self.nodes if (history := self.histories.get(Instance(resource, node)))}

    def active_nodes(self, resource: str) -> list[str]:
        return [node for node, history in self.histories_of(resource).items() if history.role is not None]

    def has_failure(self, instance: Instance) -> bool:
        """Return whether the instance may have a failure that it has not recovered from."""
        history = self.histories.get(instance)
        return history is not None and history.failure is not None

    def is_lost(self, node: str) -> bool:
        return self.nodes[node].presence is Presence.LOST

    def has_broken_connection(self, node: str) -> bool:
        """Return whether an operation could not reach this remote node. The connection's monitor reports that later."""
        failures = (history.failure for instance, history in self.histories.items() if instance.node == node)
        return any(failure is not None and failure.record.status == OP_STATUS_NOT_CONNECTED for failure in failures)

    def is_idle(self, node: Node) -> bool:
        """Return whether the node's history shows nothing active."""
        return all(history.role is None for _, history in self._parse_histories(node))

    def awaits_remote_stop(self, resource: str) -> bool:
        """Return whether the resource is active on a disconnected remote node that has a failure, and no fencing."""
        for node in () if self.options.stonith_enabled else self.nodes.values():
            if (
                node.is_remote
                and not node.container
                and node.presence is Presence.OFFLINE
                and self.active_nodes(node.name)
            ):
                active = {
                    each.resource: history for each, history in self._parse_histories(node) if history.role is not None
                }
                if resource in active and any(history.has_failed for history in active.values()):
                    return True
        return False

    def unsearched_remotes(self, resource: str) -> list[str]:
        """Return the disconnected remote nodes where the resource may have been active when its history was cleared."""
        return [
            node.name
            for node in self.nodes.values()
            if node.is_remote and not node.container and node.presence is Presence.OFFLINE
            for instance, history in self._parse_histories(node)
            if instance.resource == resource and is_awaiting_probe(history.xml)
        ]

    def _read_nodes(self) -> dict[str, Node]:
        entries = {entry.get("uname", ""): entry for entry in self.cib.iterfind("configuration/nodes/node")}
        states = {state.get("uname", ""): state for state in self.cib.iterfind("status/node_state")}
        containers = {id: resource.container for id, resource in self.resources.items() if resource.is_connection}
        remote_names = [*containers]
        remote_names += [
            name for name, state in states.items() if name not in entries or is_true(state.get("remote_node"))
        ]
        nodes = {}
        for name in dict.fromkeys((*entries, *remote_names)):
            entry, container = entries.get(name), containers.get(name, "")
            is_remote = name in remote_names or (entry is not None and entry.get("type") == "remote")
            id = name if entry is None else entry.get("id", name)
            attributes = builtin_node_attributes(self.cib, name, id, is_remote, self.options.cluster_name)
            attributes |= self.resolver.node_attributes(name)
            if container:
                attributes["#kind"] = "container"
            if "site-name" in attributes:
                attributes["#site-name"] = attributes["site-name"]
            nodes[name] = Node(
                name=name,
                xml=entry,
                state=states.get(name),
                attributes=attributes,
                is_remote=is_remote,
                container=container,
            )
        return nodes

    def _member_presence(self, node: Node) -> Presence:
        state = node.state
        unexpected = Presence.LOST if self.options.stonith_enabled else Presence.OFFLINE
        if state is None or state.get("in_ccm") is None:
            return unexpected if self.options.startup_fencing else Presence.OFFLINE
        is_member, has_controller = _is_set(state.get("in_ccm")), _is_set(state.get("crmd"))
        if is_member and has_controller:
            return {"member": Presence.ONLINE, "banned": unexpected}.get(state.get("join", ""), Presence.JOINING)
        if state.get(HOLDING_ATTRIBUTE) is not None:
            return Presence.LOST
        has_vanished = self.is_live and not (is_member or has_controller)  # After a clean leave, it is not expected.
        if state.get("expected") == "member" and (has_vanished or not node.has_flag("shutdown")):
            return unexpected
        is_in_maintenance = node.has_flag("maintenance") or self.options.maintenance_mode
        if not is_in_maintenance and any(history.role is not None for _, history in self._parse_histories(node)):
            return unexpected
        is_awaited = is_member and self.options.stonith_enabled and not node.has_flag("shutdown")
        return Presence.JOINING if is_awaited else Presence.OFFLINE

    def _remote_presence(self, node: Node) -> Presence:
        """A remote node is as present as its connection, and a guest node also depends on its container."""
        carriers = [Instance(id, host) for id in (node.name, node.container) for host in self.active_nodes(id)]
        is_fenced = node.state is not None and _is_set(node.state.get("node_fenced"))
        may_run = self.options.stonith_enabled and not is_fenced
        if not self.active_nodes(node.name):
            is_off = not carriers if node.container else not may_run
            return Presence.OFFLINE if is_off or self.is_idle(node) else Presence.LOST
        for carrier in carriers:
            if self.histories[carrier].has_failed or (
                carrier.resource == node.container and self.is_lost(carrier.node)
            ):
                return Presence.LOST if node.container or may_run else Presence.OFFLINE
        return Presence.ONLINE

    def _parse_histories(self, node: Node) -> list[tuple[Instance, History]]:
        histories = []
        for element in () if node.state is None else node.state.iterfind("lrm/lrm_resources/lrm_resource"):
            id = self.configuration.resource_id(element.get("id", ""))
            histories.append((Instance(id, node.name), read_history(element, self.resources.get(id), self.now)))
        return histories

    def _read_histories(self, node: Node) -> None:
        for instance, history in self._parse_histories(node):
            other = self.histories.get(instance)
            if other is None or other.role is None:
                history.failures += other.failures if other is not None else []
                self.histories[instance] = history
            elif history.role is not None:
                self.duplicates.add(instance)

    def _read_migration(self, source: Instance, history: History) -> Migration | None:
        departure = next((record for record in reversed(history.records) if record.operation == "migrate_to"), None)
        if departure is None or history.last_change is None:
            return None
        is_stopping = history.pending is not None and history.pending.operation == "stop"
        target = Instance(source.resource, departure.xml.get("migrate_target", ""))
        if (history.last_change is not departure and not is_stopping) or target.node not in self.nodes:
            return None
        arrival = self.histories.get(target)
        report = None if arrival is None or ARRIVING_FROM_ATTRIBUTE in arrival.xml.attrib else arrival.last_change
        if arrival is None or report is None or departure.is_pending:
            return Migration(source, target, has_arrived=False)
        if report.operation == "migrate_from":
            return Migration(source, target, has_arrived=not report.is_pending)
        is_newer = all(map(report.is_newer_than, history.records))
        has_failed = any(failure.record.operation == "migrate_from" for failure in arrival.failures)
        return Migration(source, target, has_arrived=is_newer or is_stopping or has_failed)


def _is_set(text: str | None) -> bool:
    """Read a flag that is written as a boolean, as "online", or as the time when it was set."""
    return text is not None and (is_true(text) or text == "online" or (text.isdecimal() and int(text) > 0))
