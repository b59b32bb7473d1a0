"""`--against OLD.xml`: which faults end otherwise with the new configuration."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.words import in_words

from .proof import Proof
from .text import remark, short
from .verdicts import Verdict, Word

SECONDS, SHARE = 2.0, 0.2  # two outages that differ by less are the same


def differences(old: Proof, new: Proof) -> tuple[list[Verdict], list[Verdict]]:
    """Faults that end worse than before, and such that end better. One that there was not before is measured by its end."""
    before = {each.key: each for each in old.verdicts}
    worse = [each for each in new.verdicts if is_worse(each, before.get(each.key))]
    better = [each for each in new.verdicts if each.key in before and is_worse(before[each.key], each)]
    gone = [each for each in old.verdicts if each.key not in {one.key for one in new.verdicts} and each.is_grave]
    return worse, [*better, *gone]


def is_worse(one: Verdict, other: Verdict | None) -> bool:
    if other is None:
        return one.is_grave
    if not (one.is_played and other.is_played):
        return False
    if one.word is not other.word:
        return one.word > other.word
    more = one.seconds - other.seconds
    return one.word is Word.OUTAGE and more >= max(SECONDS, SHARE * other.seconds)


def lines(old: Proof, new: Proof) -> Iterator[str]:
    before, after = ({each.key: each for each in proof.verdicts} for proof in (old, new))
    worse, better = differences(old, new)
    for head, found in (("worse", worse), ("better", better)):
        for each in found:
            was = short(before[each.key]) if each.key in before else "no such fault"
            now = short(after[each.key]) if each.key in after else "no such fault"
            told = in_words(remark(after[each.key], new)) if each.key in after else ""
            yield f"{head:<8}{each.text:<39} {was} -> {now}{f': {told}' if told else ''}"
    unknown = [each for each in new.verdicts if not (each.is_played and before.get(each.key, each).is_played)]
    yield from (f"unknown {each.text:<39} it cannot be played: {each.problem or before[each.key].problem}" for each in unknown)
    same = len(new.verdicts) - len(unknown) - len([each for each in (*worse, *better) if each.key in after])
    yield f"{same} of {len(new.verdicts)} faults end as before"
