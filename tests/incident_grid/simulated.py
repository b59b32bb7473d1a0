"""The grid's rig in the simulator: real managers and engines, and a client that asks twenty times a second."""

from __future__ import annotations

import contextlib
import io
import json
from collections.abc import Iterator
from pathlib import Path

from quorate.analysis.incidents.command import IncidentQuery, explain_incident
from quorate.core import events as ev
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.faults import lans, nodes, surroundings
from quorate.simulation.node import WALL_EPOCH
from quorate.simulation.world import World
from quorate.tools.invocation import Invocation
from quorate.tools.monitor.overview import format_status
from tests.build import cib_xml
from tests.campaigns.shell import SimulatedConnection, run_crm
from tests.simulation import proved
from tests.simulation.outages import LOCK, WATCHDOG
from tests.unit.tools.served_cluster import format_settings

from .runner import Account

IP, NETWORK = "192.0.2.100", "192.0.2.0/24"
POLL_NS = SECOND // 20
ASKED_AFTER_S = (4, 12, 44)  # the pauses before the questions, while the fault lasts
FAULT_NS = (sum(ASKED_AFTER_S) + 1) * SECOND
POWER = proved.device("power", "fence_x", pcmk_host_list="n1 n2 n3")
# The cluster believes these when they report a node as off.
BOARDS = "".join(proved.device(f"board-{node}", pcmk_host_list=node) for node in ("n1", "n2"))
WEB = f'<group id="web">{proved.service("address", stop="5s")}{proved.service("server", stop="5s")}</group>'
VIRTUAL_IP = (
    '<primitive id="address" class="ocf" provider="quorate" type="address">'
    + proved.pairs("address", "instance_attributes", ip=IP, cidr_netmask="24")
    + proved.pairs("address", "meta_attributes", overlap="harmless")
    + '<operations><op id="address-m" name="monitor" interval="10s"/></operations></primitive>'
    + proved.clone("servers", proved.service("server", overlap="harmless"))
)
# By set-up: the number of nodes, more tables of quorate.toml, and the resources.
SETUPS = {
    "fenced": (2, "", POWER + WEB),
    "boards": (2, "", BOARDS + WEB),
    "broken-device": (2, "", POWER + WEB),
    "third-vote": (2, LOCK, POWER + WEB),
    "watchdog": (2, LOCK + WATCHDOG, WEB),
    "virtual-ip": (2, "", VIRTUAL_IP),
    "harmless": (2, "", proved.service("server", overlap="harmless")),
    "three": (3, "", POWER + WEB),
    "three-watchdogs": (3, WATCHDOG, WEB),
}
WITH_SERVER = '<rsc_colocation id="with-server" rsc="address" with-rsc="servers" score="INFINITY"/>'


class SimulatedRig:
    """A cluster of one set-up, in which n1 is active."""

    active, tolerance_s = "n1", 0.4

    def __init__(self, setup: str, seed: int = 1) -> None:
        size, tables, resources = SETUPS[setup]
        self.nodes = tuple(f"n{number + 1}" for number in range(size))
        self._has_address = setup == "virtual-ip"
        self.client_needs = ("address",) if self._has_address else ("address", "server")
        text = format_settings(Path("/unused"), self.nodes)
        text = text.replace("two_node = true", "") if LOCK in tables else text
        service = "address" if self._has_address else "server" if setup == "harmless" else "web"
        constraints = (
            f'<rsc_location id="home" rsc="{service}" node="n1" score="50"/>' + WITH_SERVER * self._has_address
        )
        cib = cib_xml(resources, constraints, options={"stonith-enabled": "true", "failover-time": "auto"})
        settings = Settings.parse(text + tables, "quorate.toml")
        self.cluster = SimulatedCluster.from_settings(World(seed), settings, cib.encode(), HeartbeatEngines)
        self._lan = self.cluster.lans.named(NETWORK)
        self._dead_ports: set[str] = set()
        self._told_managers: dict[str, object] = {}
        self._down_ns = 0
        for node in self.cluster.nodes.values():
            node.machine.disk.incidents = b""
            self._lan.nic(node.machine)
            node.boot()
        self.wait(12)
        self.crm("configure rsc_defaults resource-stickiness=100")
        self.wait(8)
        assert self._find_server() == "n1"
        self.cluster.fence_device.fail_probability = float(setup == "broken-device")
        self._began_at = self._wall_s
        self._poll()

    @property
    def _wall_s(self) -> float:
        return WALL_EPOCH + self.cluster.world.now / SECOND

    def wait(self, seconds: float) -> None:
        self.cluster.world.run_until(self.cluster.world.now + round(seconds * SECOND))

    def crm(self, line: str, node: str = "n1") -> str:
        code, output = run_crm(self.cluster, node, line)
        assert code == 0, output
        return output

    def _find_server(self) -> str:
        for name in [self._lan.request(IP)] if self._has_address else self._lan.reachable_nodes:
            node = self.cluster.nodes.get(name)
            if node and not node.is_paused and any(key.startswith("server") for key in node.machine.services):
                return name
        return ""

    def _poll(self) -> None:
        """Send the client's request, and tell each manager of its NIC, as its driver does."""
        self._down_ns += 0 if self._find_server() else POLL_NS
        for name, node in self.cluster.nodes.items():
            state = node.manager, name not in self._dead_ports
            if node.manager is not None and not node.is_paused and self._told_managers.get(name) != state:
                self._told_managers[name] = state
                node.deliver(ev.NicsChanged(nics=(ev.Nic(name="eth0", has_carrier=state[1], has_heartbeats=True),)))
        self.cluster.world.after(POLL_NS, self._poll)

    def inject(self, fault: str, victim: str, repairs: contextlib.ExitStack) -> None:
        outward = tuple((victim, peer) for peer in self.nodes if peer != victim)
        inward = tuple((peer, victim) for _, peer in outward)
        split = surroundings.OneWayCut(directions=outward + inward)
        server = next((key for key in self.cluster.nodes[victim].machine.services if key.startswith("server")), "")
        crash = nodes.ServiceDies(node=victim, resource=server)
        parts = {
            "power-cut": [nodes.PowerCut(node=victim, is_unplugged=True)],
            "off-on-direct-cable": [nodes.PowerCut(node=victim, is_unplugged=True)],
            "reset": [nodes.PowerCut(node=victim, duration_ns=3 * SECOND)],
            "hang": [nodes.MachinePause(node=victim, duration_ns=FAULT_NS)],
            "pause": [nodes.MachinePause(node=victim, duration_ns=6 * SECOND, pauses_watchdog=True)],
            "cables-pulled": [lans.NicDown(node=victim, network=NETWORK, links=("net0",))],
            "ports-down": [split],
            "split": [split],
            "isolated": [lans.LanCut(node=victim, network=NETWORK, links=("net0",))],
            "deaf": [surroundings.OneWayCut(directions=inward)],
            "mute": [surroundings.OneWayCut(directions=outward)],
            "manager-killed": [nodes.KillManager(node=victim)],
            "engine-killed": [nodes.KillEngine(node=victim)],
            "crash": [crash],
            "failed-stop": [nodes.ActionsFail(node=victim, resource="server", operations=("stop",)), crash],
        }[fault]
        for part in parts:
            part.inject(self.cluster)
            repairs.callback(part.repair, self.cluster)
        dead_ports = {"cables-pulled": victim, "ports-down": victim, "off-on-direct-cable": outward[0][1]}
        self._dead_ports = {dead_ports.get(fault, "")}
        repairs.callback(self._dead_ports.clear)

    def watch_fault(self) -> Iterator[None]:
        for seconds in ASKED_AFTER_S:
            self.wait(seconds)
            yield

    def recover(self) -> None:
        self.cluster.fence_device.fail_probability = 0.0
        for _ in range(3):  # A fencing may still be on its way.
            for node in self.cluster.nodes.values():
                node.boot()
                node.start_software()
            self.wait(20)

    def explain(self, node: str, selector: str = "last", *, as_json: bool = False) -> str:
        """Return the output of `quorate explain --incident`."""
        call = Invocation(
            name="quorate",
            args=[],
            out=io.StringIO(),
            err=io.StringIO(),
            user="root",
            wall_clock=lambda: self._wall_s,
            manager_transport=SimulatedConnection(self.cluster, node),
        )
        query = IncidentQuery(selector=selector, as_json=as_json)
        return "\n".join(explain_incident(call, Path("/unused/recording"), query))

    def query_status(self, node: str) -> protocol.StatusReply:
        query = protocol.StatusQuery(serial=1, all_incidents=True)
        return SimulatedConnection(self.cluster, node).ask(query, protocol.StatusReply)

    def ask(self, node: str) -> Account | None:
        manager = self.cluster.nodes[node].manager
        if manager is None or self.cluster.nodes[node].has_departed or not manager.situation.synced:
            return None
        listed = json.loads(self.explain(node, "list", as_json=True))["incidents"]
        incidents = [incident for incident in listed if incident["started_at"] > self._began_at - 5]
        reply = self.query_status(node)
        status = [format_status(reply), *reply.banners, *(question.text for question in reply.pending_decisions)]
        down_s = self._down_ns / SECOND
        return Account(incidents, self.explain(node) if incidents else "", "\n".join(status), (down_s, down_s))
