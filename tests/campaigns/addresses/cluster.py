"""A simulated cluster with a virtual IP, and a client that asks for it ten times a second."""

from __future__ import annotations

from collections import Counter

from quorate.core import effects as fx
from quorate.model.addresses.reports import ProbeVerdict, combined_verdict, probe_report
from quorate.model.cib.status import transient_attributes
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.engines.views_node import ViewsEngines
from quorate.simulation.faults.surroundings import CutLink
from quorate.simulation.idle import find_dc
from quorate.simulation.observers import Observer
from quorate.simulation.world import World

from .plan import ADDRESS, IP, AddressClusterPlan

POLL_NS = 100 * MILLISECOND
FORMATION_S = 35  # long enough for the tests of the probe to find a proxy


class AddressCluster(SimulatedCluster, Observer):
    """The cluster of a plan. Its measurements count from the last call of `start_measuring`."""

    def __init__(self, seed: int, plan: AddressClusterPlan) -> None:
        engine = HeartbeatEngines if plan.engine == "heartbeat" else ViewsEngines
        super().__init__(World(seed), plan.manager_configurations(), plan.build_cib(), plan.links, engine)
        self.plan, self.lan = plan, self.lans.of(IP)
        self.lan.is_blind, self.lan.proxy = plan.is_blind, plan.proxy
        self.observers.append(self)
        self.ip = IP  # the address that the client asks for
        self.serving_node = ""  # the node that has answered the client's last request
        self.start_measuring()
        self._poll()

    def start_measuring(self) -> None:
        self.outage_ns = self.overlap_ns = 0
        self.actions: Counter[tuple[str, str, str]] = Counter()  # starts and stops, by (node, resource, operation)
        self.report_codes: set[str] = set()
        self.reset_nodes: list[str] = []  # those that were fenced, or have fenced themselves

    def form(self, seconds: int = FORMATION_S) -> None:
        for node in self.nodes.values():
            node.boot()
        self.wait(seconds)
        self.start_measuring()

    def wait(self, seconds: float) -> None:
        self.world.run_until(self.world.now + int(seconds * SECOND))

    def heartbeat_cut(self, duration_ns: int | None = None) -> CutLink:
        """Return the fault that cuts all heartbeats, and leaves the LAN alone."""
        return CutLink.between_all_nodes(self, self.plan.links, duration_ns)

    @property
    def holders(self) -> list[str]:
        return self.lan.reachable_holders(self.ip)

    @property
    def fail_counts(self) -> list[str]:
        """The names of the fail counts that the DC has."""
        attributes = self._attributes()
        return [f"{node} {name}" for node in attributes for name in attributes[node] if name.startswith("fail-count")]

    @property
    def probe_verdict(self) -> ProbeVerdict:
        reports = (probe_report(attributes, ADDRESS) for attributes in self._attributes().values())
        return combined_verdict(report for report in reports if report is not None)

    def _attributes(self) -> dict[str, dict[str, str]]:
        dc = find_dc(self)
        assert dc is not None
        return {name: dict(transient_attributes(dc.state.cib, name)) for name in self.nodes}

    def _poll(self) -> None:
        serving_node = self.lan.request(self.ip)
        if serving_node != self.serving_node:
            self.world.note("client", f"is served by {serving_node or 'nobody'}")
        self.serving_node = serving_node
        self.outage_ns += 0 if serving_node else POLL_NS
        self.overlap_ns += POLL_NS if len(self.holders) > 1 else 0
        self.world.after(POLL_NS, self._poll)

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation in ("start", "stop"):
            self.actions[node, effect.resource, effect.operation] += 1

    def on_report(self, node: str, report: fx.Report) -> None:
        self.report_codes.add(report.code)

    def on_fence_power_off(self, requester: str, target: str, requested_at: int) -> None:
        self.reset_nodes.append(target)

    def on_self_fenced(self, node: str, cause: str) -> None:
        self.reset_nodes.append(node)

    def on_self_shutdown(self, node: str, cause: str) -> None:
        self.reset_nodes.append(node)
