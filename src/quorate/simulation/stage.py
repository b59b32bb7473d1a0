"""The stage: nodes, wires, arbiters, fence devices and agents of one cluster, from the settings of any quorate.toml and any CIB.

What happens on it (faults, administrators, scripts) and what judges it (checkers) stand beside it: they call its methods, and
observe. The stage itself knows no configuration, no fault and no rule. Whoever wants to prove something about a cluster puts that
cluster's settings and CIB here, gives the agents the times that were measured (`agents.times`), and watches.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core.manager import ManagerConfiguration
from quorate.model.arbiters import ArbiterAnswer, Question
from quorate.model.engine import wire
from quorate.model.entries import Position
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.messages import protocol
from quorate.model.node_names import as_known
from quorate.model.settings import Settings

from .arbiters import Outside
from .ground import Ground
from .network import Network
from .refusals import refuse
from .remotes import Calls, RemoteStageNode
from .services import Agents
from .stage_node import StageMachine, StageNode
from .surroundings import AgentFaults
from .views import Views
from .world import World

LINKS = ("net0", "net1")
BOOT_NS = (4 * SECOND, 12 * SECOND)


class Observer:
    """What an onlooker may want to know; it raises `Violation` when something must not be. Nothing here is told to the cluster."""

    def begins(self, node: str, effect: fx.RunAgent) -> None:
        """An agent's action begins."""

    def ended(self, node: str, effect: fx.RunAgent, rc: int) -> None: ...

    def came_to_life(self, node: str, resource: str) -> None: ...

    def promoted(self, node: str, resource: str) -> None: ...

    def ended_life(self, node: str, resource: str) -> None:
        """By a stop, by a migration, or by itself; not with its machine's power."""

    def reported(self, node: str, report: fx.Report) -> None: ...

    def fences(self, by: str, effect: fx.RunFenceAgent, target: str) -> None:
        """A fence device is told to take a node's power."""

    def lost_power(self, node: str) -> None: ...

    def ended_itself(self, node: str, cause: str) -> None:
        """It switches itself off, or reboots."""


class Device(msgspec.Struct):
    """A power switch beside the network. Chances of 0 to 1; `ns`: how long it takes. `feigns`: it says that it has done it, and does
    nothing, as `fence_sbd` where no SBD reads the disk."""

    fail: float = 0.0
    hang: float = 0.0
    feigns: bool = False
    ns: tuple[int, int] = (50 * MILLISECOND, 900 * MILLISECOND)


class Stage:
    """`nodes` by name; after a change of `network`, call `views.wires_changed`. Time passes in `world`."""

    def __init__(self, world: World, settings: Sequence[ManagerConfiguration], cib: bytes, links: Sequence[str] = LINKS) -> None:
        self.world = self.clock = world
        self._luck = world.stream("agents")
        self.network = Network(world, links)
        self.views = Views(world, self.network, settings[0].token_ms * MILLISECOND)
        self.arbiters = Outside(world, settings[0].arbiters, world.stream("arbiters"))
        self.agents = Agents(self.between)
        self.faults = AgentFaults()
        self.devices: dict[str, Device] = {}
        self.outlets: dict[str, str] = {}  # of machines that were renamed since: names on the power switch -> their names
        self.observers: list[Observer] = []
        self._serial = 0
        self._asked: dict[int, Callable[[protocol.Answer], None]] = {}
        self.nodes: dict[str, StageNode] = {}
        self.remotes: dict[str, RemoteStageNode] = {}
        self.calls = Calls(self)
        self.ground = Ground({}, frozenset())
        for each in settings:
            machine = self.add(each).machine
            machine.disk.cib = cib
            machine.disk.position = Position(1, 0)
            machine.disk.promised = machine.disk.lineage = 1

    def add(self, settings: ManagerConfiguration) -> StageNode:
        """A machine of which the others know nothing, with an empty disk, switched off. Its boots are not those of a former one of this
        name: in reality boot ids and the numbers of a manager's runs are random."""
        former = self.ground.machines.get(settings.node)
        machine = StageMachine(name=settings.node, id=settings.node_id, boot=former.boot if former is not None else 0)
        node = self.nodes[settings.node] = StageNode(machine, self, settings)
        self.ground.machines[settings.node] = machine
        self.network.attach(machine.id, _no_packets)
        return node

    def add_remote(self, name: str) -> RemoteStageNode:
        """A machine that is no member, with its daemon, switched off."""
        machine = StageMachine(name=name, id=0)
        node = self.remotes[name] = RemoteStageNode(machine, self)
        self.ground.machines[name] = machine
        return node

    @property
    def places(self) -> dict[str, StageNode]:
        """Wherever a service can run."""
        return {**self.nodes, **self.remotes}

    @classmethod
    def of(cls, world: World, settings: Settings, cib: bytes) -> Stage:
        """The cluster of a quorate.toml, whosever it is."""
        nodes = [msgspec.structs.replace(settings, node=node.name) for node in settings.nodes]
        return cls(world, [ManagerConfiguration.of(each, "simulated") for each in nodes], cib, [link.name for link in settings.links])

    # ---- surroundings of the nodes ------------------------------------------------------------------------------

    def send(self, node: str, link: str, peers: tuple[NodeId, ...], packet: wire.Packet) -> None:
        raise AssertionError("the stage's engines send no packets")

    def chance(self, probability: float) -> bool:
        return probability > 0 and self._luck.random() < probability

    def between(self, low: int, high: int) -> int:
        return low + int(self._luck.random() * (high - low + 1))

    def ask_arbiter(self, node: str, question: Question, answered: Callable[[ArbiterAnswer], None]) -> None:
        self.arbiters.ask(node, question, answered)

    def refuse(self, node: str) -> None:
        refuse(self.world, self.network, self.nodes, node)

    def fence(self, by: str, effect: fx.RunFenceAgent, done: Callable[[int], None]) -> None:
        device = self.devices.get(effect.device) or self.devices.setdefault(effect.device, Device())
        action = effect.action
        given = effect.parameters.get("port") or effect.parameters.get("nodename") or ""
        target = self.outlets.get(given) or as_known(given, self.places)  # a switch does not mind the letters
        if action not in ("off", "reboot", "on"):
            is_off = action == "status" and target in self.places and not self.places[target].machine.is_on
            self.clock.after(20 * MILLISECOND, lambda: done(2 if is_off else 0))
            return
        for observer in self.observers:
            observer.fences(by, effect, target)
        if self.chance(device.hang):
            self.clock.after(effect.timeout_ms * MILLISECOND, lambda: done(124))
            return
        fails = self.chance(device.fail)

        def act() -> None:
            node = self.places.get(target)
            if node is None or fails:
                done(1)
                return
            self.world.note("device", f"{action} {target} for {by}{' (nothing happens)' if device.feigns else ''}")
            if device.feigns:
                done(0)
                return
            if action != "on":
                node.power_off()
            if action != "off":
                self.clock.after(self.between(*BOOT_NS), node.boot)
            done(0)

        self.clock.after(self.between(*device.ns), act)

    def listed(self, device: str) -> str:
        """Whom a fence device knows, as its agent prints it."""
        return "\n".join(self.nodes)

    def observe(self, node: str, effect: fx.Effect) -> None:
        if isinstance(effect, fx.Report):
            if effect.severity != "debug":
                fields = " ".join(f"{key}={value}" for key, value in effect.fields.items() if value)
                self.world.note(node, f"{effect.severity} {effect.code} {fields}")
            for observer in self.observers:
                observer.reported(node, effect)

    def answered(self, node: str, client: int, answer: protocol.Answer) -> None:
        heard = self._asked.pop(getattr(answer, "serial", 0), None)
        if heard is not None:
            heard(answer)

    def told(self, node: str, what: str) -> None:
        self.world.note(node, what)

    def reach(self, node: StageNode, effect: fx.CallRemote | fx.ToRemote | fx.HangUp) -> None:
        self.calls.perform(node, effect)

    def hang_up(self, node: StageNode) -> None:
        """Its manager is gone."""
        if node.machine.is_on:
            self.calls.closed_by(node)
        else:
            self.calls.fell_silent(node)

    # ---- what agents do -----------------------------------------------------------------------------------------

    def begins(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation != "monitor":
            self.world.note(node, f"begins {effect.resource} {_told(effect)}")
        for observer in self.observers:
            observer.begins(node, effect)

    def ended(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        if effect.operation != "monitor" or rc not in (0, 7, 8):
            self.world.note(node, f"ended {effect.resource} {_told(effect)}: {rc}")
        for observer in self.observers:
            observer.ended(node, effect, rc)

    def came_to_life(self, node: str, resource: str) -> None:
        for observer in self.observers:
            observer.came_to_life(node, resource)

    def promoted(self, node: str, resource: str) -> None:
        for observer in self.observers:
            observer.promoted(node, resource)

    def ended_life(self, node: str, resource: str) -> None:
        for observer in self.observers:
            observer.ended_life(node, resource)

    def lost_power(self, node: str) -> None:
        self.world.note(node, "has no power")
        for observer in self.observers:
            observer.lost_power(node)

    def ended_itself(self, node: str, cause: str) -> None:
        self.world.note(node, f"ends itself: {cause}")
        for observer in self.observers:
            observer.ended_itself(node, cause)

    def moves(self, source: str, target: str, resource: str) -> None:
        """A guest goes over alive: it runs here, then there, never on both."""
        node = self.places.get(target)
        life = self.places[source].machine.lives.pop(resource, None)
        if life is None:
            return
        self.ended_life(source, resource)
        if node is not None and node.machine.is_on:
            life.since = self.clock.now
            node.machine.lives[resource] = life
            self.came_to_life(target, resource)

    def dies(self, node: str, resource: str) -> None:
        """A service ends by itself."""
        if self.places[node].machine.lives.pop(resource, None) is not None:
            self.world.note(node, f"{resource} dies")
            self.ended_life(node, resource)

    def owners(self, resource: str) -> list[str]:
        return [name for name, node in self.places.items() if resource in node.machine.lives]

    # ---- clients ------------------------------------------------------------------------------------------------

    def new_request(self, purpose: str) -> tuple[int, str]:
        """A serial and an id for a client's request."""
        self._serial += 1
        return self._serial, f"{purpose}-{self._serial}"

    def ask(self, node: str, request: protocol.Request, answered: Callable[[protocol.Answer], None] | None = None) -> None:
        if answered is not None:
            self._asked[request.serial] = answered
        self.nodes[node].ask(1, request)


def _told(effect: fx.RunAgent) -> str:
    """An action as a person reads it; a notification with what it carries."""
    if effect.operation != "notify":
        return effect.operation
    meta = effect.meta
    what = meta.get("notify_operation", "")
    return f"notify {meta.get('notify_type')}-{what} [{meta.get(f'notify_{what}_uname', '').strip()}]"


def _no_packets(link: str, source: int, datagram: object) -> None:
    raise AssertionError("the stage's engines send no packets")
