"""Models of arbiters, with their faults.

Each location of an arbiter has a model of its own, so the old and the new one of a moved arbiter can vote for different partitions.
A voting arbiter is a durable record (holder, token, epoch, lineage, end of the lease by a clock of its own that may run 1 %
fast or slow): the lock service, the disk and the witness differ in how they are reached, not in what they promise. A
vetoing arbiter tells each node a word of its own, a lie if so it is told. A question takes its way there and back; a slow
arbiter carries out what nobody waits for any more, and a restarted one grants nothing until every lease that may be out
has run out.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

import msgspec

from quorate.model.arbiters import COMING, Arbiter, ArbiterAnswer, Nature, Operation, Question, Verdict
from quorate.model.ids import MILLISECOND

from .world import World

Answered = Callable[[ArbiterAnswer], None]


class ArbiterModel(msgspec.Struct):
    """One arbiter outside the cluster. `rate`: ppm by which its clock is fast. `cut`: nodes that do not reach it. `says`:
    what a vetoing one tells a node, if it is not CLEAR."""

    arbiter: Arbiter
    rate: int = 0
    is_down: bool = False
    slow_ns: int = 0
    cut: set[str] = msgspec.field(default_factory=set)  # membership only
    says: dict[str, Verdict] = msgspec.field(default_factory=dict)
    holder: str = ""
    token: int = 0
    epoch: int = 0
    lineage: int = 0
    until: int = 0  # by its own clock
    closed_until: int = 0  # after a restart, by its own clock
    longest_ms: int = 0  # of the leases that it has granted
    last_token: int = 0  # the highest that it has given, also for the locks of other clusters

    def clock(self, now: int) -> int:
        return now + now * self.rate // 1_000_000

    def holds(self, name: str, now: int) -> bool:
        return self.holder == name and self.clock(now) < self.until

    def restart(self, now: int) -> None:
        self.is_down = False
        self.closed_until = self.clock(now) + max(self.arbiter.lease_ms, self.longest_ms) * MILLISECOND

    def heal(self) -> None:
        self.is_down = False
        self.slow_ns = 0
        self.cut.clear()
        self.says.clear()

    def answer(self, question: Question, node: str, now: int) -> ArbiterAnswer:
        """What it says to a question that has reached it."""

        def told(verdict: Verdict) -> ArbiterAnswer:
            return ArbiterAnswer(
                arbiter=question.arbiter,
                key=question.key,
                verdict=verdict,
                token=self.token,
                holder=self.holder,
                epoch=self.epoch,
                lineage=self.lineage,
            )

        if self.arbiter.nature is Nature.VETO:
            return told(self.says.get(node, Verdict.CLEAR))
        own = self.clock(now)
        live = self.holder != "" and own < self.until
        if question.operation is Operation.LOOK:
            return told(Verdict.HELD if live else Verdict.FREE)
        is_shown = (self.holder, self.token) == (question.holder, question.token)
        if question.operation is Operation.RELEASE:
            if is_shown:
                self.until = min(self.until, own)
            return told(Verdict.HELD if live and not is_shown else Verdict.FREE)
        if (question.lineage, question.epoch) < (self.lineage, self.epoch):
            return told(Verdict.STALE)
        if live and (self.holder != question.holder or (question.operation is Operation.RENEW and not is_shown)):
            return told(Verdict.HELD)
        if question.operation is Operation.RENEW and not live:
            return told(Verdict.FREE)
        if not live and own < self.closed_until:
            return told(Verdict.HELD)
        if question.operation is Operation.ACQUIRE:
            self.token = self.last_token = max(self.token, self.last_token) + 1
        self.holder, self.epoch, self.lineage = question.holder, question.epoch, question.lineage
        self.until = max(self.until, own + question.lease_ms * MILLISECOND)
        self.longest_ms = max(self.longest_ms, question.lease_ms)
        return told(Verdict.GRANTED)


class Arbiters:
    """The arbiters outside a cluster: how a question gets there, and the answer back."""

    def __init__(self, world: World, arbiters: tuple[Arbiter, ...], granted: Callable[[Arbiter, str], None]) -> None:
        self._world = world
        self._luck = world.stream("arbiters")
        self._granted = granted
        self.models: dict[str, ArbiterModel] = {}  # by name; a later location of an arbiter has a number after the name
        self.shares_tokens = False  # other clusters take tokens from the same counter, so the tokens jump
        self.grants = 0
        self.words: set[str] = set()  # nodes about whose takeover a person has decided; membership only
        self.build(arbiters)

    def build(self, arbiters: Iterable[Arbiter]) -> None:
        """Those of them that there are not yet."""
        for arbiter in arbiters:
            if arbiter.name not in self.models:
                self.add(arbiter)

    def add(self, arbiter: Arbiter) -> None:
        """Adds the model of an arbiter. One that only postpones a takeover has none."""
        if arbiter.nature is not Nature.POSTPONE:
            self.models[arbiter.name] = ArbiterModel(arbiter=arbiter, rate=self._luck.choice((-10_000, 0, 10_000)))

    @property
    def voting(self) -> list[ArbiterModel]:
        return [model for model in self.models.values() if model.arbiter.nature is Nature.VOTE]

    def heal(self) -> None:
        for model in self.models.values():
            model.heal()

    def model_of(self, arbiter: Arbiter) -> ArbiterModel:
        """Return the model at the arbiter's location. A location that nobody has asked before has an empty record."""
        name = arbiter.name.removesuffix(COMING)
        for model in (self.models.get(name), *self.models.values()):
            if model is not None and model.arbiter.is_one_with(arbiter):
                return model
        self.add(
            msgspec.structs.replace(arbiter, name=f"{name}-{len(self.models) + 1}" if name in self.models else name)
        )
        return self.model_of(arbiter)

    def ask(self, node: str, question: Question, answered: Answered) -> None:
        assert question.party is not None
        model = self.model_of(question.party)
        clock, timeout = self._world, model.arbiter.timeout_ms * MILLISECOND
        silent = ArbiterAnswer(arbiter=question.arbiter, key=question.key, verdict=Verdict.SILENT, detail="no answer")
        there = self._luck.randint(1, 20) * MILLISECOND + model.slow_ns // 2
        back = self._luck.randint(1, 20) * MILLISECOND + model.slow_ns - model.slow_ns // 2
        if model.is_down or node in model.cut:
            clock.after(timeout, lambda: answered(silent))
            return

        def arrives() -> None:
            if model.is_down or node in model.cut:
                return
            answer = self._carried_out(model, question, node)
            if there + back < timeout:
                clock.after(back, lambda: answered(answer if node not in model.cut else silent))

        clock.after(there, arrives)
        if there + back >= timeout:
            clock.after(timeout, lambda: answered(silent))

    def _carried_out(self, model: ArbiterModel, question: Question, node: str) -> ArbiterAnswer:
        before = model.holder
        if self.shares_tokens and question.operation is Operation.ACQUIRE:
            model.last_token += self._luck.choice((0, 0, 1, 5))
        answer = model.answer(question, node, self._world.now)
        if answer.verdict is Verdict.GRANTED and before != node:
            self.grants += 1
            self._world.note(model.arbiter.name, f"grants to {node} (token {model.token})")
            self._granted(model.arbiter, node)
        return answer
