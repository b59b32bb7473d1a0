"""The simulated cluster for `quorate prove`, built from one quorate.toml and one CIB, with everything around it that
can fail.

Besides the nodes, it models the networks through which links, arbiters, fence devices and other hosts are reached, the
fence devices and the machines that each controls, the watchdogs, and the state that the status section holds.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from functools import partial

from lxml import etree

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration import disk_timing
from quorate.core.doctor.bonds import bonds_to_devices
from quorate.core.doctor.facts import planned_promises
from quorate.core.quorum.conditions import longest_stop_ms
from quorate.model.arbiters import Nature, Verdict
from quorate.model.cib import Cib, options_at
from quorate.model.cib.remotes import remote_nodes
from quorate.model.fencing.devices import Device, read_devices
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.settings import SerialLink, Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.containers import add_containers
from quorate.simulation.faults.nodes import ServiceDies, StopProcess
from quorate.simulation.faults.surroundings import RemoteCut
from quorate.simulation.node import SimulatedNode
from quorate.simulation.observers import Observer
from quorate.simulation.remotes import SimulatedRemote
from quorate.simulation.services import plain
from quorate.simulation.world import World

from .agents import ConfiguredAgents
from .configured import (
    ProvedService,
    containers,
    failure_timeout_ms,
    guests,
    machines,
    monitor_ms,
    services,
)
from .places import hosts_of, network_of, places
from .shifted_status import FAILURES
from .times import Measured, Times
from .watch import Guests, ServiceWatch

TIMED_OUT = 124  # the simulator's exit code for a fence agent that timed out
AGENTS = 2  # the id of the connection over which agents talk to their manager
FORM_NS = 180 * SECOND
STEP_NS = 250 * MILLISECOND
NEWS_NS = 20 * MILLISECOND  # until a node learns that a service has died
BOOT_NS = 60 * SECOND  # from power-on until the cluster software runs again
SHOT_NS = (4 * SECOND, 5 * SECOND)  # the assumed duration of a fencing, if none has been measured
ASKED_NS = (50 * MILLISECOND, 300 * MILLISECOND)
SILENT_NS = 10 * SECOND  # after this time, an agent gives up on a device that does not answer
FOREVER_NS = 10**6 * SECOND
FORGETS_NS_MAX = 900 * SECOND
DISK_AGENT, WITNESS_AGENT = "fence_quorate_disk", "fence_quorate_witness"
_KEPT = ("master-", "last-failure-", "#", "shutdown", "terminate", "probe_complete")
_HEALTH = "#health"


class ProvedCluster(SimulatedCluster):
    """A simulated cluster with a user's configuration. Call `form` to start it, and then inject faults with methods
    such as `freeze`.
    """

    @classmethod
    def made(cls, world: World, settings: Settings, cib: Cib, recorded: Measured | None = None) -> ProvedCluster:
        """Create the cluster from the settings and a CIB with its status. Neither is modified."""
        cluster = cls.of(world, settings, staged(cib, settings))
        cluster.prepare(settings, cib, recorded)
        return cluster

    def prepare(self, settings: Settings, cib: Cib, recorded: Measured | None) -> None:
        self.settings = settings
        self.services: dict[str, ProvedService] = {each.id: each for each in services(cib)}
        self.power: dict[str, Device] = {device.id: device for device in read_devices(cib)}
        self.times = Times(cib, recorded)
        self.agents = self.doings = ConfiguredAgents(self.between, self.services, self.times)
        self.doings.lacks = lambda node, service: not all(self.answers(node, host) for host in service.needs)
        asked = (
            host
            for service in self.services.values()
            for host in (*service.needs, *(service.ping.hosts if service.ping else ()))
        )
        hosts = dict.fromkeys(asked)
        self.switches = places(settings, tuple(self.power.values()), hosts)
        self.silent: set[str] = set()  # external hosts that do not answer; used only for membership tests
        self.dark: set[tuple[str, str]] = set()  # (node, network) pairs; used only for membership tests
        self.broken: set[str] = set()  # fence devices; used only for membership tests
        self.broken_arbiters: set[str] = set()  # used only for membership tests
        self.longest_stop_ms = longest_stop_ms(cib)
        promises = planned_promises(settings, cib, options_at(cib, 0))
        self.failover_ms = max((entry.failover_ms for entry in promises), default=0)  # without a fence device
        starts = [
            self.times.ns(each.id, operation, each.agent)
            for each in self.services.values()
            for operation in ("start", "promote")
        ]
        self.starts_ns = sum(starts)  # the time to start all services in sequence
        looking = (each.monitor_ms for each in self.services.values() if each.ping is not None)
        # The longest time until a monitor notices an external failure.
        self.notices_ns = max((*looking, _device_monitor_ms(cib)), default=0) * MILLISECOND
        self.forgets_ns = min(FORGETS_NS_MAX, failure_timeout_ms(cib) * MILLISECOND)  # until failures expire
        self.watch = ServiceWatch(self, self.services)
        provided = guests(cib)
        for name in (*remote_nodes(cib), *provided.values()):
            self.add_remote(name)
        provided |= {each.container: each.name for each in add_containers(self, cib.configuration)}
        self.guests = Guests(self, self.watch, provided, containers(cib))
        self.guest_names = frozenset(provided.values())
        self.machines = machines(self.power.values(), tuple(self.places))
        self.observers += [self.watch, _Pings(self), _Resets(self), *([self.guests] if provided else [])]
        self._attributes = _attributes(cib, tuple(self.places))
        self._tickets = cib.status.find("tickets")
        for link in settings.links:
            if isinstance(link, SerialLink):
                self._join_two(link)
        for node in self.nodes.values():
            node.feeder.is_healthy = partial(self._is_content, node)
            node.reset_ns = BOOT_NS

    def _join_two(self, link: SerialLink) -> None:
        """Cut a serial link between all nodes except the two that it connects."""
        for a in self.nodes.values():
            for b in self.nodes.values():
                if a is not b and not {a.name, b.name} <= set(link.devices):
                    self.network.cut(a.id, b.id, link.name)

    def form(self) -> bool:
        """Boot all nodes, and return whether the cluster has become idle. A service that does not run then is down even
        without a fault.
        """
        for node in self.nodes.values():
            node.boot()
        for name, far in self.remotes.items():
            if name not in self.guest_names:
                far.boot()
        if not self.rests(FORM_NS + self.starts_ns):
            return False
        self._remember()
        return self.rests(FORM_NS + self.starts_ns)

    def _remember(self) -> None:
        """Restore tickets, failures and node attributes from the original status section. Simulated agents set their
        own attributes.
        """
        name = next(iter(self.nodes))
        if self._tickets is not None and len(self._tickets):
            status = etree.Element("status")
            status.append(etree.fromstring(etree.tostring(self._tickets)))
            serial, request = self.new_request("tickets")
            xml = etree.tostring(status)
            self.ask(
                name,
                protocol.CibChange(
                    serial=serial, request=request, kind="modify", section="status", xml=xml, allow_create=True
                ),
            )
        for node, attribute, value in self._attributes:
            self.set_attribute(node, attribute, value)
            if attribute.startswith(FAILURES):
                self.set_attribute(
                    node, f"last-failure-{attribute.removeprefix(FAILURES)}", str(self.places[node].wall)
                )
        self.world.run_until(self.world.now + 2 * SECOND)

    def set_attribute(self, node: str, name: str, value: str) -> None:
        # a remote node sends its request through a member
        asked = self.nodes.get(node) or next(iter(self.awake()), None)
        if asked is not None and asked.manager is not None:
            serial, request = self.new_request("attribute")
            asked.ask(AGENTS, protocol.AttributeSet(serial=serial, request=request, name=name, value=value, node=node))

    def listed(self, device: str) -> str:
        return "\n".join(name for name in self.places if name not in self.guest_names)

    def rests(self, longest_ns: int) -> bool:
        """Advance time until the cluster is idle, or for at most `longest_ns`. Return whether it is idle."""
        end = self.world.now + longest_ns
        quiet_since = None
        while self.world.now < end:
            self.world.run_until(self.world.now + STEP_NS)
            quiet_since = None if self.busy() else quiet_since or self.world.now
            if quiet_since is not None and self.world.now - quiet_since >= 2 * SECOND:
                return True
        return False

    def awake(self) -> list[SimulatedNode]:
        """Return the nodes whose manager can act."""
        now = self.world.now
        return [
            node
            for node in self.nodes.values()
            if node.machine.is_on
            and node.manager is not None
            and node.manager_process.stopped_until <= now
            and not node.departed
        ]

    def busy(self) -> str:
        """Return what the active nodes are busy with, or "" if they are idle. A fencing that keeps failing does not
        count.
        """
        for node in self.nodes.values():
            if node.machine.is_on and node.manager is None and not node.departed and not node.gave_up:
                return f"{node.name} starts"
        for node in self.awake():
            manager = node.manager
            assert manager is not None
            if not manager.situation.synced or manager.situation.dc is None or manager.replication is None:
                return f"{node.name} has not joined"
            if not manager.replication.is_stable():
                return f"the log of {node.name} is not stable"
            if manager.situation.dc == node.name and not manager.controller.is_idle:
                return f"the DC {node.name} works"
            for running in node.machine.agents.values():
                if running.operation != "monitor":
                    return f"{running.resource} {running.operation} on {node.name}"
        for far in self.remotes.values():
            for running in far.machine.agents.values() if far.is_plugged else ():
                if running.operation != "monitor":
                    return f"{running.resource} {running.operation} on {far.name}"
        return ""

    @property
    def quorate(self) -> list[str]:
        """Return the nodes that can act and have quorum."""
        return [
            node.name for node in self.awake() if node.manager is not None and node.manager.situation.rights.quorate
        ]

    @property
    def unfenced(self) -> dict[str, str]:
        """Return the nodes that are really lost and that the others cannot fence, with the reason.

        Reachable nodes are excluded, because an isolated node may report all the others as unfenced.
        """
        here = {node.name for node in self.awake()} | {
            name for name, far in self.remotes.items() if far.machine.is_on and far.is_plugged
        }
        here -= self.watch.unreachable
        return {name: why for name, why in self.watch.unfenced.items() if name not in here}

    def freeze(self, name: str) -> None:
        """Freeze a whole machine and its guests for the rest of the run."""
        for guest in list(self.guests.on(name)):
            self.freeze(guest)
        if name in self.remotes:
            RemoteCut(node=name).inject(self)
            self.watch.freeze(name)
        elif self.nodes[name].machine.is_on:
            StopProcess(node=name, ns=FOREVER_NS, is_killable=False).inject(self)
            self.nodes[name].feeder.stop(FOREVER_NS, with_watchdog=False)
            self.watch.freeze(name)

    def darken(self, networks: Collection[str], nodes: Iterable[str] | None = None) -> None:
        """Make the arbiters, devices and hosts in these networks unreachable from `nodes` (None: all nodes)."""
        for name in self.nodes if nodes is None else nodes:
            self.dark |= {(name, network) for network in networks}
        self._look_outside()

    def answers(self, node: str, host: str) -> bool:
        """Return whether an external host answers a node."""
        return host not in self.silent and (node, network_of(host)) not in self.dark

    def silence(self, host: str) -> None:
        """Make an external host fail."""
        self.silent.add(host)
        self._look_outside()

    def break_arbiter(self, name: str) -> None:
        self.broken_arbiters.add(name)
        self._look_outside()

    def _look_outside(self) -> None:
        """Update the services and arbiters to match which external hosts each node can reach."""
        for name, service in self.services.items():
            for node in self.watch.where(name):
                if not all(self.answers(node, host) for host in service.needs):
                    self.watch.fails(name, node)
        for name, model in self.arbiters.models.items():
            arbiter, hosts = model.arbiter, hosts_of(model.arbiter)
            need = arbiter.number("need") if arbiter.kind == "reference" else 1
            for node in self.nodes:
                reached = sum(self.answers(node, host) for host in hosts)
                is_cut = name in self.broken_arbiters or (bool(hosts) and reached < need)
                if is_cut and arbiter.nature is Nature.VETO:
                    model.says[node] = Verdict.OBJECTS
                elif is_cut:
                    model.cut.add(node)

    def ends(self, node: str, service: str) -> None:
        """Make a service die. A cluster node learns of it at once if the service raises events."""
        for resource in [each for each in self.places[node].machine.services if plain(each) == service]:
            self.doings.dead.add((node, service))
            ServiceDies(node=node, resource=resource).inject(self)
            if self.services[service].is_heard and node in self.nodes:
                news = ev.ServiceNews(about="service", name=resource, has_crashed=True)
                self.world.after(NEWS_NS, partial(self.nodes[node].learns, news))

    def fence(self, by: str, effect: fx.RunFenceAgent, done: Callable[[int], None]) -> None:
        device, target = self.power.get(effect.device), effect.parameters.get("nodename", "")
        action = effect.action
        if device is None or not self._reaches(by, device):
            self.world.after(min(SILENT_NS, effect.timeout_ms * MILLISECOND), lambda: done(1))
            return
        if action not in ("off", "reboot", "on"):
            is_off = action == "status" and target in self.places and not self.places[target].machine.is_on
            self.world.after(self.between(*ASKED_NS), lambda: done(2 if is_off else 0))
            return
        self.notify(lambda observer: observer.fences(by, effect, target))
        machine = self.places.get(self.machines.get(device.id, target))

        def act() -> None:
            if machine is None or not self._obeys(device, machine):
                done(1)
                return
            meant = "" if machine.name == target else f", and {target} was meant"
            if meant and action != "on":
                self.watch.astray.setdefault(machine.name, device.id)
            self.world.note(device.id, f"{action} {machine.name} for {by}{meant}")
            if action != "on":
                if isinstance(machine, SimulatedRemote) and machine.name in self.watch.frozen:
                    machine.is_plugged = True  # it was unreachable only because it was frozen
                machine.power_off()
            if action != "off":
                self.world.after(BOOT_NS, lambda: self._boots(machine))
            done(0)

        known = self.times.fencing_ms(device.id)
        span = SHOT_NS if known is None else (known * MILLISECOND * 4 // 5, known * MILLISECOND)
        needs, may = self.between(*span), effect.timeout_ms * MILLISECOND
        if device.agent == DISK_AGENT and machine is not None:
            needs = self._letter_ns(machine)
        self.world.after(min(needs, may), act if needs <= may else lambda: done(TIMED_OUT))

    def _boots(self, node: SimulatedNode) -> None:
        node.boot()
        if node.machine.is_on:
            self.watch.boots(node.name)

    def _reaches(self, node: str, device: Device) -> bool:
        if device.id in self.broken:
            return False
        kind = {DISK_AGENT: "disk", WITNESS_AGENT: "witness"}.get(device.agent)
        if kind is not None:
            return any(model.arbiter.kind == kind and node not in model.cut for model in self.arbiters.models.values())
        return not any(device.id in place.devices and (node, place.name) in self.dark for place in self.switches)

    def _obeys(self, device: Device, machine: SimulatedNode) -> bool:
        """Return whether the device can fence the machine.

        Only a live node reads a poison pill on the quorum disk. Silence proves that a node is off only if it has a
        watchdog.
        """
        if device.agent != DISK_AGENT:
            return True
        is_reader = machine in self.awake() and self._reaches(machine.name, device)
        return is_reader or (bool(self.settings.watchdog.device) and not isinstance(machine, SimulatedRemote))

    def _letter_ns(self, machine: SimulatedNode) -> int:
        """Return the time until a node that was sent a poison pill counts as off.

        That is soon if it answers, and otherwise when its watchdog is certain to have fired.
        """
        disk = next(model.arbiter for model in self.arbiters.models.values() if model.arbiter.kind == "disk")
        times = disk_timing.times_of(self.settings, disk)
        if machine in self.awake() and machine.name not in self.arbiters.models[disk.name].cut:
            return (disk_timing.quiet_ms(times.interval_ms) + 2 * times.interval_ms) * MILLISECOND
        return disk_timing.letter_wait_ms(disk_timing.death_ms(times), times.drift_ppm) * MILLISECOND

    def _is_content(self, node: SimulatedNode) -> bool:
        """Return whether a node can read the quorum disk or is in a majority. If not, its disk process stops the
        watchdog from being fed.
        """
        if not any(model.arbiter.kind == "disk" and node.name in model.cut for model in self.arbiters.models.values()):
            return True
        view = node.manager.situation.view if node.manager is not None else None
        votes = {each.id: each.votes for each in self.settings.nodes}
        return view is not None and 2 * sum(votes.get(member, 0) for member in view.members) > sum(votes.values())


class _Resets(Observer):
    """Records the nodes that self-fence, and schedules their next boot."""

    def __init__(self, cluster: ProvedCluster) -> None:
        self._cluster = cluster

    def self_fenced(self, node: str, cause: str) -> None:
        cluster = self._cluster
        cluster.watch.struck.add(node)
        cluster.world.after(BOOT_NS, lambda: cluster._boots(cluster.nodes[node]))


class _Pings(Observer):
    """Simulates ping agents, which report in a node attribute how many external hosts answer."""

    def __init__(self, cluster: ProvedCluster) -> None:
        self._cluster = cluster
        self._told: dict[tuple[str, str], str] = {}

    def ended(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        service = self._cluster.services.get(plain(effect.resource))
        ping = service.ping if service is not None else None
        if ping is None or rc or effect.operation not in ("start", "monitor"):
            return
        reached = sum(self._cluster.answers(node, host) for host in ping.hosts)
        value, key = str(reached * ping.weight), (self._cluster.places[node].machine.boot_id, ping.attribute)
        if self._told.get(key) != value:
            self._told[key] = value
            self._cluster.set_attribute(node, ping.attribute, value)


def _device_monitor_ms(cib: Cib) -> int:
    """Return the longest monitor interval of the fence devices that services are bound to."""
    found = (cib.find_id(bond.device) for bond in bonds_to_devices(cib))
    return max((monitor_ms(cib, device) for device in found if device is not None), default=0)


def staged(cib: Cib, settings: Settings) -> bytes:
    """Return the configuration with the nodes of quorate.toml, without the status and without the stored cluster-wide
    settings.
    """
    copy = cib.copy()
    root = copy.root
    for each in root.findall("configuration/crm_config/cluster_property_set[@id='quorate-settings']"):
        parent = each.getparent()
        assert parent is not None
        parent.remove(each)
    ids = {node.name: str(node.id) for node in settings.nodes}
    for element in root.findall("configuration/nodes/node"):
        parent, name = element.getparent(), element.get("uname") or ""
        if name in ids:
            element.set("id", ids[name])
        elif element.get("type", "member") in ("member", "normal") and parent is not None:
            parent.remove(element)
    for child in list(copy.status):
        copy.status.remove(child)
    return etree.tostring(root)


def _attributes(cib: Cib, names: Collection[str]) -> list[tuple[str, str, str]]:
    """Return (node, name, value) of the transient attributes to restore: failures, and those set by the administrator
    or by unknown agents.
    """
    return [
        (state.get("uname") or "", pair.get("name") or "", pair.get("value") or "")
        for state in cib.status.iterchildren("node_state")
        for pair in state.iterfind("transient_attributes/instance_attributes/nvpair")
        if state.get("uname") in names
        and (not (name := pair.get("name") or "").startswith(_KEPT) or name.startswith(_HEALTH))
    ]
