"""A model of the group layer (membership and ordered messaging) for the two nodes of the store simulation, with the
guarantees of `quorate.group`.

Within a view (an agreed membership), both members receive the same messages in one order. When the cable is cut, the
node that orders the messages may have received more than the other. Each notices the loss of the other after a while. A
message that was not ordered yet is lost, or is delivered in the next view.
"""

from __future__ import annotations

import functools
import random

from quorate.core.store.events import MessageDelivered, NotSent, ViewStarted
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.store.peer_messages import Message, Proposed, decode, encode
from quorate.simulation.world import World

from .interfaces import Node

TOKEN_NS = SECOND


class Group:
    """Orders and delivers the messages of the two nodes, and forms their views."""

    def __init__(self, world: World, rng: random.Random) -> None:
        self._world, self._rng = world, rng
        self.nodes: tuple[Node, ...] = ()
        self.is_linked = True
        self.first = 0  # the index of the node that orders the messages
        self._counter = 0
        self._is_together = False  # both were in the last view

    def send(self, sender: Node, message: Message) -> None:
        view, life, data = sender.view, sender.life, encode(message)
        self._world.after(self._rng.randint(1, 4) * MILLISECOND, lambda: self._order(sender, view, life, data))

    def _order(self, sender: Node, view: int, life: int, data: bytes) -> None:
        if sender.life != life:
            return
        if sender.view != view:  # the view in which it was sent is over
            self._resend_or_drop(sender, data)
            return
        if not sender.is_both:
            self._deliver_message(sender, sender, data)
            return
        other = sender.peer
        if self.is_linked or sender is self.nodes[self.first]:
            self._deliver_message(sender, sender, data)
            if other.is_running and other.view == view:
                self._deliver_message(other, sender, data)  # held back while the cable is cut
            return
        self._world.after(TOKEN_NS, lambda: self._order(sender, view, life, data))  # it waits for the next view

    def _resend_or_drop(self, sender: Node, data: bytes) -> None:
        """Either resend a message in the new view or lose it, at random."""
        message = decode(data)
        if self._rng.random() < 0.5:
            self.send(sender, message)
        elif isinstance(message, Proposed):
            self._deliver(sender, NotSent(message.number))

    def _deliver_message(self, receiver: Node, sender: Node, data: bytes) -> None:
        self._deliver(
            receiver,
            MessageDelivered(decode(data), receiver is sender),
            crosses_cable=receiver is not self.nodes[self.first],
        )

    def _deliver(
        self, node: Node, event: MessageDelivered | ViewStarted | NotSent, *, crosses_cable: bool = False
    ) -> None:
        """Deliver an event after the earlier ones. If it `crosses_cable`, it may be lost when the cable is cut."""
        node.due = at = max(node.due, self._world.now + self._rng.randint(0, 3_000_000))
        life, number = node.life, node.next_arrival()

        def arrive() -> None:
            if node.life != life:
                return
            if crosses_cable and (node.held or number >= node.lost_from):
                node.held.append(event)  # it is resent if the cable is restored before the cut is noticed
            else:
                node.deliver(event)

        self._world.at(at, arrive)

    def on_change(self, *, is_noticed_at_once: bool = False) -> None:
        """React when a process has started or exited, or the cable was cut or restored.

        The exit of a process is noticed at once. The loss of a node is noticed only after the token timeout.
        """
        if not self.is_linked:
            late = self.nodes[1 - self.first]
            late.lost_from = min(late.lost_from, late.arrivals - self._rng.randint(0, 2))
        delay = 2 * MILLISECOND if is_noticed_at_once else TOKEN_NS
        for node in self.nodes:
            later = self._rng.randint(0, 300) * MILLISECOND * (not self.is_linked)
            self._world.after(delay + later, functools.partial(self._update_view, node))

    def _update_view(self, node: Node) -> None:
        if not node.is_running:
            return
        other = node.peer
        is_both = self.is_linked and other.is_running
        if is_both:
            if not (node.is_both and other.is_both and node.view == other.view):
                self._counter += 1
                self.first = self._rng.randint(0, 1)
                for member in self.nodes:
                    self._install_view(member, is_both=True)
            else:
                for member in self.nodes:
                    member.lost_from, held, member.held = 1 << 60, member.held, []
                    for event in held:
                        member.deliver(event)
        elif node.is_both or not node.view:
            self._counter += 1
            self._install_view(node, is_both=False)

    def _install_view(self, node: Node, *, is_both: bool) -> None:
        node.view, node.is_both = self._counter, is_both
        node.lost_from, node.held = 1 << 60, []
        self._deliver(node, ViewStarted((node.view,), is_both))
