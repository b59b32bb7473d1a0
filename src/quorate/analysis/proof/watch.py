"""Tracks the availability of services in `quorate prove`. It observes the real state of the simulated machines, not
what the cluster believes.

A service *serves* while it is available to clients. It counts as down from the moment when its stop begins or its
machine freezes, until a start or a promotion completes. An *owner* is a node that runs a service that only one node may
run.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec

from quorate.core import effects as fx
from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster.queries import has_instance_limit
from quorate.model.cib import Cib
from quorate.model.ids import MILLISECOND
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.observers import Observer
from quorate.simulation.services import primitive_id

from .configured import ConfiguredService, ServingMode
from .election import reports_node_off

# A node refuses to start a service that a lost node might still run. Its `action-refused` report then has this text.
_FAILOVER_REFUSED_TEXT = "no right to take over"


class TimelineSpan(msgspec.Struct, frozen=True, kw_only=True):
    """A period in which a service serves on a node, or in which the node is off."""

    node: str
    service: str  # "" means that the node is off
    start_ms: int = msgspec.field(name="since")  # milliseconds since the fault
    end_ms: int | None = msgspec.field(default=None, name="until")  # None: still going on


def _instance_limits(cib: Cib, now: int) -> dict[str, int]:
    """Return `clone-max` for each primitive of an exclusive clone."""
    if next(cib.configuration.iter("clone", "master"), None) is None:
        return {}
    cluster = unpack(cib.copy().root, now)
    return {
        primitive_id(rsc.id): parent.clone.clone_max
        for rsc in cluster.all_resources
        if (parent := rsc.enclosing_clone) is not None and parent.clone is not None and has_instance_limit(cluster, rsc)
    }


class OutageTracker(Observer):
    """An observer that measures the outages of services and detects services that run twice. Call `start_measuring` to start
    measuring.
    """

    def __init__(self, cluster: SimulatedCluster, services: Mapping[str, ConfiguredService], cib: Cib) -> None:
        self._cluster = cluster
        self._instance_limits = _instance_limits(cib, next(iter(cluster.nodes.values())).wall_time)
        self._services = services
        # the nodes on which each service serves
        self._serving_nodes: dict[str, set[str]] = {name: set() for name in services}
        self._down_since: dict[str, int] = {}
        self._outage_ns: dict[str, int] = {}
        self.outage_counts: dict[str, int] = {}
        self.frozen_nodes: set[str] = set()  # a node stays frozen until it loses power
        self.unreachable_nodes: set[str] = set()  # nodes that no client reaches
        self.dead_nic_nodes: dict[str, set[str]] = {}  # address -> the nodes on which its NIC has no carrier
        self.fenced_by: dict[str, str] = {}  # node -> the node that first fenced it
        self.self_fenced_nodes: set[str] = set()
        # Node -> the fence device that cut its power although another node was the target.
        self.wrongly_fenced: dict[str, str] = {}
        # service -> the node that refused to start it, because a lost node might still be running it
        self.refused_starts: dict[str, str] = {}
        self.unfenced_nodes: dict[str, str] = {}  # lost node that could not be fenced -> why
        # lost node -> the time from the fault until the others knew that it was off
        self.known_off_after_ns: dict[str, int] = {}
        self.possibly_running_nodes: set[str] = set()  # fenced nodes that the fencing has not proved to be off
        # service -> the nodes that ran it at once, although only one may
        self.duplicate_owners: dict[str, tuple[str, ...]] = {}
        # Since the fault, in order: each (service, operation) that changes a state, and each fence device that was used.
        self.executed_actions: dict[tuple[str, str], None] = {}
        self.used_devices: dict[str, None] = {}
        self.were_all_nodes_off = False  # at some moment, no node had power
        self.changed_at = 0  # when a service last went up or down, or a node booted or lost power
        self.fault_started_at: int | None = None
        self._open_spans: dict[tuple[str, str], int] = {}  # (node, service) -> the start of its open span
        self._spans: list[TimelineSpan] = []

    def start_measuring(self) -> None:
        """Start measuring. A service that is down now counts as down from the start. A second fault does not restart
        the measurement.
        """
        if self.fault_started_at is not None:
            return
        self.fault_started_at = self.changed_at = self._cluster.world.now
        self._down_since = {name: self.fault_started_at for name in self._services if not self.is_serving(name)}
        self._outage_ns.clear()
        self.outage_counts.clear()
        self.executed_actions.clear()
        self.used_devices.clear()
        self.fenced_by.clear()
        self.self_fenced_nodes.clear()
        self.duplicate_owners.clear()
        self.wrongly_fenced.clear()
        self.refused_starts.clear()
        self.unfenced_nodes.clear()
        self.known_off_after_ns.clear()
        self.possibly_running_nodes.clear()
        self.were_all_nodes_off = False

    def restart_measuring(self) -> None:
        """Forget what was measured, and start again."""
        self.fault_started_at = None
        self.start_measuring()

    def is_serving(self, service: str) -> bool:
        nodes = self._serving_nodes[service] - self.frozen_nodes - self.unreachable_nodes
        return bool(nodes.difference(self.dead_nic_nodes.get(service, ())))

    def is_on_dead_nic(self, service: str) -> bool:
        return not self._serving_nodes[service].isdisjoint(self.dead_nic_nodes.get(service, ()))

    def serving_nodes(self, service: str) -> list[str]:
        return sorted(self._serving_nodes[service])

    def outage_ns(self, service: str) -> int:
        """Return the total outage of a service since the start."""
        since = self._down_since.get(service)
        return self._outage_ns.get(service, 0) + (self._cluster.world.now - since if since is not None else 0)

    def spans(self) -> tuple[TimelineSpan, ...]:
        """Return the spans of services and of nodes without power, in the order in which they ended, followed by the
        open ones.
        """
        open_spans = (
            TimelineSpan(node=node, service=service, start_ms=self._ms_since_fault(at))
            for (node, service), at in sorted(self._open_spans.items())
        )
        return (*self._spans, *open_spans)

    def _ms_since_fault(self, at: int) -> int:
        return max(0, at - (self.fault_started_at or 0)) // MILLISECOND

    def _update_span(self, node: str, service: str, is_open: bool) -> None:
        if is_open:
            self._open_spans.setdefault((node, service), self._cluster.world.now)
            return
        since = self._open_spans.pop((node, service), None)
        if since is not None and self.fault_started_at is not None:
            self._spans.append(
                TimelineSpan(
                    node=node,
                    service=service,
                    start_ms=self._ms_since_fault(since),
                    end_ms=self._ms_since_fault(self._cluster.world.now),
                )
            )

    def on_boot(self, node: str) -> None:
        """Record that a node has power again."""
        self.changed_at = self._cluster.world.now
        self._update_span(node, "", False)

    def freeze(self, node: str) -> None:
        """Record that a machine is frozen, so that its services do not answer."""
        self.frozen_nodes.add(node)
        for name in self._services:
            self._update_span(node, name, False)
        self._update_all_outages()

    def mark_unreachable(self, node: str) -> None:
        """Record that clients can no longer reach a machine."""
        self.unreachable_nodes.add(node)
        self._update_all_outages()

    def mark_nic_dead(self, address: str, node: str) -> None:
        """Record that clients can no longer reach an address on this node."""
        self.dead_nic_nodes.setdefault(address, set()).add(node)
        self._update_outage(address)

    def on_service_failed(self, service: str, node: str) -> None:
        """Record that a service runs on a node but cannot serve clients."""
        self._set_serving(service, node, False)

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        name = primitive_id(effect.resource)
        if effect.operation in ("start", "stop", "promote", "demote"):
            self.executed_actions[name, effect.operation] = None
        if name in self._services and self._stops_serving(name, effect.operation):
            self._set_serving(name, node, False)

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        name = primitive_id(effect.resource)
        if (
            name in self._services
            and rc == 0
            and effect.operation in ("start", "promote", "demote", "migrate_from", "stop")
        ):
            instance = self._cluster.all_nodes[node].machine.services.get(effect.resource)
            self._set_serving(
                name,
                node,
                instance is not None
                and (instance.is_promoted or self._services[name].serving_mode is not ServingMode.PROMOTED),
            )

    def _stops_serving(self, name: str, operation: str) -> bool:
        return operation == "stop" or (
            operation == "demote" and self._services[name].serving_mode is ServingMode.PROMOTED
        )

    def on_service_started(self, node: str, resource: str) -> None:
        name = primitive_id(resource)
        if name not in self._services:
            return
        if self._cluster.all_nodes[node].machine.services[resource].is_fully_started:  # it arrived by live migration
            self._set_serving(name, node, True)
        owners = self._cluster.owners(resource)
        if self._owning_operation(resource) == "start" or len(owners) > self._instance_limits.get(name, len(owners)):
            self.check_single_owner(name, owners)

    def _owning_operation(self, resource: str) -> str:
        """Return the operation by which a node becomes an owner, or "" if any number of nodes may run an instance."""
        mode = self._services[primitive_id(resource)].serving_mode
        if mode is ServingMode.PROMOTED:
            return "promote"
        return "start" if mode is ServingMode.SINGLE_INSTANCE or ":" in resource else ""

    def on_promoted(self, node: str, resource: str) -> None:
        name = primitive_id(resource)
        instances = {node_name: host.machine.services for node_name, host in self._cluster.all_nodes.items()}
        promoted_nodes = [
            node_name
            for node_name in instances
            if any(
                primitive_id(instance_id) == name and instance.is_promoted
                for instance_id, instance in instances[node_name].items()
            )
        ]
        if name in self._services and len(promoted_nodes) > self._services[name].promoted_max:
            self.check_single_owner(name, promoted_nodes)

    def check_single_owner(self, service_id: str, owners: list[str]) -> None:
        """Record a violation if more than one node runs a service that only one may run."""
        if self._services[service_id].is_harmless:
            return
        if len(owners) > 1 and self.fault_started_at is not None and service_id not in self.duplicate_owners:
            self.duplicate_owners[service_id] = tuple(owners)
            # "truth" labels a log line about the real state
            self._cluster.world.note("truth", f"{service_id} is active on {' and '.join(owners)}")

    def on_service_stopped(self, node: str, resource: str) -> None:
        if primitive_id(resource) in self._services:
            self._set_serving(primitive_id(resource), node, False)

    def on_fence_requested(self, requester: str, effect: fx.RunFenceAgent, target: str) -> None:
        if effect.action != "on":
            self.fenced_by.setdefault(target, requester)
            self.used_devices[effect.device] = None

    def on_report(self, node: str, report: fx.Report) -> None:
        fields = report.fields
        if report.code == "action-refused" and _FAILOVER_REFUSED_TEXT in fields.get("why", ""):
            resource = fields.get("resource", "")
            if primitive_id(resource) in self._services and fields.get("operation") == self._owning_operation(resource):
                self.refused_starts.setdefault(primitive_id(resource), node)
        elif report.code == "fencing-failed":
            self.unfenced_nodes[fields["target"]] = fields.get("reason", "")
        # the cluster is waiting for a fencing; the last word of `command` is the target
        elif report.code == "waiting-for-one" and fields.get("what") == "fencing":
            self.unfenced_nodes.setdefault(fields.get("command", "").rpartition(" ")[2], fields.get("text", ""))
        elif report.code == "fenced":
            self.unfenced_nodes.pop(fields["target"], None)
            if self.fault_started_at is None or fields["action"] == "on":
                return
            if not reports_node_off(self._cluster.nodes[node], report):
                self.possibly_running_nodes.add(fields["target"])
            else:
                self.known_off_after_ns.setdefault(fields["target"], self._cluster.world.now - self.fault_started_at)

    def on_power_lost(self, node: str) -> None:
        self.frozen_nodes.discard(node)
        self.changed_at = self._cluster.world.now
        for name, nodes in self._serving_nodes.items():
            nodes.discard(node)
            self._update_span(node, name, False)
        self._update_span(node, "", True)
        self.were_all_nodes_off = self.were_all_nodes_off or not any(
            member.machine.is_on for member in self._cluster.nodes.values()
        )
        self._update_all_outages()

    def _set_serving(self, service_id: str, node: str, is_serving: bool) -> None:
        (self._serving_nodes[service_id].add if is_serving else self._serving_nodes[service_id].discard)(node)
        self._update_span(node, service_id, is_serving)
        self._update_outage(service_id)

    def _update_all_outages(self) -> None:
        for name in self._services:
            self._update_outage(name)

    def _update_outage(self, name: str) -> None:
        now, since = self._cluster.world.now, self._down_since.get(name)
        if self.is_serving(name):
            if since is not None:
                self.changed_at = now
                self._outage_ns[name] = self._outage_ns.get(name, 0) + now - since
                del self._down_since[name]
        elif since is None:
            self.changed_at = now
            self.outage_counts[name] = self.outage_counts.get(name, 0) + 1
            self._down_since[name] = now


# A guest's machine runs as long as the service that provides it.


class GuestMachines(Observer):
    """Switches the machines of guest nodes on and off together with the services that provide them. A bundle's guest
    node follows its container by itself.
    """

    def __init__(
        self,
        cluster: SimulatedCluster,
        outage_tracker: OutageTracker,
        guest_names: Mapping[str, str],
        bundled_services: Mapping[str, str],
    ) -> None:
        """Create the observer.

        `guest_names` maps each providing service to its guest's name. `bundled_services` maps each bundle container to
        the service inside it.
        """
        self._cluster = cluster
        self._outage_tracker = outage_tracker
        self._guest_names = guest_names
        self._bundled_services = bundled_services

    def on_service_started(self, node: str, resource: str) -> None:
        if resource in self._bundled_services:  # a replica that runs in two containers runs its service twice
            self._outage_tracker.check_single_owner(self._bundled_services[resource], self._cluster.owners(resource))
        self._schedule_sync(resource)

    def on_service_stopped(self, node: str, resource: str) -> None:
        self._schedule_sync(resource)

    def on_power_lost(self, node: str) -> None:
        self._cluster.world.after(1, self._sync_guests)

    def _schedule_sync(self, resource: str) -> None:
        """Update the guests a moment later.

        In a live migration, the service stops on one node and starts on another at the same instant, and its guest must
        stay on.
        """
        if primitive_id(resource) in self._guest_names:
            self._cluster.world.after(1, self._sync_guests)

    def _sync_guests(self) -> None:
        for service, name in self._guest_names.items():
            guest = self._cluster.remotes[name]
            if self._cluster.owners(service):
                guest.boot()
            elif guest.machine.is_on or service in self._bundled_services:
                guest.power_off()
                guest.is_network_connected = True
                self._outage_tracker.unreachable_nodes.discard(name)  # it comes back on another node

    @property
    def bundled_service_ids(self) -> set[str]:
        return set(self._bundled_services.values())

    def host_of(self, guest: str) -> str:
        """Return the node on which a running guest's machine runs."""
        return next(
            node
            for service, name in self._guest_names.items()
            if name == guest
            for node in self._cluster.owners(service)
        )

    def hosted_on(self, node: str) -> Iterator[str]:
        """Yield the guests whose machine runs on this node."""
        for service, name in self._guest_names.items():
            if node in self._cluster.owners(service):
                yield name
