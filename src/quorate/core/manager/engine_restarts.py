"""Lost nodes that are expected back: the machine is alive, and only its engine has ended.

A killed engine is started again within a moment, and its node is healthy. Signs of that are a kernel that refuses heartbeats (no
process takes them), a new run of the engine, and the old one's good-bye. Nothing comes from a machine without power, nor from an
engine that hangs: these are not waited for.

Kept here: the signs and the losses of each node's engine. The wait is counted from the loss, and on over further losses as long as the node
has not been steady in between. A node whose engine is changed is spared until the time that was set for that, with signs or without
(`settings/switching`). How long both waits last is in `arbitration/lost_node_waits`.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.core.arbitration import lost_node_waits as waits
from quorate.core.quorum.conditions import Presence, is_present, settled_by

REFUSED = "refused"  # code of the driver's Diagnosis: a peer's kernel refuses heartbeats


class _Engine(msgspec.Struct):
    """What is known of the losses of one node's engine. `sign_at` is the last sign that the machine is alive without it. `spent_ns` and
    `ends` count since it was steady last. A loss before `changes_until` is not its fault."""

    sign_at: int | None = None
    lost_at: int | None = None
    back_at: int | None = None
    spent_ns: int = 0
    ends: int = 0
    changes_until: int = 0

    @property
    def spared_by_change_until(self) -> int:
        """The end of the change of the engine in which the node was lost; 0 if it was lost in none."""
        return self.changes_until if self.lost_at is not None and self.lost_at < self.changes_until else 0


class EngineRestarts:
    """Decides which lost nodes are spared because they are expected back. `names` are these nodes; `version` grows when they change.
    `latest` says until when each is spared, if signs come all the while."""

    def __init__(self) -> None:
        self.names: tuple[str, ...] = ()
        self.version = 0
        self.latest: dict[str, int] = {}
        self._engines: dict[str, _Engine] = {}

    def sign(self, node: str, at: int) -> None:
        engine = self._engines.setdefault(node, _Engine())
        engine.sign_at = max(engine.sign_at or 0, at)

    def expect(self, node: str, until: int) -> None:
        """Expect the loss of a node that is here, because its engine will be replaced. That is not its fault, whatever has been. What
        `changes` was told holds."""
        former = self._engines.get(node, _Engine())
        self._engines[node] = _Engine(sign_at=until, changes_until=former.changes_until)

    def changes(self, node: str, until: int) -> None:
        """Expect the loss of a node, as `expect` does, because all nodes get another engine. Until `until` it may be without a group and
        keep what it runs."""
        self._engines[node] = _Engine(changes_until=until)

    def changing(self) -> tuple[tuple[str, int], ...]:
        """What `changes` was told, for a manager that is started again meanwhile."""
        return tuple(
            (name, engine.changes_until) for name, engine in sorted(self._engines.items()) if engine.changes_until
        )

    def look(self, presences: Mapping[str, Presence], patience_ns: int, now: int) -> int | None:
        """Bring `names` up to date; when to look again, None while nobody is spared."""
        for name, engine in list(self._engines.items()):
            presence = presences.get(name, Presence.UNSEEN)
            if presence is Presence.LOST and engine.lost_at is None:
                self._is_lost(engine, now)
            elif is_present(presence) and engine.lost_at is not None:
                engine.spent_ns += now - engine.lost_at if engine.lost_at >= engine.changes_until else 0
                engine.lost_at, engine.back_at, engine.sign_at = None, now, None  # a sign explains one loss
            elif settled_by(presence) is not None:
                self._engines[name] = _Engine()  # it has been off, and begins anew
        ends = {
            name: self._end(engine, patience_ns)
            for name, engine in sorted(self._engines.items())
            if presences.get(name) is Presence.LOST and engine.ends <= waits.ENDS_MAX
        }
        names = tuple(name for name, end in ends.items() if now < end)
        self.latest = {name: self._latest(self._engines[name], patience_ns) for name in names}
        if names != self.names:
            self.names = names
            self.version += 1
        return min((ends[name] for name in names), default=None)

    @staticmethod
    def _is_lost(engine: _Engine, now: int) -> None:
        if engine.back_at is None or now - engine.back_at >= waits.STEADY_NS:
            engine.spent_ns = engine.ends = 0
        engine.lost_at = now
        engine.ends += 1

    @staticmethod
    def _latest(engine: _Engine, patience_ns: int) -> int:
        """The time until which a node is spared, if signs come all the while."""
        if engine.lost_at is None or engine.sign_at is None:
            return engine.spared_by_change_until
        return max(
            engine.spared_by_change_until, waits.engine_restart_latest(engine.lost_at, patience_ns, engine.spent_ns)
        )

    @staticmethod
    def _end(engine: _Engine, patience_ns: int) -> int:
        """The time until which a node is spared by the signs that have come."""
        if engine.lost_at is None or engine.sign_at is None:
            return engine.spared_by_change_until
        return max(
            engine.spared_by_change_until,
            waits.engine_restart_until(engine.lost_at, patience_ns, engine.spent_ns, engine.sign_at),
        )
