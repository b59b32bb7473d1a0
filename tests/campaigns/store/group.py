"""A model of the group layer (membership and ordered messaging) for the two nodes of the store simulation, with the
guarantees of `quorate.group`.

A view is a membership that the nodes have agreed on. Within a view, both members receive the same messages in the same
order. One node, the sequencer, decides that order. A node's messages keep the order in which it sent them.

When the cable between the nodes is cut, the sequencer may have received more messages than the other node. Each node
notices the loss of the other after a while. A message that was not ordered yet is lost, or is delivered in the next
view.

A cut does not lose events at once. From the number `Node.first_held_arrival` on, they are held back in
`Node.held_events`. They are delivered if the cable is restored in time, and dropped if a new view begins.
"""

from __future__ import annotations

import functools
import random
from collections import defaultdict, deque

import msgspec

from quorate.model.ids import MILLISECOND
from quorate.model.store.peer_messages import EntryProposal, StorePeerMessage, decode, encode
from quorate.simulation.world import World
from quorate.store.core.events import MessageDelivered, ProposalDeliveryUnknown, ViewStarted

from .interfaces import Node


class _Submission(msgspec.Struct):
    """A message that has been sent, and is not ordered yet."""

    number: int
    view: int
    process_generation: int
    data: bytes


class GroupLayer:
    """Orders and delivers the messages of the two nodes, and forms their views."""

    def __init__(self, world: World, rng: random.Random, token_ns: int) -> None:
        self.token_ns = token_ns  # the time after which a lost node is noticed
        self._world, self._rng = world, rng
        self.nodes: tuple[Node, ...] = ()
        self.is_linked = True  # whether the cable between the nodes works
        self.sequencer_index = 0  # the index of the node that orders the messages
        self._view_counter = 0
        self._submissions: defaultdict[str, deque[_Submission]] = defaultdict(deque)  # by the sender's name
        self._submission_count = 0

    def send(self, sender: Node, message: StorePeerMessage) -> None:
        self._submission_count += 1
        number = self._submission_count
        self._submissions[sender.name].append(
            _Submission(number, sender.view, sender.process_generation, encode(message))
        )
        self._world.after(self._rng.randint(1, 4) * MILLISECOND, lambda: self._order_submissions(sender, number))

    def _order_submissions(self, sender: Node, last_number: int) -> None:
        """Order the sender's submissions up to `last_number`. None of them overtakes an earlier one."""
        submissions = self._submissions[sender.name]
        while submissions and submissions[0].number <= last_number:
            if not self._try_to_order(sender, submissions[0]):
                self._world.after(self.token_ns, lambda: self._order_submissions(sender, last_number))
                return
            submissions.popleft()

    def _try_to_order(self, sender: Node, submission: _Submission) -> bool:
        """Deliver or lose a message. Return False if it must wait for the cable or for the next view."""
        if sender.process_generation != submission.process_generation:
            return True
        if sender.view != submission.view:  # Its view is over. At random, it is lost or sent again in the new one.
            if self._rng.random() < 0.5:
                if isinstance(message := decode(submission.data), EntryProposal):
                    self._deliver(sender, ProposalDeliveryUnknown(message.number))
                return True
            submission.view = sender.view
        if sender.has_peer_in_view and not self.is_linked and sender is not self.nodes[self.sequencer_index]:
            return False
        self._deliver_message(sender, sender, submission.data)
        peer = sender.peer
        if sender.has_peer_in_view and peer.is_running and peer.view == sender.view:
            self._deliver_message(peer, sender, submission.data)  # held back while the cable is cut
        return True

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
