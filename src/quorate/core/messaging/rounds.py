"""The view change protocol: which node proposes a view (member list) and when, what a member promises, and when the
view is installed.

Each change is one round. The candidate, which is the node with the lowest ID among the desired members, proposes the
view. Each member freezes its current view and replies with its state. From all states, the candidate computes the
`Install` packet (conclusion.py). Each member then delivers the old view's messages up to the agreed last one (the cut)
and installs the new view. A "run" is one incarnation of a node's engine (its messaging layer).

* By answering a proposal, a member promises to ignore lower rounds, as in Paxos. It installs only the round that it
promised last, because the state that it sent in that round must stay true.
* A member answers only if it hears every proposed member itself. All nodes in a view therefore hear each other in both
directions.
* A change is delayed by `hold_ns` so that further changes can join it, unless all remaining nodes report that they hear
exactly each other.
* A member that does not answer within `answer_timeout_ns` is left out of the next round, and so is a candidate that
does not propose within `proposer_timeout_ns`. Both are shunned (excluded) only temporarily. If several candidates in a
row fail to propose, they are shunned together. Otherwise a node that none of them can reach would wait for the first
candidate again as soon as it had given up on the last.
* While the configured set of nodes is changing, no view may drop a former member that is still heard, because that
member may not know the new nodes yet.
* After this node was paused, it asks for a new round and takes no part in earlier ones. For a while, it also proposes
and accepts no view that drops a former member that it still hears. That member may have dropped this node for good
reason, and will readmit it.
"""

from __future__ import annotations

import msgspec

from quorate.core.membership.conclusion import conclude_round
from quorate.core.membership.configuration import EngineConfiguration
from quorate.core.membership.links import FailureDetector
from quorate.core.membership.neighbourhood import Neighbourhood
from quorate.core.messaging.ordered_delivery import OrderedDelivery
from quorate.core.messaging.outbox import Outbox
from quorate.model.engine import wire
from quorate.model.ids import SECOND, NodeId

COUNTERS_RESERVED = 1000  # how many view counter values each disk write reserves
# after this time, a node that has not adopted a change to the list of nodes no longer blocks view changes
STAY_TOGETHER_NS = 30 * SECOND


class Candidacy(msgspec.Struct):
    """A round that this node leads, until all members have sent their states."""

    round: wire.ViewKey  # (view counter, candidate's node ID)
    members: tuple[tuple[int, int], ...]  # (node ID, run) of each proposed member
    started_at: int
    states: dict[int, wire.StatePacket] = msgspec.field(default_factory=dict)

    def missing_members(self) -> tuple[NodeId, ...]:
        """Return the members that have not sent their state yet."""
        return tuple(NodeId(node) for node, _ in self.members if node not in self.states)


class Announcement(msgspec.Struct):
    """An `Install` that some members have not confirmed yet."""

    install: wire.Install
    unconfirmed: list[NodeId]


class ViewChanges:
    """One node's part of the view change protocol. The engine (the node's messaging layer) passes packets and timers to
    it.
    """

    def __init__(
        self,
        configuration: EngineConfiguration,
        detector: FailureDetector,
        neighbourhood: Neighbourhood,
        delivery: OrderedDelivery,
        outbox: Outbox,
    ) -> None:
        self._configuration = configuration
        self._me = configuration.node
        self._detector = detector
        self._neighbourhood = neighbourhood
        self._delivery = delivery
        self._outbox = outbox
        self._run = 0  # identifies this incarnation of the engine
        self._started_at = 0
        self.counter = 0  # the highest view counter seen so far
        self._stored_counter = 0
        # the counter was stored in advance, and no effect has waited for that write yet
        self._is_stored_early = False
        self.promised = wire.NO_KEY  # the latest round that this node has proposed or answered
        self._candidacy: Candidacy | None = None
        self._announcement: Announcement | None = None
        self._desired_members: tuple[int, ...] = ()
        self._desired_since = 0
        self._waiting_since = 0  # since when this node has waited for the candidate's proposal
        self._next_proposal_at = 0
        self._skip_hold = False  # propose without waiting for `hold_ns`
        # after a pause: until this time, no member that is still heard may be dropped
        self._paused_until = 0
        self._together_until = 0  # the same while the configured nodes change (see `stay_together`)
        # the round that was promised before a pause; its packets that waited in the sockets are obsolete
        self._obsolete_round = wire.NO_KEY
        self.wants_reform = False  # this node asks for a new round even if the members are unchanged
        # by member: since when it has been out of step (see `_is_out_of_step`)
        self._out_of_step_since: dict[int, int] = {}
        # candidates that have failed to propose since the last view; used only for membership tests
        self._idle_candidates: set[int] = set()

    def start(self, run: int, counter_floor: int, now: int) -> None:
        self._run = run
        self._started_at = now
        self.counter = self._stored_counter = counter_floor
        self._reserve_counter(COUNTERS_RESERVED // 2)

    def adopt(self, configuration: EngineConfiguration) -> None:
        self._configuration = configuration

    def stay_together(self, until: int) -> None:
        """Until the time `until`, form no view that drops a member that is still heard."""
        self._together_until = until

    def nodes_in_use(self) -> frozenset[int]:
        """Return the members of the current view and of any round that this node leads."""
        view = self._delivery.view
        members = {node for node, _ in self._candidacy.members} if self._candidacy is not None else set()
        return frozenset(members | set(view.runs if view is not None else ()))

    def observe_counter(self, counter: int) -> None:
        self.counter = max(self.counter, counter)

    def check_view_change(self, now: int) -> None:
        """Check whether a view change is due, and propose it if this node is the candidate."""
        self._reserve_counter(COUNTERS_RESERVED // 2)
        self._neighbourhood.expire_entries(now)
        members = self._neighbourhood.choose_members(self._delivery.key, self.wants_reform, self._delivery.since)
        if members != self._desired_members:
            self._desired_members = members
            self._desired_since = self._waiting_since = now
        if not self._is_change_due(now):
            self._waiting_since = now
            self._skip_hold = False
            return
        if members[0] == self._me:
            self._lead_round(now)
        elif now - self._waiting_since >= self._configuration.proposer_timeout_ns:
            self._outbox.report("does-not-propose", node=members[0], wanted=members)
            if self._is_ahead(NodeId(members[0])):
                self._neighbourhood.shun(members[0], now + self._configuration.proposer_timeout_ns)
            else:
                self._idle_candidates.add(members[0])
                for node in self._idle_candidates:
                    self._neighbourhood.shun(
                        node, now + self._configuration.proposer_timeout_ns + self._configuration.hold_ns
                    )
            self._skip_hold = True
            self._waiting_since = now

    def _desired_runs(self) -> tuple[tuple[int, int], ...]:
        """Return (node ID, run) for each desired member."""
        return tuple(
            (n, self._run if n == self._me else self._detector.peers[NodeId(n)].run) for n in self._desired_members
        )

    def _is_change_due(self, now: int) -> bool:
        delivery = self._delivery
        if delivery.view is None or delivery.frozen:
            return True
        if tuple(sorted(delivery.view.runs.items())) != self._desired_runs():
            return True
        if delivery.is_coordinator:
            others = [node for node in delivery.view.nodes if node != self._me]
            return any([self._is_out_of_step(node, now) for node in others])
        return self._is_out_of_step(NodeId(delivery.key[1]), now)

    def _is_out_of_step(self, node: NodeId, now: int) -> bool:
        """Return whether a member asks for a new round, or has been in another view or in none for longer than a change
        takes.
        """
        flags = self._neighbourhood.flags_of(node)
        is_same_view = self._neighbourhood.view_of(node) == self._delivery.key
        if is_same_view and not flags & (wire.FLAG_FROZEN | wire.FLAG_REFORM):
            self._out_of_step_since.pop(node, None)
            return False
        since = self._out_of_step_since.setdefault(node, now)
        return (is_same_view and bool(flags & wire.FLAG_REFORM)) or now - since >= self._configuration.answer_timeout_ns

    def _lead_round(self, now: int) -> None:
        candidacy = self._candidacy
        if candidacy is not None and candidacy.members == self._desired_runs():
            if now - candidacy.started_at >= self._configuration.answer_timeout_ns:
                self._exclude_silent_members(candidacy, now)
            return
        if self._delivery.pending is not None and self.promised[1] == self._me:
            if now - self._desired_since < self._configuration.answer_timeout_ns:
                return  # this node's own Install lacks blocks, which are being fetched
        due_at = self._proposal_due_at(now)
        if due_at is None:
            return
        if due_at > now:
            self._outbox.set_timer("round", due_at)
            return
        self._propose(now)

    def _proposal_due_at(self, now: int) -> int | None:
        """Return the time at which to propose the desired members.

        None means not until something else changes. The check is repeated with each heartbeat.
        """
        configuration = self._configuration
        view = self._delivery.view
        if self._wrongly_dropped_members(self._desired_members, now):
            return None
        is_agreed = self._neighbourhood.is_agreed(self._desired_members)
        hold_until = self._desired_since + configuration.hold_ns
        if view is None and len(self._desired_members) < len(configuration.nodes):
            others_in_view = any(
                self._neighbourhood.view_of(NodeId(n)) != wire.NO_KEY for n in self._desired_members if n != self._me
            )
            if not others_in_view:
                hold_until = max(hold_until, self._started_at + configuration.token_ns)
                is_agreed = False
        due_at = now if is_agreed or self._skip_hold else hold_until
        return max(due_at, self._next_proposal_at)

    def _wrongly_dropped_members(self, members: tuple[int, ...], now: int) -> tuple[int, ...]:
        """Return the former members that this node still hears, that `members` lacks, and that must not be dropped.

        Dropping them is forbidden only after this node was paused, while the configured nodes change, and when
        `members` adds a node that has older settings and may not know them all.
        """
        view = self._delivery.view
        if view is None:
            return ()
        is_for_latecomer = any(self._is_behind(NodeId(node)) for node in members if node not in view.nodes)
        if now >= max(self._paused_until, self._together_until) and not is_for_latecomer:
            return ()
        dropped = (n for n in view.nodes if n not in members and n != self._me and n not in self._configuration.leaving)
        return tuple(n for n in dropped if self._detector.hears(n))

    def _is_behind(self, node: NodeId) -> bool:
        """Return whether a node has older settings than this one."""
        peer = self._detector.peers.get(node)
        return peer is not None and bool(peer.token_ms) and peer.epoch < self._configuration.epoch

    def _is_ahead(self, node: NodeId) -> bool:
        """Return whether a node has newer settings than this one.

        Such a node may be slow to propose a view. It does not drop any member in favour of a node with older settings,
        and first sends that node the new ones. That delay is no reason for this node to form a view alone.
        """
        peer = self._detector.peers.get(node)
        return peer is not None and bool(peer.token_ms) and peer.epoch > self._configuration.epoch

    def _exclude_silent_members(self, candidacy: Candidacy, now: int) -> None:
        for node in candidacy.missing_members():
            self._outbox.report("does-not-answer", node=node, round=candidacy.round)
            self._neighbourhood.shun(node, now + self._configuration.proposer_timeout_ns)
        self._candidacy = None
        self._skip_hold = True
        self._outbox.set_timer("round", now + 1)

    def _propose(self, now: int) -> None:
        members = self._desired_runs()
        self.counter = max(self.counter, self.promised[0], self._delivery.key[0]) + 1
        self._reserve_counter()
        self.promised = (self.counter, self._me)
        self._delivery.freeze()
        candidacy = Candidacy(self.promised, members, now)
        candidacy.states[self._me] = self._delivery.state_packet(self.promised)
        self._candidacy = candidacy
        self._announcement = None
        self._skip_hold = False
        self._outbox.report("proposing", round=self.promised, members=self._desired_members)
        if candidacy.missing_members():
            self._outbox.send_control(candidacy.missing_members(), wire.Propose(self.promised, members))
            self._outbox.set_timer("round", now + self._configuration.retry_ns)
        else:
            self._conclude_round(candidacy, now)

    def on_state(self, peer: NodeId, packet: wire.StatePacket, now: int) -> None:
        candidacy = self._candidacy
        if candidacy is None or packet.round != candidacy.round or (peer, packet.run) not in candidacy.members:
            return
        candidacy.states[peer] = packet
        if not candidacy.missing_members():
            self._conclude_round(candidacy, now)

    def _conclude_round(self, candidacy: Candidacy, now: int) -> None:
        install = conclude_round(candidacy.round, candidacy.states)
        others = [NodeId(node) for node, _ in candidacy.members if node != self._me]
        self._candidacy = None
        self._desired_since = now
        if others:
            self._announcement = Announcement(install, others)
            self._outbox.send_control(tuple(others), install)
            self._outbox.set_timer("round", now + self._configuration.retry_ns)
        if self._delivery.prepare(install, now):
            self._install_view(now)

    def on_refuse(self, peer: NodeId, packet: wire.Refuse, now: int) -> None:
        self.observe_counter(packet.counter)
        if self._candidacy is None or packet.round != self._candidacy.round:
            return
        proposed_nodes = {node for node, _ in self._candidacy.members}
        dropped_nodes = [node for node in packet.unheard if node not in proposed_nodes]
        if dropped_nodes and not self._neighbourhood.readmit(dropped_nodes):
            self._neighbourhood.set_aside(peer, now + self._configuration.token_ns)
        self._candidacy = None
        self._skip_hold = True
        wait_ns = self._configuration.hold_ns if packet.unheard else self._configuration.retry_ns
        self._next_proposal_at = now + wait_ns
        self._outbox.set_timer("round", now + wait_ns)

    def on_round_timer(self, now: int) -> None:
        """Resend the proposal or the `Install` to the members that have not answered."""
        if self._candidacy is not None:
            silent_members = self._candidacy.missing_members()
            self._outbox.send_control(silent_members, wire.Propose(self._candidacy.round, self._candidacy.members))
            self._outbox.set_timer("round", now + self._configuration.retry_ns)
        elif self._announcement is not None:
            self._outbox.send_control(tuple(self._announcement.unconfirmed), self._announcement.install)
            self._outbox.set_timer("round", now + self._configuration.retry_ns)
        self.check_view_change(now)

    def on_confirmed(self, peer: NodeId, view: wire.ViewKey) -> None:
        """Record that a peer has shown that it is in `view`."""
        announcement = self._announcement
        if announcement is None or announcement.install.round != view or peer not in announcement.unconfirmed:
            return
        announcement.unconfirmed.remove(peer)
        if not announcement.unconfirmed:
            self._announcement = None

    def on_peer_lost(self, peer: NodeId) -> None:
        if self._announcement is not None and peer in self._announcement.unconfirmed:
            self._announcement.unconfirmed.remove(peer)
            if not self._announcement.unconfirmed:
                self._announcement = None

    def on_propose(self, peer: NodeId, packet: wire.Propose, now: int) -> None:
        self.observe_counter(packet.round[0])
        if packet.round == self._delivery.key:
            self._delivery.confirm()
            return
        unheard = self._unheard_members(packet.members) + self._wrongly_dropped_members(
            tuple(node for node, _ in packet.members), now
        )
        is_past = packet.round < max(self.promised, self._delivery.key) or packet.round <= self._obsolete_round
        if is_past or unheard or packet.round[1] != peer:
            counter = max(self.promised, self._delivery.key)[0]
            self._outbox.send_control((peer,), wire.Refuse(packet.round, counter, unheard))
            return
        if packet.round != self.promised:
            self.promised = packet.round
            self._candidacy = None
            self._announcement = None
            self._delivery.freeze()
        if self._delivery.pending is None:
            self._outbox.send_control((peer,), self._delivery.state_packet(packet.round))

    def _unheard_members(self, members: tuple[tuple[int, int], ...]) -> tuple[int, ...]:
        """Return the proposed members that this node does not hear, or knows under a different run (engine
        incarnation).

        This node is included if the proposal does not name its current run.
        """
        unheard = []
        for node, run in members:
            if node == self._me:
                if run != self._run:
                    unheard.append(node)
                continue
            peer = self._detector.peers.get(NodeId(node))
            if peer is None or not peer.is_heard or peer.run != run:
                unheard.append(node)
        if (self._me, self._run) not in members and self._me not in unheard:
            unheard.append(self._me)
        return tuple(unheard)

    def on_install(self, peer: NodeId, packet: wire.Install, now: int) -> None:
        if packet.round == self._delivery.key:
            self._delivery.confirm()
            return
        if packet.round != self.promised or packet.round[1] != peer or packet.round <= self._obsolete_round:
            self._outbox.report("stale-install", round=packet.round, promised=self.promised)
            return
        if self._delivery.prepare(packet, now):
            self._install_view(now)

    def on_filled(self, packet: wire.FetchReply, now: int) -> None:
        if self._delivery.on_filled(packet, now):
            self._install_view(now)

    def _install_view(self, now: int) -> None:
        previous_view = self._delivery.view
        self.counter = max(self.counter, self.promised[0])
        self._reserve_counter()
        self._delivery.complete(now)
        view = self._delivery.view
        assert view is not None
        self.wants_reform = False
        self._out_of_step_since.clear()
        self._idle_candidates.clear()
        self._waiting_since = now
        if previous_view is None or all(node in view.runs for node in previous_view.runs):
            self._paused_until = 0
        self._delivery.confirm()
        self._outbox.report("view", view=view.id, nodes=view.nodes, protocol=view.version)

    def _reserve_counter(self, margin: int = 0) -> None:
        """Make sure that the view counter is stored on disk before a view uses it.

        With a `margin`, the counter is stored early and in the background, so that heartbeats never wait for the disk
        and views rarely do.
        """
        is_new = self.counter + margin > self._stored_counter
        if is_new:
            self._stored_counter = self.counter + COUNTERS_RESERVED
        if is_new or (self._is_stored_early and not margin):
            self._is_stored_early = margin > 0
            self._outbox.store_counter(self._stored_counter, is_used=not margin)

    def on_stall(self, gap_ns: int, now: int) -> None:
        """Handle a stall in which this node did nothing for `gap_ns`, which is more than half the token timeout (the
        failure detection timeout).

        Other nodes may have declared it lost. If the stall exceeds the whole token timeout, they certainly have.
        """
        self._paused_until = now + self._configuration.link_probation_ns_max + self._configuration.pause_window_ns
        if gap_ns > self._configuration.token_ns:
            self._candidacy = None
            self._announcement = None
            self._obsolete_round = self.promised
            self._delivery.freeze()
            self.wants_reform = True
            self._desired_since = self._waiting_since = now
