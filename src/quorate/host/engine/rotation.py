"""Online rotation of the cluster key: decides which key epoch the engine (the membership and messaging process) sends
with, which epochs it accepts, and which peers to wait for.

An epoch is a key's generation number, and an incarnation is one run of a node's engine. The key file holds one key or,
during a rotation, the older and the newer one. This module decides only from the packets received. It knows no secret,
and the engine process does all reading, encrypting and sending.

* An engine with both keys accepts both and sends with the older. Once a second it sends a probe (a `Challenge`) with
the newer. A peer that can decrypt the probe answers with the same epoch, which proves that it holds that key.
* The engine switches to the newer key when all configured peers are known to hold it, or when a live peer already sends
with it.
* A key file without the older key finishes the rotation. The engine sends with the newer key at once, unless a live
peer lacks it, in which case the file is refused. It accepts the older key until no peer sends with it any more, and
then drops it.
* A peer only moves forward. Once it sends with the newer key, packets with the older key from the same incarnation are
invalid.

If the file cannot be used, the running keys stay in use. Sequence numbers continue across epochs, so one replay window
per peer, incarnation and link covers all epochs.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

import msgspec

from quorate.model.engine import control as engine_control
from quorate.model.files import authkey
from quorate.model.ids import SECOND

REMINDER_NS = 60 * SECOND  # minimum time between log messages about a rotation that is waiting


class SeenEpochs(msgspec.Struct):
    """The key epochs seen from a peer's current incarnation. 0 means none yet."""

    incarnation: int = 0
    sends: int = 0  # the epoch of its ordinary packets
    holds: int = 0  # the newest epoch that it is known to have


class RotationNote(msgspec.Struct, frozen=True, kw_only=True):
    """A message for the log."""

    code: str
    fields: dict[str, str]


class Rotation:
    """Decides which keys the engine accepts and sends with during a key rotation.

    `peers` maps node IDs to names. `epochs` are those of the key file, newest first. In the methods, `live_peers` is
    the set of peers from which packets currently arrive.
    """

    def __init__(self, peers: Mapping[int, str], epochs: tuple[int, ...]) -> None:
        self._names = dict(peers)
        self.seen = {peer: SeenEpochs() for peer in peers}
        self._file_epochs = epochs
        self.accepts = epochs
        self.sends = epochs[-1]
        self._logged_at = 0

    def follow(self, peers: Mapping[int, str]) -> None:
        """Replace the set of peers."""
        self._names = dict(peers)
        self.seen = {peer: self.seen.get(peer) or SeenEpochs() for peer in peers}

    @property
    def newest(self) -> int:
        return self.accepts[0]

    @property
    def is_in_progress(self) -> bool:
        return len(self.accepts) > 1

    @property
    def wants_probe(self) -> bool:
        return self.sends != self.newest

    def is_past(self, peer: int, incarnation: int, epoch: int) -> bool:
        """Return whether this incarnation of the peer already sends with a key newer than `epoch`."""
        seen = self.seen[peer]
        return seen.incarnation == incarnation and seen.sends != 0 and authkey.is_newer(seen.sends, epoch)

    def on_packet(self, peer: int, incarnation: int, epoch: int, is_probe: bool) -> None:
        """Record an authentic, fresh packet from a peer.

        `is_probe` is true for a Challenge or its answer, which may use a newer epoch than the peer's ordinary packets.
        """
        seen = self.seen[peer]
        if seen.incarnation != incarnation:
            seen.incarnation, seen.sends, seen.holds = incarnation, 0, 0
        if not seen.holds or authkey.is_newer(epoch, seen.holds):
            seen.holds = epoch
        if not is_probe and (not seen.sends or authkey.is_newer(epoch, seen.sends)):
            seen.sends = epoch

    def tick(self, up: Collection[int], now: int) -> list[RotationNote]:
        """Advance the rotation, and return the messages to log. This is called once a second while a rotation is in
        progress.
        """
        notes: list[RotationNote] = []
        lacking = self._peers_lacking(self.newest, self._names)
        if self.wants_probe and (not lacking or any(self.seen[peer].sends == self.newest for peer in up)):
            self.sends = self.newest
            notes.append(RotationNote(code="key-sends", fields={"epoch": str(self.sends)}))
        for epoch in [epoch for epoch in self.accepts if epoch not in self._file_epochs]:
            users = [name for peer, name in self._names.items() if peer in up and self.seen[peer].sends == epoch]
            if not users:
                self.accepts = tuple(other for other in self.accepts if other != epoch)
                notes.append(RotationNote(code="key-dropped", fields={"epoch": str(epoch)}))
            elif self._is_reminder_due(now):
                notes.append(RotationNote(code="key-old", fields={"epoch": str(epoch), "nodes": " ".join(users)}))
        if self.wants_probe and self._is_reminder_due(now):
            notes.append(
                RotationNote(code="key-waiting", fields={"epoch": str(self.newest), "nodes": " ".join(lacking)})
            )
        if notes:
            self._logged_at = now
        return notes

    def _is_reminder_due(self, now: int) -> bool:
        return now - self._logged_at >= REMINDER_NS

    def behind(self, up: Collection[int]) -> tuple[int, ...]:
        """Return the peers that are not known to use the newest key.

        Until this node sends with that key, these are all peers not known to hold it. Afterwards they are the live
        peers that send with another key.
        """
        if not self.is_in_progress:
            return ()
        if self.wants_probe:
            names = set(self._peers_lacking(self.newest, self._names))
            return tuple(peer for peer in sorted(self._names) if self._names[peer] in names)
        return tuple(
            peer for peer in sorted(self._names) if peer in up and self.seen[peer].sends not in (0, self.newest)
        )

    def _peers_lacking(self, epoch: int, peers: Collection[int]) -> list[str]:
        """Return the names of the peers that are not known to hold this epoch or a newer one."""
        return [
            self._names[peer]
            for peer in sorted(peers)
            if self.seen[peer].holds != epoch and not self._holds_newer(peer, epoch)
        ]

    def _holds_newer(self, peer: int, epoch: int) -> bool:
        return bool(self.seen[peer].holds) and authkey.is_newer(self.seen[peer].holds, epoch)

    def reload(self, epochs: tuple[int, ...], up: Collection[int], now: int) -> str:
        """Apply the epochs of a reloaded key file, newest first. Return why the file is refused (the end of a
        sentence), or "" on success.
        """
        if not set(epochs) & set(self.accepts):
            if not up:  # no peer is in contact, so none can be lost
                self.reset(epochs)
                return ""
            return (
                f"it has no key in common with those in use (epoch {_format_epochs(self.accepts)}): make the next key with "
                "`quorate keygen --rotate` from the current file"
            )
        if self.sends not in epochs and authkey.is_newer(self.sends, epochs[0]):
            return f"it lacks epoch {self.sends}, with which this node sends already: copy the newer file here"
        if self.sends not in epochs:
            lacking = self._peers_lacking(epochs[-1], up)
            if lacking:
                return (
                    f"it finishes the rotation to epoch {epochs[-1]}, and {' '.join(lacking)} has not got that key yet: put the "
                    "file with both keys there, `quorate key reload` there, then again here"
                )
            self.sends = epochs[-1]
        kept = tuple(epoch for epoch in self.accepts if epoch not in epochs)
        self._file_epochs = epochs
        self.accepts = epochs + kept
        self._logged_at = now
        return ""

    def reset(self, epochs: tuple[int, ...]) -> None:
        """Start over with only these keys, as after a restart."""
        self._file_epochs = self.accepts = epochs
        self.sends = epochs[-1]

    def status(self, up: Collection[int], problem: str = "") -> engine_control.KeyStatus:
        return engine_control.KeyStatus(
            sends=self.sends,
            accepts=self.accepts,
            peers=tuple(
                engine_control.PeerKeys(
                    peer=name, sends=self.seen[peer].sends, holds=self.seen[peer].holds, is_heard=peer in up
                )
                for peer, name in sorted(self._names.items())
            ),
            problem=problem,
            leaving=tuple(epoch for epoch in self.accepts if epoch not in self._file_epochs),
        )


def _format_epochs(epochs: tuple[int, ...]) -> str:
    return " and ".join(str(epoch) for epoch in epochs)
