"""Replaces the cluster key while the cluster runs, without any node losing contact. This module decides which key the
engine (the membership and messaging process) sends with, which keys it accepts, and which peers to wait for.

The nodes receive the new key at different times, so an engine must not send with it before its peers can decrypt it.
During a rotation, the key file therefore holds both the older and the newer key. A key is identified by its *epoch*
(its generation number), and one run of a node's engine by its *incarnation*.

* An engine with both keys accepts both and sends with the older. Once a second it sends a probe (a `Challenge`) with
  the newer. A peer that can decrypt the probe answers with the same epoch, which proves that it holds that key.
* The engine switches to the newer key when all configured peers are known to hold it, or when a live peer already sends
  with it.
* A key file without the older key finishes the rotation. The engine sends with the newer key at once, unless a live
  peer lacks it, in which case the file is refused. It accepts the older key until no peer sends with it any more, and
  then drops it.
* A peer only moves forward. Once it sends with the newer key, packets with the older key from the same incarnation are
  invalid.

This module learns about the peers only from the packets received. It knows no secret, and the engine process does all
reading, encrypting and sending.

If the file cannot be used, the running keys stay in use. Sequence numbers continue across epochs, so one replay window
per peer, incarnation and link covers all epochs.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

import msgspec

from quorate.model.engine import control as engine_control
from quorate.model.files import authkey
from quorate.model.ids import SECOND

REMINDER_INTERVAL_NS = 60 * SECOND  # minimum time between log messages about a rotation that is waiting


class PeerEpochs(msgspec.Struct):
    """The key epochs seen from a peer's current incarnation. 0 means none yet."""

    incarnation: int = 0
    send_epoch: int = 0  # the epoch of its ordinary packets
    newest_epoch: int = 0  # the newest epoch that it is known to have


class RotationLogMessage(msgspec.Struct, frozen=True, kw_only=True):
    """A message for the log."""

    code: str
    fields: dict[str, str]


class KeyRotation:
    """Decides which keys the engine accepts and sends with during a key rotation.

    `peers` maps node IDs to names. `epochs` are those of the key file, newest first. In the methods, `live_peers` is
    the set of peers from which packets currently arrive.
    """

    def __init__(self, peers: Mapping[int, str], epochs: tuple[int, ...]) -> None:
        self._peer_names = dict(peers)
        self.peer_epochs = {peer: PeerEpochs() for peer in peers}
        self._file_epochs = epochs
        self.accepted_epochs = epochs
        self.send_epoch = epochs[-1]
        self._logged_at = 0

    def set_peers(self, peers: Mapping[int, str]) -> None:
        """Replace the set of peers."""
        self._peer_names = dict(peers)
        self.peer_epochs = {peer: self.peer_epochs.get(peer) or PeerEpochs() for peer in peers}

    @property
    def newest_epoch(self) -> int:
        return self.accepted_epochs[0]

    @property
    def is_in_progress(self) -> bool:
        return len(self.accepted_epochs) > 1

    @property
    def wants_probe(self) -> bool:
        return self.send_epoch != self.newest_epoch

    def is_superseded(self, peer: int, incarnation: int, epoch: int) -> bool:
        """Return whether this incarnation of the peer already sends with a key newer than `epoch`."""
        peer_state = self.peer_epochs[peer]
        return (
            peer_state.incarnation == incarnation
            and peer_state.send_epoch != 0
            and authkey.is_newer_epoch(peer_state.send_epoch, epoch)
        )

    def on_packet(self, peer: int, incarnation: int, epoch: int, is_probe: bool) -> None:
        """Record an authentic, fresh packet from a peer.

        `is_probe` is true for a Challenge or its answer, which may use a newer epoch than the peer's ordinary packets.
        """
        peer_state = self.peer_epochs[peer]
        if peer_state.incarnation != incarnation:
            peer_state.incarnation, peer_state.send_epoch, peer_state.newest_epoch = incarnation, 0, 0
        if not peer_state.newest_epoch or authkey.is_newer_epoch(epoch, peer_state.newest_epoch):
            peer_state.newest_epoch = epoch
        if not is_probe and (not peer_state.send_epoch or authkey.is_newer_epoch(epoch, peer_state.send_epoch)):
            peer_state.send_epoch = epoch

    def tick(self, live_peers: Collection[int], now: int) -> list[RotationLogMessage]:
        """Advance the rotation, and return the messages to log. This is called once a second while a rotation is in
        progress.
        """
        messages: list[RotationLogMessage] = []
        peers_without_key = self._peers_lacking(self.newest_epoch, self._peer_names)
        if self.wants_probe and (
            not peers_without_key or any(self.peer_epochs[peer].send_epoch == self.newest_epoch for peer in live_peers)
        ):
            self.send_epoch = self.newest_epoch
            messages.append(RotationLogMessage(code="key-sends", fields={"epoch": str(self.send_epoch)}))
        for epoch in [epoch for epoch in self.accepted_epochs if epoch not in self._file_epochs]:
            senders = [
                name
                for peer, name in self._peer_names.items()
                if peer in live_peers and self.peer_epochs[peer].send_epoch == epoch
            ]
            if not senders:
                self.accepted_epochs = tuple(
                    accepted_epoch for accepted_epoch in self.accepted_epochs if accepted_epoch != epoch
                )
                messages.append(RotationLogMessage(code="key-dropped", fields={"epoch": str(epoch)}))
            elif self._is_reminder_due(now):
                messages.append(
                    RotationLogMessage(code="key-old", fields={"epoch": str(epoch), "nodes": " ".join(senders)})
                )
        if self.wants_probe and self._is_reminder_due(now):
            messages.append(
                RotationLogMessage(
                    code="key-waiting", fields={"epoch": str(self.newest_epoch), "nodes": " ".join(peers_without_key)}
                )
            )
        if messages:
            self._logged_at = now
        return messages

    def _is_reminder_due(self, now: int) -> bool:
        return now - self._logged_at >= REMINDER_INTERVAL_NS

    def lagging_peers(self, live_peers: Collection[int]) -> tuple[int, ...]:
        """Return the peers that are not known to use the newest key.

        Until this node sends with that key, these are all peers not known to hold it. Afterwards they are the live
        peers that send with another key.
        """
        if not self.is_in_progress:
            return ()
        if self.wants_probe:
            names = set(self._peers_lacking(self.newest_epoch, self._peer_names))
            return tuple(peer for peer in sorted(self._peer_names) if self._peer_names[peer] in names)
        return tuple(
            peer
            for peer in sorted(self._peer_names)
            if peer in live_peers and self.peer_epochs[peer].send_epoch not in (0, self.newest_epoch)
        )

    def _peers_lacking(self, epoch: int, peers: Collection[int]) -> list[str]:
        """Return the names of the peers that are not known to hold this epoch or a newer one."""
        return [
            self._peer_names[peer]
            for peer in sorted(peers)
            if self.peer_epochs[peer].newest_epoch != epoch and not self._holds_newer(peer, epoch)
        ]

    def _holds_newer(self, peer: int, epoch: int) -> bool:
        return bool(self.peer_epochs[peer].newest_epoch) and authkey.is_newer_epoch(
            self.peer_epochs[peer].newest_epoch, epoch
        )

    def reload(self, epochs: tuple[int, ...], live_peers: Collection[int], now: int) -> str:
        """Apply the epochs of a reloaded key file, newest first. Return "" on success. Otherwise return why the file is
        refused, as text that follows the file's path in a message.
        """
        if not set(epochs) & set(self.accepted_epochs):
            if not live_peers:  # no peer is in contact, so changing all keys at once is safe
                self.reset(epochs)
                return ""
            return (
                f"it has no key in common with those in use (epoch {_format_epochs(self.accepted_epochs)}): make the next key with "
                "`quorate keygen --rotate` from the current file"
            )
        if self.send_epoch not in epochs and authkey.is_newer_epoch(self.send_epoch, epochs[0]):
            return f"it lacks epoch {self.send_epoch}, with which this node sends already: copy the newer file here"
        if self.send_epoch not in epochs:
            peers_without_key = self._peers_lacking(epochs[-1], live_peers)
            if peers_without_key:
                return (
                    f"it finishes the rotation to epoch {epochs[-1]}, and {' '.join(peers_without_key)} has not got that key yet: put the "
                    "file with both keys there, `quorate key reload` there, then again here"
                )
            self.send_epoch = epochs[-1]
        retiring_epochs = tuple(epoch for epoch in self.accepted_epochs if epoch not in epochs)
        self._file_epochs = epochs
        self.accepted_epochs = epochs + retiring_epochs
        self._logged_at = now
        return ""

    def reset(self, epochs: tuple[int, ...]) -> None:
        """Start over with only these keys, as after a restart."""
        self._file_epochs = self.accepted_epochs = epochs
        self.send_epoch = epochs[-1]

    def status(self, live_peers: Collection[int], problem: str = "") -> engine_control.KeyStatus:
        return engine_control.KeyStatus(
            sending_epoch=self.send_epoch,
            accepted_epochs=self.accepted_epochs,
            peers=tuple(
                engine_control.PeerKeys(
                    peer=name,
                    sending_epoch=self.peer_epochs[peer].send_epoch,
                    newest_epoch=self.peer_epochs[peer].newest_epoch,
                    is_up=peer in live_peers,
                )
                for peer, name in sorted(self._peer_names.items())
            ),
            problem=problem,
            retiring_epochs=tuple(epoch for epoch in self.accepted_epochs if epoch not in self._file_epochs),
        )


def _format_epochs(epochs: tuple[int, ...]) -> str:
    return " and ".join(str(epoch) for epoch in epochs)
