"""Which changes a configuration has behind it, in a few numbers: how far it came in each lineage.

A position alone does not tell whether the newer of two configurations holds what the older one has: two nodes that were
alone one after the other count from the same epoch. So each lineage is marked by its first change. Bounded: the last
`LINEAGES_MAX` in which something changed; of what is older nothing is said.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

import msgspec

from quorate.model.messages.entries import Position
from quorate.model.patterns import lazy_pattern

LINEAGES_MAX = 64
_COMMENT = lazy_pattern(rb"<!-- quorate-lineages((?: \d+:[0-9a-f]{16}:\d+)+) -->\s*")


class Reach(msgspec.Struct, frozen=True, array_like=True):
    """How far a configuration came in one lineage. In `lineage`, whose first change bears the mark `first`, it came as far as `index`."""

    lineage: int
    first: str
    index: int


Reaches = tuple[Reach, ...]


def noted(known: Reaches, position: Position, request: str) -> Reaches:
    """The reaches after the change `request`, which led to `position`."""
    if known and known[-1].lineage == position.lineage:
        return (*known[:-1], Reach(position.lineage, known[-1].first, position.index))
    mark = hashlib.blake2b(request.encode(), digest_size=8).hexdigest()
    return (*known, Reach(position.lineage, mark, position.index))[-LINEAGES_MAX:]


def includes(whole: Reaches, part: Reaches) -> bool | None:
    """Whether all changes of `part` are in `whole`; None: that is not known."""
    if not whole or not part:
        return None
    last = part[-1]
    found = _same(whole, last)
    if found is not None:
        return found.index >= last.index
    return None if len(whole) == LINEAGES_MAX and last.lineage < whole[0].lineage else False


def parted_at(one: Reaches, other: Reaches) -> Position | None:
    """The last position that both have behind them."""
    for reach in reversed(one):
        found = _same(other, reach)
        if found is not None:
            return Position(reach.lineage, min(reach.index, found.index))
    return None


def changes_since(reaches: Reaches, base: Position) -> int:
    """How many there are after `base`, which it has behind it."""
    return sum(each.index - (base.index if each.lineage == base.lineage else 0) for each in reaches if each.lineage >= base.lineage)


def _same(reaches: Sequence[Reach], wanted: Reach) -> Reach | None:
    return next((each for each in reaches if (each.lineage, each.first) == (wanted.lineage, wanted.first)), None)


# ---- with a stored configuration: a comment behind the document, which earlier versions pass over ---------------------


def comment(reaches: Reaches) -> bytes:
    words = "".join(f" {each.lineage}:{each.first}:{each.index}" for each in reaches)
    return f"<!-- quorate-lineages{words} -->".encode() if reaches else b""


def in_comment(document: bytes) -> Reaches:
    """The reaches in the comment of a stored configuration; nothing where an earlier version has written it."""
    start = document.rfind(b"<!-- quorate-lineages")
    match = _COMMENT.fullmatch(document, start) if start >= 0 else None
    if match is None:
        return ()
    parts = (word.split(":") for word in match[1].decode().split())
    return tuple(Reach(int(lineage), first, int(index)) for lineage, first, index in parts)
