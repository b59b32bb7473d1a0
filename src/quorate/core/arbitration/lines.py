"""One arbiter as this node deals with it: its word, the open question, and what others may still count of its grant."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

import msgspec

from quorate.model.arbiters import COMING, Arbiter, ArbiterAnswer, Nature, Question, Verdict

POSITIVE = (Verdict.GRANTED, Verdict.CLEAR)


class ArbiterWord(msgspec.Struct, frozen=True, kw_only=True):
    """An arbiter's word as the log has it. `until`: BOOTTIME ns, up to which a positive one counts."""

    verdict: Verdict
    until: int = 0
    token: int = 0
    holder: str = ""
    detail: str = ""
    lineage: int = 0  # that the arbiter has recorded with a grant

    def counts(self, now: int) -> bool:
        return self.verdict in POSITIVE and now < self.until


class PendingQuestion(msgspec.Struct):
    question: Question
    asked_at: int
    deadline: int


class ArbiterLine(msgspec.Struct):
    """This node's dealings with one arbiter. `words`: in this view, by the log, to whom; of one that votes the last only. `heard`: of
    these the one that counts longest, which is the side's. `last`: the last answer, for people."""

    arbiter: Arbiter
    words: dict[str, ArbiterWord] = msgspec.field(default_factory=dict)
    heard: ArbiterWord | None = None
    next_at: int = 0
    open: PendingQuestion | None = None
    token: int = 0
    is_holder: bool = False  # as far as this node can tell: something of it may be recorded there
    told: tuple[str, ...] = ()  # other members of this view who count the grant of this node
    told_until: int = 0  # by this clock; from then on none of them does
    lost_until: int = 0  # up to then one that this node has lost may count it: it notices that a token later at most
    taken_back_at: int = 0  # place in the view's log of the word that it counts no more; 0: none
    unreleased: int = -1  # epoch of a release that was not answered
    floor: int = 0  # an epoch of this lineage that the arbiter has recorded
    last: ArbiterAnswer | None = None
    last_at: int = 0
    until: dict[int, int] = msgspec.field(
        default_factory=dict
    )  # key of a question -> end of its grant, until the log has it
    accepted_lineage: int = 0  # the highest that the arbiter is known to have recorded from this partition
    counted_token: int = 0  # of the last grant to this node that came through the log

    @property
    def votes(self) -> bool:
        return self.arbiter.nature is Nature.VOTE


def lines_of(arbiters: Collection[Arbiter], lines: Mapping[str, ArbiterLine]) -> dict[str, ArbiterLine]:
    """The dealings with each so far, by its name. It may have had another one: while it was coming, or before it was renamed."""
    left = dict(lines)
    named = {each.name: _taken(left, each, (each.name, each.name + COMING)) for each in arbiters}
    return {
        each.name: named[each.name] or _taken(left, each, tuple(left)) or ArbiterLine(arbiter=each) for each in arbiters
    }


def _taken(left: dict[str, ArbiterLine], arbiter: Arbiter, names: Iterable[str]) -> ArbiterLine | None:
    """The first under these names that is about this third party. It is nobody else's then."""
    name = next((name for name in names if name in left and left[name].arbiter.is_one_with(arbiter)), None)
    if name is None:
        return None
    known = left.pop(name)
    if known.arbiter.name != arbiter.name:
        known.open = None  # the answer has the former name
    known.arbiter = arbiter
    return known
