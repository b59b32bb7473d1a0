"""What the faults do to a primary that takes its key in the store of two nodes, as Patroni's does. No agent of the cluster runs it.

The store goes on without a lost node as soon as that one is off. So a primary on the other node goes on meanwhile, and one on the lost node
is replaced then.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from quorate.model.sentences import Sentence, say

from .verdicts import Verdict

ELECTION_MS = 3_000  # from the free key to the new primary, with loop_wait = 2


class Effect(msgspec.Struct, frozen=True, kw_only=True):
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


def effects(nodes: Sequence[str], verdicts: Sequence[Verdict]) -> Iterator[Effect]:
    """The effects of the single faults that cost the store one of its two nodes."""
    for each in verdicts:
        run = each.worst
        lost = [name for name in nodes if name in run.off_ms or name in run.unfenced]
        if each.count != 1 or not each.is_played or len(lost) != 1:
            continue
        other = next(name for name in nodes if name != lost[0])
        off_ms = run.off_ms.get(lost[0])
        yield Effect(fault=each, lost=lost[0], other=other, ms=None if off_ms is None else off_ms + ELECTION_MS)


def worst(nodes: Sequence[str], verdicts: Sequence[Verdict]) -> list[Effect]:
    """The fault after which a node's primary is away for longest, for each node."""
    found: dict[str, Effect] = {}
    for each in effects(nodes, verdicts):
        known = found.get(each.lost)
        if known is None or (known.ms is not None and (each.ms is None or each.ms > known.ms)):
            found[each.lost] = each
    return [found[name] for name in nodes if name in found]
