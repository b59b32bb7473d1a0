"""A whole cluster in virtual time: N nodes, their wires, fence devices, and a client outside.

Decided here: what the nodes see of the world around them, and what must hold. Safety is checked at each change of the ground truth, all
through. What happens to the cluster is in `play`.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.core import effects as fx
from quorate.core.arbitration.lost_node_waits import ENDS_MAX
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.membership.configuration import EngineConfiguration, LinkConfiguration, LinkKind, NodeConfiguration
from quorate.core.messaging import interface as engine_ev
from quorate.core.messaging.engine import HeartbeatEngine
from quorate.core.messaging.replay import ReplayWindow
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.refuted import liars
from quorate.model.arbiters import ArbiterAnswer, Question
from quorate.model.cib import Cib, Operation, apply
from quorate.model.cib.patchset import diff
from quorate.model.engine import wire
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.messages import protocol
from quorate.model.settings import Node, Quorum, UdpLink
from quorate.model.settings.agreed import Agreed

from .arbiters import Arbiters, Watchdog
from .configuration import simulated_configuration
from .corosync import SimulatedCorosync
from .corosync_machine import CorosyncSimulatedNode
from .ground import Ground, Machine, Violation
from .machine import STALL_NS, SimulatedNode
from .network import Network
from .plan import Outcome, Plan
from .recipes import WATCHDOG_MS
from .refusals import refuse
from .surroundings import AgentFaults
from .world import World

LINKS = ("net0", "net1")
FORM_NS = 40 * SECOND
HEADER_BYTES = 24
PEACE_NS = 240 * SECOND
PLAIN_CUTS = frozenset({"partition"})  # both notice at the same time, and nothing else is slow or broken
OPEN_FENCING = "at rest, and still owed: the fencing of"
STEP_NS = SECOND
VETO_KNOWN_NS = 3 * SECOND  # by then votequorum's callbacks have come and a view that knows of them has begun


class CalmConfiguration(EngineConfiguration, frozen=True):
    """Four beats in a token instead of ten: a third of a run's cost is beats. The group layer's own simulation has them all, and so has
    a token that adapts."""

    @property
    def beat_ns(self) -> int:
        return super().beat_ns if self.token_min_ms else self.token_ns // 4

    @property
    def beat_fast_ns(self) -> int:
        return self.token_ns // 10


class FenceDevice(msgspec.Struct):
    """The power switch. It stands beside the network: cuts of the heartbeats do not reach it. `longest_ms`: what it takes to
    switch off, at most."""

    longest_ms: int = 900
    fail: float = 0.0
    slow: float = 0.0
    lie: float = 0.0


class Datagram:
    """What travels: the header, and the packet as bytes. Receivers share one decoded packet, which nobody can change."""

    __slots__ = ("_packet", "data", "incarnation", "sequence")

    def __init__(self, incarnation: int, sequence: int, data: bytes) -> None:
        self.incarnation = incarnation
        self.sequence = sequence
        self.data = data
        self._packet: wire.Packet | None = None

    def __len__(self) -> int:
        return HEADER_BYTES + len(self.data)

    def packet(self) -> wire.Packet:
        if self._packet is None:
            self._packet = wire.decode(self.data)
        return self._packet


class SimulatedCluster:
    """`luck` is that of what happens to it."""

    def __init__(
        self,
        seed: int,
        plan: Plan,
        *,
        make_engine: Callable[[EngineConfiguration], HeartbeatEngine] = HeartbeatEngine,
        make_manager: Callable[[ManagerConfiguration], Manager] = Manager,
    ) -> None:
        self.plan = plan
        self.world = World(seed)
        self.clock = self.world
        self.seed = seed
        self.luck = self.world.stream("faults")
        self._agents_luck = self.world.stream("agents")
        self.faults = AgentFaults()
        self.device = FenceDevice()
        self.network = Network(self.world, LINKS)
        self.arbiters = Arbiters(self, plan.defence.arbiters, self.world.stream("arbiters"))
        self.watchdog = Watchdog(self, WATCHDOG_MS, STALL_NS) if plan.defence.watchdog else None
        names = [f"n{i + 1}" for i in range(plan.size)]
        machines = {name: Machine(name=name, id=i + 1) for i, name in enumerate(names)}
        self.configuration = simulated_configuration(
            names, self.world.stream("configuration"), plan.policy, plan.stonith, accepted=not plan.is_exclusive,
            watchdog_wait_s=plan.defence.watchdog_wait_s,
        )  # fmt: skip
        self.ground = Ground(machines, self.configuration.exclusive if plan.is_exclusive else frozenset())
        self.corosync: SimulatedCorosync | None = None
        if plan.engine == "corosync":
            self.corosync = SimulatedCorosync(self.world, self.network, plan.token_ms * MILLISECOND, plan.two_node)
        self.nodes: dict[str, SimulatedNode] = {}
        for name in names:
            settings = self._engine_settings(name, machines), self._manager_settings(name, machines)
            if self.corosync is not None:
                self.nodes[name] = CorosyncSimulatedNode(
                    machines[name], self, self.corosync, *settings, make_manager=make_manager
                )
            else:
                self.nodes[name] = SimulatedNode(machines[name], self, *settings, make_engine, make_manager)
            self.network.attach(machines[name].id, self._receiver(name))
        self._sequence = 0
        self._serial = 0
        self._asked: dict[int, str] = {}
        self._forced: set[int] = set()  # serials; membership only
        self._called_off: dict[int, str] = {}  # serials of a person's words -> the node on which they were given
        self.acknowledged: set[str] = set()
        self.forced: set[str] = set()  # acknowledged, and written without quorum
        self._shots: dict[str, tuple[int, str]] = {}  # whose power was cut last: when, by whom
        self._orders = 0  # that fence devices have yet to carry out, whether or not somebody still waits for them
        self.by_few: set[str] = set()  # acknowledged by those who were left when the others were certainly down
        self.last_trouble = dict.fromkeys(names, -(10**18))
        self.in_trouble = False
        self.lies = 0
        self.outcome = Outcome(seed=seed, plan=plan, virtual_s=0.0, steps=0)

    # ---- building -----------------------------------------------------------------------------------------------

    def _engine_settings(self, name: str, machines: dict[str, Machine]) -> EngineConfiguration:
        peers = tuple((NodeId(m.id), m.name) for m in machines.values() if m.name != name)
        return CalmConfiguration(
            agreed=self._file(machines),
            node=NodeId(machines[name].id),
            nodes=tuple(NodeConfiguration(id=NodeId(m.id), name=m.name) for m in machines.values()),
            links=tuple(
                LinkConfiguration(name=link, number=i, kind=LinkKind.UDP, peers=peers) for i, link in enumerate(LINKS)
            ),
        )

    def _file(self, machines: dict[str, Machine]) -> Agreed:
        defence = self.plan.defence
        quorum = Quorum(
            two_node=self.plan.two_node,
            wait_for_all=self.plan.two_node or defence.wait_for_all,
            last_man_standing=defence.last_man_standing_ms >= 0,
            last_man_standing_window_ms=max(0, defence.last_man_standing_ms),
            auto_tie_breaker=defence.tie_breaker,
        )
        return Agreed(
            cluster="simulated",
            nodes=tuple(Node(name=m.name, id=m.id) for m in machines.values()),
            links=tuple(
                UdpLink(name=link, number=i, port=5405 + i, addresses={m.name: f"10.{i}.0.{m.id}" for m in machines.values()})
                for i, link in enumerate(LINKS)
            ),
            engine=self.plan.engine,
            token_ms=self.plan.token_ms,
            token_min_ms=self.plan.token_min_ms,
            quorum=quorum,
            arbiters=defence.arbiters,
            watchdog_ms=WATCHDOG_MS if defence.watchdog else 0,
        )

    def _manager_settings(self, name: str, machines: dict[str, Machine]) -> ManagerConfiguration:
        return ManagerConfiguration(
            cluster="simulated",
            node=name,
            file=self._file(machines),
            nodes=tuple((m.name, m.id, 1) for m in machines.values()),
            two_node=self.plan.two_node,
            wait_for_all=self.plan.two_node or self.plan.defence.wait_for_all,
            arbiters=self.plan.defence.arbiters,
            watchdog_ms=WATCHDOG_MS if self.plan.defence.watchdog else 0,
            tie_breakers=tuple(machines) if self.plan.defence.tie_breaker else (),
            last_man_standing_ms=self.plan.defence.last_man_standing_ms,
            settings_digest="simulated",
        )

    # ---- surroundings of the nodes ------------------------------------------------------------------------------

    def chance(self, probability: float) -> bool:
        return probability > 0 and self._agents_luck.random() < probability

    def between(self, low: int, high: int) -> int:
        return self._agents_luck.randint(low, high)

    def send(self, node: str, link: str, peers: tuple[int, ...], packet: wire.Packet) -> None:
        sender = self.nodes[node]
        assert sender.engine is not None
        self._sequence += 1
        datagram = Datagram(sender.engine_incarnation, self._sequence, wire.encode(packet))
        source = sender.machine.id
        for peer in peers:
            self.network.send(link, source, peer, datagram)

    def _receiver(self, name: str) -> Callable[[str, int, Datagram], None]:
        node = self.nodes[name]
        windows: dict[tuple[int, str], tuple[int, ReplayWindow]] = {}

        def receive(link: str, source: int, datagram: Datagram) -> None:
            if not node.engine_process.alive:
                return
            incarnation, sequence = datagram.incarnation, datagram.sequence
            known, window = windows.get((source, link), (0, None))
            if incarnation < known:
                return
            if window is None or incarnation > known:
                window = ReplayWindow()
                windows[source, link] = (incarnation, window)
            if window.is_replay(sequence):
                return
            window.accept(sequence)
            node.receive(
                engine_ev.PacketReceived(
                    link=link,
                    peer=NodeId(source),
                    incarnation=incarnation,
                    packet=datagram.packet(),
                    size=len(datagram),
                )
            )

        return receive

    def refuse(self, node: str) -> None:
        refuse(self.world, self.network, self.nodes, node)

    def fence(self, by: str, effect: fx.RunFenceAgent, done: Callable[[int], None]) -> None:
        """The device takes its time; off is off once it says so, unless it lies."""
        action = effect.action
        target = effect.parameters.get("port") or effect.parameters.get("nodename") or ""
        slow = self.chance(self.device.slow)
        timeout = effect.timeout_ms * MILLISECOND
        delay = timeout + SECOND if slow else self.between(50, self.device.longest_ms) * MILLISECOND
        if action in ("monitor", "status", "list", "metadata"):
            is_off = action == "status" and target in self.nodes and not self.nodes[target].machine.is_on
            self.clock.after(20 * MILLISECOND, lambda: done(2 if is_off else 0))
            return
        self._check_cause(by, target)
        self._check_boot(by, target, effect.key)
        self._check_trust(by, target, effect.device)
        self.arbiters.check_postponed(by, target)
        ordered = self.world.now
        fails, lies = self.chance(self.device.fail), self.chance(self.device.lie)

        def act() -> None:
            self._orders -= 1
            node = self.nodes.get(target)
            if node is None or fails:
                done(1)
                return
            self.world.note("device", f"{action} {target} for {by}{' (a lie)' if lies else ''}")
            self.arbiters.shot(by, target)
            if lies:
                node.machine.lied_about = True
                self.lies += 1
            elif action in ("off", "reboot"):
                self._check_race(by, target, ordered)
                node.power_off()
                self.last_trouble[target] = self.world.now
                self.outcome.fencings += 1
            if action in ("reboot", "on") and not lies:
                self.clock.after(self.between(4 * SECOND, 12 * SECOND), node.boot)
            done(0)

        if slow:
            self.clock.after(timeout, lambda: done(124))
            if self.chance(0.5):
                self._orders += 1
                self.clock.after(delay, lambda: self._late(action, target))
            return
        self._orders += 1
        self.clock.after(delay, act)

    def ask_arbiter(self, node: str, question: Question, answered: Callable[[ArbiterAnswer], None]) -> None:
        self.arbiters.ask(node, question, answered)

    def _late(self, action: str, target: str) -> None:
        """A device that timed out and acts all the same."""
        self._orders -= 1
        node = self.nodes.get(target)
        if node is not None and action in ("off", "reboot"):
            node.power_off()
            self.last_trouble[target] = self.world.now
            self.clock.after(8 * SECOND, node.boot)

    def _check_boot(self, by: str, target: str, key: str) -> None:
        """What was owed of one boot is not done to the next, once that is known to who does it."""
        manager = self.nodes[by].manager
        assert manager is not None
        fence = manager.state.fences.get(key.split(":")[1])
        known = manager.state.boot_ids.get(target, "")
        if fence is not None and fence.request.action != "on" and known not in ("", fence.request.boot_id):
            raise Violation("shot-for-a-former-boot", f"{by} fences {target} for what {fence.request.boot_id} owed")

    def _check_trust(self, by: str, target: str, device: str) -> None:
        """A device that has declared a node off in vain does not decide over a node that cannot contradict."""
        manager = self.nodes[by].manager
        assert manager is not None
        lied = liars(manager.state).get(device)
        if lied is not None and manager.state.presence(target) is not Presence.ONLINE:
            raise Violation("liar-trusted", f"{by} fences {target} with {device}, which has said of {lied} what was not true")

    def _check_race(self, by: str, target: str, ordered: int) -> None:
        """Of two that lose each other and nothing else, one is left. With the policy ignore more than two may fall apart into
        sides of which each holds the rest for heavier."""
        when, shooter = self._shots.get(by, (-1, ""))
        self._shots[target] = (self.world.now, by)
        is_ordered = self.plan.size == 2 or self.plan.policy != "ignore"
        if shooter == target and when >= ordered and is_ordered and set(self.plan.kinds) <= PLAIN_CUTS:
            raise Violation("shot-each-other", f"{by} and {target} switch each other off")

    def _check_cause(self, by: str, target: str) -> None:
        """Nothing is fenced that has had no trouble, and nothing without a recorded cause."""
        manager = self.nodes[by].manager
        assert manager is not None
        view = manager.situation.view
        self._check_waited(by, f"fences {target}")
        if not self.plan.stonith:
            raise Violation("fenced-all-the-same", f"{by} fences {target}, and fencing is switched off")
        if view is None or (self.plan.needs_majority and 2 * len(view.nodes) <= self.plan.size):
            raise Violation("fenced-without-quorum", f"{by} fences {target} from a view without a majority")
        if self.plan.policy != "ignore" and self.corosync is not None and self.corosync.has_vetoed_for(VETO_KNOWN_NS):
            raise Violation("fenced-despite-veto", f"{by} fences {target} although votequorum says no")
        open_requests = [f.request for f in manager.state.fences.values() if f.request.target == target and f.is_open]
        if not any(request.cause for request in open_requests):
            raise Violation("no-cause", f"{by} fences {target} and no request says why")
        victim = self.nodes[target]
        if set(self.plan.kinds) == {"kill-engine"} and len(victim.engine_process.failed_at) <= ENDS_MAX and victim.manager is not None:
            raise Violation("engine-not-awaited", f"{by} fences {target}, of which the engine alone has ended: it comes back by itself")
        if (
            victim.manager is not None
            and victim.engine_process.alive
            and self.world.now - max(self.last_trouble[target], self.last_trouble.get("*", -(10**18))) > 90 * SECOND
            and not self.faults.fail
        ):
            raise Violation(
                "needless-fencing", f"{by} fences {target}, which has had no trouble: {open_requests[0].cause}"
            )

    def observe(self, node: str, effect: fx.Effect) -> None:
        if isinstance(effect, fx.Report) and effect.severity not in ("debug",):
            fields = " ".join(f"{key}={value}" for key, value in effect.fields.items())
            self.world.note(node, f"{effect.severity} {effect.code} {fields}")
            if effect.code == "entry-refused":
                raise Violation("entry-refused", f"an error of ours on {node}: {fields}")
            if effect.code == "view-changed" and len(effect.fields["nodes"].split()) == self.plan.size:
                self.nodes[node].machine.knows_all = True
                self.arbiters.reunited()
        elif isinstance(effect, (fx.RunAgent, fx.RunFenceAgent)):
            if isinstance(effect, fx.RunAgent) and effect.interval_ms == 0:
                self._check_committed(node, effect)
                if effect.operation == "start":
                    self._check_waited(node, f"starts {effect.resource}")
            what = (
                f"{effect.resource} {effect.operation}"
                if isinstance(effect, fx.RunAgent)
                else f"fence {effect.action} {effect.parameters.get('port')}"
            )
            self.world.note(node, f"runs {what}")

    def _check_waited(self, node: str, what: str) -> None:
        """`wait_for_all`: of two nodes, one that has not seen the other since it was started starts nothing and fences nobody,
        unless a person has called the other off."""
        if self.plan.two_node and not self.nodes[node].machine.knows_all:
            raise Violation("not-waited", f"{node} {what}, and has not seen its peer since it was started")

    def _check_committed(self, node: str, effect: fx.RunAgent) -> None:
        """What runs is known to a majority, or to everybody in the view. Members that died or resynchronise are not asked."""
        manager = self.nodes[node].manager
        assert manager is not None and manager.replication is not None
        wanted = (node, effect.resource, effect.operation)
        request = next(
            (r for r in manager.state.pending.values() if (r.executor, r.resource, r.operation) == wanted), None
        )
        if request is None or manager.situation.view is None:
            return
        ignorant = [
            name
            for name, other in self.nodes.items()
            if other.manager is not None
            and other.manager.situation.view is not None
            and other.manager.situation.view.id == manager.situation.view.id
            and other.manager.situation.synced
            and request.key not in other.manager.state.pending
        ]
        if 2 * len(ignorant) >= self.plan.size:
            raise Violation(
                "not-committed", f"{node} runs {effect.resource} {effect.operation}, unknown to {' '.join(ignorant)}"
            )

    def answered(self, node: str, client: int, answer: protocol.Answer) -> None:
        if isinstance(answer, protocol.Reply):
            if answer.serial in self._called_off and answer.rc == 0:
                self.nodes[self._called_off[answer.serial]].machine.knows_all = True
            option = self._asked.pop(answer.serial, None)
            if option is not None and answer.rc == 0:
                (self.forced if answer.serial in self._forced else self.acknowledged).add(option)
                self.outcome.acknowledged += 1
                if self._is_minority(node):
                    self.by_few.add(option)

    def _is_minority(self, node: str) -> bool:
        """Whether the members that hold the state beside this node have no majority of the votes."""
        manager = self.nodes[node].manager
        if manager is None or manager.replication is None:
            return False
        electorate = manager.electorate
        return electorate.count(manager.replication.synced_names) < electorate.majority

    def told(self, node: str, what: str) -> None:
        self.world.note(node, what)

    # ---- the client ---------------------------------------------------------------------------------------------

    def ask_change(self, node: str, forced: bool = False) -> None:
        """Set one more cluster option through this node; every fourth time by a patch set, as the shell does."""
        self._serial += 1
        if forced:
            self._forced.add(self._serial)
        option = f"client-{self._serial}"
        pair = f'<nvpair id="{option}" name="{option}" value="1"/>'
        xml = f'<crm_config><cluster_property_set id="cib-bootstrap-options">{pair}</cluster_property_set></crm_config>'
        self._asked[self._serial] = option
        change = protocol.CibChange(
            serial=self._serial,
            request=f"request-{self._serial}",
            client="simulated",
            kind="modify",
            section="crm_config",
            xml=xml.encode(),
            allow_create=True,
            forced=forced,
        )
        manager = self.nodes[node].manager
        if self._serial % 4 == 0 and manager is not None:
            change = msgspec.structs.replace(change, kind="patch", section=None, xml=_patch_set(manager.state.cib, xml.encode()))
        self.nodes[node].ask(1, change)

    def set_attribute(self, node: str, name: str, value: str | None, target: str) -> None:
        """A transient attribute of the node `target`, set by a client of `node`."""
        self._serial += 1
        request = f"attribute-{self._serial}"
        self.nodes[node].ask(
            1, protocol.AttributeSet(serial=self._serial, request=request, name=name, value=value, node=target)
        )

    def confirm_off(self, node: str, target: str) -> None:
        """The operator's word, given on `node`, that `target` is off."""
        self._serial += 1
        if self.plan.size == 2:
            self._called_off[self._serial] = node
        self.nodes[node].ask(
            1, protocol.FenceConfirmed(serial=self._serial, request=f"confirm-{self._serial}", target=target)
        )

    def say_takeover(self, node: str, target: str, word: str) -> None:
        """A person's word about a lost node, through `node`."""
        self.arbiters.words.add(target)
        self._serial += 1
        request = f"word-{self._serial}"
        self.nodes[node].ask(1, protocol.TakeoverAsked(serial=self._serial, request=request, node=target, word=word))

    def clean_up(self, node: str) -> None:
        """The administrator, through `node`: failures are forgotten."""
        self._serial += 1
        self.nodes[node].ask(1, protocol.ClearHistory(serial=self._serial, request=f"cleanup-{self._serial}"))

    def set_standby(self, node: str, name: str, value: str) -> None:
        """The administrator, through `node`: nothing may run on `name`, or it may again."""
        self._set_of_node(node, name, "standby", value)

    def set_maintenance(self, node: str, name: str, value: str) -> None:
        """The administrator, through `node`: what runs on `name` is left alone, or it is not any more."""
        self._set_of_node(node, name, "maintenance", value)

    def _set_of_node(self, node: str, name: str, attribute: str, value: str) -> None:
        self._serial += 1
        uuid = self.nodes[name].machine.id
        xml = (
            f'<nodes><node id="{uuid}" uname="{name}"><instance_attributes id="nodes-{uuid}">'
            f'<nvpair id="nodes-{uuid}-{attribute}" name="{attribute}" value="{value}"/></instance_attributes></node></nodes>'
        )
        self.nodes[node].ask(
            1,
            protocol.CibChange(
                serial=self._serial,
                request=f"{attribute}-{self._serial}",
                client="simulated",
                kind="modify",
                section="nodes",
                xml=xml.encode(),
                allow_create=True,
            ),
        )

    def _configure(self) -> None:
        """The administrator's configuration, through the node that is there first; asked again until it is
        acknowledged."""
        if "configured" in self.acknowledged:
            return
        node = next(
            (n for _, n in sorted(self.nodes.items()) if n.manager is not None and n.manager.situation.rights.write),
            None,
        )
        if node is not None:
            self._serial += 1
            self._asked[self._serial] = "configured"
            node.ask(
                1,
                protocol.CibChange(
                    serial=self._serial,
                    request="configure",
                    client="simulated",
                    kind="replace",
                    section="configuration",
                    xml=self.configuration.xml,
                ),
            )
        self.clock.after(2 * SECOND, self._configure)

    # ---- time -----------------------------------------------------------------------------------------------------

    def _watch(self) -> None:
        """Once a second, where the defence has arbiters or a watchdog."""
        self.arbiters.check_rights()
        if self.watchdog is not None:
            self.watchdog.look()
        self.clock.after(SECOND, self._watch)

    def form(self) -> None:
        """All nodes start, and the cluster gets its configuration."""
        if self.plan.recipe:
            self.clock.after(SECOND, self._watch)
        for i, node in enumerate(self.nodes.values()):
            self.clock.after(self.luck.randint(0, 1500) * MILLISECOND + i, node.boot)
        self.clock.after(3 * SECOND, self._configure)
        self.wait_until(lambda: not self.unsettled(), self.world.now + FORM_NS, "the cluster does not form")

    def wait_until(self, is_done: Callable[[], bool], deadline: int, what: str) -> None:
        while True:
            self.world.run_until(self.world.now + STEP_NS)
            if is_done():
                return
            if self.world.now > deadline:
                why = self.unsettled()
                raise Violation("open-fencing" if why.startswith(OPEN_FENCING) else "no-convergence", f"{what}: {why}")

    # ---- what must hold ------------------------------------------------------------------------------------------

    def unsettled(self) -> str:
        """Why the cluster is not at rest yet; "" when it is."""
        managers = {}
        for name, node in self.nodes.items():
            manager = node.manager
            if manager is None or not manager.situation.synced:
                return f"{name} has not joined"
            managers[name] = manager
        dcs = {manager.situation.dc for manager in managers.values()}
        if len(dcs) != 1 or None in dcs:
            return f"no one DC: {sorted(str(dc) for dc in dcs)}"
        everyone = tuple(sorted(self.nodes))
        for name, manager in managers.items():
            if tuple(sorted(manager.situation.online)) != everyone:
                return f"{name} sees {manager.situation.online} online"
            assert manager.replication is not None
            if not manager.replication.is_stable():
                return f"{name}'s log is not stable"
        if len({manager.replication.index for manager in managers.values() if manager.replication is not None}) > 1:
            return "an entry is on its way"
        if self._orders:
            return "a fence device has yet to act"
        if "configured" not in self.acknowledged:
            return "the configuration is not acknowledged"
        dc = managers[next(iter(dcs)) or ""]
        for fence in dc.state.fences.values():
            if fence.is_open:
                return f"{OPEN_FENCING} {fence.request.target} ({fence.request.cause})"
        if not dc.controller.is_idle:
            return f"the DC {dc.situation.dc} is in {dc.controller.state_name}"
        for resource, wanted in self.configuration.wanted.items():
            owners = self.ground.owners(resource)
            if len(owners) != wanted:
                return f"{resource} is active on {owners or 'no node'}, not on {wanted}"
        return ""

    def check_at_rest(self) -> None:
        digests = {name: node.manager.state.digest() for name, node in self.nodes.items() if node.manager is not None}
        if len(set(digests.values())) != 1:
            raise Violation("replicas-differ", f"at rest the replicas differ: {digests}")
        some = next(iter(self.nodes.values())).manager
        assert some is not None
        self._check_kept(some)
        if "attributes" in self.plan.kinds:
            self._check_attributes()

    def _check_kept(self, some: Manager) -> None:
        # two sides that were told of each other's death both went on: no log can keep both their histories
        judged = self.plan.keeps_writes and not self.lies
        forks = [fork for node in self.nodes.values() for fork in node.machine.disk.forks.values()]
        for option in sorted(self.acknowledged - {"configured"}) if judged else ():
            if some.state.cib.find_id(option) is not None:
                continue
            may_lose = self.forced or option in self.by_few
            if not may_lose or not any(f'"{option}"'.encode() in fork for fork in forks):
                raise Violation("lost-write", f"the acknowledged change {option} is gone")
        for option in sorted(self.forced):
            if some.state.cib.find_id(option) is None and not any(f'"{option}"'.encode() in fork for fork in forks):
                raise Violation("fork-dropped", f"the forced change {option} is neither in force nor kept anywhere")

    def _check_attributes(self) -> None:
        """At rest, what a client sets on one node is read on all."""
        names = sorted(self.nodes)
        for i, name in enumerate(names):
            self.set_attribute(names[i - 1], f"probe-{name}", str(i + 1), name)
        self.world.run_until(self.world.now + 5 * SECOND)
        for reader, node in sorted(self.nodes.items()):
            assert node.manager is not None
            for i, name in enumerate(names):
                found = node.manager.state.cib.root.xpath(
                    f"status/node_state[@uname='{name}']/transient_attributes//nvpair[@name='probe-{name}']/@value"
                )
                if found != [str(i + 1)]:
                    raise Violation("attribute-not-told", f"{reader} reads {found!r} for the attribute of {name}")


def _patch_set(present: Cib, xml: bytes) -> bytes:
    """From the configuration that a node shows to the same with `xml` merged in."""
    wanted = present.copy()
    apply(wanted, Operation(kind="modify", section="crm_config", xml=xml, allow_create=True), with_patch=False)
    wanted.version = present.version
    return diff(present, wanted)
