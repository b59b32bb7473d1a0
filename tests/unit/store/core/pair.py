"""Two store machines that a test drives message by message."""

from collections import deque

from quorate.model.ids import SECOND
from quorate.model.store import requests as rq
from quorate.model.store.entries import StoreSnapshot, replay_journal
from quorate.store.core import effects as fx
from quorate.store.core import events as ev
from quorate.store.core.machine import Store

NODES = ("n1", "n2")
CLAIM = rq.ClaimRequest("job")


class Pair:
    """Two stores whose messages wait in one queue. At the start, n1 holds the claim."""

    def __init__(self):
        self.now, self.messages, self.replies, self.request_count = 0, deque(), {}, 0
        self.disks = dict.fromkeys(NODES, StoreSnapshot())
        self.marks, self.nodes_with_failed_disk = {}, set()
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
            elif isinstance(effect, fx.SetUnbrokenMark):
                self.marks[node] = effect.mark
        for effect in effects:
            if isinstance(effect, fx.AppendToJournal | fx.RewriteStoreFiles):
                self.write(node, effect)

    def write(self, node, effect):
        if node in self.nodes_with_failed_disk:
            self.handle(node, ev.WriteFailed(effect.write_number))
            return
        is_rewrite = isinstance(effect, fx.RewriteStoreFiles)
        self.disks[node] = effect.image if is_rewrite else replay_journal(self.disks[node], effect.records)
        self.handle(node, ev.WriteCompleted(effect.write_number))

    def restart(self, node):
        old = self.stores[node]
        self.stores[node] = Store(
            node, old.peer_name, old.boot, old.disk, self.disks[node], self.marks[node], 33, self.now
        )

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

    def await_reply(self, request_number):
        self.deliver_all()
        return self.replies[request_number]

    def is_granted(self, request_number):
        return self.await_reply(request_number).is_held_by_requester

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
