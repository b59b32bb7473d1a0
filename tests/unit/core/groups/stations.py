"""Simulated nodes for testing application groups: real engines, the group layer, a stub manager and client programs."""

from __future__ import annotations

import msgspec

from quorate.core.groups import interface
from quorate.core.groups.machine import GroupLayer
from quorate.model.engine import applications, group
from quorate.model.ids import NodeId
from quorate.simulation.network import Network
from quorate.simulation.world import World
from tests.campaigns.group.cluster import EngineNode, engine_configuration

TOKEN_MS = 500


class Program(msgspec.Struct):
    """One member of a group, with the events that it received, in order, and the number of messages that it sent."""

    node: int
    name: str
    number: int
    told: list[applications.GroupEvent] = msgspec.field(default_factory=list)
    sent: int = 0
    held: bool = False

    @property
    def views(self) -> list[applications.GroupView]:
        return [event for event in self.told if isinstance(event, applications.GroupView)]

    @property
    def members(self) -> tuple[str, ...]:
        return self.views[-1].members if self.views else ()

    @property
    def payloads(self) -> list[bytes]:
        return [event.payload for event in self.told if isinstance(event, applications.GroupMessage)]

    @property
    def ended(self) -> str:
        last = self.told[-1:]
        return last[0].cause if last and isinstance(last[0], applications.GroupMembershipEnded) else ""


class Station:
    """A node with an engine, a group layer, client programs and a manager that only joins."""

    def __init__(self, cluster: Cluster, node: int, nodes: int, links: tuple[str, ...]) -> None:
        self.cluster = cluster
        self.engine = EngineNode(cluster.world, cluster.network, engine_configuration(node, nodes, links, TOKEN_MS))
        self.engine.listener = self.from_engine
        self.node = node
        self.manager: list[group.EngineEvent] = []
        self.layer = self.fresh()
        self.incarnation = 0

    def fresh(self) -> GroupLayer:
        return GroupLayer(NodeId(self.node), {NodeId(n): f"n{n}" for n in self.cluster.ids})

    def start(self) -> None:
        self.layer = self.fresh()
        self.engine.start()
        self.join()

    def crash(self) -> None:
        self.engine.crash()
        for program in self.cluster.programs.values():
            if program.node == self.node and not program.ended:
                program.told.append(applications.GroupMembershipEnded(cause="crashed"))

    def join(self) -> None:
        self.incarnation += 1
        self.ask_manager(group.JoinRequest(incarnation=self.node * 1000 + self.incarnation))

    def ask_manager(self, request: group.EngineRequest) -> None:
        self.carry_out(interface.ManagerRequest(request))

    def drop_manager(self) -> None:
        self.engine.on_manager_gone("died")
        self.carry_out(interface.ManagerGone("the manager died"))

    def from_engine(self, event: group.EngineEvent) -> None:
        self.carry_out(interface.FromEngine(event))

    def carry_out(self, event: interface.Event) -> None:
        for effect in self.layer.handle(event, self.cluster.world.now):
            match effect:
                case interface.ToEngine(request=request):
                    self.engine.send_request(request)
                case interface.ToManager(event=told):
                    self.manager.append(told)
                case interface.ToClient(client=client, event=told):
                    self.cluster.programs[client].told.append(
                        applications.decode_event(applications.encode(told)),
                    )
                case interface.DisconnectClient(client=client, cause=cause):
                    self.cluster.programs[client].told.append(applications.GroupMembershipEnded(cause=cause))
                case interface.PauseClient(client=client, is_paused=held):
                    self.cluster.programs[client].held = held


class Cluster:
    def __init__(self, seed: int | str, nodes: int, links: tuple[str, ...] = ("lan",)) -> None:
        self.world = World(seed)
        self.network = Network(self.world, links)
        self.ids = range(1, nodes + 1)
        self.programs: dict[int, Program] = {}
        self.stations = {n: Station(self, n, nodes, links) for n in self.ids}

    def run(self, tokens: float) -> None:
        until = self.world.now + int(tokens * TOKEN_MS * 1_000_000)
        while self.world.step(until):
            pass
        self.world.now = max(self.world.now, until)

    def program(self, node: int, name: str = "g") -> Program:
        member = Program(node, name, len(self.programs) + 1)
        self.programs[member.number] = member
        self.ask(member, applications.GroupJoinRequest(name=name))
        return member

    def ask(self, program: Program, request: applications.GroupRequest) -> None:
        event = interface.ClientRequest(program.number, 7_000 + program.number, request)
        self.stations[program.node].carry_out(event)

    def say(self, program: Program, text: bytes | None = None) -> None:
        program.sent += 1
        payload = b"%d/%d" % (program.number, program.sent) if text is None else text
        self.ask(program, applications.GroupSendRequest(token=program.sent, payload=payload))

    def leave(self, program: Program) -> None:
        self.stations[program.node].carry_out(interface.ClientGone(program.number))
        program.told.append(applications.GroupMembershipEnded(cause="left"))
