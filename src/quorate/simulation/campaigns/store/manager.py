"""A model of what the managers of the two nodes do for the store: the survivor has its peer fenced, and reports that to
the store.

After a cable cut, both nodes may request fencing, and the first one wins. With `waits_for_all`, a node that has booted
does nothing until it has seen its peer.
"""

from __future__ import annotations

import functools
import random

from quorate.core.store.events import ManagerKnows
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import World

from .parts import Node, Pair

NOTICED_NS = 1500 * MILLISECOND


class Managers:
    """The managers of both nodes, as far as the store needs them."""

    def __init__(self, pair: Pair, world: World, luck: random.Random, *, waits_for_all: bool) -> None:
        self._pair, self._world, self._luck = pair, world, luck
        self._waits_for_all = waits_for_all
        self.is_fencing = True  # False while the fence device is broken
        self._has_seen: dict[str, str] = {}  # boot of a node -> the newest boot of its peer that it has seen
        self.returns_after_ns = (4 * SECOND, 20 * SECOND)
        self.is_rebooting = True

    def changed(self) -> None:
        """React when a node was powered on or off, or the cable was cut or restored."""
        for node in self._pair.nodes:
            node.later(NOTICED_NS + self._luck.randint(0, 500) * MILLISECOND, functools.partial(self._look, node))

    def left(self, node: Node) -> None:
        """Record that a node has stopped its services and left cleanly. It is not fenced."""
        other = node.peer
        if other.is_on and self._pair.group.is_linked:
            self._tell(other, ManagerKnows(boot=node.boot, has_left=True, may_take_over=True))

    def confirmed(self, node: Node) -> None:
        """Confirm on this node, as an operator, that its peer is off."""
        if not self._is_barred(node):
            self._tell(node, ManagerKnows(boot=node.known.boot, is_off=True, may_take_over=True))

    def _is_barred(self, node: Node) -> bool:
        """Return whether an operator has given up this node's values, and therefore keeps it from continuing alone."""
        return node.store is not None and node.store.disk in self._pair.checks.barred

    def _sees(self, node: Node) -> bool:
        return self._pair.group.is_linked and node.is_on and node.peer.is_on

    def _look(self, node: Node) -> None:
        other = node.peer
        if self._sees(node):
            self._has_seen[node.boot] = other.boot
            self._tell(node, ManagerKnows(boot=other.boot, has_left=other.has_left, may_take_over=True))
            return
        known = node.known
        if known.is_off and (not other.is_on or known.boot != other.boot):
            return  # the peer has already been fenced
        seen = self._has_seen.get(node.boot, "")
        if self._waits_for_all and not seen:
            return
        if known.has_left:
            return
        self._tell(node, ManagerKnows(boot=seen or known.boot))
        if self.is_fencing:
            node.later(self._luck.randint(300, 4000) * MILLISECOND, lambda: self._fence(node))
        else:
            node.later(SECOND, lambda: self._look(node))

    def _fence(self, by: Node) -> None:
        target = by.peer
        if self._sees(by) or by.known.is_off:
            return
        if not self.is_fencing or self._is_barred(by):
            by.later(SECOND, lambda: self._look(by))
            return
        self._world.note("device", f"cuts the power of {target.name} for {by.name}")
        target.power_off()
        boot = self._has_seen.get(by.boot, "")
        self._tell(by, ManagerKnows(boot=boot, is_off=True, may_take_over=True))
        if self.is_rebooting:
            self._world.after(self._luck.randint(*self.returns_after_ns), target.switch_on)

    def _tell(self, node: Node, known: ManagerKnows) -> None:
        if known != node.known:
            node.known = known
            node.tell()
