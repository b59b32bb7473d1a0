"""Read the commit logs of both nodes' writers, and find pauses and commits that two primaries accepted at once."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import msgspec


class Commit(msgspec.Struct, frozen=True, order=True):
    """An acknowledged commit. Times are in nanoseconds of BOOTTIME, which all nodes of a lab share."""

    acknowledged: int
    began: int
    number: int
    timeline: int
    node: str


class Notes:
    """Reads the log of one writer. The file grows for hours, so each line is read only once."""

    def __init__(self, path: Path, node: str) -> None:
        self._path, self._node, self._offset = path, node, 0

    def news(self) -> list[Commit]:
        """Return the commits that were logged since the last call. Skip lines that a power cut has left incomplete."""
        try:
            with self._path.open("rb") as file:
                file.seek(self._offset)
                complete, end, _ = file.read().rpartition(b"\n")
        except FileNotFoundError:
            return []
        self._offset += len(complete) + len(end)
        commits = []
        for fields in map(bytes.split, complete.splitlines()):
            if len(fields) == 4:
                began, acknowledged, number, timeline = map(int, fields)
                commits.append(Commit(acknowledged, began, number, timeline, self._node))
        return commits


def pause(commits: Iterable[Commit], since: int, until: int) -> int:
    """Return the longest time between `since` and `until` without an acknowledged commit, in nanoseconds."""
    times = [since, *sorted(commit.acknowledged for commit in commits if since < commit.acknowledged < until), until]
    return max(later - earlier for earlier, later in zip(times, times[1:], strict=False))


def doubles(commits: Iterable[Commit]) -> list[tuple[Commit, Commit]]:
    """Return the commits that began on an old primary after a newer one on the other node had acknowledged a commit.

    Each is paired with the newer primary's first commit. Timeline IDs do not show which primary is newer, because a
    standby that has missed a timeline reuses its ID.
    """
    first: dict[tuple[str, int], Commit] = {}
    pairs = []
    for commit in sorted(commits):
        own_first = first.setdefault((commit.node, commit.timeline), commit)
        later = (
            candidate
            for candidate in first.values()
            if candidate.node != commit.node and own_first < candidate and candidate.acknowledged < commit.began
        )
        if (other := next(later, None)) is not None:
            pairs.append((commit, other))
    return pairs
