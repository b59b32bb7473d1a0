"""A simulated cluster whose fence devices can be made to answer queries wrongly, or not at all."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.fencing import power_evidence
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.simulation.cluster import FenceDevice, SimulatedCluster
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.world import World
from tests.build import cib_xml, device, settings
from tests.campaigns.daily.configuration import format_primitive

HOSTS = "n1 n2 n3"
POWER = device("power", pcmk_host_list=HOSTS)
ON, ERROR, OFF, HANGS = 0, 1, 2, None


class Cluster:
    """A patient cluster whose service runs on n1. `answers` overrules what the devices say to a query."""

    def __init__(self, nodes=3, devices=POWER, early_node="", **more):
        home = '<rsc_location id="home" rsc="web" node="n1" score="50"/>'
        cib = cib_xml(devices + format_primitive("web", "Service"), home, nodes=nodes, **more)
        head = "token_ms = 6500\n" + ("[quorum]\ntwo_node = true\n" if nodes == 2 else "")
        self.simulated = SimulatedCluster.from_settings(
            World(1), settings(head, nodes=nodes), cib.encode(), HeartbeatEngines
        )
        self.nodes, self.world = self.simulated.nodes, self.simulated.world
        self.answers, self.queries, self.commands, self.hanging_keys = {}, [], [], set()
        self.simulated.devices["power"] = FenceDevice(duration_range_ns=(50 * MILLISECOND, 50 * MILLISECOND))
        self._run_agent, self.simulated.fence = self.simulated.fence, self._on_agent
        self._observe, self.simulated.observe = self.simulated.observe, self._on_effect
        if early_node:
            self.nodes[early_node].boot()
            self.wait(2)
        for name, node in self.nodes.items():
            if name != early_node:
                node.boot()
        self.wait(5)
        assert self.simulated.owners("web") == ["n1"]

    def _on_agent(self, node, effect, on_exit):
        if effect.action in ("off", "reboot"):
            assert not self.hanging_keys, "a query occupies the device"
            self.commands.append(effect.target)
        is_query = effect.key.startswith(power_evidence.QUERY_KEY_PREFIX)
        if is_query:
            self.queries.append((node, effect.device))
        if not is_query or effect.device not in self.answers:
            self._run_agent(node, effect, on_exit)
        elif self.answers[effect.device] is HANGS:
            self.hanging_keys.add((node, effect.key))
        else:
            self.world.after(20 * MILLISECOND, lambda: on_exit(self.answers[effect.device]))

    def _on_effect(self, node, effect):
        if isinstance(effect, fx.KillAgent):
            self.hanging_keys.discard((node, effect.key))
        self._observe(node, effect)

    def wait(self, seconds):
        for _ in range(round(seconds * 20)):
            self.world.run_until(self.world.now + SECOND // 20)
            assert len(self.simulated.owners("web")) <= 1, "two owners"

    def isolate(self, seconds):
        self.simulated.network.partition([1], range(2, len(self.nodes) + 1))
        self.wait(seconds)
        self.simulated.network.heal()
        self.wait(0.5)

    def fence(self, target):
        self.nodes["n2"].ask(1, protocol.FenceNodeRequest(serial=1, request="fence", target=target, action="reboot"))

    def assert_failover_within(self, seconds):
        self.wait(seconds)
        assert self.simulated.owners("web") in (["n2"], ["n3"]), "no failover"
        assert self.commands == ["n1"]
