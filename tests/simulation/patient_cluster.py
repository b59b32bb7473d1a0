"""A simulated cluster with the default token timeout, under each protection."""

from pathlib import Path

from quorate.model.arbiters import Arbiter
from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.observers import Observer
from quorate.simulation.world import World
from tests.build import cib_xml, device, meta
from tests.campaigns.daily.configuration import format_primitive
from tests.simulation.fence_races import ENGINES, LONG_TOKEN_MS
from tests.simulation.watchdog_cluster import LOCK
from tests.unit.tools.served_cluster import crm, format_settings

TROUBLE_S = 5
IP = "10.0.0.100"
SERVICE = format_primitive("web", "Service")
DISK = '[[arbiters]]\nname = "disk"\nkind = "disk"\noptions = { device = "/dev/disk/by-id/quorum" }\n'
WITNESS = LOCK.replace('"lock"', '"witness"')
REFERENCE = '[[arbiters]]\nname = "router"\nkind = "reference"\noptions = { addresses = "10.0.0.254" }\n'


def format_address(**attributes):
    return (
        '<primitive id="web" class="ocf" provider="quorate" type="address"><instance_attributes id="web-params">'
        f'<nvpair id="web-ip" name="ip" value="{IP}"/></instance_attributes>{meta("web", **attributes)}'
        '<operations><op id="web-monitor" name="monitor" interval="10s"/></operations></primitive>'
    )


def format_new_lock(size):
    return LOCK + f"lease_ms = {Arbiter(name='office', kind='lock').patient_lease_ms(size, LONG_TOKEN_MS)}\n"


PROTECTIONS = {
    "pair": {},
    "three": {"size": 3},
    "corosync-pair": {"engine": "corosync"},
    "corosync-three": {"size": 3, "engine": "corosync"},
    "lock": {"arbiter": LOCK},
    "held-lock": {"arbiter": LOCK + "hold = true\n"},
    "disk": {"arbiter": DISK},
    "witness": {"arbiter": WITNESS},
    "reference": {"arbiter": REFERENCE},
    "harmless": {"service": format_address(overlap="harmless"), "has_device": False},
    "lock-and-one-of-two": {"arbiter": LOCK, "absent": ["n2"]},
    "lock-and-two-of-four": {"size": 4, "arbiter": format_new_lock(4), "absent": ["n3", "n4"]},
    "reference-and-two-of-three": {"size": 3, "arbiter": REFERENCE, "absent": ["n3"]},
}


class PatientCluster(Observer):
    """The service `web` runs on n1. `harm` lists what must not happen."""

    def __init__(self, size=2, *, engine="heartbeat", arbiter="", service=SERVICE, has_device=True, absent=()):
        names = tuple(f"n{number}" for number in range(1, size + 1))
        text = f'engine = "{engine}"\n' + format_settings(Path("/unused"), names, token_ms=LONG_TOKEN_MS)
        if arbiter not in ("", REFERENCE):
            text = text.replace("two_node = true", "")
        configuration = cib_xml(
            service + device("bmc", "fence_sim", pcmk_host_list=" ".join(names)) * has_device,
            '<rsc_location id="home" rsc="web" node="n1" score="50"/>',
            options={"stonith-enabled": "true", "stonith-action": "off"},
        )
        self.cluster = cluster = SimulatedCluster.from_settings(
            World(1), Settings.parse(text + arbiter, "quorate.toml"), configuration.encode(), ENGINES[engine]
        )
        self.nodes, self.harm = dict(cluster.nodes), []
        for node in self.nodes.values():
            node.boot()
        self.wait(15)
        for name in absent:
            self.nodes.pop(name).power_off()
            self.wait(20)
        assert cluster.owners("web") == ["n1"]
        cluster.observers[:] = [self]

    def on_report(self, node, report):
        if report.code in ("quorum-lost", "manager-gone", "no-view"):
            self.harm.append((node, report.code))

    def on_service_stopped(self, node, resource):
        self.harm.append((node, f"{resource} has stopped"))

    on_service_died = on_service_stopped

    def on_fence_requested(self, requester, effect, target):
        self.harm.append((target, "is fenced"))

    def wait(self, seconds):
        self.cluster.world.run_until(self.cluster.world.now + round(seconds * SECOND))

    def pause(self, names):
        for name in names:
            self.nodes[name].pause(TROUBLE_S * SECOND, with_watchdog=True)

    def black_out(self, names):
        """Cut these nodes off from all others, and from the arbiters that vote."""
        cluster = self.cluster
        other_ids = [node.id for name, node in cluster.nodes.items() if name not in names]
        cluster.network.partition(*([self.nodes[name].id] for name in names), other_ids)
        for model in cluster.arbiters.voting_models:
            model.cut_off_nodes.update(names)
        cluster.world.after(round(TROUBLE_S * SECOND), cluster.network.heal)
        cluster.world.after(round(TROUBLE_S * SECOND), cluster.arbiters.heal)

    def suffer(self, trouble):
        """Let it hit the active node, a standby and all nodes, each time with a write due. Return the harm."""
        names = list(self.nodes)
        for number, victims in enumerate((names[:1], names[-1:], names), 1):
            began_at = self.cluster.world.now
            trouble(self, victims)
            crm(self.cluster, f"configure rsc_defaults migration-threshold={number}")
            self.cluster.world.run_until(began_at + 12_700 * SECOND // 1_000)  # The next one meets another phase.
        return self.harm

    def set_carrier(self, has_carrier):
        node = self.nodes["n1"]
        self.cluster.lans.of(IP).nic(node.machine).has_carrier = has_carrier
        node.on_interface_changed()
