"""What the runs of one fault come to for the services: the worst of them counts."""

from __future__ import annotations

import enum
from collections.abc import Iterator, Sequence

import msgspec

from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words
from quorate.tools.explain.causes import Because

from .runs import CaseRun


class Word(enum.IntEnum):
    """The worst last."""

    SURVIVES = 0
    OUTAGE = 1
    AT_RISK = 2  # nothing stays down, but a lost node cannot be fenced, or another one was, or a node has refused to start a service twice
    STAYS_DOWN = 3
    ALL_DOWN = 4
    UNSAFE = 5

    @property
    def text(self) -> str:
        return self.name.replace("_", " ")


class Verdict(msgspec.Struct, frozen=True, kw_only=True):
    """The judgement of one case, whose fields `id` to `service` it repeats.

    `runs`, and `times`: in how many of them it came to `word`. `seconds`: the longest outage. `services`: whom it concerns. `worst`: the
    run that counts.
    """

    id: str
    said: Sentence
    key: str
    kind: str
    count: int
    service: str
    word: Word
    runs: int
    times: int
    seconds: float
    services: tuple[str, ...]
    worst: CaseRun
    problem: str = ""

    @property
    def text(self) -> str:
        return in_words(self.said)

    @property
    def is_played(self) -> bool:
        """Otherwise nobody knows how it ends, whatever `word` says."""
        return not self.worst.problem

    @property
    def is_grave(self) -> bool:
        """Services do not come back by themselves, or run twice."""
        return self.word >= Word.STAYS_DOWN

    @property
    def because(self) -> tuple[Because, ...]:
        return tuple(dict.fromkeys(cause for causes in self.worst.because.values() for cause in causes))


def word_of(run: CaseRun, count: int = 1) -> Word:
    """Judges one run. `count` is the number of faults at once. That a node cannot be fenced is no news if its device has failed, too."""
    if run.owners:
        return Word.UNSAFE
    if run.was_dark or (run.down and not run.is_quorate):
        return Word.ALL_DOWN
    if run.down:
        return Word.STAYS_DOWN
    if run.refused or run.astray or (run.unfenced and count == 1):
        return Word.AT_RISK
    return Word.OUTAGE if run.away_ms else Word.SURVIVES


def judged(runs: Sequence[CaseRun], order: Sequence[str], count: int, **fault: object) -> Verdict:
    """Judges the runs of one case. `order` has the services as they are configured, and `fault` the fields of the case."""
    played = [run for run in runs if not run.problem] or list(runs)
    worst = max(played, key=lambda run: (word_of(run, count), max(run.away_ms.values(), default=0), -run.seed))
    word = word_of(worst, count)
    concerned = {Word.UNSAFE: worst.owners, Word.STAYS_DOWN: worst.down, Word.AT_RISK: worst.refused}.get(
        word, worst.away_ms
    )
    return Verdict(
        count=count,
        word=word,
        runs=len(runs),
        times=sum(word_of(run, count) is word for run in played),
        seconds=max(worst.away_ms.values(), default=0) / 1000,
        services=tuple(name for name in order if name in concerned),
        worst=worst,
        problem=next((run.problem for run in runs if run.problem), ""),
        **fault,  # type: ignore[arg-type]
    )


# What the faults do to a primary that takes its key in the store of two nodes, as Patroni's does. No agent of the cluster runs it.
# The store goes on without a lost node as soon as that one is off. So a primary on the other node goes on meanwhile, and one on the lost
# node is replaced then.


ELECTION_MS = 3_000  # from the free key to the new primary, with loop_wait = 2


class StoreEffect(msgspec.Struct, frozen=True, kw_only=True):
    """What a fault does to a primary that has its key in the store.

    `lost`: the node that the store has lost. `ms`: how long a primary there is away; None: until somebody does something.
    """

    fault: Verdict
    lost: str
    other: str
    ms: int | None

    @property
    def said(self) -> Sentence:
        if self.ms is None:
            return say("proving.primary-waits", lost=self.lost, other=self.other)
        return say("proving.primary-moves", lost=self.lost, other=self.other, seconds=round(self.ms / 1000))


def store_effects(nodes: Sequence[str], verdicts: Sequence[Verdict]) -> Iterator[StoreEffect]:
    """The effects of the single faults that cost the store one of its two nodes."""
    for each in verdicts:
        run = each.worst
        lost = [name for name in nodes if name in run.off_ms or name in run.unfenced]
        if each.count != 1 or not each.is_played or len(lost) != 1:
            continue
        other = next(name for name in nodes if name != lost[0])
        off_ms = run.off_ms.get(lost[0])
        yield StoreEffect(fault=each, lost=lost[0], other=other, ms=None if off_ms is None else off_ms + ELECTION_MS)


def worst_store_effects(nodes: Sequence[str], verdicts: Sequence[Verdict]) -> list[StoreEffect]:
    """The fault after which a node's primary is away for longest, for each node."""
    found: dict[str, StoreEffect] = {}
    for each in store_effects(nodes, verdicts):
        known = found.get(each.lost)
        if known is None or (known.ms is not None and (each.ms is None or each.ms > known.ms)):
            found[each.lost] = each
    return [found[name] for name in nodes if name in found]
