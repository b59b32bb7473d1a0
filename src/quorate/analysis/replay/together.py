"""Brings the recordings of several nodes to the same moment, though their clocks differ.

The nodes hear the cluster's messages in one order, and each message at about the same time. So a message that two nodes have recorded says
how far their clocks are apart. Where there is none, the clocks are believed.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Mapping, Sequence

from quorate.core import events as ev
from quorate.core.recording import moments
from quorate.model.engine import group
from quorate.model.ids import ViewId
from quorate.model.state.recording import RecordingError, opened

from .sources import Film

LOOKED_THROUGH = 4  # files of a node, those next to the moment
Heard = Mapping[tuple[ViewId, int, int], int]
"""Messages of the cluster, and when a node heard them by its clock."""


def covering(films: Sequence[Film], at_ns: int) -> Film | None:
    """The last one that begins before that moment."""
    return next((film for film in reversed(films) if film.opening.wall_ns <= at_ns), None)


def moments_of(film: Film) -> Iterator[tuple[int, moments.Moment]]:
    """The events of a file, each with its time by the node's clock. What stands behind a damage does not count."""
    start = film.opening
    try:
        for frame in opened(film.data)[1]:
            for moment in moments.decode(frame):
                yield start.wall_ns + moment.at - start.at, moment
    except (RecordingError, moments.MomentError):
        return


def ends_ns(film: Film) -> int:
    """The time of a file's last event, by the node's clock."""
    return max((at for at, _ in moments_of(film)), default=film.opening.wall_ns)


def messages(film: Film) -> Heard:
    found: dict[tuple[ViewId, int, int], int] = {}
    for at, moment in moments_of(film):
        try:
            event = moments.event_of(moment) if moment.kind == "FromEngine" else None
        except moments.MomentError:
            return found
        if isinstance(event, ev.FromEngine) and isinstance(event.event, group.Delivered):
            found[event.event.view, event.event.sender, zlib.crc32(event.event.payload)] = at
    return found


def ahead_ns(heard: Heard, films: Sequence[Film], at_ns: int) -> int:
    """How far the clock of the node of `films` is ahead of the one by which `heard` was written, by the message next to that moment."""
    for film in sorted(films, key=lambda film: abs(film.opening.wall_ns - at_ns))[:LOOKED_THROUGH]:
        other = messages(film)
        if common := heard.keys() & other.keys():
            nearest = min(common, key=lambda key: (abs(heard[key] - at_ns), key))
            return other[nearest] - heard[nearest]
    return 0
