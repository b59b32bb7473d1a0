"""A cluster of managers with fake arbiters, shared by test_arbitration_inputs.py and other test files."""

from __future__ import annotations

from typing import Any

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Operation, Question, Verdict
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, ViewId
from quorate.model.messages import protocol

from .fates_helpers import Several

LOCK = Arbiter(name="lock", kind="lock")

GATE = Arbiter(name="gate", kind="reference", options={"addresses": "10.0.0.1"})

PERSON = Arbiter(name="person", kind="manual")
DELAY = Arbiter(name="delay", kind="delay", options={"takeover_ms": "20000"})


class WithArbiters(Several):
    """Managers whose arbiters answer immediately.

    `words` sets the verdict for a (node, arbiter) pair, where None means no answer. By default the arbiter "lock"
    behaves like a real lock, and the others answer CLEAR.
    """

    def __init__(self, *arbiters: Arbiter, count: int = 2, **more: Any) -> None:
        self.words: dict[tuple[str, str], Verdict | None] = {}
        self.holder, self.token, self.until = "", 0, 0
        self.questions: list[tuple[str, Question]] = []
        super().__init__(count, arbiters=arbiters, **more)

    def give(self, name: str, event: ev.Event) -> None:
        seen = len(self.effects[name])
        super().give(name, event)
        for effect in self.effects[name][seen:]:
            if isinstance(effect, fx.AskArbiter):
                self.questions.append((name, effect.question))
                self.reply(name, effect.question)

    def reply(self, name: str, question: Question) -> None:
        verdict = self.words.get((name, question.arbiter), Verdict.CLEAR)
        if question.arbiter == "lock" and (name, "lock") not in self.words:
            verdict = self.lock(name, question)
        if verdict is not None:
            holder = self.holder if verdict is Verdict.HELD else ""
            answer = ArbiterAnswer(
                arbiter=question.arbiter, key=question.key, verdict=verdict, token=self.token, holder=holder
            )
            self.give(name, ev.ArbiterAnswered(answer=answer))

    def lock(self, name: str, question: Question) -> Verdict:
        if question.operation is Operation.LOOK:
            return Verdict.FREE
        if self.holder not in ("", name) and self.now < self.until:
            return Verdict.HELD
        if question.operation is Operation.RELEASE:
            self.holder = ""
            return Verdict.FREE
        if self.holder != name:
            self.holder, self.token = name, self.token + 1
        self.until = self.now + question.lease_ms * MILLISECOND
        return Verdict.GRANTED

    def later(self, ms: int) -> None:
        """Advance time in steps of 100 ms, and fire the arbitration timer on every node at each step."""
        for _ in range(ms // 100):
            self.now += 100 * MILLISECOND
            for name in self.managers:
                self.give(name, ev.TimerFired(name="arbitration-next"))
            self.run()

    def managers_are(self, *ids: int) -> None:
        """Change which managers are members, without changing the ring."""
        for i in ids:
            before = self.view_of[f"n{i}"]
            id = ViewId(before.id.counter, before.id.coordinator, before.id.minor + 1)
            view = group.View(id=id, nodes=before.nodes, members=ids, transitional=(i,))
            self.view_of[f"n{i}"] = view
            self.give(f"n{i}", ev.FromEngine(event=group.ViewChanged(view=view)))
        self.run()

    def restart(self, name: str, *ids: int) -> None:
        """Kill and restart a manager. `ids` are the nodes whose managers are members afterwards."""
        facts = [effect.data for effect in self.effects[name] if isinstance(effect, fx.SaveRestartFacts)][-1]
        self.boot(name, f"b-{name}", self.managers[name].situation.incarnation + 1, facts)
        self.managers_are(*ids)

    def rights(self, name: str) -> ev.PartitionRights:
        return self.managers[name].situation.rights

    def told(self, name: str) -> Any:
        return self.ask(name, protocol.ArbitersQuery(serial=1)).data
