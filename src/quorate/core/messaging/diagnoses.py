"""Finds the network problems that the engine can see, and reports them to the log and to the manager."""

from __future__ import annotations

from quorate.core.membership.configuration import EngineConfiguration, padded_heartbeat_period
from quorate.core.membership.links import FailureDetector, PeerLink
from quorate.core.messaging import mtu_probes
from quorate.core.messaging.interface import PacketRefused
from quorate.core.messaging.ordered_delivery import OrderedDelivery
from quorate.core.messaging.outbox import Outbox
from quorate.model.engine import group, wire
from quorate.model.ids import SECOND, NodeId

LARGE_BEATS_LOST_LIMIT = 3  # this many large beats lost in a row are not ordinary packet loss
FIELD_CHARACTERS_MAX = 200
SETTINGS_GRACE_NS = 10 * SECOND  # packets refused because of differing settings are reported only after this long
SETTINGS_MISMATCH_CODES = frozenset({"unknown-node", "address-mismatch"})


class NetworkDiagnoses:
    """The problems of this node's links and of the packets that it has refused."""

    def __init__(
        self,
        configuration: EngineConfiguration,
        detector: FailureDetector,
        probes: mtu_probes.MtuProber,
        delivery: OrderedDelivery,
        outbox: Outbox,
    ) -> None:
        self._configuration = configuration
        self._detector = detector
        self._probes = probes
        self._delivery = delivery
        self._outbox = outbox
        # when each diagnosis was last reported, by (code, peer, link)
        self._diagnosed_at: dict[tuple[str, NodeId | None, str | None], int] = {}
        # by peer: since when its packets have had an unsupported protocol version
        self.unsupported_version_since: dict[NodeId, int] = {}
        # when each kind of refused packet was first and last seen
        self._refusal_times: dict[tuple[str, NodeId | None, str | None], tuple[int, int]] = {}

    def apply_configuration(self, configuration: EngineConfiguration) -> None:
        self._configuration = configuration

    def on_packet_refused(self, event: PacketRefused, now: int) -> None:
        match event:
            case PacketRefused(code="version"):
                self._on_unsupported_version(event, now)
            case PacketRefused() if _may_be_settings_mismatch(event) and not self._is_persistent(event, now):
                pass  # one of the two nodes may have settings that the other is about to receive
            case PacketRefused(code=code, peer=peer, link=link, fields=fields):
                self.report_throttled(code, peer, link, dict(fields), now)

    def on_link_up(self, link: str) -> None:
        """Report the next send error at once: a two-node cluster uses it to decide which node fences first."""
        self._diagnosed_at.pop(("send-error", None, link), None)

    def diagnose_links(self, now: int) -> None:
        limit = 2 * self._configuration.pace_ns
        for node, peer in self._detector.peers.items():
            for name, link in peer.links.items():
                if name == group.FORWARDED_LINK:
                    if link.up and sum(other.up for other in peer.links.values()) == 1:
                        self.report_throttled("forwarded", node, None, {}, now)
                    continue
                if link.up and link.large_beats_lost >= LARGE_BEATS_LOST_LIMIT:
                    self.report_throttled("large-lost", node, name, {"bytes": str(link.link.mtu_bytes)}, now)
                if link.up and link.mtu.is_confirmed:
                    parts_fit = self._detector.datagram_bytes(node, name) == link.mtu.limit_bytes
                    fields = {"limit": str(link.mtu.limit_bytes)} if parts_fit else {"bytes": str(link.link.mtu_bytes)}
                    self.report_throttled("small-mtu", node, name, fields, now)
                self._probes.check_path(link, now)
                if not link.up or link.is_quiet or link.is_heard_by_peer:
                    link.one_way_since = now
                elif now - link.one_way_since >= limit:
                    self.report_throttled(
                        "one-way", node, name, {"direction": "we hear the peer, it does not hear us"}, now
                    )

    def track_large_beat_loss(self, peer: NodeId, link: PeerLink, beat: wire.Heartbeat) -> None:
        """Count consecutive lost large beats, to detect a path that loses only large packets.

        A missing or late small beat resets the count, because it indicates ordinary packet loss.
        """
        number, period = beat.number, padded_heartbeat_period(self._configuration.pace_ns)
        missing_count = number - link.beat_number - 1
        if missing_count == 1 and ((number - 1) % period == 0 or beat.flags & wire.FLAG_FOLLOWS_LARGE):
            link.large_beats_lost += 1
        elif missing_count or number % period == 0 or beat.padding:
            if not missing_count and link.large_beats_lost >= LARGE_BEATS_LOST_LIMIT:
                self._report_mtu_restored("large-lost", peer, link)
            link.large_beats_lost = 0

    def on_probe_answer(self, peer: NodeId, link: PeerLink, answer: wire.ChallengeAnswer) -> None:
        was_confirmed = link.mtu.is_confirmed
        self._probes.on_answer(link, answer)
        if was_confirmed and not link.mtu.is_confirmed:
            self._report_mtu_restored("small-mtu", peer, link)

    def report_throttled(
        self, code: str, peer: NodeId | None, link: str | None, fields: dict[str, str], now: int
    ) -> None:
        """Report a diagnosis, at most once in ten seconds for each code, peer and link."""
        key = (code, peer, link)
        last_reported_at = self._diagnosed_at.get(key)
        if last_reported_at is not None and now - last_reported_at < group.DIAGNOSIS_INTERVAL_NS:
            return
        self._diagnosed_at[key] = now
        self.report(code, peer, link, fields)

    def report(self, code: str, peer: NodeId | None, link: str | None, fields: dict[str, str]) -> None:
        truncated_fields = {name: value[:FIELD_CHARACTERS_MAX] for name, value in fields.items()}
        self._outbox.report("diagnosis", **{**truncated_fields, "what": code, "node": peer, "by": link})
        if self._delivery.manager_incarnation:
            self._outbox.to_manager(group.Diagnosis(code=code, peer=peer, link=link, fields=truncated_fields))

    def _report_mtu_restored(self, code: str, peer: NodeId, link: PeerLink) -> None:
        """Report that the diagnosis `code` no longer applies to a path."""
        if self._diagnosed_at.pop((code, peer, link.link.name), None) is not None:
            self.report(group.MTU_RESTORED, peer, link.link.name, {"ended": code})

    def _on_unsupported_version(self, event: PacketRefused, now: int) -> None:
        """Handle a packet in a protocol version that this node does not support.

        The peer may still hear us and switch to a common version. If it has not done so after one token, report that
        there is none.
        """
        if event.peer is None or self._detector.hears(event.peer):
            return
        if now - self.unsupported_version_since.setdefault(event.peer, now) < self._configuration.token_ns:
            return
        header_fields = dict(event.fields)
        version, sender_oldest = int(header_fields["version"]), int(header_fields["oldest"])
        oldest, newest = self._configuration.protocol_versions
        fields = {
            "theirs": f"{sender_oldest} and later" if sender_oldest > newest else f"{version}",
            "ours": f"{oldest} to {newest}" if oldest < newest else f"{newest}",
            "behind": "this node" if sender_oldest > newest else "that node",
        }
        self.report_throttled("version", event.peer, event.link, fields, now)

    def _is_persistent(self, event: PacketRefused, now: int) -> bool:
        """Record a refused packet, and return whether the problem has lasted longer than new settings need to reach
        every node.
        """
        key = (event.code, event.peer, event.link)
        first_at, last_at = self._refusal_times.get(key, (now, now))
        if now - last_at > SETTINGS_GRACE_NS:
            first_at = now
        self._refusal_times[key] = (first_at, now)
        return now - first_at >= SETTINGS_GRACE_NS


def _may_be_settings_mismatch(problem: PacketRefused) -> bool:
    """Return whether differing settings could explain a refused packet.

    "garbage" from a known peer may have come over a link that this node does not have yet.
    """
    return problem.code in SETTINGS_MISMATCH_CODES or (problem.code == "garbage" and problem.peer is not None)
