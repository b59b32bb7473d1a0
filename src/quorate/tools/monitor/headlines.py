"""The first lines of a status: what is down, and what the next lost node would take down. See `quorate.core.doctor.standing`.

What the manager's own warnings say with more words is left to them.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.words import in_words

if TYPE_CHECKING:
    from quorate.core.doctor import Point

_TOLD = (
    "arbiter",
    "at-work",
    "being-fenced",
    "down-asked",
    "down-fencing",
    "down-unseen",
    "lost",
    "no-quorum",
    "not-joined",
    "question",
    "quorum-ignored",
    "stands-still",
    "update",
    "warned",
)


def headlines(cib: etree._Element, now: int, reply: StatusReply, *, is_down: bool = False) -> tuple[str, ...]:
    """The most important first. `is_down`: only what is down."""
    from quorate.core.doctor import verdict  # a large part of the core: only a live status needs it

    return of_points(verdict(Cib(cib), now, reply), now, is_down=is_down)


def first_lines(cib: etree._Element, now: int, reply: StatusReply, more: Iterable[str] = ()) -> tuple[str, ...]:
    """All that stands at the top of a status: what is down, what the manager waits for, what the next loss would take down, and its other
    warnings. `more`: after them."""
    from quorate.core.doctor import Rank, verdict

    points = verdict(Cib(cib), now, reply)
    down, found = (
        of_points(points, now, is_down=True),
        of_points([point for point in points if point.rank is not Rank.REST], now),
    )
    rest = of_points([point for point in points if point.rank is Rank.REST], now)
    waiting = tuple(each.text for each in reply.waiting)
    still = tuple(each.text for each in reply.waiting if each.stops_all)  # nothing else can be helped before
    thin = {in_words(said) for said in reply.sentences if said.code == "manager.thin-quorum"}  # a headline says it
    others = tuple(
        text for text in reply.banners if text not in waiting and not (text in thin and len(found) > len(down))
    )
    waits = tuple(text for text in waiting if text not in still)
    return (*still, *down, *waits, *(line for line in found if line not in down), *others, *rest, *more)


def of_points(points: Iterable[Point], now: int, *, is_down: bool = False) -> tuple[str, ...]:
    from quorate.core.doctor import Rank, as_line

    points = tuple(points)
    found, ranks = [], (Rank.DOWN,) if is_down else tuple(Rank)
    is_cut = any(point.code == "no-quorum" for point in points)  # then the manager says nothing of what lost nodes held
    for point in points:
        is_more = point.code == "arbiter" and bool(point.said.fields["risk"])  # the manager says only that it is silent
        is_told = point.code in _TOLD and not (is_cut and point.code == "down-unseen") and not is_more
        if point.rank in ranks and point.level in ("warning", "error") and not is_told:
            found.append(in_words(as_line(point, now)))
    return tuple(found)
