"""A model of what the cluster managers of the two nodes do for the replicated store: the survivor has its peer fenced,
and reports that to the store.

After a cable cut, both nodes may request fencing, and the first one wins. With `waits_for_all`, a node that has booted
does nothing until it has seen its peer.
"""

from __future__ import annotations

import functools
import random

from quorate.core.store.events import ManagerReport
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import World

from .interfaces import Node, Pair

NOTICED_NS = 1500 * MILLISECOND


class Managers:
    """The managers of both nodes, as far as the store needs them."""

    def __init__(self, pair: Pair, world: World, rng: random.Random, *, waits_for_all: bool) -> None:
        self._pair, self._world, self._rng = pair, world, rng
        self._waits_for_all = waits_for_all
        self.is_fencing = True  # False while the fence device is broken
        self._has_seen: dict[str, str] = {}  # boot of a node -> the newest boot of its peer that it has seen
        self.returns_after_ns = (4 * SECOND, 20 * SECOND)
        self.is_rebooting = True

    def on_change(self) -> None:
        """React when a node was powered on or off, or the cable was cut or restored."""
        for node in self._pair.nodes:
            node.call_later(
                NOTICED_NS + self._rng.randint(0, 500) * MILLISECOND, functools.partial(self._check_peer, node)
            )

    def on_left(self, node: Node) -> None:
        """Record that a node has stopped its services and left cleanly. It is not fenced."""
        other = node.peer
        if other.is_on and self._pair.group.is_linked:
            self._update_knowledge(other, ManagerReport(boot=node.boot, has_left=True, may_take_over=True))

    def confirm_peer_off(self, node: Node) -> None:
        """Confirm on this node, as an operator, that its peer is off."""
        if not self._is_barred(node):
            self._update_knowledge(node, ManagerReport(boot=node.known.boot, is_off=True, may_take_over=True))

    def _is_barred(self, node: Node) -> bool:
        """Return whether an operator has given up this node's values, and therefore keeps it from continuing alone."""
        return node.store is not None and node.store.disk in self._pair.checks.barred

    def _reaches_peer(self, node: Node) -> bool:
        return self._pair.group.is_linked and node.is_on and node.peer.is_on

    def _check_peer(self, node: Node) -> None:
        other = node.peer
        if self._reaches_peer(node):
            self._has_seen[node.boot] = other.boot
            self._update_knowledge(node, ManagerReport(boot=other.boot, has_left=other.has_left, may_take_over=True))
            return
        known = node.known
        if known.is_off and (not other.is_on or known.boot != other.boot):
            return  # the peer has already been fenced
        seen = self._has_seen.get(node.boot, "")
        if self._waits_for_all and not seen:
            return
        if known.has_left:
            return
        self._update_knowledge(node, ManagerReport(boot=seen or known.boot))
        if self.is_fencing:
            node.call_later(self._rng.randint(300, 4000) * MILLISECOND, lambda: self._fence(node))
        else:
            node.call_later(SECOND, lambda: self._check_peer(node))

    def _fence(self, by: Node) -> None:
        target = by.peer
        if self._reaches_peer(by) or by.known.is_off:
            return
        if not self.is_fencing or self._is_barred(by):
            by.call_later(SECOND, lambda: self._check_peer(by))
            return
        self._world.note("device", f"cuts the power of {target.name} for {by.name}")
        target.power_off()
        boot = self._has_seen.get(by.boot, "")
        self._update_knowledge(by, ManagerReport(boot=boot, is_off=True, may_take_over=True))
        if self.is_rebooting:
            self._world.after(self._rng.randint(*self.returns_after_ns), target.switch_on)

    def _update_knowledge(self, node: Node, known: ManagerReport) -> None:
        if known != node.known:
            node.known = known
            node.send_manager_state()
