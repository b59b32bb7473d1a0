"""Changing the cluster's key without a stop: with which key epoch to send, which to accept, and for whom to wait.

Decided here, from what is heard: nothing is read, sealed or sent (that is the engine process), and no secret is known. A
key file holds one key, or two while a key is being changed, the older and the newer epoch.

* An engine that has both accepts both and sends with the older; once a second it sends a probe (a `Challenge`) with the
  newer. Who can open it answers under the same epoch, and so has been seen to hold it.
* When all configured peers have been seen to hold the newer, or one that is heard sends with it already, it sends with that.
* A file without the older key ends the change: the engine sends with the newer at once (unless a peer that is up has not got
  it: then the file is refused), and goes on accepting the older from those who still send with it. When none does, it is
  dropped.
* A peer goes forward only: once it sends with the newer, packets of that run with the older are void.

A file that cannot be used leaves the running keys in use. Sequence numbers go on across epochs, so one replay window for
each peer, run and link covers them all.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

import msgspec

from quorate.model.engine import control as engine_control
from quorate.model.files import authkey
from quorate.model.ids import SECOND

TELL_NS = 60 * SECOND


class SeenEpochs(msgspec.Struct):
    """The key epochs that were seen in a peer's present run. 0: nothing yet."""

    incarnation: int = 0
    sends: int = 0
    holds: int = 0


class RotationNote(msgspec.Struct, frozen=True, kw_only=True):
    """A message for the log."""

    code: str
    fields: dict[str, str]


class Rotation:
    """Decides which keys the engine accepts and sends with, while the key is being changed. `peers`: names by node id. `epochs`: of the key
    file, newest first."""

    def __init__(self, peers: Mapping[int, str], epochs: tuple[int, ...]) -> None:
        self._names = dict(peers)
        self.seen = {peer: SeenEpochs() for peer in peers}
        self._file = epochs
        self.accepts = epochs
        self.sends = epochs[-1]
        self._told_at = 0

    def follow(self, peers: Mapping[int, str]) -> None:
        """Take these as the peers from now on."""
        self._names = dict(peers)
        self.seen = {peer: self.seen.get(peer) or SeenEpochs() for peer in peers}

    @property
    def newest(self) -> int:
        return self.accepts[0]

    @property
    def is_under_way(self) -> bool:
        return len(self.accepts) > 1

    @property
    def wants_probe(self) -> bool:
        return self.sends != self.newest

    def is_past(self, peer: int, incarnation: int, epoch: int) -> bool:
        """Whether this run of the peer sends with a newer key already."""
        seen = self.seen[peer]
        return seen.incarnation == incarnation and seen.sends != 0 and authkey.is_newer(seen.sends, epoch)

    def heard(self, peer: int, incarnation: int, epoch: int, is_probe: bool) -> None:
        """An authentic and fresh packet; `is_probe`: Challenge or its answer, which may be ahead of what it sends with."""
        seen = self.seen[peer]
        if seen.incarnation != incarnation:
            seen.incarnation, seen.sends, seen.holds = incarnation, 0, 0
        if not seen.holds or authkey.is_newer(epoch, seen.holds):
            seen.holds = epoch
        if not is_probe and (not seen.sends or authkey.is_newer(epoch, seen.sends)):
            seen.sends = epoch

    def tick(self, up: Collection[int], now: int) -> list[RotationNote]:
        """Take the next steps of a change of the key. Called once a second while a key is being changed. `up`: peers that are heard."""
        told: list[RotationNote] = []
        waited = self._without(self.newest, self._names)
        if self.wants_probe and (not waited or any(self.seen[peer].sends == self.newest for peer in up)):
            self.sends = self.newest
            told.append(RotationNote(code="key-sends", fields={"epoch": str(self.sends)}))
        for epoch in [epoch for epoch in self.accepts if epoch not in self._file]:
            users = [name for peer, name in self._names.items() if peer in up and self.seen[peer].sends == epoch]
            if not users:
                self.accepts = tuple(other for other in self.accepts if other != epoch)
                told.append(RotationNote(code="key-dropped", fields={"epoch": str(epoch)}))
            elif self._may_tell(now):
                told.append(RotationNote(code="key-old", fields={"epoch": str(epoch), "nodes": " ".join(users)}))
        if self.wants_probe and self._may_tell(now):
            told.append(RotationNote(code="key-waiting", fields={"epoch": str(self.newest), "nodes": " ".join(waited)}))
        if told:
            self._told_at = now
        return told

    def _may_tell(self, now: int) -> bool:
        return now - self._told_at >= TELL_NS

    def behind(self, up: Collection[int]) -> tuple[int, ...]:
        """Peers that are not known to use the newest key: until it is sent with, all that have not been seen to hold it; then
        those that are heard and send with another."""
        if not self.is_under_way:
            return ()
        if self.wants_probe:
            names = set(self._without(self.newest, self._names))
            return tuple(peer for peer in sorted(self._names) if self._names[peer] in names)
        return tuple(
            peer for peer in sorted(self._names) if peer in up and self.seen[peer].sends not in (0, self.newest)
        )

    def _without(self, epoch: int, peers: Collection[int]) -> list[str]:
        """The names of those peers that have not been seen to hold an epoch, or a newer one."""
        return [
            self._names[peer]
            for peer in sorted(peers)
            if self.seen[peer].holds != epoch and not self._holds_newer(peer, epoch)
        ]

    def _holds_newer(self, peer: int, epoch: int) -> bool:
        return bool(self.seen[peer].holds) and authkey.is_newer(self.seen[peer].holds, epoch)

    def reload(self, epochs: tuple[int, ...], up: Collection[int], now: int) -> str:
        """The key file now has these, newest first. Why it is refused (a sentence's end), or nothing."""
        if not set(epochs) & set(self.accepts):
            if not up:  # nobody can be lost
                self.begin_anew(epochs)
                return ""
            return (
                f"it has no key in common with those in use (epoch {_listed(self.accepts)}): make the next key with "
                "`quorate keygen --rotate` from the present file"
            )
        if self.sends not in epochs and authkey.is_newer(self.sends, epochs[0]):
            return f"it lacks epoch {self.sends}, with which this node sends already: copy the newer file here"
        if self.sends not in epochs:
            without = self._without(epochs[-1], up)
            if without:
                return (
                    f"it ends the change to epoch {epochs[-1]}, and {' '.join(without)} has not got that key yet: put the "
                    "file with both keys there, `quorate key reload` there, then again here"
                )
            self.sends = epochs[-1]
        kept = tuple(epoch for epoch in self.accepts if epoch not in epochs)
        self._file = epochs
        self.accepts = epochs + kept
        self._told_at = now
        return ""

    def begin_anew(self, epochs: tuple[int, ...]) -> None:
        """Begin again with these keys alone, as after a restart."""
        self._file = self.accepts = epochs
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
            leaving=tuple(epoch for epoch in self.accepts if epoch not in self._file),
        )


def _listed(epochs: tuple[int, ...]) -> str:
    return " and ".join(str(epoch) for epoch in epochs)
