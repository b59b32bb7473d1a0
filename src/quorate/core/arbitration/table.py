"""The decision table: what follows for a side that has lost a node, generated from the functions that decide.

Nothing here decides. `decisions` runs through every combination of members and arbiters' words and asks `core/quorum` what
rights follow; `quorate arbiters --table` prints it (`cli/arbiters`), and tests look through all of it.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence

import msgspec

from quorate.core.events import Rights
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import Electorate, QuorumFacts, Standing, rights
from quorate.model.arbiters import Arbiter, Nature
from quorate.model.sentences import Sentence, say

WORDS = {
    Nature.VOTE: ("granted", "refused", "silent"),
    Nature.VETO: ("clear", "objects", "silent"),
}


class Decision(msgspec.Struct, frozen=True, kw_only=True):
    """`members` of this side; all others are lost, and `settled` once they are fenced. `words`: one for each arbiter that
    votes or objects. `thinking`: within the moment of thought (then silence is no word yet)."""

    members: tuple[str, ...]
    words: tuple[tuple[str, str], ...]
    thinking: bool
    lost: Rights
    settled: Rights

    @property
    def outcome(self) -> Sentence:
        """What this side does."""
        if self.lost.deliberating:
            return say("decisions.deliberates")
        if self.lost.fence:
            return say("decisions.takes-over" if self.settled.take_over else "decisions.fences")
        return say("decisions.keeps" if self.lost.keep else "decisions.stops")


def standing_of(arbiters: Sequence[Arbiter], words: Sequence[str], thinking: bool) -> Standing:
    """The standing that follows from one word of each arbiter that votes or objects, in their order."""
    granted = awaited = 0
    objections: list[str] = []
    unheard: list[str] = []
    for arbiter, word in zip(speaking(arbiters), words, strict=True):
        if arbiter.nature is Nature.VOTE:
            granted += arbiter.weight if word == "granted" else 0
            awaited += arbiter.weight if word == "silent" else 0
        elif word == "silent" and thinking:
            unheard.append(arbiter.name)
        elif word != "clear":
            objections.append(f"{arbiter.name}:{word}")
    return Standing(
        granted=granted, awaited=awaited, objections=tuple(objections), unheard=tuple(unheard), grace=thinking
    )


def speaking(arbiters: Sequence[Arbiter]) -> tuple[Arbiter, ...]:
    return tuple(arbiter for arbiter in arbiters if arbiter.nature is not Nature.POSTPONE)


def decide(
    electorate: Electorate,
    arbiters: Sequence[Arbiter],
    members: Sequence[str],
    words: Sequence[str],
    *,
    policy: str = "stop",
    thinking: bool = False,
) -> Decision:
    """One row. The configuration can be written once the absent are settled, as for a side without a majority of disks."""
    standing = standing_of(arbiters, words, thinking)

    def granted(others: Presence) -> Rights:
        presences = {name: Presence.ONLINE if name in members else others for name in electorate.votes}
        known = QuorumFacts(
            presences=presences,
            seen_all=True,
            synced=True,
            writable=others is Presence.DOWN or electorate.count(tuple(members)) >= electorate.majority,
            policy=policy,
            standing=standing,
        )
        return rights(electorate, known)

    named = tuple((arbiter.name, word) for arbiter, word in zip(speaking(arbiters), words, strict=True))
    return Decision(
        members=tuple(members),
        words=named,
        thinking=thinking,
        lost=granted(Presence.LOST),
        settled=granted(Presence.DOWN),
    )


def decisions(electorate: Electorate, arbiters: Sequence[Arbiter], policy: str = "stop") -> Iterator[Decision]:
    """Every side that is not complete, with every word of every arbiter; of sides of one size and weight only the first, and
    those with the tie-breaking node by themselves."""
    names = list(electorate.votes)
    choices = [WORDS[arbiter.nature] for arbiter in speaking(arbiters)]
    seen: set[tuple[int, bool]] = set()
    for size in range(1, len(names)):
        for members in itertools.combinations(names, size):
            kind = (electorate.count(members), electorate.tie_breaker in members)
            if kind in seen:
                continue
            seen.add(kind)
            for words in itertools.product(*choices):
                for thinking in (True, False) if "silent" in words else (False,):
                    yield decide(electorate, arbiters, members, words, policy=policy, thinking=thinking)
