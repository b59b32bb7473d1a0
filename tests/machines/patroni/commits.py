"""What the writers of both nodes have noted: when nobody accepted commits, whether two databases did at once, and what was lost."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import msgspec


class Commit(msgspec.Struct, frozen=True, order=True):
    """Times in nanoseconds of BOOTTIME, which all nodes of a laboratory share."""

    acknowledged: int
    began: int
    number: int
    timeline: int
    node: str


class Notes:
    """The file of one writer. It grows for hours, so each line is read once."""

    def __init__(self, path: Path, node: str) -> None:
        self._path, self._node, self._offset = path, node, 0

    def news(self) -> list[Commit]:
        """A line that a power cut has torn was never finished."""
        try:
            with self._path.open("rb") as file:
                file.seek(self._offset)
                whole, end, _ = file.read().rpartition(b"\n")
        except FileNotFoundError:
            return []
        self._offset += len(whole) + len(end)
        found = []
        for words in map(bytes.split, whole.splitlines()):
            if len(words) == 4:
                began, acknowledged, number, timeline = map(int, words)
                found.append(Commit(acknowledged, began, number, timeline, self._node))
        return found


def pause(commits: Iterable[Commit], since: int, until: int) -> int:
    """The longest time between then and then in which no commit was acknowledged, in nanoseconds."""
    times = [since, *sorted(each.acknowledged for each in commits if since < each.acknowledged < until), until]
    return max(later - earlier for earlier, later in zip(times, times[1:], strict=False))


def doubles(commits: Iterable[Commit]) -> list[tuple[Commit, Commit]]:
    """Commits that a primary began to accept when a later one on the other node had acknowledged some already, each with the first of that
    one. The numbers of time lines do not say which is later: a standby that has missed one takes the same number."""
    first: dict[tuple[str, int], Commit] = {}
    found = []
    for each in sorted(commits):
        own = first.setdefault((each.node, each.timeline), each)
        later = (one for one in first.values() if one.node != each.node and own < one and one.acknowledged < each.began)
        if (other := next(later, None)) is not None:
            found.append((each, other))
    return found
