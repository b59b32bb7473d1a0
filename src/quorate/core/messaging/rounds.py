"""The protocol by which the nodes agree on a new *view* (member list) when a node is lost or joins.

All members must change to the same view, and must first finish delivering the messages of the old one. One attempt to
do so is a *round*:
1. The *candidate*, the node with the lowest ID among the desired members, proposes the view.
2. Each member *freezes* its current view (stops delivering), and replies with its *state*, which says what it has
   received.
3. From all states, the candidate computes the `InstallView` packet (conclusion.py), and sends it to the members.
4. Each member delivers the old view's messages up to the agreed last one (the *cut*), and installs the new view.

A proposal names each member together with its *run*, the incarnation of its engine (its messaging layer), so a restart
also causes a round.

These rules handle competing rounds and unresponsive nodes:
* By answering a proposal, a member promises to ignore lower rounds, as in Paxos. It installs only the round that it
  promised last, because the state that it sent in that round must stay true.
* With a long token, a member passes the `InstallView` on to one that still waits for it, because the candidate may have
  died. Members in different views do not renew each other's promises (renewals.py).
* A member answers only if it hears every proposed member itself. All nodes in a view therefore hear each other in both
  directions.
* A change is delayed by `hold_down_ns` so that further changes can join it, unless all remaining nodes report that they
  hear exactly each other.
* A node proposes or answers once its disk covers the counter, or after `counter_wait_ns` (view_counter.py).
* A member that is still heard is not dropped while the reports that speak against it are in doubt (silence.py).
* A member that does not answer within `answer_timeout_ns` is left out of the next round, and so is a candidate that
  does not propose within `proposer_timeout_ns`. Both are *shunned* (excluded) only temporarily. If several candidates
  in a row fail to propose, they are shunned together. Otherwise the first one's shunning would expire while this node
  waits for the last, and the node would cycle through them for ever.
* While the configured set of nodes is changing, no view may drop a former member that is still heard, because that
  member may not know the new nodes yet.
* After this node was paused, it asks for a new round and takes no part in earlier ones. For a while, it also proposes
  and accepts no view that drops a former member that it still hears. That member has probably dropped this node during
  the pause, and needs time to readmit it. With a long token, this ends once all have shown that they kept it.
  A node of a pair also waits so if its peer has dropped it sooner than its own clock can explain.
"""

from __future__ import annotations

import msgspec

from quorate.core.membership import silence
from quorate.core.membership.conclusion import conclude_round
from quorate.core.membership.configuration import EngineConfiguration
from quorate.core.membership.links import FailureDetector
from quorate.core.membership.neighbourhood import Neighbourhood
from quorate.core.messaging.ordered_delivery import OrderedDelivery
from quorate.core.messaging.outbox import Outbox
from quorate.core.messaging.view_counter import CounterReservation
from quorate.model.engine import wire
from quorate.model.ids import SECOND, NodeId

# after this time, a node that has not adopted a change to the list of nodes no longer blocks view changes
KEEP_HEARD_MEMBERS_NS = 30 * SECOND


class OwnProposal(msgspec.Struct):
    """A round that this node leads, until all members have sent their states."""

    round: wire.ViewKey  # (view counter, candidate's node ID)
    members: tuple[tuple[int, int], ...]  # (node ID, run) of each proposed member
    started_at: int
    states: dict[int, wire.StatePacket] = msgspec.field(default_factory=dict)

    def missing_members(self) -> tuple[NodeId, ...]:
        """Return the members that have not sent their state yet."""
        return tuple(NodeId(node) for node, _ in self.members if node not in self.states)


class UnconfirmedInstall(msgspec.Struct):
    """An `InstallView` that some members have not confirmed yet."""

    install: wire.InstallView
    unconfirmed_members: list[NodeId]


def _with_full_source(cut: wire.ViewCut, node: int) -> wire.ViewCut:
    """Return the cut with the node as a source of all its blocks, if the node comes from that view."""
    sources = tuple((node, cut.last_block, ()) if source[0] == node else source for source in cut.sources)
    return msgspec.structs.replace(cut, sources=sources)


class ViewChangeProtocol:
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
        self._own_id = configuration.node
        self._detector = detector
        self._neighbourhood = neighbourhood
        self._delivery = delivery
        self._outbox = outbox
        self._run = 0  # identifies this incarnation of the engine
        self._started_at = 0
        self.view_counter = 0  # the highest view counter seen so far
        self.reservation = CounterReservation(outbox)
        self.promised_round = wire.NO_VIEW_KEY  # the latest round that this node has proposed or answered
        self._own_proposal: OwnProposal | None = None
        self._unconfirmed_install: UnconfirmedInstall | None = None
        self._desired_members: tuple[int, ...] = ()
        self._desired_since = 0
        self._waiting_since = 0  # since when this node has waited for the candidate's proposal
        self._next_proposal_at = 0
        self._reports_doubted_at = 0
        self._should_skip_hold_down = False  # propose without waiting for `hold_down_ns`
        # after a pause: until this time, no member that is still heard may be dropped
        self._keep_members_after_pause_until = 0
        self._resumed_at = 0  # when the last pause ended
        self._keep_members_until = 0  # the same while the configured nodes change (see `keep_heard_members`)
        # the round that was promised before a pause; its packets that waited in the sockets are obsolete
        self._obsolete_round = wire.NO_VIEW_KEY
        self.wants_new_round = False  # this node asks for a new round even if the members are unchanged
        # by member: since when it has been out of step (see `_is_out_of_step`)
        self._out_of_step_since: dict[int, int] = {}
        # candidates that have failed to propose since the last view
        self._idle_candidates: set[int] = set()
        # the members of the view that are also in every round that this node has promised since
        self._staying_members: set[int] = set()
        self._last_install: wire.InstallView | None = None
        self._relay_at: dict[NodeId, int] = {}  # by member: when it may next be sent `_last_install`

    def start(self, run: int, counter_floor: int, now: int, *, confirms_writes: bool) -> None:
        self._run = run
        self._started_at = now
        self.view_counter = counter_floor
        self.reservation.start(run, counter_floor, confirms_writes=confirms_writes)
        self.reservation.reserve(counter_floor, now)

    def apply_configuration(self, configuration: EngineConfiguration) -> None:
        self._configuration = configuration

    def keep_heard_members(self, until: int) -> None:
        """Until the time `until`, form no view that drops a member that is still heard."""
        self._keep_members_until = until

    def nodes_in_use(self) -> frozenset[int]:
        """Return the members of the current view and of any round that this node leads."""
        view = self._delivery.view
        members = {node for node, _ in self._own_proposal.members} if self._own_proposal is not None else set()
        return frozenset(members | set(view.runs if view is not None else ()))

    @property
    def renews_while_frozen(self) -> bool:
        """Whether this node is frozen, but keeps confirming the members that stay (renewals.py)."""
        return self._delivery.is_frozen and self._delivery.view is not None and self._configuration.is_patient

    def may_echo(self, node: NodeId) -> bool:
        return not self.renews_while_frozen or node in self._staying_members

    def observe_counter(self, counter: int) -> None:
        self.view_counter = max(self.view_counter, counter)

    def check_view_change(self, now: int) -> None:
        """Check whether a view change is due, and propose it if this node is the candidate."""
        self.reservation.reserve(self.view_counter, now)
        self._neighbourhood.expire_entries(now)
        if now < self._keep_members_after_pause_until and self._has_survived_pause():
            self._keep_members_after_pause_until = 0
        members = self._neighbourhood.choose_members(
            self._delivery.view_key, self.wants_new_round, self._delivery.member_since
        )
        if members != self._desired_members:
            self._desired_members = members
            self._desired_since = self._waiting_since = now
        if not self._is_change_due(now):
            self._restart_waits(now)
            return
        if members[0] == self._own_id:
            self._lead_round(now)
        elif now - self._waiting_since >= self._configuration.proposer_timeout_ns:
            self._outbox.report("does-not-propose", node=members[0], wanted=members)
            if self._has_newer_settings(NodeId(members[0])):
                self._neighbourhood.shun(members[0], now + self._configuration.proposer_timeout_ns)
            else:
                self._idle_candidates.add(members[0])
                for node in self._idle_candidates:
                    self._neighbourhood.shun(
                        node, now + self._configuration.proposer_timeout_ns + self._configuration.hold_down_ns
                    )
            self._should_skip_hold_down = True
            self._waiting_since = now

    def _restart_waits(self, now: int) -> None:
        """Count all waits from now. A joining node's round can overtake the report that another member hears it."""
        self._desired_since = self._waiting_since = now
        self._should_skip_hold_down = False

    def _has_survived_pause(self) -> bool:
        """Return whether all members still counted this node as one of them a whole pace after its last pause."""
        delivery, configuration = self._delivery, self._configuration
        if delivery.view is None or delivery.is_frozen or not configuration.is_patient:
            return False
        return all(
            delivery.echoed_at.get(node, 0) > self._resumed_at + configuration.pace_ns
            and self._neighbourhood.is_heard_by(self._own_id, node)
            for node in delivery.view.nodes
            if node != self._own_id
        )

    def _desired_runs(self) -> tuple[tuple[int, int], ...]:
        """Return (node ID, run) for each desired member."""
        return tuple(
            (node, self._run if node == self._own_id else self._detector.peers[NodeId(node)].run)
            for node in self._desired_members
        )

    def _is_change_due(self, now: int) -> bool:
        delivery = self._delivery
        if delivery.view is None or delivery.is_frozen:
            return True
        if tuple(sorted(delivery.view.runs.items())) != self._desired_runs():
            return True
        if delivery.is_coordinator:
            other_members = [node for node in delivery.view.nodes if node != self._own_id]
            return any([self._is_out_of_step(node, now) for node in other_members])
        return self._is_out_of_step(NodeId(delivery.view_key[1]), now)

    def _is_out_of_step(self, node: NodeId, now: int) -> bool:
        """Return whether a member asks for a new round, or has been in another view or in none for longer than a change
        takes.
        """
        flags = self._neighbourhood.flags_of(node)
        is_same_view = self._neighbourhood.view_of(node) == self._delivery.view_key
        if is_same_view and not flags & (wire.FLAG_FROZEN | wire.FLAG_NEW_ROUND_REQUESTED):
            self._out_of_step_since.pop(node, None)
            return False
        since = self._out_of_step_since.setdefault(node, now)
        if self._neighbourhood.view_of(node) > self._delivery.view_key:
            return now - since >= self._configuration.pace_ns // 2  # It is not slow: a competing round has won.
        return (
            is_same_view and bool(flags & wire.FLAG_NEW_ROUND_REQUESTED)
        ) or now - since >= self._configuration.install_timeout_ns

    def _lead_round(self, now: int) -> None:
        proposal = self._own_proposal
        if proposal is not None and proposal.members == self._desired_runs():
            if now - proposal.started_at >= self._configuration.answer_timeout_ns:
                self._exclude_silent_members(proposal, now)
            else:
                self._resume_retries(now)
            return
        if self._delivery.pending_install is not None and self.promised_round[1] == self._own_id:
            if now - self._desired_since < self._configuration.install_timeout_ns:
                return  # this node's `InstallView` is pending while missing blocks are fetched
        due_at = self._proposal_due_at(now)
        if due_at is None:
            return
        if due_at > now:
            self._outbox.set_timer("round", due_at)
            return
        self._propose(now)

    def _resume_retries(self, now: int) -> None:
        """Repeat the open proposal in time, even if a brief change of the desired members has moved the timer."""
        retry_at = now + self._configuration.retry_ns
        self._outbox.set_timer("round", min(retry_at, self._outbox.timer_deadline("round") or retry_at))

    def _proposal_due_at(self, now: int) -> int | None:
        """Return the time at which to propose the desired members.

        None means not until something else changes. The check is repeated with each heartbeat.
        """
        configuration = self._configuration
        view = self._delivery.view
        if self._wrongly_dropped_members(self._desired_members, now):
            return None
        is_agreed = self._neighbourhood.do_members_agree(self._desired_members)
        hold_until = self._desired_since + configuration.hold_down_ns + self._detection_skew_ns()
        if view is None and len(self._desired_members) < len(configuration.nodes):
            others_in_view = any(
                self._neighbourhood.view_of(NodeId(node)) != wire.NO_VIEW_KEY
                for node in self._desired_members
                if node != self._own_id
            )
            if not others_in_view:
                hold_until = max(hold_until, self._started_at + configuration.pace_ns)
                is_agreed = False
        due_at = now if is_agreed or self._should_skip_hold_down else hold_until
        stored_at = self.reservation.usable_at(self.view_counter + 1, configuration.counter_wait_ns)
        return max(due_at, stored_at, self._next_proposal_at, self._reports_trusted_at(now))

    def _reports_trusted_at(self, now: int) -> int:
        """Return when the desired view may drop a member that is in contact with this node, or 0 if it drops none.

        The reports must have been free of doubt for one pace. The wait ends after a token at the latest.
        """
        view, configuration = self._delivery.view, self._configuration
        if view is None or not configuration.is_patient:
            return 0
        if not any(
            self._detector.hears(node)
            and self._neighbourhood.is_heard_by(self._own_id, node)
            and self._neighbourhood.view_of(node) <= self.promised_round
            for node in view.nodes
            if node not in self._desired_members
        ):
            return 0
        if silence.are_reports_in_doubt(self._detector, self._neighbourhood):
            self._reports_doubted_at = now
        trusted_at = max(self._desired_since, self._reports_doubted_at) + configuration.pace_ns
        return min(trusted_at, self._desired_since + configuration.token_ns)

    def _detection_skew_ns(self) -> int:
        """Return how much longer to wait before a member that is still heard is dropped.

        The last packets of a dead node may have reached two members a whole heartbeat interval apart. Until both have
        noticed, its death looks like a broken link, for which one of them would have to leave.
        """
        view, configuration = self._delivery.view, self._configuration
        dropped_nodes = set(view.nodes if view is not None else ()) - set(self._desired_members)
        if len(configuration.nodes) <= 2 or not any(map(self._detector.hears, dropped_nodes)):
            return 0
        return (
            configuration.calm_heartbeat_interval_ns
            if configuration.allows_calm_heartbeats
            else configuration.heartbeat_interval_ns
        )

    def _wrongly_dropped_members(self, members: tuple[int, ...], now: int) -> tuple[int, ...]:
        """Return the former members that this node still hears, that `members` lacks, and that must not be dropped.

        Dropping a member is forbidden in three cases: after this node was paused, while the configured nodes change,
        and when `members` adds a node with older settings, which may not know every member.
        """
        view = self._delivery.view
        if view is None:
            return ()
        adds_outdated_node = any(self._has_older_settings(NodeId(node)) for node in members if node not in view.nodes)
        if now >= max(self._keep_members_after_pause_until, self._keep_members_until) and not adds_outdated_node:
            return ()
        dropped_members = (
            member
            for member in view.nodes
            if member not in members and member != self._own_id and member not in self._configuration.leaving_nodes
        )
        return tuple(member for member in dropped_members if self._detector.hears(member))

    def _has_older_settings(self, node: NodeId) -> bool:
        """Return whether a node has older settings than this one."""
        peer = self._detector.peers.get(node)
        return peer is not None and bool(peer.token_ms) and peer.epoch < self._configuration.epoch

    def _has_newer_settings(self, node: NodeId) -> bool:
        """Return whether a node has newer settings than this one.

        Such a node may be slow to propose a view, because it may first have to send its settings to this node. That
        delay is no reason for this node to form a view alone.
        """
        peer = self._detector.peers.get(node)
        return peer is not None and bool(peer.token_ms) and peer.epoch > self._configuration.epoch

    def _exclude_silent_members(self, proposal: OwnProposal, now: int) -> None:
        for node in proposal.missing_members():
            self._outbox.report("does-not-answer", node=node, round=proposal.round)
            self._neighbourhood.shun(node, now + self._configuration.proposer_timeout_ns)
        self._own_proposal = None
        self._should_skip_hold_down = True
        self._outbox.set_timer("round", now + 1)

    def _propose(self, now: int) -> None:
        members = self._desired_runs()
        highest_counter = max(self.view_counter, self.promised_round[0], self._delivery.view_key[0])
        self.view_counter = self.reservation.counter_after(highest_counter)
        self.reservation.reserve(self.view_counter, now)
        self.promised_round = (self.view_counter, self._own_id)
        self._staying_members &= {node for node, _ in members}
        self._delivery.freeze()
        proposal = OwnProposal(self.promised_round, members, now)
        proposal.states[self._own_id] = self._delivery.state_packet(self.promised_round)
        self._own_proposal = proposal
        self._unconfirmed_install = None
        self._should_skip_hold_down = False
        self._outbox.report("proposing", round=self.promised_round, members=self._desired_members)
        if proposal.missing_members():
            self._outbox.send_control(proposal.missing_members(), wire.ViewProposal(self.promised_round, members))
            self._outbox.set_timer("round", now + self._configuration.retry_ns)
        else:
            self._conclude_round(proposal, now)

    def on_state(self, peer: NodeId, packet: wire.StatePacket, now: int) -> None:
        proposal = self._own_proposal
        if proposal is None or packet.round != proposal.round or (peer, packet.run) not in proposal.members:
            return
        proposal.states[peer] = packet
        if not proposal.missing_members():
            self._conclude_round(proposal, now)

    def _conclude_round(self, proposal: OwnProposal, now: int) -> None:
        install = conclude_round(proposal.round, proposal.states)
        other_members = [NodeId(node) for node, _ in proposal.members if node != self._own_id]
        self._own_proposal = None
        self._desired_since = now
        if other_members:
            self._unconfirmed_install = UnconfirmedInstall(install, other_members)
            self._outbox.send_control(tuple(other_members), install)
            self._outbox.set_timer("round", now + self._configuration.retry_ns)
        if self._delivery.prepare_install(install, now):
            self._install_view(now)

    def on_refuse(self, peer: NodeId, packet: wire.ProposalRefusal, now: int) -> None:
        self.observe_counter(packet.counter)
        if self._own_proposal is None or packet.round != self._own_proposal.round:
            return
        proposed_nodes = {node for node, _ in self._own_proposal.members}
        dropped_nodes = [node for node in packet.disputed_nodes if node not in proposed_nodes]
        if dropped_nodes and not self._neighbourhood.readmit(dropped_nodes):
            self._neighbourhood.shun_resumed_peer(peer, now + self._configuration.token_ns)
        self._own_proposal = None
        self._should_skip_hold_down = True
        wait_ns = self._configuration.hold_down_ns if packet.disputed_nodes else self._configuration.retry_ns
        self._next_proposal_at = now + wait_ns
        self._outbox.set_timer("round", now + wait_ns)

    def on_round_timer(self, now: int) -> None:
        """Resend the proposal or the `InstallView` to the members that have not answered."""
        if self._own_proposal is not None:
            silent_members = self._own_proposal.missing_members()
            self._outbox.send_control(
                silent_members, wire.ViewProposal(self._own_proposal.round, self._own_proposal.members)
            )
            self._outbox.set_timer("round", now + self._configuration.retry_ns)
        elif self._unconfirmed_install is not None:
            self._outbox.send_control(
                tuple(self._unconfirmed_install.unconfirmed_members), self._unconfirmed_install.install
            )
            self._outbox.set_timer("round", now + self._configuration.retry_ns)
        self.check_view_change(now)

    def on_view_confirmed(self, peer: NodeId, view: wire.ViewKey) -> None:
        """Record that a peer has shown that it is in `view`."""
        unconfirmed_install = self._unconfirmed_install
        if (
            unconfirmed_install is None
            or unconfirmed_install.install.round != view
            or peer not in unconfirmed_install.unconfirmed_members
        ):
            return
        unconfirmed_install.unconfirmed_members.remove(peer)
        if not unconfirmed_install.unconfirmed_members:
            self._unconfirmed_install = None

    def relay_install(self, peer: NodeId, now: int) -> None:
        """Send the current view to a member that is frozen in an earlier one, and offer it the blocks of the old view."""
        install, configuration = self._last_install, self._configuration
        if install is None or self._delivery.is_coordinator or not configuration.is_patient:
            return
        if peer not in self._relay_at or now < self._relay_at[peer]:
            return
        self._relay_at[peer] = now + configuration.pace_ns // 2
        cuts = tuple(_with_full_source(cut, self._own_id) for cut in install.cuts)
        self._outbox.send_control((peer,), msgspec.structs.replace(install, cuts=cuts))

    def on_peer_lost(self, peer: NodeId) -> None:
        if self._unconfirmed_install is not None and peer in self._unconfirmed_install.unconfirmed_members:
            self._unconfirmed_install.unconfirmed_members.remove(peer)
            if not self._unconfirmed_install.unconfirmed_members:
                self._unconfirmed_install = None

    def on_propose(self, peer: NodeId, packet: wire.ViewProposal, now: int) -> None:
        self.observe_counter(packet.round[0])
        if packet.round == self._delivery.view_key:
            self._delivery.confirm_view_installed()
            return
        dropped_members = self._wrongly_dropped_members(tuple(node for node, _ in packet.members), now)
        if dropped_members and all(self._may_be_lost(NodeId(node), now) for node in dropped_members):
            return  # A refusal would get this node shunned. The proposal is repeated.
        unheard_members = self._unheard_members(packet.members) + dropped_members
        is_past = (
            packet.round < max(self.promised_round, self._delivery.view_key) or packet.round <= self._obsolete_round
        )
        if is_past or unheard_members or packet.round[1] != peer:
            counter = max(self.promised_round, self._delivery.view_key)[0]
            self._outbox.send_control((peer,), wire.ProposalRefusal(packet.round, counter, unheard_members))
            return
        if packet.round != self.promised_round:
            self.reservation.reserve(self.view_counter, now)
            if now < self.reservation.usable_at(packet.round[0], self._configuration.counter_wait_ns):
                return  # The proposal is repeated.
            self.promised_round = packet.round
            self._staying_members &= {node for node, _ in packet.members}
            self._own_proposal = None
            self._unconfirmed_install = None
            self._delivery.freeze()
        if self._delivery.pending_install is None:
            self._outbox.send_control((peer,), self._delivery.state_packet(packet.round))

    def _may_be_lost(self, node: NodeId, now: int) -> bool:
        """Return whether a peer is silent, or may seem alive only by packets that have waited during a local stall."""
        peer, configuration = self._detector.peers[node], self._configuration
        is_just_awake = now < self._detector.awake_since + configuration.pace_ns
        return peer.is_silent or (configuration.is_patient and is_just_awake)

    def _unheard_members(self, members: tuple[tuple[int, int], ...]) -> tuple[int, ...]:
        """Return the proposed members that this node does not hear, or knows under a different run (engine
        incarnation).

        This node is included if the proposal does not name its current run.
        """
        unheard = []
        for node, run in members:
            if node == self._own_id:
                if run != self._run:
                    unheard.append(node)
                continue
            peer = self._detector.peers.get(NodeId(node))
            if peer is None or not peer.is_heard or peer.run != run:
                unheard.append(node)
        if (self._own_id, self._run) not in members and self._own_id not in unheard:
            unheard.append(self._own_id)
        return tuple(unheard)

    def on_install(self, peer: NodeId, packet: wire.InstallView, now: int) -> None:
        if packet.round == self._delivery.view_key:
            self._delivery.confirm_view_installed()
            return
        if packet.round != self.promised_round or packet.round <= self._obsolete_round:
            self._outbox.report("stale-install", round=packet.round, promised=self.promised_round)
            return
        if self._delivery.prepare_install(packet, now):
            self._install_view(now)

    def on_fetch_reply(self, packet: wire.FetchReply, now: int) -> None:
        if self._delivery.on_fetch_reply(packet, now):
            self._install_view(now)

    def _install_view(self, now: int) -> None:
        previous_view = self._delivery.view
        self.view_counter = max(self.view_counter, self.promised_round[0])
        self._last_install = self._delivery.pending_install
        self._delivery.complete_install(now)
        view = self._delivery.view
        assert view is not None
        self.wants_new_round = False
        self._out_of_step_since.clear()
        self._idle_candidates.clear()
        self._staying_members = set(view.nodes)
        self._relay_at = dict.fromkeys(view.nodes, now + self._configuration.pace_ns // 2)
        self._waiting_since = now
        if previous_view is None or all(node in view.runs for node in previous_view.runs):
            self._keep_members_after_pause_until = 0
        self._delivery.confirm_view_installed()
        self._outbox.report("view", view=view.id, nodes=view.nodes, protocol=view.version)

    def on_dropped_by(self, peer: NodeId, now: int) -> None:
        """Handle a heartbeat of a peer that does not hear this node.

        After a one-way cut, the last echo is a whole token old by then. If it is younger, this node was paused together
        with its clock. Alone in a view, it would fence a peer whose own command may be under way. Where a third vote
        decides, it does not wait: it must learn at once that it has lost its quorum.
        """
        view, state, configuration = self._delivery.view, self._detector.peers[peer], self._configuration
        agreed = configuration.agreed
        has_tie_breaker = agreed.quorum.auto_tie_breaker or any(arbiter.quorum_votes for arbiter in agreed.arbiters)
        if len(agreed.nodes) != 2 or has_tie_breaker or view is None or view.runs.get(peer) != state.run:
            return
        echoed_at = self._delivery.dated_echo(peer)
        if echoed_at and now - echoed_at < configuration.least_patience_ns - configuration.pace_ns // 10:
            self._delivery.clock_doubted_at = now
            self.on_stall(0, now)

    def on_stall(self, gap_ns: int, now: int) -> None:
        """Handle a stall in which this node did nothing for `gap_ns`, which is more than half the token timeout (the
        failure detection timeout).

        Other nodes may have declared it lost. If the stall exceeds the whole token timeout, they certainly have.
        """
        self._resumed_at = now
        self._keep_members_after_pause_until = now + self._configuration.pause_window_ns
        if gap_ns > self._configuration.token_ns:
            self._own_proposal = None
            self._unconfirmed_install = None
            self._obsolete_round = self.promised_round
            self._staying_members.clear()
            self._delivery.freeze()
            self.wants_new_round = True
            self._desired_since = self._waiting_since = now
