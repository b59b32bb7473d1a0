"""A cluster of real managers on an ideal bus, shared by test_fates.py and other test files."""

from __future__ import annotations

from collections import deque
from typing import Any

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.promises.feeding import PromiseEnforcer
from quorate.model.engine import group
from quorate.model.entries import Position
from quorate.model.ids import ViewId
from quorate.model.messages import protocol
from quorate.model.self_fencing.promises import Renewals


class Several:
    """Managers n1, n2, ... on an ideal bus. Nodes in `deaf` receive no messages, and `views` installs new views."""

    def __init__(self, count: int, incidents: bytes | None = None, **options: Any) -> None:
        self.incidents = incidents  # The stored incident record. With None, the managers keep none.
        self.now = 0
        self.counter = 0
        self.nodes = tuple((f"n{i}", i, 1) for i in range(1, count + 1))
        self.wire: deque[tuple[str, group.SubmitRequest]] = deque()
        self.managers: dict[str, Manager] = {}
        self.view_of: dict[str, group.View] = {}
        self.deaf: set[str] = set()
        self.disk_hangs: set[str] = set()
        self.feeders: dict[str, int] = {}  # node with a responding feeder -> ms until its watchdog resets
        self.answers: dict[str, list[Any]] = {}
        self.effects: dict[str, list[fx.Effect]] = {}
        self.options = options
        for name, _, _ in self.nodes:
            self.boot(name, f"b-{name}")

    def boot(self, name: str, boot_id: str, incarnation: int = 7, facts: bytes = b"") -> None:
        self.managers[name] = Manager(ManagerConfiguration(cluster="c", node=name, nodes=self.nodes, **self.options))
        tables = [effect.data for effect in self.effects.get(name, ()) if isinstance(effect, fx.SaveSelfFencePromises)]
        self.answers[name], self.effects[name] = [], []
        stored = ev.StoredState(
            promised_epoch=0, position=Position(0, 0), cib=None, self_fence_promises=tables[-1] if tables else b""
        )
        started = ev.ManagerStarted(
            boot_id=boot_id,
            incarnation=incarnation,
            stored=stored,
            wall_time=1_700_000_000,
            facts=facts,
            incidents=self.incidents,
        )
        self.give(name, started)

    def give(self, name: str, event: ev.Event) -> None:
        for effect in self.managers[name].handle(event, self.now):
            self.effects[name].append(effect)
            match effect:
                case fx.ToEngine(request=group.SubmitRequest() as submit):
                    self.wire.append((name, submit))
                case (
                    fx.SaveState(key=key)
                    | fx.SavePromisedEpoch(key=key)
                    | fx.SaveSelfFencePromises(key=key)
                    | fx.AppendJournal(key=key)
                ):
                    if name not in self.disk_hangs:
                        self.give(name, ev.SaveFinished(key=key))
                case fx.AnswerClient():
                    self.answers[name].append(effect.answer)
                case fx.SetFeederTerms(terms=terms) if name in self.feeders:
                    enforcer = PromiseEnforcer()
                    enforcer.enforce(enforcer.choose_promise(terms, Renewals(), self.now), self.feeders[name])
                    self.give(name, ev.FeederReported(report=enforcer.report))

    def views(self, *components: tuple[int, ...]) -> None:
        self.wire.clear()
        former = {int(name[1:]): view.id for name, view in self.view_of.items()}
        for ids in components:
            self.counter += 1
            for i in ids:
                together = tuple(j for j in ids if j == i or i in former and former.get(j) == former[i])
                view = group.View(id=ViewId(self.counter, ids[0]), nodes=ids, members=ids, transitional=together)
                self.view_of[f"n{i}"] = view
                self.give(f"n{i}", ev.FromEngine(event=group.ViewChanged(view=view)))
        self.run()

    def run(self) -> None:
        while self.wire:
            sender, submit = self.wire.popleft()
            view = self.view_of[sender]
            for name, i, _ in self.nodes:
                if self.view_of[name].id == view.id and name not in self.deaf:
                    delivered = group.MessageDelivered(
                        view=view.id,
                        sender=int(sender[1:]),
                        payload=submit.payload,
                        token=submit.token if i == int(sender[1:]) else None,
                    )
                    self.give(name, ev.FromEngine(event=delivered))

    def ask(self, name: str, request: protocol.Request, client: int = 1) -> Any:
        self.answers[name] = []
        self.give(name, ev.Asked(client=client, uid=0, user="root", request=request))
        self.run()
        return self.answers[name][-1] if self.answers[name] else None
