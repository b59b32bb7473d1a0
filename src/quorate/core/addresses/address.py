"""The life of one `ocf:quorate:address` on this node.

Start. If an absent node may still hold the address, or the cluster has never served it, the start first probes. An
answer is an *obstacle*. The start is then refused, which is no failure. The node publishes the obstacle, so that the
scheduler does not try again, and keeps probing until the obstacle is gone. If not even the neighbours answer,
this node may be the one that is cut off, and the start goes on probing for as long as VRRP would wait.

A hung holder. The address is permanent, so a machine whose programs hang still answers for it (`hangs`). For a harmless
address that is no obstacle. The new holder keeps announcing it, because the other kernel also answers the clients.

Two holders. A harmless holder probes while a node is absent, and `rivalry` decides what it does about an answer.
One that yields only publishes the obstacle, so that the scheduler stops the dependents first. Where a switch answers
the probes, both keep the address until they can talk.

A missing NIC. If the interface of a harmless address vanishes, that is no failure either. The start is refused until
the interface is back.
"""

from __future__ import annotations

import enum

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.addresses.reports import (
    MACS_MAX,
    AddressTrouble,
    Obstacle,
    ProbeReport,
)
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.return_codes import OCF_ERROR, OCF_NOT_RUNNING, OCF_OK, OCF_REFUSED
from quorate.model.sentences import Sentence, say
from quorate.model.state.addresses import AddressMemory
from quorate.model.words import in_words

from .announcements import Announcer
from .evidence import TEST_INTERVAL_NS, ProbeEvidence
from .fitness import FitnessJudge
from .hangs import HangDetector
from .interface import (
    AddAddress,
    AddressEffect,
    ClusterNodes,
    ConfiguredAddress,
    Network,
    Observation,
    PacketHeard,
    RemoveAddress,
    SendPacket,
)
from .probing import PROBE_GAP_NS, PROBES_PER_ROUND, ProbeRound, Purpose
from .reachability import NetworkWatch
from .rivalry import Reaction, Rivalry

_ANSWER_GAP_NS = 200 * MILLISECOND  # so that two holders do not answer each other's probes without end
_TICK_GAP_NS_MAX = 1200 * MILLISECOND  # the watch over the network causes ticks more often than this
FIRST_TEST_DELAY_NS = SECOND
_PROBE_AGE_NS_MAX = 700 * MILLISECOND  # a holder probes more often than this while a node is absent
_DOUBT_NS_MAX = 2 * SECOND  # after a token timeout of 1 s, a start is then still not later than VRRP's
_FREE_NS = SECOND  # how long an unanswered round ahead of a start stands in for the start's own
_PAUSES_NS = {Purpose.WAIT: 250 * MILLISECOND, Purpose.RIVAL: 500 * MILLISECOND}  # tests pause for TEST_INTERVAL_NS


class State(enum.Enum):
    """Where the address stands on this node. In the last three states, the cluster has it as running here."""

    STOPPED = enum.auto()
    STARTING = enum.auto()
    HELD = enum.auto()
    YIELDED = enum.auto()  # It has met an obstacle. The scheduler will stop it, and no failure is recorded.
    LOST = enum.auto()  # It is gone, and the next monitor fails.


class VirtualAddress:
    """The state machine of one address. Its methods append their effects to `effects`."""

    def __init__(
        self, address: ConfiguredAddress, nodes: ClusterNodes, memory: AddressMemory, effects: list[AddressEffect]
    ) -> None:
        self.address, self._nodes, self._effects = address, nodes, effects
        self.state = State.STOPPED
        self.evidence = ProbeEvidence(memory, nodes.own_name)
        self.evidence.learn(address, nodes)
        self.action: fx.RunAgent | None = None  # the start or stop that is in progress
        self.watch: NetworkWatch | None = None  # that of `watched_network`; the table sets it
        self._seen = Observation()
        self._observed_at: int | None = None
        self._judge, self._announcer = FitnessJudge(), Announcer()
        self._round: ProbeRound | None = None
        self._next_round_at = 0
        self._obstacle: Obstacle | None = None
        self._loss_reason: Sentence | None = None
        self._is_nic_gone = False
        self._returned_nodes: set[str] = set()  # absent nodes that were heard after they had been proven off
        self._rivalry, self._hangs = Rivalry(), HangDetector()
        self._probe_heard_at: dict[str, int] = {}  # by node
        self._refreshed_at = self._doubt_ends_at = self._free_until = self._next_answer_at = 0

    def on_plan(self, address: ConfiguredAddress, nodes: ClusterNodes, now: int) -> None:
        before, nodes_before = self.address, self._nodes
        self._returned_nodes -= {*nodes.online}
        nodes = _with_unproven(nodes, self._returned_nodes)
        self.address, self._nodes = address, nodes
        self.evidence.learn(address, nodes)
        self._hangs.keep_only(nodes.unproven)
        if (before.holders, nodes_before.online, nodes_before.unproven) != (
            address.holders,
            nodes.online,
            nodes.unproven,
        ):
            self._restart_tests(now)
        if nodes != nodes_before or {*address.holders} - {nodes.own_name}:
            self._forget_probe_ahead()
        if self._has_second_holder or (before.is_managed and not address.is_managed):
            self._announcer.cancel()
        elif (
            self.state is State.HELD
            and address.is_managed
            and (address.releases - before.releases or not before.is_managed)
        ):
            self._announce(now)

    def on_tick(self, seen: Observation, now: int) -> None:
        if seen.is_expiring and self._observed_at is None and self.address.is_harmless:
            # A manager of 0.3.0 or earlier has ended without taking off the lifetime that it used to renew.
            self._effects.append(AddAddress(resource=self.address.resource, parameters=self.address.parameters))
        self._observe(seen, now)
        self._advance(now)

    def on_action(self, action: fx.RunAgent, seen: Observation, now: int) -> None:
        self._observe(seen, now)
        if action.operation == "start":
            self._start(action, now)
        elif action.operation == "stop":
            self._stop(action)
        else:
            self._monitor(action, now)
        self._advance(now)

    def probe_ahead(self, now: int) -> None:
        """Probe together with another address's start. A group starts its addresses in turn, so their rounds would add up."""
        is_idle = self.state is State.STOPPED and self._round is None and self._next_purpose() is None
        if is_idle and self._may_yield and self._may_absent_node_answer and not self._may_be_deaf:
            self._round = ProbeRound(purpose=Purpose.AHEAD, due_at=now)
            self._send_probe(now)

    def on_action_killed(self) -> None:
        """Give up a start that is still probing."""
        assert self.action is not None
        self._effects.append(ev.AgentExited(key=self.action.key, rc=OCF_ERROR, killed=True))
        self.state, self.action, self._round = State.STOPPED, None, None

    def on_replaced(self) -> None:
        """Remove a harmless address whose resource now has another IP, because no stop will name the old one."""
        if self.state is not State.STOPPED and self._may_yield:
            self._remove(State.STOPPED)

    def on_change_finished(self, change: AddAddress | RemoveAddress, error: str, now: int) -> None:
        if self.action is None or change.parameters.ip != self._ip:
            if error:
                code = "address-not-removed" if isinstance(change, RemoveAddress) else "address-not-renewed"
                self._report("error", code, ip=change.parameters.ip, error=error)
        elif error:
            self.state = State.STOPPED
            self._finish_action(OCF_ERROR, say("address.refused-by-kernel", error=error))
        elif self.action.operation == "start":
            self._rivalry.took_over = bool(self._nodes.unproven)
            self._on_added(now)
            self._finish_action(OCF_OK)
        else:
            if self._seen.is_present and self._can_probe and not self._nodes.unproven:
                self._round = ProbeRound(purpose=Purpose.RELEASE_TEST, due_at=now)
            self._seen = msgspec.structs.replace(self._seen, is_present=False)
            self._finish_action(OCF_OK)

    def on_packet(self, packet: PacketHeard, now: int) -> None:
        if packet.kind == "reply" and self._round is not None:
            self._round.record_reply(packet.mac)
        if packet.mac in self._seen.macs:
            return
        node = self.evidence.node_of(packet.mac, self._nodes)
        if packet.kind == "probe" and not node:  # In IPv6, a router's request looks the same.
            return
        if node and packet.kind in ("probe", "announcement") and node not in self._nodes.online + self._nodes.unproven:
            # It has booted without finding this node, and may start the address by itself.
            self._returned_nodes.add(node)
            self._nodes = _with_unproven(self._nodes, self._returned_nodes)
            self._restart_tests(now)
        if node in self._nodes.unproven:
            self._hangs.on_packet(node, packet.kind, now)
        self._free_until = 0
        if packet.kind != "reply" or not self._may_hang(node):
            self._forget_probe_ahead()
        if packet.kind == "probe":
            self.evidence.on_probe_heard(node, now)
            self._probe_heard_at[node] = now
            self._answer_probe(now)
        elif self.state is State.HELD and self._may_yield and node and self._is_out_of_touch(node):
            self._on_rival_heard(node, packet, now)
        elif self._round is not None and self._round.purpose in (Purpose.START, Purpose.WAIT):
            self._round.record_reply(packet.mac)
            if self._obstacle_in(self._round) is not None:
                self._finish_round(self._round, now)
        self._send_probe(now)  # An announcement waits for a tick, which would notice a pause.

    def on_neighbour_answered(self, now: int, *, ends_silence: bool) -> None:
        if self.state is State.HELD:
            self._update_rivalry(now)
            if ends_silence and not self._is_reconnecting:
                self._round = ProbeRound(purpose=Purpose.RECOVERED, due_at=now)

    @property
    def deadlines(self) -> tuple[int | None, ...]:
        return (
            self._judge.deadline,
            None if self._is_reconnecting else self._announcer.due_at,
            self._refresh_at,
            self._round.due_at if self._round is not None else self._next_round_at if self._next_purpose() else None,
        )

    @property
    def trouble(self) -> AddressTrouble | None:
        obstacle = Obstacle(kind="no-carrier") if self._is_nic_gone else self._obstacle
        is_unreachable, has_carrier = False, not self._judge.is_carrier_lost
        if has_carrier and self.watch is not None and self.watch.is_unreachable:
            # While the port starts, the fault is still that of the carrier.
            is_unreachable = has_carrier = self._seen.has_carrier and not self.watch.is_port_starting
        trouble = AddressTrouble(
            ip=self._ip,
            nic=self._seen.nic,
            has_carrier=has_carrier,
            obstacle=obstacle,
            has_yielded=self.state is State.YIELDED,
            is_unreachable=is_unreachable,
            is_nic_gone=self._is_nic_gone,
            is_nic_missing=self._seen.is_nic_missing,
            is_alone=self._judge.is_carrier_lost and self._may_yield and self._nodes.online == (self._nodes.own_name,),
        )
        # Of two masters, keepalived keeps the preferred one at once.
        return self._judge.verdict(trouble, is_settled=self.state is State.HELD and self.address.is_imported)

    @property
    def probe_report(self) -> ProbeReport | None:
        if not self._seen.nic:
            return None
        return ProbeReport(
            ip=self._ip,
            nic=self._seen.nic,
            macs=self._seen.macs[:MACS_MAX],
            verdict=self.evidence.own_verdict if self._can_probe else "unavailable",
            foreign_mac=self.evidence.foreign_mac,
            own_ip=self._seen.own_ip,
            neighbours=self.watch.neighbours if self.watch is not None else (),
            silence_id=self.watch.silence_id if self.watch is not None else None,
            contacts=self.watch.contacts if self.watch is not None else {},
            has_served=self._rivalry.has_served,
        )

    @property
    def watched_network(self) -> Network | None:
        """The network on which this node must be reachable to keep the address, or None if that is not checked."""
        is_watched = self._may_yield and self._can_probe and len(self._nodes.ids) > 1
        return Network.of(self._seen.nic, self._ip) if is_watched else None

    @property
    def is_probing_to_start(self) -> bool:
        return self._round is not None and self._round.purpose is Purpose.START

    @property
    def listening_nic(self) -> str:
        """The interface on which packets about the address matter, or ""."""
        return self._seen.nic if self._seen.can_probe else ""

    @property
    def _ip(self) -> str:
        return self.address.parameters.ip

    @property
    def _token_ns(self) -> int:
        return self._nodes.token_ms * MILLISECOND

    @property
    def _can_probe(self) -> bool:
        return self.address.parameters.may_probe and self._seen.can_probe

    @property
    def _may_yield(self) -> bool:
        return self.address.is_harmless and self.address.is_managed

    @property
    def _may_absent_node_answer(self) -> bool:
        """Whether a probe could find an absent node that still holds the address."""
        return self._can_probe and bool(self._nodes.unproven) and not self.evidence.is_proxied

    @property
    def _may_be_deaf(self) -> bool:
        return not self._seen.has_carrier or self.watch is None or self.watch.is_port_starting

    @property
    def _must_probe_before_start(self) -> bool:
        return self._may_absent_node_answer or (self._can_probe and not self.evidence.memory.was_served)

    @property
    def _must_wait_for_nic(self) -> bool:
        """Whether the NIC is missing. For an address that has never run, that is a mistake, and the start fails."""
        return not self._seen.can_add and self._may_yield and self.evidence.memory.was_served

    # Actions

    def _start(self, action: fx.RunAgent, now: int) -> None:
        self.action, self.state, self._round = action, State.STARTING, None
        if self._seen.is_present:
            self._hold(now)
            self._announce(now)
            self._finish_action(OCF_OK)
        elif self._may_absent_node_answer and not self._seen.has_carrier:
            self._refuse_start(Obstacle(kind="no-carrier"), now)
        elif self._must_probe_before_start and self._seen.has_carrier and now >= self._free_until:
            self._round = ProbeRound(purpose=Purpose.START, due_at=now)
            self._doubt_ends_at = now + (_DOUBT_NS_MAX if self.address.may_start_late else 0)
            if self.watch is not None:
                self._round.is_doubted = self.watch.is_port_starting
                self._effects += self.watch.ask_shared_neighbours(now)
        else:
            self._add()

    def _add(self) -> None:
        if self._must_wait_for_nic:
            self.state, self._is_nic_gone = State.STOPPED, True
            self._finish_action(OCF_REFUSED, say("address.nic-gone", ip=self._ip))
            return
        self._obstacle = None
        self._effects.append(AddAddress(resource=self.address.resource, parameters=self.address.parameters))

    def _on_added(self, now: int) -> None:
        self._seen = msgspec.structs.replace(self._seen, is_present=True)
        self._judge.settle()
        self._hold(now)
        self._announce(now)
        self._advance(now)

    def _refuse_start(self, obstacle: Obstacle, now: int) -> None:
        self.state = State.STOPPED
        self._set_obstacle(obstacle, now)
        self._finish_action(OCF_REFUSED, say(f"address.obstacle-{obstacle.kind}", **self._obstacle_fields(obstacle)))

    def _stop(self, action: fx.RunAgent) -> None:
        self.action = action
        self._remove(State.STOPPED)

    def _remove(self, next_state: State) -> None:
        self.state, self._round, self._rivalry = next_state, None, Rivalry()
        self._announcer.cancel()
        self._effects.append(RemoveAddress(resource=self.address.resource, parameters=self.address.parameters))

    def _monitor(self, action: fx.RunAgent, now: int) -> None:
        if self._seen.is_present and self.state in (State.STOPPED, State.LOST):
            self._hold(now)
        if action.interval_ms and self._may_announce and not self.address.parameters.refresh_interval_s:
            self._announcer.refresh(self.address.parameters, now)
        # A probe must find it running too. Otherwise no stop would cancel the recurring monitor, which would then fail.
        is_stop_coming = self.state is State.YIELDED and self.address.is_managed
        if self._seen.is_present or is_stop_coming:
            self._effects.append(ev.AgentExited(key=action.key, rc=OCF_OK))
        elif action.interval_ms:
            self._effects.append(_exit_event(action, OCF_NOT_RUNNING, self._loss_reason))
        else:
            self.state = State.STOPPED
            self._effects.append(_exit_event(action, OCF_NOT_RUNNING, None))

    def _finish_action(self, rc: int, reason: Sentence | None = None) -> None:
        assert self.action is not None
        self._effects.append(_exit_event(self.action, rc, reason))
        self.action, self._loss_reason = None, None

    def _hold(self, now: int) -> None:
        self.state, self._obstacle, self._loss_reason = State.HELD, None, None
        self._refreshed_at = now
        self._forget_probe_ahead()
        self.evidence.record_served()
        self._restart_tests(now)

    # The kernel's state

    def _observe(self, seen: Observation, now: int) -> None:
        before, is_first, was_paused = self._seen, self._observed_at is None, self._was_paused(now)
        self._seen, self._observed_at = seen, now
        is_cut_off = self._obstacle is not None or (self.watch is not None and self.watch.is_unreachable)
        is_cut_off |= was_paused or (self.watch is not None and self.watch.is_silent and bool(self._nodes.unproven))
        self._effects += self._judge.update(self.address, self._nodes, seen, now, is_cut_off=is_cut_off)
        if seen.has_carrier != before.has_carrier and not is_first:
            self._on_carrier_changed(now)
        if self._is_nic_gone and not self._must_wait_for_nic:
            self._is_nic_gone = False
            if self.state is State.YIELDED:  # It is back before the scheduler's stop.
                self._report_loss()
        if self.state is not State.HELD:
            return
        if not is_first and _path_of(seen) != _path_of(before) and self._may_announce:
            self._announce(now)
        if not seen.is_present:
            self._on_vanished(now)
        elif was_paused:
            self._rivalry = Rivalry()  # What it served before the pause is no claim against a successor.
            self._round = ProbeRound(purpose=Purpose.RECONNECTED, due_at=now)

    def _was_paused(self, now: int) -> bool:
        """Return whether this holder may have stood still for long enough that another node has taken the address."""
        gap_ns = 0 if self.watch is None or self._observed_at is None else now - self._observed_at
        return gap_ns > max(_TICK_GAP_NS_MAX, self._token_ns)

    def _on_carrier_changed(self, now: int) -> None:
        self._forget_probe_ahead()
        self._restart_tests(now)
        if self.watch is not None and self._seen.has_carrier:
            self.watch.on_carrier_returned()
        if self._round is not None:  # Probes may have been lost, so silence would mean nothing.
            self._round = ProbeRound(purpose=self._round.purpose, due_at=now)
        if self.state is State.HELD and self._seen.has_carrier:
            self._round = ProbeRound(purpose=Purpose.RECONNECTED, due_at=now)

    def _on_vanished(self, now: int) -> None:
        self._loss_reason = say("address.removed", ip=self._ip)
        self._remove(State.YIELDED)
        if self._must_wait_for_nic:
            self._is_nic_gone = True
        elif self._may_yield and self._can_probe and not self._seen.has_carrier:
            self._set_obstacle(Obstacle(kind="no-carrier"), now)  # A NIC that is switched off loses its IPv6 addresses.
        else:
            self._report_loss()

    def _report_loss(self) -> None:
        self.state, self._obstacle = State.LOST, None
        self._effects.append(ev.ServiceStopHint(subject_kind="service", name=self.address.resource, has_crashed=True))

    def _advance(self, now: int) -> None:
        if self._obstacle is not None and self.state is State.STOPPED and not self._can_obstacle_last(self._obstacle):
            self._obstacle = None
        if self._round is not None and (self._round.is_over(now) or not self._seen.has_carrier):
            self._finish_round(self._round, now)
        if self._round is None and now >= self._next_round_at and (purpose := self._next_purpose()):
            probe_count = 1 if purpose is Purpose.RIVAL else PROBES_PER_ROUND
            self._round = ProbeRound(purpose=purpose, due_at=now, probe_count=probe_count)
        if self._next_purpose() is not Purpose.STANDBY_TEST:
            self.evidence.suspend_standby_test()
        if self.state is State.HELD:
            self._update_rivalry(now)
        if (refresh_at := self._refresh_at) is not None and now >= refresh_at:
            self._refreshed_at = now
            self._announcer.refresh(self.address.parameters, now)
        if not self._is_reconnecting and self._announcer.take_announcement(now) and self._seen.can_probe:
            self._effects.append(SendPacket(nic=self._seen.nic, ip=self._ip, kind="announcement"))
        self._send_probe(now)

    def _send_probe(self, now: int) -> None:
        if self._round is not None and self._round.take_probe(now) and self._can_probe:
            self._effects.append(SendPacket(nic=self._seen.nic, ip=self._ip, kind="probe"))

    # Probes

    def _answer_probe(self, now: int) -> None:
        """Show that this holder does not hang. That also asks whether the other node has the address."""
        if self._seen.is_present and self.address.is_harmless and self._can_probe and now >= self._next_answer_at:
            self._next_answer_at = now + _ANSWER_GAP_NS
            self._effects.append(SendPacket(nic=self._seen.nic, ip=self._ip, kind="probe"))

    def _forget_probe_ahead(self) -> None:
        self._free_until = 0
        if self._round is not None and self._round.purpose is Purpose.AHEAD:
            self._round = None

    def _restart_tests(self, now: int) -> None:
        self.evidence.restart_tests()
        if self.watch is not None:
            self.watch.hurry()
        if self._round is not None and self._round.purpose in (Purpose.HOLDER_TEST, Purpose.STANDBY_TEST):
            self._round = None
        self._next_round_at = now if self._obstacle or self._nodes.unproven else now + FIRST_TEST_DELAY_NS

    def _next_purpose(self) -> Purpose | None:
        """Return the kind of round that this node repeats in its present state, if any."""
        if not self._can_probe or not self._seen.has_carrier or self.action is not None:
            return None
        if self._obstacle is not None:
            return Purpose.WAIT
        if self.state is State.HELD and self._nodes.unproven:
            return Purpose.RIVAL if self._may_yield else None
        if self.state is State.HELD:
            return Purpose.HOLDER_TEST
        holders = self.address.holders
        return Purpose.STANDBY_TEST if len(holders) == 1 and holders[0] != self._nodes.own_name else None

    def _finish_round(self, probes: ProbeRound, now: int) -> None:
        self._round = None
        self._next_round_at = now + _PAUSES_NS.get(self._next_purpose() or probes.purpose, TEST_INTERVAL_NS)
        if probes.purpose in (Purpose.START, Purpose.WAIT):
            self._on_question_answered(probes, now)
        elif not self._seen.has_carrier:
            return
        elif probes.purpose in (Purpose.RECONNECTED, Purpose.RECOVERED):
            if self._may_announce:
                self._announce(now)  # A node that took the address meanwhile may be gone again.
        elif probes.purpose is Purpose.AHEAD:
            # Any answer but that of a node that may hang would have ended the round.
            if not all(self._is_hung(node) for node, _ in self._owners_in(probes)):
                self._round = ProbeRound(purpose=Purpose.AHEAD, due_at=now)
            elif self.watch is not None and not (self.watch.may_be_briefly_cut_off or self._hears_absent_node(now)):
                self._free_until = probes.due_at + _FREE_NS
        elif probes.purpose is Purpose.RELEASE_TEST:
            self.evidence.judge_release_test(probes, self._seen)
        elif probes.purpose is self._next_purpose() is Purpose.HOLDER_TEST:
            self.evidence.judge_holder_test(probes, self._seen, self.address, self._nodes, now)
            if self.evidence.is_proxied and self._may_yield and self._announcer.due_at is None:
                self._announce(now)  # A switch that has missed an announcement would name the wrong node for ever.
        elif probes.purpose is self._next_purpose() is Purpose.STANDBY_TEST:
            self.evidence.judge_standby_test(probes, self._seen, self.address, self._nodes)
        if probes.purpose in (Purpose.RECONNECTED, Purpose.RECOVERED, Purpose.RELEASE_TEST):
            self._restart_tests(now)

    def _on_question_answered(self, probes: ProbeRound, now: int) -> None:
        """Act on a round that has asked whether another machine has the address."""
        obstacle = self._obstacle_in(probes)
        if self.state is State.STARTING:
            is_doubted = self._hears_absent_node(now) or (self.watch is not None and self.watch.may_be_briefly_cut_off)
            silent_nodes = sorted({node for node, _ in self._owners_in(probes) if self._may_hang(node)})
            if obstacle is not None:
                self._refuse_start(obstacle, now)
            elif not all(map(self._is_hung, silent_nodes)):
                self._round = ProbeRound(purpose=Purpose.START, due_at=now)
            elif (is_doubted or probes.is_doubted) and now < self._doubt_ends_at:
                due_at = now + (PROBE_GAP_NS * 2 if is_doubted else 0)
                self._round = ProbeRound(purpose=Purpose.START, due_at=due_at, is_doubted=is_doubted)
            else:
                for node in silent_nodes:
                    self._report("warning", "address-holder-hangs", holder=node)
                self._add()
        elif obstacle is not None:
            self._set_obstacle(obstacle, now)
        elif self.state is State.YIELDED and self._seen.is_present:
            self._hold(now)
            self._announce(now)
        elif self.state is State.YIELDED:
            self._report_loss()
        elif self._obstacle is not None:
            self._report("notice", "address-free")
            self._obstacle = None

    def _hears_absent_node(self, now: int) -> bool:
        """Return whether an absent node still probes. If it does not answer, frames are lost in one direction."""
        return any(
            node in self._nodes.unproven and now - at < _PROBE_AGE_NS_MAX for node, at in self._probe_heard_at.items()
        )

    def _is_hung(self, node: str) -> bool:
        return self._hangs.is_hung(node, self._token_ns)

    def _may_hang(self, node: str) -> bool:
        """Return whether an absent node's reply is not enough. Before the first start, it may be a foreign machine's."""
        is_checked = self._may_yield and self.evidence.memory.was_served and not self.evidence.is_proxied
        is_silent = node not in self._hangs.heard_nodes or self._is_hung(node)
        return is_checked and node in self._nodes.unproven and is_silent

    def _owners_in(self, probes: ProbeRound) -> list[tuple[str, str]]:
        """Return the node, or "", and the MAC of each reply from another machine."""
        macs = (mac for mac in probes.reply_macs if mac not in self._seen.macs)
        return [(self.evidence.node_of(mac, self._nodes), mac) for mac in macs]

    def _obstacle_in(self, probes: ProbeRound) -> Obstacle | None:
        """Return what speaks against holding the address, according to the round's replies."""
        is_given_up = self.state is State.YIELDED
        if not self._seen.has_carrier:
            return Obstacle(kind="no-carrier") if is_given_up or self._may_absent_node_answer else None
        owners = [(node, mac) for node, mac in self._owners_in(probes) if not self._may_hang(node)]
        possible_holders = self._nodes.unproven + self.address.holders  # A split may heal during a start.
        for node, mac in owners:
            if node and (is_given_up or (node in possible_holders and not self.evidence.is_proxied)):
                return Obstacle(kind="node", node=node, mac=mac)
        foreign_macs = [mac for node, mac in owners if not node and not self.evidence.memory.was_served]
        return Obstacle(kind="foreign", mac=foreign_macs[0]) if foreign_macs else None

    def _can_obstacle_last(self, obstacle: Obstacle) -> bool:
        """Return whether the obstacle still counts. It does not once its node is a member again or is known to be off."""
        if obstacle.kind == "foreign":
            return self._can_probe and not self.evidence.memory.was_served
        return self._may_absent_node_answer and (obstacle.kind != "node" or obstacle.node in self._nodes.unproven)

    def _set_obstacle(self, obstacle: Obstacle, now: int) -> None:
        self._next_round_at = now + (SECOND if obstacle.kind == "foreign" else _PAUSES_NS[Purpose.WAIT])
        if self._obstacle is None or (self._obstacle.kind, self._obstacle.node) != (obstacle.kind, obstacle.node):
            self._obstacle = obstacle

    def _obstacle_fields(self, obstacle: Obstacle) -> dict[str, str]:
        return {"ip": self._ip, "nic": self._seen.nic, "node": obstacle.node, "mac": obstacle.mac}

    # Two holders

    @property
    def _has_second_holder(self) -> bool:
        return len(self.address.holders) > 1

    @property
    def _is_reconnecting(self) -> bool:
        return self._round is not None and self._round.purpose is Purpose.RECONNECTED

    def _update_rivalry(self, now: int) -> None:
        if self._nodes.unproven:
            self._rivalry.on_split(self.watch.answered_at if self.watch is not None else None, now)
        elif not self._has_second_holder:
            self._rivalry.on_whole(now)
        if self._rivalry.forget_silent_rival(now) and self._may_announce:
            self._announce(now)

    def _is_out_of_touch(self, node: str) -> bool:
        """Return whether the scheduler may not know that both nodes hold the address.

        A node that was paused still counts its peer as a member, although that peer may have gone on alone.
        """
        return node not in self._nodes.online or self._is_reconnecting

    def _on_rival_heard(self, node: str, packet: PacketHeard, now: int) -> None:
        if self.evidence.is_proxied:  # A node that yields there could not find out when its rival is gone.
            return
        if self._is_hung(node):
            if self._may_announce and self._announcer.due_at is None:
                self._announce(now)
            return
        ids = self._nodes.ids
        reaction = self._rivalry.on_rival_heard(packet.kind, now, wins_tie=ids[self._nodes.own_name] < ids[node])
        self._announcer.cancel()
        if reaction is Reaction.YIELD:
            self._yield_to(node, packet.mac, now)
        elif reaction is Reaction.DEFEND and not self._was_paused(now):
            self._effects.append(SendPacket(nic=self._seen.nic, ip=self._ip, kind="announcement"))

    def _yield_to(self, node: str, mac: str, now: int) -> None:
        self.state, self._round, self._rivalry = State.YIELDED, None, Rivalry()
        self._loss_reason = say("address.yielded", ip=self._ip, node=node)
        self._set_obstacle(Obstacle(kind="node", node=node, mac=mac), now)

    # Announcements

    @property
    def _may_announce(self) -> bool:
        """Whether this node holds the address, and would not draw the clients away from a copy that may stay."""
        is_contested = self._rivalry.has_rival or self._has_second_holder
        return self.state is State.HELD and self.address.is_managed and not is_contested

    @property
    def _refresh_at(self) -> int | None:
        interval_s = self.address.parameters.refresh_interval_s
        return self._refreshed_at + interval_s * SECOND if interval_s and self._may_announce else None

    def _announce(self, now: int) -> None:
        self._announcer.begin(self.address.parameters, now)

    def _report(self, severity: str, code: str, **fields: str) -> None:
        self._effects.append(
            fx.Report(
                severity=severity, code=code, fields={"resource": self.address.resource, "ip": self._ip, **fields}
            )
        )


def _exit_event(action: fx.RunAgent, rc: int, reason: Sentence | None) -> ev.AgentExited:
    return ev.AgentExited(
        key=action.key, rc=rc, reason=in_words(reason or ""), localized_reason=reason, is_refused=rc == OCF_REFUSED
    )


def _path_of(seen: Observation) -> tuple[object, ...]:
    """Return a value that changes when the neighbours or the switches must learn another way to the address."""
    return seen.nic, seen.macs[:1], seen.path_change_count


def _with_unproven(nodes: ClusterNodes, names: set[str]) -> ClusterNodes:
    return msgspec.structs.replace(nodes, unproven=tuple(sorted({*nodes.unproven, *(names & nodes.ids.keys())})))
