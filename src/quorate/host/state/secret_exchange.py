"""Tells the manager whether this node has the other members' secrets yet.

A node that was offline may lack a secret, or hold an outdated value. The peer RPC service receives the secrets, and lists
their senders in a file of the run directory. The manager compares that list with the members.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from pathlib import Path

from quorate.host import clock, run_reserve
from quorate.model.ids import SECOND

FILE_NAME = "secrets-received"
# A postponed probe holds up the recovery of its resource on all nodes, so a broken exchange is given up after this time.
POSTPONEMENT_NS_MAX = 120 * SECOND


def write_senders(run_directory: Path, senders: Collection[str]) -> None:
    """Record the members whose secrets have arrived. Raises OSError."""
    run_reserve.write(run_directory / FILE_NAME, "\n".join(sorted(senders)).encode(), 0o600, recycles=True)


class SecretExchange:
    """The manager's view of the exchange. `peers` returns the other members that are online."""

    def __init__(
        self, run_directory: Path, peers: Callable[[], Collection[str]], dc: Callable[[], str | None] = lambda: None
    ) -> None:
        self._file, self._peers, self._dc = run_directory / FILE_NAME, peers, dc
        self._dc_awaited_since: int | None = None
        self._awaited_peers: frozenset[str] = frozenset()
        self._awaited_since = 0

    def is_pending(self) -> bool:
        """Return whether the secrets of a member are still expected."""
        peers = frozenset(self._peers())
        awaited_peers = peers - self._read_senders() if peers else peers
        if awaited_peers - self._awaited_peers:
            self._awaited_since = clock.now()
        self._awaited_peers = awaited_peers
        return bool(awaited_peers) and clock.now() < self._awaited_since + POSTPONEMENT_NS_MAX

    def awaits_all_peers(self) -> bool:
        """Return whether the exchange is pending, and no member's secrets have arrived."""
        return self.is_pending() and self._awaited_peers == frozenset(self._peers())

    def awaits_dc(self, limit_s: float) -> bool:
        """Return whether the DC's secrets are missing, and the first action has waited less than `limit_s` for them.

        The DC keeps its role when others join, so this holds only on the nodes that join. The actions share the limit,
        so that their waits do not add up. It begins again after `POSTPONEMENT_NS_MAX`.
        """
        dc, now = self._dc(), clock.now()
        if dc not in self._peers() or dc in self._read_senders():
            self._dc_awaited_since = None
            return False
        if self._dc_awaited_since is None or now > self._dc_awaited_since + POSTPONEMENT_NS_MAX:
            self._dc_awaited_since = now
        return now < self._dc_awaited_since + limit_s * SECOND

    def _read_senders(self) -> set[str]:
        try:
            return set(self._file.read_text(encoding="utf-8", errors="replace").splitlines())
        except OSError:
            return set()  # Nothing is known to have arrived.
