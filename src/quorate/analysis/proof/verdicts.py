"""What the runs of one fault come to for the services: the worst of them counts."""

from __future__ import annotations

import enum
from collections.abc import Sequence

import msgspec

from quorate.model.sentences import Sentence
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
    concerned = {Word.UNSAFE: worst.owners, Word.STAYS_DOWN: worst.down, Word.AT_RISK: worst.refused}.get(word, worst.away_ms)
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
