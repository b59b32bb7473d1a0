"""The process of quorate's own engine, which replaces Corosync: sockets, encryption and timers around the state machine
`HeartbeatEngine` (`core/messaging`).

The engine provides heartbeats, views (agreed membership lists) and ordered messages. Its main client is the manager.
The manager talks to it over a Unix socket (root or the same user only), using the messages of `model/engine/group`. A
manager that does not drain its socket, or whose liveness timestamp is too old, counts as absent.

The engine must be on time under any load. It has its own epoll loop instead of asyncio, with few objects, no garbage to
collect and few imports. It runs with real-time scheduling and locked memory, and owns all links and the key.

One iteration of the loop drains the links, reads from the manager, passes all of that to the state machine with one
timestamp, fires the timers, and writes the results. Each step has a budget per iteration, so that none can starve the
heartbeat.

An incarnation is the random ID of one run of a node's engine. To prevent replay attacks, packets of a new incarnation
are accepted only after the peer has answered a challenge. The incarnation is then called admitted.

Cluster keys and cluster settings are each numbered by their own counter, and both counters are called `epoch`.

On an error at startup the process exits with a one-sentence message (exit code 78). One working link is enough to
start; the others are retried.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from quorate.base import frames
from quorate.base.shortages import TryAgain
from quorate.core.groups.machine import GroupLayer
from quorate.core.membership import configuration
from quorate.core.membership.configuration import engine_configuration_for
from quorate.core.messaging import forwarding, interface, replay
from quorate.core.messaging.engine import HeartbeatEngine
from quorate.core.messaging.removal_notices import RemovalNotices
from quorate.host import clock, keys, places
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.event_loop.timers import Timers
from quorate.host.log import Log
from quorate.host.process import confinement
from quorate.host.shared_memory.shared_record import RecordWriter
from quorate.host.shared_memory.stamp import StampReader
from quorate.host.state.kept_settings import load_agreed_settings
from quorate.model import settings
from quorate.model.access.confinement import Need
from quorate.model.engine import control as engine_control
from quorate.model.engine import group, wire
from quorate.model.files import authkey
from quorate.model.ids import MILLISECOND, SECOND, NodeId, ViewId
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.words import LANGUAGES, table

from . import fragments
from . import process as engine_process
from .adapters import Link, LinkError
from .adapters.udp import UdpLink
from .counter_file import ViewCounterFile
from .link_set import LinkSet, make_links, open_links
from .local_socket import LocalSocket, open_socket
from .process import report_start_failure, run_until_stopped
from .rotation import KeyRotation
from .seal import DecryptionError, PacketCipher, warm_up_crypto

if TYPE_CHECKING:
    from collections.abc import Callable

_PACKETS_PER_ITERATION = 128  # per link
_SERIAL_TICK_NS = 5 * MILLISECOND
# an unexpected gap of this length between two iterations counts as a stall of this process
_STALL_THRESHOLD_NS = SECOND
# How often the lease renewals are published (see `_publish_renewals`).
_RENEWALS_INTERVAL_NS = 150 * MILLISECOND
# The local socket's deadlines are checked this much early if the loop is awake anyway, which saves a wake-up.
_DEADLINE_CHECK_EARLY_NS = 100 * MILLISECOND
_EVENT_ROUNDS_MAX = 100  # events that remain after this many rounds wait for the next loop iteration
_NONCE_BITS = 63
_PROBLEM_KINDS_MAX = 256
# The manager logs the reports with these codes itself. While it is connected, they are logged here at debug level.
_LOGGED_BY_MANAGER = frozenset({"link-up", "link-down", "view", "proposing", "diagnosis", "paused"})

_AnyLink = Link | configuration.LinkConfiguration  # The forwarded link has no adapter.


class EngineProcess:
    """One node's engine and its links. Each call of `run_once` waits until the next timer at most, and then does what
    is due.
    """

    def __init__(
        self,
        config: configuration.EngineConfiguration,
        links: tuple[Link, ...],
        auth_keys: tuple[authkey.AuthKey, ...],
        key_file: Path,
        incarnation: int,
        listener: socket.socket,
        view_counter_file: Path,
        liveness_file: Path,
        stall_ms: int,
        log: Log,
        renewals_writer: RecordWriter | None = None,
        stored_settings: AgreedSettings | None = None,
    ) -> None:
        self._renewals_writer = renewals_writer
        self._renewals_published_at = 0
        self._renewals_published_view: ViewId | None = None
        self._state_machine = HeartbeatEngine(config)
        self._cipher = PacketCipher(auth_keys, config.cluster, config.node, incarnation)
        self._key_file = key_file
        self._incarnation = incarnation
        self._cluster_tag = wire.cluster_tag(config.cluster)
        self._log = log
        self._poll = select.epoll()
        self._links = LinkSet(links, self._poll, log)
        self._pending_settings: AgreedSettings | None = None  # new settings that the state machine has not answered yet
        # the state machine's answer to the latest settings
        self._last_reconfigured: group.ReconfigureReply | None = None
        self._reported_problem = ""
        self._replay_guard = replay.ReplayGuard(())
        self._removal_notices = RemovalNotices(incarnation, stored_settings)
        self._key_rotation = KeyRotation({}, tuple(key.epoch for key in auth_keys))
        self._cipher.set_send_epoch(self._key_rotation.send_epoch)
        self._keys_check_at = 0
        self._sighup_at = 0  # This is 0 once the key file has been read for the last SIGHUP.
        self._reported_key_state: group.KeyState | None = None
        self._timers = Timers()
        self._events: list[interface.Event] = []
        self._assembler = fragments.PacketReassembler()
        # the second of the last report, by (code, peer, link number)
        self._problem_reported_at: dict[tuple[str, NodeId | None, int], int] = {}
        self._iteration_began_at = 0
        # the view counter numbers the views, and is kept on disk across restarts
        self._counter_file = ViewCounterFile(view_counter_file, log)
        group_layer = GroupLayer(config.node, {node.id: node.name for node in config.nodes})
        manager_liveness = StampReader(liveness_file)
        self._local_socket = LocalSocket(
            self._poll, listener, manager_liveness, stall_ms * MILLISECOND, group_layer, self, log
        )
        self._adopt_configuration(config)
        self._iteration_ended_at = 0
        self._poll_timeout_ns = 0
        self._signal_socket: socket.socket | None = None

    def watch_signals(self, wakeup_socket: socket.socket) -> None:
        """Watch the signal wake-up socket, so that a signal interrupts the wait in `run_once` (see
        signal.set_wakeup_fd).
        """
        self._signal_socket = wakeup_socket
        self._poll.register(wakeup_socket.fileno(), select.EPOLLIN)

    def start(self) -> None:
        now = clock.now()
        self._iteration_ended_at = now
        self._links.start(now)
        self._enqueue(
            interface.Started(
                incarnation=self._incarnation, counter_floor=self._counter_file.load(), confirms_writes=True
            )
        )
        self._process_events(now)

    def run_once(self) -> None:
        ready_events = self._poll.poll(self._next_timeout())
        self._iteration_began_at = now = clock.now()
        if now - self._iteration_ended_at > _STALL_THRESHOLD_NS + self._poll_timeout_ns:
            self._local_socket.on_engine_stalled(now)
        other_descriptors: list[int] = []
        for descriptor, _ in ready_events:
            link = self._links.link_for_descriptor(descriptor)
            if link is None:
                other_descriptors.append(descriptor)
            else:
                self._drain_link(link, now)
        for descriptor in other_descriptors:
            self._on_descriptor_ready(descriptor, now)
        self._process_events(now)
        self._iteration_ended_at = now = clock.now()
        self._run_due_work(now)
        self._flush(now)

    def _on_descriptor_ready(self, descriptor: int, now: int) -> None:
        if self._local_socket.owns_descriptor(descriptor):
            self._local_socket.on_ready(descriptor, now)
        elif self._signal_socket is not None and descriptor == self._signal_socket.fileno():
            frames.read_available(self._signal_socket)

    def stop(self, cause: str) -> None:
        """Notify the peers that this engine is leaving. `run_once` must not be called afterwards."""
        self._enqueue(interface.StopRequested(cause=cause))
        self._process_events(clock.now())
        self._flush(clock.now())

    def close(self) -> None:
        self._links.close()
        self._local_socket.close()
        self._poll.close()

    def _drain_link(self, link: Link, now: int) -> None:
        try:
            datagrams = link.receive(_PACKETS_PER_ITERATION)
        except OSError as error:
            self._on_link_failed(link, str(error.strerror), now)
            return
        for datagram, source in datagrams:
            if datagram[:1] != fragments.FRAGMENT_MAGIC:
                self._on_datagram(link, datagram, source, now)
            elif (packet := self._reassemble(link, datagram, source, now)) is not None:
                self._on_datagram(link, packet, source, now)

    def _reassemble(self, link: Link, fragment: bytes, source: str, now: int) -> bytes | None:
        """Add a fragment to its packet, and return the packet once it is complete.

        Return None while fragments are missing, and for a fragment that no peer sent.
        """
        peer = link.sender_at(source)
        if peer is None or peer not in self._peers or len(fragment) > self._mtu_bytes:
            return None
        sender = NodeId(peer)

        def is_expected(incarnation_suffix: int, sequence: int) -> bool:
            incarnation = self._replay_guard.admitted_incarnation(sender)
            if incarnation is None or not fragments.matches_incarnation(incarnation, incarnation_suffix):
                return False
            return not self._replay_guard.is_replay(sender, link.number, incarnation, sequence)

        return self._assembler.add_fragment((link.number, peer), fragment, now, is_expected)

    def _on_datagram(self, link: Link, datagram: bytes, source: str, now: int) -> None:
        """Check, decrypt and decode one datagram, and pass the packet on. Report the reason if it is rejected."""
        try:
            header = wire.unpack_header(datagram)
        except wire.HeaderError as fault:
            self._report_foreign_packet(fault.code, link, source)
            return
        if header.cluster != self._cluster_tag:
            self._report_problem("foreign-cluster", None, link, source=source)
            return
        sender = NodeId(header.source)
        is_peer = sender in self._peers  # false also for a packet that carries this node's own ID
        is_at_its_address = is_peer and link.is_from(sender, source)
        if not is_at_its_address or sender in self._config.leaving_nodes:
            self._answer_outsider(link, header, datagram, source, now)
        if not is_peer and (sender != self._config.node or header.incarnation == self._incarnation):
            self._report_problem("unknown-node", None, link, source=source, claims=str(sender))
            return
        if is_peer and header.link != link.number:
            self._report_problem("garbage", sender, link, source=source)
            return
        if sender in self._config.leaving_nodes and not is_at_its_address:
            return  # the sender was removed from the cluster and does not know yet
        if is_peer and not is_at_its_address:
            self._report_problem("address-mismatch", sender, link, source=source, configured=link.address_of(sender))
            return
        if is_peer and self._replay_guard.is_replay(sender, header.link, header.incarnation, header.sequence):
            self._report_problem("replay", sender, link, source=source)
            return
        try:
            body = self._cipher.unseal(header, datagram, now)
        except DecryptionError as error:
            if error.code == "key-epoch":
                epoch, accepted_epochs = (
                    str(header.key_epoch),
                    " and ".join(map(str, self._key_rotation.accepted_epochs)),
                )
                self._report_problem(
                    error.code, sender if is_peer else None, link, source=source, epoch=epoch, held=accepted_epochs
                )
            elif error.code:
                self._report_problem(error.code, sender if is_peer else None, link, source=source)
            return
        if not is_peer:
            # another engine has the cluster key and uses this node's ID
            self._report_problem("duplicate-id", sender, link, source=source)
            return
        self._on_body(link, header, body, source, now)

    def _open_envelope(self, envelope: wire.Envelope, now: int) -> None:
        """Check a datagram that a neighbour has forwarded, and pass it on."""
        try:
            header = wire.unpack_header(envelope.datagram)
            if header.source not in self._peers or header.link != forwarding.LINK.number:
                return
            body = self._cipher.unseal(header, envelope.datagram, now)
        except (wire.HeaderError, DecryptionError):
            return  # During a change of the key, the sender probes with one that this node may still lack.
        self._on_body(forwarding.LINK, header, body, self._node_names[header.source], now)

    def _on_body(self, link: _AnyLink, header: wire.Header, body: bytes, source: str, now: int) -> None:
        """Decode the authenticated body of a peer's datagram, and pass it on."""
        sender = NodeId(header.source)
        if not wire.VERSION_OLDEST <= header.version <= wire.VERSION_NEWEST:
            self._report_problem(
                "version", sender, link, version=str(header.version), oldest=str(header.oldest_version)
            )
            return
        try:
            packet = wire.decode_packet_or_notice(body)
        except ValueError:
            self._report_problem("undecodable", sender, link, source=source)
            return
        if self._key_rotation.is_superseded(sender, header.incarnation, header.key_epoch):
            return  # the sender already uses a newer key, so this packet is late or forged
        if isinstance(packet, wire.RemovalNotice):
            self._removal_notices.on_notice(sender, packet)
            self._forward_removal_notice(now)
        else:
            self._on_packet(link, header, packet, wire.HEADER_BYTES + len(body) + wire.AEAD_TAG_BYTES, now)

    def _answer_outsider(self, link: Link, header: wire.Header, datagram: bytes, source: str, now: int) -> None:
        """Send a removal notice to a machine that has the cluster's key, but no place in the settings."""
        notices, sender = self._removal_notices, NodeId(header.source)
        is_own_packet = header.incarnation == self._incarnation
        if is_own_packet or not isinstance(link, UdpLink) or not notices.admit_packet(source, now):
            return
        try:
            packet = wire.decode(self._cipher.unseal(header, datagram, now))
        except (DecryptionError, ValueError):
            return  # The caller reports the packet.
        if (notice := notices.answer_packet(sender, header.incarnation, packet)) is None:
            return
        sealed = self._cipher.seal(header.link, wire.encode(notice), epoch=header.key_epoch)
        if not link.send_to_address(source, sealed) or sender in self._config.leaving_nodes:
            return  # A node that was stopped for its removal may still be heard for a moment.
        if (report := notices.report_answer(sender, link.name, source, now)) is not None:
            self._local_socket.send_to_manager(report, now)

    def _forward_removal_notice(self, now: int) -> None:
        peer_epochs = (peer.epoch for peer in self._state_machine.detector.peers.values())
        if (notice := self._removal_notices.current_notice(peer_epochs)) is not None:
            self._local_socket.send_to_manager(notice, now)

    def _report_foreign_packet(self, code: str, link: Link, source: str) -> None:
        """Report a packet that is not from this cluster.

        If it comes from the address of a peer that is otherwise silent, that peer probably runs another engine
        (Corosync sends to the same port).
        """
        sender_id = link.sender_at(source) if link.kind != "serial" else None
        peer = NodeId(sender_id) if sender_id is not None else None
        if code == "garbage" and peer is not None and not self._state_machine.detector.hears(peer):
            self._report_problem("other-engine", peer, link, source=source)
        else:
            self._report_problem(code, None, link, source=source)

    def _on_packet(self, link: _AnyLink, header: wire.Header, packet: wire.Packet, size: int, now: int) -> None:
        """Apply replay protection to an authenticated packet, send any challenge or response, and pass the packet to
        the state machine.
        """
        sender = NodeId(header.source)
        is_admitted = header.incarnation == self._replay_guard.admitted_incarnation(sender)
        nonce = 0 if is_admitted else int.from_bytes(os.urandom(8), "big") >> (64 - _NONCE_BITS)
        outcome = self._replay_guard.check_packet(
            sender, header.link, header.incarnation, header.sequence, packet, now, nonce
        )
        if outcome.is_newly_admitted:
            self._cipher.admit_incarnation(header)
        if outcome.code is not None:
            self._report_problem(outcome.code, sender, link)
        peer_keys = self._key_rotation.peer_epochs[sender]
        if (peer_keys.send_epoch != header.key_epoch or peer_keys.incarnation != header.incarnation) and (
            outcome.is_newly_admitted
            or (outcome.code is None and header.incarnation == self._replay_guard.admitted_incarnation(sender))
        ):
            is_probe = isinstance(packet, wire.Challenge | wire.ChallengeAnswer)
            self._key_rotation.on_packet(sender, header.incarnation, header.key_epoch, is_probe)
        control = interface.Priority.CONTROL
        for answer in outcome.answers:
            self._send(
                interface.SendPacket(link.name, (sender,), answer, control, header.version), now, header.key_epoch
            )
        if outcome.should_deliver and isinstance(packet, wire.Envelope) and packet.receiver == self._config.node:
            if link is not forwarding.LINK:
                self._open_envelope(packet, now)
        elif outcome.should_deliver:
            self._enqueue(
                interface.PacketReceived(
                    link=self._link_names.get(link.number, link.name),
                    peer=sender,
                    incarnation=header.incarnation,
                    packet=packet,
                    size=size,
                )
            )

    def _report_problem(self, code: str, peer: NodeId | None, link: _AnyLink, **fields: str) -> None:
        """Report a link problem to the state machine, at most once a second per kind. A flood of garbage must cost
        little more than reading it.
        """
        problem_key = (code, peer, link.number)
        second = self._iteration_began_at // SECOND
        if self._problem_reported_at.get(problem_key) == second:
            return
        if len(self._problem_reported_at) >= _PROBLEM_KINDS_MAX:
            self._problem_reported_at.clear()
        self._problem_reported_at[problem_key] = second
        self._enqueue(
            interface.PacketRefused(code=code, peer=peer, link=link.name, fields=tuple(sorted(fields.items())))
        )

    def _send(self, effect: interface.SendPacket, now: int, key_epoch: int = 0) -> None:
        """Send a packet through the link's adapter. While the link is being reconfigured, also send through
        the previous adapter.
        """
        if effect.link == forwarding.LINK.name:
            self._send_through_neighbours(effect, now, key_epoch)
            return
        link_config = self._link_configs.get(effect.link)
        if link_config is None:
            return  # the link was removed in the meantime
        if fault := self._links.open_error(link_config.number):
            self._report_not_open(link_config, fault)
            return
        peers = link_config.recipients(effect.peers, effect.packet)
        body = wire.encode(effect.packet)
        may_fragment = effect.version >= wire.LARGE_BLOCKS_MIN_VERSION and not link_config.is_slow
        adapters = self._links.adapters_for(link_config.number)
        causes = []
        for link in adapters:
            sealed = self._cipher.seal(link_config.number, body, effect.version, key_epoch)
            datagram_bytes = effect.datagram_bytes or (link_config.mtu_bytes if may_fragment else len(sealed))
            cause = link.send(peers, fragments.split_packet(sealed, datagram_bytes), int(effect.priority))
            if cause is not None and link.kind == "serial":
                self._on_link_failed(link, cause, now)
            elif cause is not None:
                causes.append(cause)
        if causes and len(causes) == len(adapters):
            self._enqueue(interface.LinkSendFailed(link=effect.link, cause=causes[0]))

    def _send_through_neighbours(self, effect: interface.SendPacket, now: int, key_epoch: int) -> None:
        sealed = self._cipher.seal(forwarding.LINK.number, wire.encode(effect.packet), effect.version, key_epoch)
        for peer in effect.peers:
            for envelope in self._state_machine.forwarder.wrap(peer, sealed):
                self._send(envelope, now)

    def _report_not_open(self, link_config: configuration.LinkConfiguration, fault: str) -> None:
        """Report a link that cannot be opened. The fencing logic must also learn that this node cannot send on it."""
        cause = fault.removeprefix(f"link {link_config.name}: ")
        self._report_problem("not-open", None, self._links.adapters_for(link_config.number)[0], cause=cause)
        self._enqueue(interface.LinkSendFailed(link=link_config.name, cause=cause))

    def _on_link_failed(self, link: Link, cause: str, now: int) -> None:
        """Close a link whose device has disappeared, and report that once."""
        if self._links.on_failure(link, now):
            self._log.write("warning", "link-fault", {"link": link.name, "cause": cause})
            self._enqueue(interface.LinkSendFailed(link=link.name, cause=cause))

    def _adopt_configuration(self, config: configuration.EngineConfiguration) -> None:
        """Update the tables of peers, links and names from the configuration that the state machine now uses."""
        self._config = config
        self._removal_notices.update_settings(config.agreed)
        self._link_configs = {link.name: link for link in config.links}
        self._link_names = {link.number: link.name for link in config.links}
        self._mtu_bytes = max((link.mtu_bytes for link in config.links), default=0)
        names = {node.id: node.name for node in config.nodes}
        peer_names = {int(node): name for node, name in names.items() if node != config.node}
        self._node_names = {int(node): name for node, name in names.items()}
        self._peers = frozenset(peer_names)
        self._replay_guard.set_peers(tuple(NodeId(peer) for peer in peer_names))
        self._key_rotation.set_peers(peer_names)
        self._local_socket.update_names(names)

    def _on_configuration_changed(self, now: int) -> None:
        """Update the links during a settings change: when the new settings take effect, and when the old ones
        retire.
        """
        config = self._state_machine.configuration
        if self._pending_settings is not None and config.epoch == self._pending_settings.epoch:
            self._links.reconfigure(make_links(self._pending_settings, config.node), now)
            self._pending_settings = None
        self._adopt_configuration(config)
        if self._state_machine.is_changeover_finished:  # the state machine has finished with the previous settings
            self._links.finish_reconfiguration(now)
            self._resend_changed_problem(now)

    def _send_reconfigured(self, answer: group.ReconfigureReply, now: int) -> None:
        self._pending_settings = None
        self._last_reconfigured = answer
        self._reported_problem = answer.problem or self._links.problem
        self._local_socket.send_to_manager(msgspec.structs.replace(answer, problem=self._reported_problem), now)

    def _resend_changed_problem(self, now: int) -> None:
        """Send the manager an updated `ReconfigureReply` if the problem in the last one is out of date.

        For example, a link that could not be opened with the new settings may have opened since.
        """
        if (
            self._last_reconfigured is not None
            and (self._last_reconfigured.problem or self._links.problem) != self._reported_problem
        ):
            self._send_reconfigured(self._last_reconfigured, now)

    def _reopen_links(self, now: int) -> None:
        self._links.reopen(now)
        self._resend_changed_problem(now)

    def on_manager_request(self, request: group.EngineRequest) -> None:
        if isinstance(request, group.EngineStatusRequest):
            self._reported_key_state = None
            self._send_key_state()
        elif isinstance(request, group.ReconfigureRequest):
            self._process_events(clock.now())  # finish any earlier reconfiguration first
            self._pending_settings = request.settings
        elif isinstance(request, group.JoinRequest):
            self._forward_removal_notice(clock.now())
        self._enqueue(interface.ManagerRequest(request=request))

    def on_manager_gone(self, cause: str) -> None:
        self._enqueue(interface.ManagerGone(cause=cause))

    def on_manager_back(self) -> None:
        self._enqueue(interface.ManagerRevived())

    def on_control_request(self, request: engine_control.ControlRequest) -> engine_control.ControlAnswer:
        problem = self.reload_keys(keys.load_keys) if isinstance(request, engine_control.ReloadKeysRequest) else ""
        # `quorate keygen --finish` reads the key state from the manager, so update the manager before answering
        self._send_key_state()
        return self._key_rotation.status(self._state_machine.detector.heard_peers, problem)

    def reload_keys(self, load_keys: Callable[[Path], tuple[authkey.AuthKey, ...]]) -> str:
        """Reload the key file. Return why it was rejected, in which case the running keys stay in use, or "" on
        success.
        """
        now = clock.now()
        problem = ""
        try:
            file_keys = load_keys(self._key_file)
        except authkey.AuthKeyError as error:
            problem = str(error)
        else:
            running_secrets = self._cipher.secrets
            altered_epochs = [
                key.epoch for key in file_keys if running_secrets.get(key.epoch, key.secret) != key.secret
            ]
            epochs = tuple(key.epoch for key in file_keys)
            # Replacing a key in place is safe only while no peer is in contact.
            if altered_epochs and not self._state_machine.detector.heard_peers:
                self._cipher.set_accepted_epochs((), ())
                self._key_rotation.reset(epochs)
            elif altered_epochs:
                problem = (
                    f"{self._key_file}: the key of epoch {altered_epochs[0]} differs from the one in use; copy the file of a node "
                    "where it works, and change a key with `quorate keygen --rotate` only"
                )
            else:
                refusal = self._key_rotation.reload(epochs, self._state_machine.detector.heard_peers, now)
                problem = f"{self._key_file}: {refusal}" if refusal else ""
        if problem:
            self._log.write("error", "keys-refused", {"error": problem})
            return problem
        are_keys_unchanged = tuple(running_secrets) == self._key_rotation.accepted_epochs and not altered_epochs
        self._cipher.set_accepted_epochs(file_keys, self._key_rotation.accepted_epochs)
        self._cipher.set_send_epoch(self._key_rotation.send_epoch)
        self._keys_check_at = now
        self._send_key_state()
        if are_keys_unchanged:
            return ""  # log nothing: SIGHUP is also sent for log rotation
        epochs_text = " and ".join(map(str, self._key_rotation.accepted_epochs))
        self._log.write("notice", "keys-read", {"accepts": epochs_text, "sends": str(self._key_rotation.send_epoch)})
        return ""

    def _send_key_state(self) -> None:
        """Send the key state to the manager if it has changed."""
        lagging_peers = tuple(
            NodeId(peer) for peer in self._key_rotation.lagging_peers(self._state_machine.detector.heard_peers)
        )
        state = group.KeyState(
            newest_epoch=self._key_rotation.newest_epoch,
            sending_epoch=self._key_rotation.send_epoch,
            lagging_nodes=lagging_peers,
        )
        if state != self._reported_key_state:
            self._reported_key_state = state
            self._local_socket.send_to_manager(state, clock.now())

    def on_sighup(self) -> None:
        """Reload the key file on SIGHUP, which is also sent when logs are rotated."""
        self._sighup_at = clock.now()
        self._reload_keys_without_waiting()

    def _reload_keys_without_waiting(self) -> None:
        """Read the key file in a thread. All nodes rotate their logs at once, and a disk must stop no heartbeat."""
        with contextlib.suppress(TryAgain):
            self.reload_keys(partial(read_in_thread, keys.load_keys, version=self._sighup_at))
            self._sighup_at = 0

    def _advance_key_rotation(self, now: int) -> None:
        """Advance a key rotation. This is called once a second while one is in progress."""
        self._keys_check_at = now + SECOND
        for notice in self._key_rotation.tick(self._state_machine.detector.heard_peers, now):
            severity = "warning" if notice.code in ("key-waiting", "key-old") else "notice"
            self._log.write(severity, notice.code, notice.fields)
        self._cipher.set_accepted_epochs((), self._key_rotation.accepted_epochs)
        self._cipher.set_send_epoch(self._key_rotation.send_epoch)
        self._send_key_state()
        if self._key_rotation.wants_probe:
            probe = wire.Challenge(int.from_bytes(os.urandom(8), "big") >> (64 - _NONCE_BITS))
            peers_by_link = {name: tuple(peer for peer, _ in link.peers) for name, link in self._link_configs.items()}
            peers_by_link[forwarding.LINK.name] = tuple(self._state_machine.forwarder.neighbours)
            for name, peers in peers_by_link.items():
                send_effect = interface.SendPacket(name, peers, probe, interface.Priority.CONTROL, wire.VERSION_OLDEST)
                self._send(send_effect, now, self._key_rotation.newest_epoch)

    def _next_timeout(self) -> float:
        now = clock.now()
        deadline = self._local_socket.next_deadline_check_at
        timer = self._timers.next_at()
        if timer is not None and timer < deadline:
            deadline = timer
        if (reopen_at := self._links.next_reopen_at) is not None:
            deadline = min(deadline, reopen_at)
        if self._key_rotation.is_in_progress:
            deadline = min(deadline, self._keys_check_at)
        for link in self._links.paced_links:
            if link.wants_write:
                deadline = min(deadline, now + _SERIAL_TICK_NS)
        self._poll_timeout_ns = max(0, deadline - now)
        return self._poll_timeout_ns / SECOND

    def _advance_counter_file(self, now: int) -> None:
        if (stored_limit := self._counter_file.advance(now)) is not None:
            self._enqueue(interface.ViewCounterStored(value=stored_limit))

    def _run_due_work(self, now: int) -> None:
        self._advance_counter_file(now)
        while (name := self._timers.pop_due(now)) is not None:
            self._enqueue(interface.TimerFired(name=name))
        if now >= self._local_socket.next_deadline_check_at - _DEADLINE_CHECK_EARLY_NS:
            self._local_socket.check_deadlines(now)
        if self._links.next_reopen_at is not None:
            self._reopen_links(now)
        self._assembler.expire(now)
        for link, cause in self._links.carrier_monitor.faults(now):
            self._enqueue(interface.LinkSendFailed(link=link, cause=cause))
        if self._sighup_at:
            self._reload_keys_without_waiting()
        if self._key_rotation.is_in_progress and now >= self._keys_check_at:
            self._advance_key_rotation(now)
        self._process_events(now)

    def _flush(self, now: int) -> None:
        """Write pending data: to slow links as much as their pacing allows, and to the manager as much as it accepts."""
        for link in self._links.paced_links:
            if link.wants_write:
                cause = link.flush()
                if cause is not None:
                    self._on_link_failed(link, cause, now)
        self._local_socket.flush_output(now)

    def _enqueue(self, event: interface.Event) -> None:
        """Queue an event. `_process_events` passes all queued events to the state machine with one timestamp."""
        self._events.append(event)

    def _process_events(self, now: int) -> None:
        """Pass the queued events to the state machine and execute the actions that it returns, until no event is left.

        An action (`effect`) may queue further events, for example when a link fails.
        """
        for _ in range(_EVENT_ROUNDS_MAX):
            if not self._events:
                return
            events, self._events = self._events, []
            effects = self._state_machine.handle_all(events, now)
            if self._state_machine.configuration is not self._config:
                self._on_configuration_changed(now)
            self._publish_renewals(now)
            for effect in effects:
                self._perform(effect, now)

    def _publish_renewals(self, now: int) -> None:
        """Publish the lease renewals, which record when each peer last confirmed that it hears this node.

        The process that feeds the watchdog reads them. After a change of view they are published at once, before the
        manager learns of the change.
        """
        renewals = self._state_machine.renewals
        if self._renewals_writer is not None and (
            now >= self._renewals_published_at + _RENEWALS_INTERVAL_NS or renewals.view != self._renewals_published_view
        ):
            self._renewals_published_at, self._renewals_published_view = now, renewals.view
            self._renewals_writer.write(renewals.snapshot())

    def _perform(self, effect: interface.Effect, now: int) -> None:
        if isinstance(effect, interface.SendPacket):
            self._send(effect, now)
        elif isinstance(effect, interface.ToManager):
            if isinstance(effect.event, group.ReconfigureReply):
                self._send_reconfigured(effect.event, now)
            else:
                self._local_socket.dispatch(effect.event, now)
        elif isinstance(effect, interface.SetTimer):
            self._timers.set(effect.name, effect.at)
        elif isinstance(effect, interface.CancelTimer):
            self._timers.cancel(effect.name)
        elif isinstance(effect, interface.StoreViewCounter):
            self._counter_file.request_write(effect.value)
            self._advance_counter_file(now)
        else:
            self._log_report(effect)

    def _log_report(self, effect: interface.EngineReport) -> None:
        """Write a report to the engine's log. Reports that a connected manager also logs are written only at debug
        level.
        """
        fields = dict(effect.fields)
        if fields.get("peer", "").isdecimal():
            fields["peer"] = self._node_names.get(int(fields["peer"]), fields["peer"])
        if effect.code == "view":
            node_ids = fields["nodes"].strip("()").replace(",", " ").split()
            fields["nodes"] = " ".join(self._node_names.get(int(node_id), node_id) for node_id in node_ids)
        is_logged_by_manager = self._local_socket.has_manager and effect.code in _LOGGED_BY_MANAGER
        self._log.write("debug" if is_logged_by_manager else "notice", effect.code, fields)


def run(node_settings: settings.Settings, may_start_without_links: bool) -> int:
    """Run the engine until SIGTERM, and return the exit code."""
    for table_name in ("flaws", "keys"):
        # load the message tables now: the key file is reloaded at run time, when no other file may be read
        table(LANGUAGES[0], table_name)
    paths = places.places(node_settings)
    log = Log(node_settings.node, "engine", node_settings.log_file)
    cluster_settings = AgreedSettings.from_settings(node_settings)
    links = make_links(cluster_settings, node_settings.node_id)
    incarnation = int.from_bytes(os.urandom(16), "big")
    try:
        places.make_places(paths)
        auth_keys = keys.load_keys(Path(node_settings.key_file))
        stored_settings = load_agreed_settings(paths.state_dir)
        open_links(links, may_start_without_links, log)
    except (places.PlaceError, authkey.AuthKeyError, LinkError) as error:
        return report_start_failure(error, log, node_settings)
    process = EngineProcess(
        engine_configuration_for(cluster_settings, NodeId(node_settings.node_id)),
        links,
        auth_keys,
        Path(node_settings.key_file),
        incarnation,
        open_socket(paths.engine_socket),
        paths.view_counter_file,
        paths.liveness_file,
        node_settings.manager_stall_ms,
        log,
        renewals_writer=RecordWriter(paths.lease_renewals_file),
        stored_settings=stored_settings,
    )
    confinement.enter_and_log("engine", _needed_paths(node_settings, paths), log)
    process.stop(run_until_stopped(process, log, process.start, process.on_sighup, warm_up_crypto))
    process.close()
    return 0


def _needed_paths(node_settings: settings.Settings, paths: places.Places) -> list[Need]:
    """Return the paths that the engine must be able to use under SELinux or AppArmor confinement."""
    serial_devices = [
        link.devices[node_settings.node] for link in node_settings.my_links if isinstance(link, settings.SerialLink)
    ]
    return [
        Need("read", node_settings.key_file),
        Need("run", str(paths.run)),
        Need("state", str(paths.state_dir)),
        Need("read", str(paths.liveness_file)),
        Need("read", str(paths.view_counter_file)),
        *(Need("device", device) for device in serial_devices),
    ]


def main(arguments: list[str] | None = None) -> int:
    return engine_process.main(run, "start even if no link can be opened, and retry", arguments)


if __name__ == "__main__":
    sys.exit(main())
