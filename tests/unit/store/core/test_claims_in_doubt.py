"""A node does not confirm a claim while an earlier request of its own may still end that claim."""

from collections import deque

import pytest

from quorate.model.ids import SECOND
from quorate.model.store import requests as rq
from quorate.model.store.entries import Put, StoreSnapshot, Transaction
from quorate.model.store.peer_messages import JoinerReady
from quorate.store.core import effects as fx
from quorate.store.core import events as ev
from quorate.store.core.machine import Store

NODES = ("n1", "n2")
CLAIM = rq.ClaimRequest("job")
ENDINGS = pytest.mark.parametrize(
    "ending", [rq.ReleaseClaimRequest("job"), rq.ClaimRequest("job", ttl_ms=2000)], ids=["release", "ttl"]
)


class Pair:
    """Two stores whose messages wait in one queue. At the start, n1 holds the claim."""

    def __init__(self):
        self.now, self.messages, self.replies, self.request_count = 0, deque(), {}, 0
        self.stores = {
            node: Store(node, peer, f"boot-{node}", f"disk-{node}", StoreSnapshot(), None, seed, now=0)
            for node, peer, seed in (("n1", "n2", 11), ("n2", "n1", 22))
        }
        self.start_view(1, has_peer=True)
        self.deliver_all()
        assert self.is_granted(self.ask("n1", CLAIM))

    def handle(self, node, event):
        effects = self.stores[node].handle(event, self.now)
        for effect in effects:
            if isinstance(effect, fx.SendStoreMessage):
                self.messages.append((node, effect.message))
            elif isinstance(effect, fx.AnswerClient):
                self.replies[effect.request_number] = effect.reply
        for effect in effects:
            if isinstance(effect, fx.AppendToJournal | fx.RewriteStoreFiles):
                self.handle(node, ev.WriteCompleted(effect.write_number))

    def ask(self, node, request):
        self.request_count += 1
        self.handle(node, ev.ClientRequest(self.request_count, request))
        return self.request_count

    def start_view(self, number, *, has_peer):
        for node in NODES:
            self.handle(node, ev.ViewStarted((number,), has_peer))

    def deliver_next(self, receivers=NODES):
        sender, message = self.messages.popleft()
        for node in receivers:
            self.handle(node, ev.MessageDelivered(message, node == sender))

    def deliver_all(self):
        while self.messages:
            self.deliver_next()

    def is_granted(self, request_number):
        self.deliver_all()
        return self.replies[request_number].is_held_by_requester

    def wait(self, seconds):
        for _ in range(seconds):
            self.now += SECOND
            for node in NODES:
                self.handle(node, ev.Tick())
            self.deliver_all()

    def cut_cable(self):
        self.messages.clear()
        self.start_view(2, has_peer=False)
        self.wait(4)


@ENDINGS
@pytest.mark.parametrize("receivers", [NODES, ("n2",)], ids=["logged by both", "logged by the peer"])
def test_a_claim_that_is_confirmed_during_a_resynchronization_stays_held(ending, receivers):
    pair = Pair()
    pair.ask("n1", ending)
    pair.ask("n2", rq.TransactionRequest(Transaction((), (Put(b"key", b"value"),))))
    pair.deliver_next(receivers)
    pair.deliver_next(("n2",))  # The log of n2 is longer, so it will replace that of n1.
    pair.cut_cable()
    pair.start_view(3, has_peer=True)
    while not isinstance(pair.messages[0][1], JoinerReady):
        pair.deliver_next()
    assert pair.is_granted(pair.ask("n1", CLAIM))
    pair.wait(5)
    assert not pair.is_granted(pair.ask("n2", CLAIM))


@ENDINGS
def test_a_claim_that_is_confirmed_behind_a_request_in_flight_stays_held(ending):
    pair = Pair()
    pair.ask("n1", ending)
    assert pair.is_granted(pair.ask("n1", CLAIM))
    pair.wait(5)
    assert not pair.is_granted(pair.ask("n2", CLAIM))


def test_a_claim_that_is_not_in_doubt_is_confirmed_without_the_peer():
    pair = Pair()
    pair.ask("n1", rq.ReleaseClaimRequest("another"))
    pair.cut_cable()
    assert pair.is_granted(pair.ask("n1", CLAIM))
