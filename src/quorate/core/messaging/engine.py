"""The embedded group communication engine, `heartbeat`, as one state machine without I/O for each node.

The engine does the job of Corosync: membership and totally ordered messages. Its client is the manager. The driver is
the program that runs the engine and does its I/O. model/engine/group.py defines the contract with the manager, and
interface.py the duties of the driver.

This module dispatches each event to the engine's parts: the failure detector, the neighbourhood (which node hears
which), view changes, ordered delivery and the diagnosis of network problems. It also builds the heartbeats, detects
stalls of this process, and reports the status.

Terms:
- beat: a heartbeat packet. A large beat is padded to a full packet, to test the path's MTU.
- calm: all is well, so fewer beats are sent, and an overdue one is requested (membership/pacing.py).
- view: an agreed member list. Its coordinator is the node that numbers the messages.
- token: the failure detection timeout. The pace is the token, but at most a second.
- run: one incarnation of an engine.
- changeover: the period in which both the old and the new settings are in use. Settings are numbered by their epoch.

Source of the design: view-synchronous group communication with a coordinator that numbers the messages of each view
(extended virtual synchrony). docs/dev/engine.md describes it.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable
from typing import assert_never

import msgspec

from quorate.core.membership import silence
from quorate.core.membership.configuration import (
    LARGE_VIEW_NODES_MIN,
    EngineConfiguration,
    LinkConfiguration,
    next_configuration,
    padded_heartbeat_period,
)
from quorate.core.membership.links import CAUSE_UNRESPONSIVE, FailureDetector, LinkChange, Peer, PeerLink
from quorate.core.membership.neighbourhood import Neighbourhood
from quorate.core.membership.pacing import HeartbeatPacing
from quorate.core.messaging import forwarding, mtu_probes
from quorate.core.messaging.changeover import Changeover
from quorate.core.messaging.diagnoses import FIELD_CHARACTERS_MAX, NetworkDiagnoses
from quorate.core.messaging.interface import (
    Effect,
    Event,
    LinkSendFailed,
    ManagerGone,
    ManagerRequest,
    ManagerRevived,
    PacketReceived,
    PacketRefused,
    Priority,
    Started,
    StopRequested,
    TimerFired,
    ViewCounterStored,
)
from quorate.core.messaging.ordered_delivery import OrderedDelivery
from quorate.core.messaging.outbox import Outbox
from quorate.core.messaging.renewals import HeartbeatRenewals
from quorate.core.messaging.rounds import KEEP_HEARD_MEMBERS_NS, ViewChangeProtocol
from quorate.model.engine import group, wire
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.settings.agreed import AgreedSettings, AgreedSettingsError

ENGINE_NAME = "heartbeat"
GOODBYE_COPIES = 3
ECHOES_MAX = 4  # the most peers whose timestamps one heartbeat echoes at the full rate
SETTINGS_RESEND_NS = SECOND  # between two transmissions of the settings to a peer that has older ones


class HeartbeatEngine:
    """One node's engine. `handle(event, now)` returns effects in the order in which they must be executed.

    Pass events that are waiting together to `handle_all`, which combines their output into fewer packets.
    """

    def __init__(self, configuration: EngineConfiguration) -> None:
        self.configuration = configuration  # the configuration in use; changeover.py describes how it changes
        self._changeover = Changeover(configuration)
        self._agreed_settings: AgreedSettings | None = None  # the settings that the manager supplied last
        self._settings_sent_at: dict[NodeId, int] = {}  # by peer
        self._own_id = configuration.node
        self.detector = FailureDetector(configuration)
        self.pacing = HeartbeatPacing(configuration, self.detector)
        self.forwarder = forwarding.Forwarder(configuration, self.detector)
        self._outbox = Outbox(configuration, self.detector)
        self._neighbourhood = Neighbourhood(configuration.node, self.detector, configuration.token_ns)
        self._delivery = OrderedDelivery(configuration, self.detector, self._neighbourhood, self._outbox)
        self._view_changes = ViewChangeProtocol(
            configuration, self.detector, self._neighbourhood, self._delivery, self._outbox
        )
        self._probes = mtu_probes.MtuProber(configuration, self.detector, self._outbox)
        self._diagnoses = NetworkDiagnoses(configuration, self.detector, self._probes, self._delivery, self._outbox)
        # Records when each peer last heard this node. A node may be set to self-fence if those confirmations stop.
        self.renewals = HeartbeatRenewals(self._delivery)
        self._started = False
        self._stopped = False
        self._last_now = 0
        self._beat_numbers: dict[int, int] = {}  # by link number
        self._beat_sent_at: dict[int, int] = {}  # when the last heartbeat was sent, by link number
        self._calm_large_beats: dict[int, int] = {}  # the last beat padded because of the calm rate, by link number
        self._beat_interval = configuration.fast_heartbeat_interval_ns  # the interval for which the timer was set
        self._needs_extra_beat = False
        self._last_beats_at = 0
        self._needs_view_check = False
        self._announced_view = wire.NO_VIEW_KEY
        self._reported_timeout_ns = 0
        self._has_silent_peer = False
        self._silent_members: tuple[group.SilentPeer, ...] = ()  # as last reported to the manager
        self._send_faults = 0

    @property
    def is_changeover_finished(self) -> bool:
        """Whether only the newest settings are in use, so that the driver may close the links that only the old ones
        needed.
        """
        return self._changeover.is_finished

    @property
    def protocol_version(self) -> int | None:
        """The protocol version of the current view."""
        return self._delivery.protocol_version

    def handle(self, event: Event, now: int) -> list[Effect]:
        return self.handle_all((event,), now)

    def handle_all(self, events: Iterable[Event], now: int) -> list[Effect]:
        """Handle several events, in order of arrival, at the same time `now`."""
        for event in events:
            if self._stopped or not (self._started or isinstance(event, Started)):
                continue
            if self._started and now != self._last_now:
                self._detect_stall(now)
            self._dispatch(event, now)
        if self._started and not self._stopped:
            if self._has_silent_peer:
                self._check_silent_peers(now)
            if self._needs_view_check:
                self._needs_view_check = False
                self._view_changes.check_view_change(now)
            self._delivery.flush(now)
            self._send_extra_beats(now)
            self._request_overdue_beats(now)
            for peer in self._outbox.take_lossy_peers():
                self._probes.on_large_packet_lost(peer, now)
        return self._outbox.take_effects(now)

    def _check_silent_peers(self, now: int) -> None:
        """Give up the silent members that another member has lost, and report the others to the manager."""
        view, peers = self._delivery.view, self.detector.peers
        members = [node for node in view.nodes if node in peers] if view is not None else []
        for node in members:
            if peers[node].is_silent and silence.is_lost_elsewhere(
                node, self._own_id, self._delivery.view_key, self.detector, self._neighbourhood
            ):
                self._on_link_changes(self.detector.declare_peer_lost(node, silence.CAUSE_LOST_ELSEWHERE, now), now)
        self._has_silent_peer = any(peer.is_silent for peer in peers.values())
        silent_members = silence.removable_members(
            members, self._delivery.echoed_at, self.detector, self._neighbourhood
        )
        if silent_members != self._silent_members:
            self._silent_members = silent_members
            if self._delivery.manager_incarnation:
                self._outbox.to_manager(self._status())

    def _on_peer_off(self, request: group.PeerOffRequest, now: int) -> None:
        is_removable = any(member.peer == request.peer for member in self._silent_members)
        if is_removable and self.detector.peers[request.peer].heard_at == request.heard_at:
            self._on_link_changes(self.detector.declare_peer_lost(request.peer, silence.CAUSE_REPORTED_OFF, now), now)

    def _send_extra_beats(self, now: int) -> None:
        """Send unscheduled beats to announce a change.

        A new view is announced at once. Link changes are announced no sooner than `extra_beat_gap_ns` after the last
        beat, so that many simultaneous changes do not cost as many beats to each peer.
        """
        if self._delivery.view_key != self._announced_view:
            self._announced_view = self._delivery.view_key
            self._end_calm(now)
        elif not self._needs_extra_beat:
            return
        elif now < self._last_beats_at + self.configuration.extra_beat_gap_ns:
            # the timer for a delayed extra beat
            self._outbox.set_timer("news", self._last_beats_at + self.configuration.extra_beat_gap_ns)
            return
        self._send_beats(now)

    def _request_overdue_beats(self, now: int) -> None:
        """Ask for the beats that are overdue, and set a timer if the next request is due before the next beat."""
        request_at = self.pacing.next_request_at()
        if request_at is not None and request_at <= now:
            paths = self.pacing.take_overdue_paths(now)
            if any(self.forwarder.is_late(self.detector.peers[peer].links[name], now) for peer, name in paths):
                self._end_calm(now)
            self._send_unnumbered_beats(paths, wire.FLAG_ANSWER_REQUESTED, now)
            request_at = self.pacing.next_request_at()
        if request_at is not None and request_at < (self._outbox.timer_deadline("beat") or 0):
            self._outbox.set_timer("overdue", request_at)
        else:
            self._outbox.cancel_timer("overdue")

    def _end_calm(self, now: int) -> None:
        """Return to the full rate without waiting for the next calm beat."""
        if self.pacing.is_calm and (beat_at := self._outbox.timer_deadline("beat")) is not None:
            self._outbox.set_timer("beat", min(beat_at, now + self.configuration.heartbeat_interval_ns))
        self.pacing.disturb(now)

    def _dispatch(self, event: Event, now: int) -> None:
        match event:
            case PacketReceived():
                self._on_packet(event, now)
            case TimerFired(name=name):
                self._on_timer(name, now)
            case ManagerRequest(request=request):
                self._on_request(request, now)
            case ManagerGone(cause=cause):
                self._outbox.report("manager-gone", cause=cause)
                self._delivery.leave(notify=False)
            case ManagerRevived():
                if not self._delivery.manager_incarnation:
                    self._outbox.to_manager(group.EngineDied(cause="the manager stalled and was taken out; join again"))
            case LinkSendFailed(link=link, cause=cause):
                self._send_faults += 1
                self._diagnoses.report_throttled("send-error", None, link, {"cause": cause}, now)
            case PacketRefused():
                self._diagnoses.on_packet_refused(event, now)
            case Started():
                self._on_started(event, now)
            case ViewCounterStored(value=limit):
                self._view_changes.reservation.on_stored(limit)
                self._needs_view_check = True
            case StopRequested(cause=cause):
                self._on_stop(cause)
            case _:
                assert_never(event)

    def _on_started(self, event: Started, now: int) -> None:
        self._started = True
        self._last_now = now
        run = event.incarnation & wire.RUN_MASK
        self._delivery.start(run)
        self._view_changes.start(run, event.counter_floor, now, confirms_writes=event.confirms_writes)
        self._outbox.report("started", token_ms=self.configuration.token_ms, run=run)
        self._run_periodic_tasks(now)

    def _on_stop(self, cause: str) -> None:
        peers = tuple(self.detector.peers)
        for _ in range(GOODBYE_COPIES):
            self._outbox.send_control(peers, wire.GoodBye(cause[:FIELD_CHARACTERS_MAX]))
        self._outbox.report("stopping", cause=cause)
        self._stopped = True

    def _detect_stall(self, now: int) -> None:
        """Detect that this process did not run for a while, so that the resulting silence is not blamed on the peers."""
        gap = now - self._last_now
        self._last_now = now
        configuration = self.configuration
        if gap <= max(self._beat_interval, configuration.heartbeat_interval_ns) + configuration.heartbeat_interval_ns:
            return
        self._end_calm(now)
        self.detector.awake_since = now
        self.detector.check_timeouts_after = now + configuration.heartbeat_interval_ns
        if gap > configuration.least_patience_ns // 2:
            self._view_changes.on_stall(gap, now)
        if gap > configuration.least_patience_ns:
            self.detector.restart_timeouts(now)
        if gap > min(configuration.pace_ns, configuration.least_patience_ns):
            self._needs_extra_beat = True
            self._outbox.report("paused", gap_ms=gap // MILLISECOND)
            self._diagnoses.report("paused", None, None, {"gap_ms": str(gap // MILLISECOND)})

    def _on_timer(self, name: str, now: int) -> None:
        self._outbox.on_timer_fired(name)
        if name == "beat":
            self._run_periodic_tasks(now)
        elif name in ("detect", "overdue"):
            self._check_timeouts(now)
            self._prepare_for_timeout(now)
        elif name == "round":
            self._view_changes.on_round_timer(now)
        elif name == "resend":
            self._delivery.on_resend_timer(now)
        elif name == mtu_probes.MTU_PROBE_TIMER:
            self._probes.on_timer(now)

    def _choose_beat_interval(self) -> int:
        configuration = self.configuration
        if self._delivery.view is None:
            return configuration.fast_heartbeat_interval_ns
        # The coordinator is a little early, so that the others can follow it (`_follow_coordinator`).
        if not self.pacing.is_calm:
            is_followed = self._delivery.is_coordinator and self._is_view_large
            return configuration.heartbeat_interval_ns * (97 if is_followed else 100) // 100
        lead_ns = configuration.pace_ns // 100 if self._delivery.is_coordinator else 0
        return configuration.calm_heartbeat_interval_ns - lead_ns

    def _follow_coordinator(self, beat: wire.Heartbeat, now: int) -> None:
        """Send the next beat now, because the coordinator's has arrived at the same rate.

        All nodes then send at about the same time, and a node reads many beats in one wake-up. At the full rate, only
        a large view does this.
        """
        if self.pacing.is_calm != bool(beat.flags & wire.FLAG_CALM):
            return
        if self.pacing.is_calm:
            gap_ns = self.configuration.heartbeat_request_interval_ns
        elif self._is_view_large and not beat.flags & wire.FLAG_UNNUMBERED:
            gap_ns = self.configuration.heartbeat_interval_ns // 2
        else:
            return
        if now - self._last_beats_at >= gap_ns:
            self._outbox.set_timer("beat", now)

    @property
    def _is_view_large(self) -> bool:
        return self._delivery.view is not None and len(self._delivery.view.nodes) >= LARGE_VIEW_NODES_MIN

    @property
    def _is_view_settled(self) -> bool:
        """Whether the view has all nodes, and neither it nor the settings are changing."""
        view = self._delivery.view
        return (
            view is not None
            and len(view.nodes) == len(self.configuration.nodes)
            and self._changeover.is_finished
            and not (self._delivery.is_frozen or self._view_changes.wants_new_round)
        )

    def _run_periodic_tasks(self, now: int) -> None:
        self._advance_changeover(now)
        self.pacing.update_calm(self._is_view_settled, now)
        self._beat_interval = self._choose_beat_interval()
        if not self.pacing.is_calm and (changes := self.forwarder.update_links(now)):
            self._on_link_changes(changes, now)
        self._send_beats(now)
        self._outbox.set_timer("beat", now + self._beat_interval)
        self._check_timeouts(now)
        self._prepare_for_timeout(now)
        self._diagnoses.diagnose_links(now)
        for peer in self._delivery.check_unresponsive(now):
            self._on_link_changes(self.detector.declare_peer_lost(peer, CAUSE_UNRESPONSIVE, now), now)
        self._report_timeout()
        self._delivery.uses_slow_link = self._uses_slow_link()
        self._view_changes.check_view_change(now)

    def _check_timeouts(self, now: int) -> None:
        changes = self.detector.check_timeouts(now)
        for peer in self.detector.peers.values():
            self._has_silent_peer |= peer.is_silent
        if changes:
            self._on_link_changes(changes, now)

    def _report_timeout(self) -> None:
        """Report the current failure detection timeout if it is adaptive and has changed."""
        if self.configuration.token_min_ms and self.detector.silence_timeout_ns != self._reported_timeout_ns:
            self._reported_timeout_ns = self.detector.silence_timeout_ns
            self._outbox.report(
                "silence-allowed",
                wait_ms=self._reported_timeout_ns // MILLISECOND,
                token_ms=self.configuration.token_ms,
            )

    def _prepare_for_timeout(self, now: int) -> None:
        """Send the last requests that are due. Set a timer if another, or a timeout, comes before the next beat."""
        deadline = self.detector.deadline()
        if deadline is None or deadline - self.configuration.last_request_lead_ns >= now + self._beat_interval:
            return
        paths, request_at = self.pacing.take_last_requests(now)
        self._send_unnumbered_beats(paths, wire.FLAG_ANSWER_REQUESTED, now)
        deadline = min(deadline, request_at or deadline)
        if deadline < now + self._beat_interval:
            self._outbox.set_timer("detect", max(deadline, now + MILLISECOND))

    def _uses_slow_link(self) -> bool:
        """Return whether the view's messages to or from this node, or the coordinator's, have to use a slow link."""
        view = self._delivery.view
        if view is None:
            return False
        if self._delivery.is_coordinator:
            return any(self.detector.is_slow(node) for node in view.nodes if node != self._own_id)
        coordinator = NodeId(view.key[1])
        coordinator_uses_slow_link = bool(self._neighbourhood.flags_of(coordinator) & wire.FLAG_SLOW_LINKS)
        return coordinator_uses_slow_link or self.detector.is_slow(coordinator)

    def _send_beats(self, now: int) -> None:
        self._needs_extra_beat = False
        self._last_beats_at = now
        for link in self.configuration.links:
            self._send_beat(link, tuple(peer for peer, _ in link.peers), now)
        self._send_beat(forwarding.LINK, tuple(self.forwarder.neighbours), now)

    def _send_beat(self, link: LinkConfiguration, peers: tuple[NodeId, ...], now: int) -> None:
        if not peers:
            return
        number = self._beat_numbers[link.number] = self._beat_numbers.get(link.number, 0) + 1
        self._beat_sent_at[link.number] = now
        flags = wire.FLAG_FOLLOWS_LARGE if self._calm_large_beats.get(link.number) == number - 1 else 0
        flags |= wire.FLAG_CALM if self.pacing.is_calm else 0
        beat = self._build_beat(link, flags, self._peers_to_echo(number), now)
        period = padded_heartbeat_period(self.configuration.pace_ns)
        if self.pacing.is_calm and number % period == period // 2:
            self._calm_large_beats[link.number] = number
        if (number % period == 0 and not link.is_slow) or self._calm_large_beats.get(link.number) == number:
            # the length prefix of a long padding takes one more byte
            padding_bytes = link.mtu_bytes - wire.datagram_size(beat) - 1
            beat = msgspec.structs.replace(beat, padding=bytes(max(0, padding_bytes)))
        self._outbox.send(link.name, peers, beat, Priority.BEAT)

    def _send_unnumbered_beats(self, paths: Iterable[tuple[NodeId, str]], flags: int, now: int) -> None:
        """Send a request or an answer on each path. Those on one link differ only in their echo."""
        beats: dict[str, wire.Heartbeat] = {}
        for peer, link_name in paths:
            link = self.detector.peers[peer].links[link_name].link
            if link_name not in beats:
                beats[link_name] = self._build_beat(link, flags | wire.FLAG_UNNUMBERED, (), now)
            beat = msgspec.structs.replace(beats[link_name], echoes=self._echoes(link, (peer,), now))
            self._outbox.send(link_name, (peer,), beat, Priority.BEAT)

    def _build_beat(
        self, link: LinkConfiguration, flags: int, echoed_peers: Iterable[NodeId], now: int
    ) -> wire.Heartbeat:
        delivery = self._delivery
        matching_peers, rows = self._neighbourhood.reports_to_relay(delivery.view_key)
        sequencer = delivery.sequencer
        heard_peers, heard_on_link = self.detector.heard_peers, self.detector.peers_heard_on(link.name)
        ages = [since - delivery.member_since for _, since in matching_peers]
        return wire.Heartbeat(
            number=self._beat_numbers.get(link.number, 0),
            timestamp_us=now // 1000,
            view=delivery.view_key,
            counter=self._view_changes.view_counter,
            flags=flags | self._node_flags() | self._link_flags(link, heard_on_link),
            heard_peers=heard_peers,
            heard_peers_on_link=None if heard_on_link == heard_peers else heard_on_link,
            matching_peers=None
            if len(matching_peers) == len(heard_peers)
            else tuple(node for node, _ in matching_peers),
            relayed_states=rows,
            echoes=self._echoes(link, echoed_peers, now),
            received_up_to=delivery.log.received_up_to,
            # the highest message block number that the coordinator has assigned
            highest_assigned=sequencer.highest_number if sequencer else 0,
            # the highest block number that all members have received
            stable_up_to=sequencer.stable_up_to if sequencer else 0,
            seniority=delivery.member_since,
            matching_seniority_offsets=tuple(ages) if any(ages) else (),
            version_range=self.configuration.protocol_versions,
            settings_epoch=self._changeover.target.epoch,
            token_ms=-(-self.detector.own_silence_timeout_ns // MILLISECOND),
            unreachable_peers=self.forwarder.list_unreachable_peers(
                self.pacing.is_calm and not self._has_silent_peer, now
            ),
        )

    def _link_flags(self, link: LinkConfiguration, heard_peers: tuple[NodeId, ...]) -> int:
        large_beats_lost = max(
            (self.detector.peers[peer].links[link.name].large_beats_lost for peer in heard_peers), default=0
        )
        return link.kind_wire_code << wire.METHOD_SHIFT | (
            wire.FLAG_LARGE_LOST if large_beats_lost >= mtu_probes.LARGE_BEATS_TO_SUSPECT else 0
        )

    def _node_flags(self) -> int:
        delivery = self._delivery
        return (
            (wire.FLAG_STARTING if delivery.view is None else 0)
            # this node asks for a new view even if the members stay the same
            | (wire.FLAG_NEW_ROUND_REQUESTED if self._view_changes.wants_new_round else 0)
            | (wire.FLAG_SLOW_LINKS if delivery.uses_slow_link else 0)
            | (wire.FLAG_FROZEN if delivery.is_frozen else 0)  # this node is in the middle of a view change
            | (wire.FLAG_STILL_RENEWS if self._view_changes.renews_while_frozen else 0)
            | wire.FLAG_SHORT_PROBATION
            | (wire.FLAG_SENDS_REQUESTS if self.pacing.sends_requests else 0)
            | (wire.FLAG_PATIENT if self.configuration.is_patient else 0)
            | (wire.FLAG_HAS_SILENT_PEER if self._has_silent_peer else 0)
        )

    def _peers_to_echo(self, beat_number: int) -> Iterable[NodeId]:
        """Return a few peers in rotation. At the calm rate return all, so that their renewals stay fresh."""
        nodes = tuple(self.detector.peers)
        if self.pacing.is_calm:
            return nodes
        return {nodes[(beat_number * ECHOES_MAX + offset) % len(nodes)]: None for offset in range(ECHOES_MAX)}

    def _echoes(self, link: LinkConfiguration, peers: Iterable[NodeId], now: int) -> tuple[tuple[int, int, int], ...]:
        """Return the echoes for a beat: for each of `peers`, its last timestamp and how long ago it arrived.

        A peer uses its echo to measure the round-trip time, and as proof that it is still heard and need not
        self-fence. A link may work in one direction only. So if a peer is silent on this link, its timestamp is taken
        from another link.
        """
        token_ns, pace_ns = self.configuration.token_ns, self.configuration.pace_ns
        fresh_since = now - (self.configuration.heartbeat_overdue_ns if self.pacing.sends_requests else pace_ns // 5)
        echoes = []
        for node in filter(self._view_changes.may_echo, peers):
            links = self.detector.peers[node].links
            source_link = links.get(link.name)
            if source_link is not None and source_link.peer_timestamp_at < fresh_since:
                source_link = max(links.values(), key=lambda peer_link: peer_link.peer_timestamp_at)
            if (
                source_link is not None
                and source_link.peer_timestamp
                and source_link.peer_timestamp_at >= now - token_ns
            ):
                echoes.append((int(node), source_link.peer_timestamp, (now - source_link.peer_timestamp_at) // 1000))
        return tuple(echoes)

    def _on_packet(self, event: PacketReceived, now: int) -> None:
        peer, packet = event.peer, event.packet
        peer_state = self.detector.peers.get(peer)
        if peer_state is None:
            return
        self._diagnoses.unsupported_version_since.pop(peer, None)
        run = event.incarnation & wire.RUN_MASK
        if peer_state.run != run:
            self._neighbourhood.forget_peer(peer)
        is_beat = isinstance(packet, wire.Heartbeat)
        changes = self.detector.on_packet(peer, event.link, run, is_beat, now)
        if changes is None:
            return
        if isinstance(packet, wire.Heartbeat):
            self._on_beat(peer, event.link, packet, bool(changes), now)
            if packet.flags & wire.FLAG_ANSWER_REQUESTED:
                self._answer_request(peer, event.link, now)
        if changes:
            self._on_link_changes(changes, now)
        match packet:
            case wire.OrderedBlocks():
                self._delivery.on_ordered(packet, now)
            case wire.SubmittedBlocks():
                self._view_changes.on_view_confirmed(peer, packet.view)
                self._delivery.on_submitted(peer, packet, now)
            case wire.Ack():
                self._view_changes.on_view_confirmed(peer, packet.view)
                self._delivery.on_ack(peer, packet, now)
            case wire.OrderProgress():
                self._delivery.on_progress_packet(packet)
            case wire.ViewProposal():
                self._view_changes.on_propose(peer, packet, now)
            case wire.StatePacket():
                self._view_changes.on_state(peer, packet, now)
            case wire.InstallView():
                self._view_changes.on_install(peer, packet, now)
            case wire.ProposalRefusal():
                self._view_changes.on_refuse(peer, packet, now)
            case wire.FetchRequest():
                self._delivery.on_fetch(peer, packet)
            case wire.FetchReply():
                self._view_changes.on_fetch_reply(packet, now)
            case wire.GoodBye():
                self._on_link_changes(self.detector.on_goodbye(peer, now), now)
            case wire.SettingsPacket():
                self._on_settings(packet)
            case wire.ChallengeAnswer():
                self._diagnoses.on_probe_answer(peer, peer_state.links[event.link], packet)
            case wire.Envelope():
                self._outbox.send_addressed(self.forwarder.address_envelope(NodeId(packet.receiver), packet))
            case wire.Heartbeat() | wire.Challenge():
                pass
            case _:
                assert_never(packet)

    def _answer_request(self, peer: NodeId, link_name: str, now: int) -> None:
        self._send_unnumbered_beats([(peer, link_name)], 0, now)

    def _accept_beat(self, peer: NodeId, link: PeerLink, beat: wire.Heartbeat) -> bool:
        """Count the beats that were lost before this one. Return False if a later beat has overtaken it."""
        if beat.flags & wire.FLAG_UNNUMBERED:
            return beat.timestamp_us > link.peer_timestamp
        self._diagnoses.track_large_beat_loss(peer, link, beat)
        if link.beat_number and beat.number > link.beat_number + 1:
            link.beats_lost += beat.number - link.beat_number - 1
        if beat.number <= link.beat_number:
            return False
        link.beat_number = beat.number
        return beat.timestamp_us >= link.peer_timestamp

    def _on_beat(self, peer: NodeId, link_name: str, beat: wire.Heartbeat, has_link_changed: bool, now: int) -> None:
        link = self.detector.peers[peer].links[link_name]
        if not self._accept_beat(peer, link, beat):
            return
        link.peer_timestamp, link.peer_timestamp_at = beat.timestamp_us, now
        link.is_heard_by_peer = beat.hears_on_this_link(self._own_id)
        link.peer_loses_large_beats = bool(beat.flags & wire.FLAG_LARGE_LOST)
        may_stay_calm = self.pacing.on_beat((peer, link_name), beat.flags, now) and link.is_heard_by_peer
        if not may_stay_calm or self.forwarder.is_missed_by(beat):
            self._end_calm(now)
        elif peer == self._delivery.view_key[1]:
            self._follow_coordinator(beat, now)
        peer_state = self.detector.peers[peer]
        peer_state.protocol_versions, peer_state.epoch, peer_state.token_ms = (
            beat.version_range,
            beat.settings_epoch,
            beat.token_ms,
        )
        if beat.token_ms and beat.settings_epoch < self._changeover.target.epoch:
            self._send_settings(peer, now)
        link_kind_code = beat.flags >> wire.METHOD_SHIFT & 7
        if (
            link_kind_code != link.link.kind_wire_code
            and 0 < link_kind_code <= len(wire.LINK_METHODS)
            and self._changeover.is_finished
        ):
            fields = {"theirs": wire.LINK_METHODS[link_kind_code - 1], "ours": link.link.kind.value}
            self._diagnoses.report_throttled("method-differs", peer, link_name, fields, now)
        for node, timestamp_us, held_us in beat.echoes:
            if node == self._own_id:
                link.rtt_us = max(0, now // 1000 - timestamp_us - held_us)
                self.renewals.on_echo(peer, beat, timestamp_us * 1000, now)
        if self._own_id not in beat.heard_peers:
            self._view_changes.on_dropped_by(peer, now)
        self._view_changes.observe_counter(beat.counter)
        self._view_changes.on_view_confirmed(peer, beat.view)
        if beat.flags & wire.FLAG_FROZEN and beat.view < self._delivery.view_key:
            self._view_changes.relay_install(peer, now)
        self._delivery.on_beat(peer, beat, now)
        self.forwarder.on_beat(peer, beat)
        has_report_changed = self._neighbourhood.on_beat(peer, beat, now)
        if (
            beat.flags & wire.FLAG_STARTING
            and now - self._beat_sent_at.get(link.link.number, 0) >= self.configuration.fast_heartbeat_interval_ns // 2
        ):
            self._send_beat(link.link, (peer,), now)
        self._needs_view_check |= has_report_changed and not has_link_changed

    def _on_link_changes(self, changes: list[LinkChange], now: int) -> None:
        for change in changes:
            if change.up:
                self._diagnoses.on_link_up(change.link)
            self._outbox.report(
                "link-up" if change.up else "link-down", peer=change.peer, link=change.link, cause=change.cause
            )
            if self._delivery.manager_incarnation:
                self._outbox.to_manager(
                    group.LinkChanged(peer=change.peer, link=change.link, up=change.up, cause=change.cause)
                )
            if not self.detector.hears(change.peer):
                self._neighbourhood.forget_peer(change.peer)
                self._view_changes.on_peer_lost(change.peer)
        self._needs_extra_beat = self._needs_view_check = True
        self._end_calm(now)

    def _on_request(self, request: group.EngineRequest, now: int) -> None:
        match request:
            case group.SubmitRequest():
                self._delivery.submit(request)
            case group.JoinRequest(incarnation=incarnation):
                self._delivery.join(incarnation)
            case group.LeaveRequest():
                self._delivery.leave(notify=True)
            case group.EngineStatusRequest():
                self._outbox.to_manager(self._status())
            case group.ReconfigureRequest(settings=agreed):
                self._reconfigure(agreed, now)
            case group.PeerOffRequest():
                self._on_peer_off(request, now)
            case group.CancelWaitRequest():
                pass  # This engine has no quorum service of its own.
            case _:
                assert_never(request)

    def _status(self) -> group.EngineStatus:
        view = self._delivery.view
        reported_view = None
        if view is not None:
            members = tuple(NodeId(node) for node in sorted(view.managers))
            reported_view = group.View(id=view.id, nodes=view.nodes, members=members, transitional=())
        links = tuple(
            self._link_status(node, link) for node, peer in self.detector.peers.items() for link in peer.links.values()
        )
        counters = {
            **self._delivery.status_counters(),
            "dropped": self._outbox.dropped_packets,
            "send_faults": self._send_faults,
        }
        return group.EngineStatus(
            engine=ENGINE_NAME,
            node=self._own_id,
            token_ms=self.configuration.token_ms,
            view=reported_view,
            links=links,
            counters=counters,
            epoch=self._changeover.target.epoch,
            silent_peers=self._silent_members,
        )

    @staticmethod
    def _link_status(node: NodeId, link: PeerLink) -> group.LinkStatus:
        return group.LinkStatus(
            peer=node,
            link=link.link.name,
            up=link.up,
            kind=link.link.kind.value,
            address=link.address,
            received=link.packets_received,
            lost=link.beats_lost,
            rtt_us=link.rtt_us,
        )

    def _reconfigure(self, agreed: AgreedSettings, now: int) -> None:
        problem = ""
        former = self._changeover.target
        if agreed.epoch >= former.epoch:
            try:
                target = next_configuration(former, agreed)
            except ValueError as error:
                problem = str(error)
            else:
                self._agreed_settings = agreed
                if target != former:
                    self._changeover.begin(target, now)
                    self._outbox.report(
                        "settings", epoch=target.epoch, token_ms=target.token_ms, nodes=len(target.nodes)
                    )
                    self._adopt_configuration(now)
                    self._run_periodic_tasks(now)
        self._outbox.to_manager(group.ReconfigureReply(epoch=self._changeover.target.epoch, problem=problem))

    def _send_settings(self, peer: NodeId, now: int) -> None:
        """Send the current settings to a peer that has returned with older ones.

        Nothing is sent to a member of the view, because its own manager supplies the new settings.
        """
        view = self._delivery.view
        if (
            self._agreed_settings is None
            or (view is not None and peer in view.nodes)
            or now < self._settings_sent_at.get(peer, 0) + SETTINGS_RESEND_NS
        ):
            return
        self._settings_sent_at[peer] = now
        data = zlib.compress(self._agreed_settings.text.encode())
        if len(data) < wire.PACKET_BYTES_MAX - 16:
            self._outbox.send_control((peer,), wire.SettingsPacket(compressed_settings=data))

    def _on_settings(self, packet: wire.SettingsPacket) -> None:
        """Pass newer settings from a peer to the manager, which checks whether they belong to this cluster."""
        try:
            agreed = AgreedSettings.parse(zlib.decompress(packet.compressed_settings).decode())
        except (zlib.error, AgreedSettingsError, UnicodeDecodeError):
            # The settings come from a newer release. The peer will resend them, and this node's file must be updated by
            # hand.
            return
        if agreed.epoch > self._changeover.target.epoch:
            self._outbox.to_manager(group.NewerSettingsSeen(settings=agreed))

    def _advance_changeover(self, now: int) -> None:
        """Advance a change of settings. This is called with each beat."""
        changeover = self._changeover
        peers = self.detector.peers.values()
        has_pace_changed = changeover.update_peer_tokens(peer.token_ms for peer in peers if peer.token_ms)
        late_peers = (
            () if changeover.is_finished else tuple(peer.node for peer in peers if self._is_delaying_changeover(peer))
        )
        if changeover.advance(late_peers, self._view_changes.nodes_in_use(), now) or has_pace_changed:
            self._adopt_configuration(now)
        if changeover.should_report_delay(now):
            self._outbox.report(
                "settings-late", epoch=changeover.target.epoch, nodes=" ".join(str(node) for node in late_peers)
            )

    def _is_delaying_changeover(self, peer: Peer) -> bool:
        """Return whether the peer is heard but would be lost if this node dropped the old settings now."""
        target = self._changeover.target
        if not peer.is_heard or peer.node in self.configuration.leaving_nodes:
            return False
        if peer.epoch < target.epoch:
            return True
        numbers = [link.number for link in target.links if any(node == peer.node for node, _ in link.peers)]
        numbers.append(forwarding.LINK.number)
        peer_links = [peer_link for peer_link in peer.links.values() if peer_link.link.number in numbers]
        return bool(peer_links) and not any(peer_link.up and peer_link.is_heard_by_peer for peer_link in peer_links)

    def _adopt_configuration(self, now: int) -> None:
        """Switch all parts to the changeover's current configuration."""
        former, current = self.configuration, self._changeover.current
        self.configuration = current
        changes = self.detector.apply_configuration(current)
        self.pacing.apply_configuration(current)
        self.forwarder.apply_configuration(current)
        self._neighbourhood.apply_token_timeout(current.token_ns)
        self._delivery.apply_configuration(current)
        self._view_changes.apply_configuration(current)
        self._outbox.apply_configuration(current)
        self._probes.apply_configuration(current)
        self._diagnoses.apply_configuration(current)
        if self._changeover.is_changing_nodes:
            self._view_changes.keep_heard_members(now + KEEP_HEARD_MEMBERS_NS)
        elif {node.id for node in former.nodes} != {
            node.id for node in current.nodes
        } or former.leaving_nodes != current.leaving_nodes:
            self._view_changes.keep_heard_members(now + current.token_ns)
        if changes:
            self._on_link_changes(changes, now)
