"""Which of some siblings changed their places, as Pacemaker's patch sets count it."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from typing import TypeVar

T = TypeVar("T", bound=Hashable)


def displaced(asked: Iterable[T], before: Sequence[T], after: Sequence[T]) -> list[T]:
    """The siblings `asked` for whose place differs, one after the other. Of one that moved to the front its old place no longer counts for
    the others, of one that moved to the back its new one."""
    if before == after:
        return []
    left_old, left_new = list(before), list(after)
    found = []
    for each in asked:
        old, new = left_old.index(each), left_new.index(each)
        if old == new:
            continue
        found.append(each)
        (left_old if old > new else left_new).pop(max(old, new))
    return found


def displaced_attributes(before: list[tuple[str, str]], after: list[tuple[str, str]]) -> list[str]:
    """Names of attributes that kept their value, but stand elsewhere."""
    kept = dict(after)
    return displaced([name for name, value in before if kept.get(name) == value], [n for n, _ in before], [n for n, _ in after])
