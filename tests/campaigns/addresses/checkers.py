"""The rules that a cluster with a harmless address must keep at all times, checked from the ground truth."""

from __future__ import annotations

from collections.abc import Collection

from quorate.core import effects as fx
from quorate.model.ids import SECOND
from quorate.simulation.observers import Observer
from quorate.simulation.world import Violation

from .cluster import POLL_NS, AddressCluster
from .plan import ADDRESS, DATABASE, SERVER

OVERLAP_NS_MAX = 5 * SECOND
FIRST_VIEW_NS = 5 * SECOND  # A new manager waits this long for its engine, and then stops all services.
AUDIBLE_NS = SECOND  # a holder that has been on a sound LAN for this long cannot be missed by a probe


class AddressChecker(Observer):
    """Checks how many nodes hold the address, and that no node is reset because of it."""

    def __init__(self, cluster: AddressCluster) -> None:
        self._cluster = cluster
        self.fenceable_nodes: set[str] = set()
        self._on_lan_since: dict[str, int] = {}  # by node: since when it is on a LAN that loses nothing
        self._holder_since: dict[str, int] = {}  # the same for the holders among them
        self._yielded_nodes: set[str] = set()  # those that have yielded the address, and not stopped it yet
        self._awaited_stop_at: dict[str, int] = {}  # by node: when it last had to keep its copy for the database
        self._poll()

    def _poll(self) -> None:
        cluster, now = self._cluster, self._cluster.world.now
        nodes = cluster.lan.reachable_nodes if cluster.plan.do_probes_work and not cluster.lan.loss else []
        self._on_lan_since = {node: self._on_lan_since.get(node, now) for node in nodes}
        # A node whose manager hangs can neither show that it serves nor give up its copy.
        nodes = [node for node in nodes if cluster.nodes[node].manager_process.stopped_until <= now]
        nodes = [node for node in nodes if not self._awaits_hung_engine(node)]
        self._holder_since = {node: self._holder_since.get(node, now) for node in cluster.holders if node in nodes}
        self._awaited_stop_at |= {node: now for node in self._holder_since if self._awaits_database_stop(node)}
        old_holders = [
            node
            for node, since in self._holder_since.items()
            if now - max(since, self._awaited_stop_at.get(node, 0)) > OVERLAP_NS_MAX
        ]
        if len(old_holders) > 1:
            raise Violation("two-holders", f"{' and '.join(old_holders)} have both answered for more than 5 s")
        cluster.world.after(POLL_NS, self._poll)

    def _awaits_hung_engine(self, name: str) -> bool:
        """Return whether the node's manager has just started, and cannot learn anything because its engine hangs."""
        node, now = self._cluster.nodes[name], self._cluster.world.now
        return node.engine_process.stopped_until > now and now < node.manager_process.started_at + FIRST_VIEW_NS

    def _awaits_database_stop(self, node: str) -> bool:
        """Return whether the node has yielded, but must keep its copy beneath a database that may not stop yet.

        No service with data is stopped until the promise of a lost node has expired.
        """
        cluster, manager = self._cluster, self._cluster.nodes[node].manager
        if node not in self._yielded_nodes or cluster.plan.database != "after" or manager is None:
            return False
        deadlines = manager.situation.self_fence_deadlines
        return node in cluster.owners(DATABASE) and any(cluster.world.now < at for _, at in deadlines)

    def on_report(self, node: str, report: fx.Report) -> None:
        if report.code == "address-yielded":
            self._yielded_nodes.add(str(report.fields["node"]))

    def on_service_started(self, node: str, resource: str) -> None:
        now = self._cluster.world.now
        if resource != ADDRESS or now - self._on_lan_since.get(node, now) < AUDIBLE_NS:
            return
        for holder in self._cluster.holders:
            if holder != node and now - self._holder_since.get(holder, now) > AUDIBLE_NS:
                raise Violation("taken-from-holder", f"{node} has added the address while {holder} answers for it")

    def on_service_stopped(self, node: str, resource: str) -> None:
        cluster = self._cluster
        if resource == ADDRESS:
            self._yielded_nodes.discard(node)
        has_dependent = cluster.plan.layout == "group" and node in cluster.owners(SERVER)
        if resource == ADDRESS and has_dependent and node in cluster.lan.reachable_nodes and cluster.holders:
            raise Violation("removed-too-early", f"{node} has given up its copy before {SERVER} has stopped")

    def on_fault(self, nodes: Collection[str]) -> None:
        self.fenceable_nodes.update(nodes)

    def on_fence_power_off(self, requester: str, target: str, requested_at: int) -> None:
        if not self.fenceable_nodes:
            raise Violation("needless-fencing", f"{target} was fenced although no node was lost")

    def on_self_fenced(self, node: str, cause: str) -> None:
        # The watchdog of a paused machine fires whatever runs there.
        if not self._cluster.plan.database and not self._cluster.nodes[node].is_paused:
            raise Violation("harmless-reset", f"{node} was reset although all services are harmless: {cause}")

    def on_self_shutdown(self, node: str, cause: str) -> None:
        if self._cluster.plan.defence != "device":  # With a device, a node that learns of its own fencing ends itself.
            self.on_self_fenced(node, cause)
