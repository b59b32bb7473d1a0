"""Answers the heartbeats of machines that are no longer in the cluster, and accepts such an answer for this node.

An *outsider* is a sender whose ID and address are not those of a peer. No list of removed nodes is kept: a notice only
states what the sender's settings say about the outsider's ID. The outsider's manager decides whether that means a
removal (`core/manager/removal`). Like `replay`, this runs in front of the engine's state machine, which knows only
peers. The driver authenticates and sends the packets.

Source: docs/decisions/0965-removed-nodes-are-told.md.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable

from quorate.core.membership.configuration import NODES_MAX
from quorate.model.engine import group, wire
from quorate.model.ids import MILLISECOND, NodeId
from quorate.model.settings.agreed import AgreedSettings

# With `NODES_MAX` senders in each interval, outsiders cannot use up the key derivations of `host/engine/seal`.
ANSWER_INTERVAL_NS = 250 * MILLISECOND


class _SenderLimit:
    """Admits each sender once in an interval, and at most `NODES_MAX` senders."""

    def __init__(self, interval_ns: int) -> None:
        self._interval_ns = interval_ns
        self._ends_at = 0
        self._senders: set[Hashable] = set()

    def admit(self, sender: Hashable, now: int) -> bool:
        if now >= self._ends_at:
            self._ends_at = now + self._interval_ns
            self._senders.clear()
        if sender in self._senders or len(self._senders) >= NODES_MAX:
            return False
        self._senders.add(sender)
        return True


class RemovalNotices:
    """The notices that one run of an engine sends and receives. `settings` are the agreed ones on the node's disk."""

    def __init__(self, incarnation: int, settings: AgreedSettings | None) -> None:
        self._run = incarnation & wire.RUN_MASK
        self._settings = settings
        self._answer_limit = _SenderLimit(ANSWER_INTERVAL_NS)
        self._report_limit = _SenderLimit(group.DIAGNOSIS_INTERVAL_NS)
        self._newest_notice: group.RemovalNoticeReceived | None = None

    @property
    def _epoch(self) -> int:
        return 0 if self._settings is None else self._settings.epoch

    def update_settings(self, settings: AgreedSettings) -> None:
        if settings.epoch > self._epoch:
            self._settings = settings

    def admit_packet(self, address: str, now: int) -> bool:
        """Return whether to authenticate an outsider's packet. The first settings cannot have removed anybody."""
        return self._epoch > 1 and self._answer_limit.admit(address, now)

    def answer_packet(self, node: NodeId, incarnation: int, packet: wire.Packet) -> wire.RemovalNotice | None:
        """Return the notice for an outsider's authentic packet, if that is a heartbeat with older settings."""
        settings = self._settings
        if settings is None or not isinstance(packet, wire.Heartbeat) or packet.settings_epoch >= settings.epoch:
            return None
        return wire.RemovalNotice(
            incarnation & wire.RUN_MASK, settings.cluster_id, settings.epoch, settings.endpoints_of(node)
        )

    def report_answer(self, node: NodeId, link: str, address: str, now: int) -> group.Diagnosis | None:
        """Return the report that an outsider was answered, unless there was one lately."""
        if not self._report_limit.admit(node, now):
            return None
        fields = {"claims": str(node), "source": address}
        return group.Diagnosis(code=group.OUTSIDER_NOTIFIED, peer=None, link=link, fields=fields)

    def on_notice(self, peer: NodeId, notice: wire.RemovalNotice) -> None:
        """Keep a peer's authentic notice. One for another run of this engine is a replay."""
        newest = self._newest_notice
        if notice.run == self._run and (newest is None or notice.epoch >= newest.epoch):
            self._newest_notice = group.RemovalNoticeReceived(
                peer=peer, cluster_id=notice.cluster_id, epoch=notice.epoch, endpoints=notice.endpoints
            )

    def current_notice(self, peer_epochs: Iterable[int]) -> group.RemovalNoticeReceived | None:
        """Return the notice for the manager, unless a peer with still newer settings treats this node as a member."""
        notice = self._newest_notice
        return notice if notice is not None and all(epoch <= notice.epoch for epoch in peer_epochs) else None
