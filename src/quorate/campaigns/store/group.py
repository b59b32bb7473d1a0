"""A model of the group layer (membership and ordered messaging) for the two nodes of the store simulation, with the
guarantees of `quorate.group`.

A view is a membership that the nodes have agreed on. Within a view, both members receive the same messages in the same
order. One node, the sequencer, decides that order.

When the cable between the nodes is cut, the sequencer may have received more messages than the other node. Each node
notices the loss of the other after a while. A message that was not ordered yet is lost, or is delivered in the next
view.

A cut does not lose events at once. From the number `Node.first_held_arrival` on, they are held back in
`Node.held_events`. They are delivered if the cable is restored in time, and dropped if a new view begins.
"""

from __future__ import annotations

import functools
import random

from quorate.model.ids import MILLISECOND
from quorate.model.store.peer_messages import EntryProposal, StorePeerMessage, decode, encode
from quorate.simulation.world import World
from quorate.store.core.events import MessageDelivered, ProposalDeliveryUnknown, ViewStarted

from .interfaces import Node


class GroupLayer:
    """Orders and delivers the messages of the two nodes, and forms their views."""

    def __init__(self, world: World, rng: random.Random, token_ns: int) -> None:
        self.token_ns = token_ns  # the time after which a lost node is noticed
        self._world, self._rng = world, rng
        self.nodes: tuple[Node, ...] = ()
        self.is_linked = True  # whether the cable between the nodes works
        self.sequencer_index = 0  # the index of the node that orders the messages
        self._view_counter = 0
        self._were_both_in_last_view = False

    def send(self, sender: Node, message: StorePeerMessage) -> None:
        view, process_generation, data = sender.view, sender.process_generation, encode(message)
        self._world.after(
            self._rng.randint(1, 4) * MILLISECOND, lambda: self._order_message(sender, view, process_generation, data)
        )

    def _order_message(self, sender: Node, view: int, process_generation: int, data: bytes) -> None:
        if sender.process_generation != process_generation:
            return
        if sender.view != view:  # the view in which it was sent is over
            self._resend_or_drop(sender, data)
            return
        if not sender.has_peer_in_view:
            self._deliver_message(sender, sender, data)
            return
        peer = sender.peer
        if self.is_linked or sender is self.nodes[self.sequencer_index]:
            self._deliver_message(sender, sender, data)
            if peer.is_running and peer.view == view:
                self._deliver_message(peer, sender, data)  # held back while the cable is cut
            return
        self._world.after(
            self.token_ns, lambda: self._order_message(sender, view, process_generation, data)
        )  # it waits for the next view

    def _resend_or_drop(self, sender: Node, data: bytes) -> None:
        """Either resend a message in the new view or lose it, at random."""
        message = decode(data)
        if self._rng.random() < 0.5:
            self.send(sender, message)
        elif isinstance(message, EntryProposal):  # a proposed log entry, whose sender is notified of the loss
            self._deliver(sender, ProposalDeliveryUnknown(message.number))

    def _deliver_message(self, receiver: Node, sender: Node, data: bytes) -> None:
        self._deliver(
            receiver,
            MessageDelivered(decode(data), receiver is sender),
            crosses_cable=receiver is not self.nodes[self.sequencer_index],
        )

    def _deliver(
        self,
        node: Node,
        event: MessageDelivered | ViewStarted | ProposalDeliveryUnknown,
        *,
        crosses_cable: bool = False,
    ) -> None:
        """Deliver an event after the earlier ones. If it `crosses_cable`, it may be lost when the cable is cut."""
        node.last_arrival_at = at = max(node.last_arrival_at, self._world.now + self._rng.randint(0, 3_000_000))
        process_generation, arrival_number = node.process_generation, node.next_arrival_number()

        def arrive() -> None:
            if node.process_generation != process_generation:
                return
            if crosses_cable and (node.held_events or arrival_number >= node.first_held_arrival):
                node.held_events.append(event)  # it is resent if the cable is restored before the cut is noticed
            else:
                node.deliver(event)

        self._world.at(at, arrive)

    def on_connectivity_change(self, *, is_noticed_at_once: bool = False) -> None:
        """React when a process has started or exited, or the cable was cut or restored.

        The exit of a process is noticed at once. The loss of a node is noticed only after the token timeout.
        """
        if not self.is_linked:
            follower = self.nodes[1 - self.sequencer_index]
            follower.first_held_arrival = min(
                follower.first_held_arrival, follower.arrival_count - self._rng.randint(0, 2)
            )
        delay = 2 * MILLISECOND if is_noticed_at_once else self.token_ns
        for node in self.nodes:
            jitter_ns = self._rng.randint(0, 300) * MILLISECOND * (not self.is_linked)
            self._world.after(delay + jitter_ns, functools.partial(self._update_view, node))

    def _update_view(self, node: Node) -> None:
        if not node.is_running:
            return
        peer = node.peer
        are_connected = self.is_linked and peer.is_running
        if are_connected:
            if not (node.has_peer_in_view and peer.has_peer_in_view and node.view == peer.view):
                self._view_counter += 1
                self.sequencer_index = self._rng.randint(0, 1)
                for member in self.nodes:
                    self._install_view(member, has_both_nodes=True)
            else:
                for member in self.nodes:
                    # `1 << 60` means that no events are held back.
                    member.first_held_arrival, held_events, member.held_events = 1 << 60, member.held_events, []
                    for event in held_events:
                        member.deliver(event)
        elif node.has_peer_in_view or not node.view:
            self._view_counter += 1
            self._install_view(node, has_both_nodes=False)

    def _install_view(self, node: Node, *, has_both_nodes: bool) -> None:
        node.view, node.has_peer_in_view = self._view_counter, has_both_nodes
        node.first_held_arrival, node.held_events = 1 << 60, []
        self._deliver(node, ViewStarted((node.view,), has_both_nodes))
