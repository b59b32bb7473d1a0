"""The page of an incident: its start and end, a drawn timeline, and the list of its events."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence

import msgspec

from quorate.model.time import in_calendar

from ..values import Bar, Mark, TimeLine
from ..web.elements import Element, element
from . import paths
from .document import PageView, back, document, section
from .language import Words
from .marks import Mark as Picture
from .marks import picture
from .overview import questions

PICTURES: Mapping[str, Picture] = {
    "lost": "error",
    "fencing": "warning",
    "fenced": "off",
    "failure": "error",
    "stop": "off",
    "start": "ok",
    "promote": "ok",
    "demote": "off",
    "return": "ok",
    "decision": "notice",
}


def incident(view: PageView, found: TimeLine) -> Element:
    words, what = view.words, found.incident
    marks = sorted(found.marks, key=lambda mark: mark.at)
    if what.ended_at is None:
        when = words(
            "pages.goes-on", at=words.moment(what.began_at), span=words.span(max(words.now - what.began_at, 0))
        )
    else:
        when = words("pages.lasted", at=words.moment(what.began_at), span=words.span(what.ended_at - what.began_at))
    return document(
        view,
        f"{words('pages.incident')} {words.moment(what.began_at)} \u00b7 {view.status.cluster}",
        back(words, "/") if not view.who.incident else None,
        element(
            "section",
            picture("off" if what.ended_at is not None else "error" if what.text.level == "error" else "warning"),
            element("h1", words.text(what.text)),
            element("p", when, class_="lead"),
            class_="verdict plain",
        ),
        questions(view, found.questions),
        _lanes(words, found, marks),
        section(words("pages.events"), element("ol", _events(view, marks), class_="events"), name="events")
        if marks
        else None,
    )


def _events(view: PageView, marks: Sequence[Mark]) -> list[Element]:
    """Return the list items for the events, numbered as in the timeline."""
    return [
        element(
            "li",
            view.words.time(mark.at),
            picture(PICTURES[mark.kind]),
            element(
                "a" if mark.resource and not view.who.incident else "span",
                view.words.text(mark.text),
                href=paths.resource(mark.resource) if mark.resource and not view.who.incident else None,
            ),
            id=f"event-{number}",
        )
        for number, mark in enumerate(marks, 1)
    ]


# The timeline has a lane for each node, with a bar for each service that ran there and a numbered marker for each
# event. Each row is a full-width SVG with positions in percent, so that text keeps its size on a phone.


# Starts and stops already show as the ends of bars.
SEEN = ("lost", "fencing", "fenced", "failure", "return", "decision")
AWAY = ("lost", "fencing", "fenced")
DAY_S = 86_400
STEPS_S = (1, 2, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1200, 1800, 3600, 7200, 21_600, 43_200, DAY_S, 2 * DAY_S)
EDGE = 12.0  # No tick is closer than this to either end, in percent.
APART = 0.26  # The minimum distance between ticks, as a fraction of the width.
ASIDE = 12.0  # Markers that are closer than this, in percent, are merged.
_BAR, _NUMBERS = 22, 26


class Span(msgspec.Struct, frozen=True):
    """The displayed time range: all events, with a small margin before and after."""

    start: float
    end: float

    def place(self, at: float) -> float:
        """Return the horizontal position of a time, in percent of the width."""
        return round(100 * min(max((at - self.start) / (self.end - self.start), 0), 1), 2)


def _span_of(found: TimeLine) -> Span:
    ends = (at for bar in found.bars for at in (bar.began_at, bar.ended_at))
    moments = [found.incident.began_at, *(mark.at for mark in found.marks), *(at for at in ends if at is not None)]
    if found.incident.ended_at is not None:
        moments.append(found.incident.ended_at)
    margin = max((max(moments) - min(moments)) * 0.12, 2)
    return Span(min(moments) - margin, max(moments) + margin)


def _lanes(words: Words, found: TimeLine, marks: Sequence[Mark]) -> Element | None:
    nodes = list(
        dict.fromkeys(
            [*found.incident.nodes, *(bar.node for bar in found.bars), *(mark.node for mark in marks if mark.node)]
        )
    )
    if not nodes:
        return None
    span = _span_of(found)
    return section(
        words("pages.time-line"),
        [_lane(words, span, node, found.bars, marks) for node in nodes],
        element("div", element("span"), _axis(span), class_="lane-row"),
        name="time-line",
        class_="lanes",
    )


def _lane(words: Words, span: Span, node: str, bars: Sequence[Bar], marks: Sequence[Mark]) -> Element:
    services = dict.fromkeys(bar.resource for bar in bars if bar.node == node)
    numbers = list(_numbers(words, span, node, marks))
    return element(
        "div",
        element("div", element("h3", node), _row(_NUMBERS, numbers, words("pages.events")), class_="lane-row"),
        [
            element(
                "div",
                element("span", service, class_="label"),
                _row(
                    _BAR,
                    [
                        *_away(span, node, marks),
                        *(_bar(words, span, bar) for bar in bars if (bar.node, bar.resource) == (node, service)),
                    ],
                    None,
                ),
                class_="lane-row",
            )
            for service in services
        ],
        element("div", element("span"), _row(_BAR, list(_away(span, node, marks)), None), class_="lane-row")
        if not services
        else None,
        class_="lane",
    )


def _row(height: int, content: Sequence[Element], label: str | None) -> Element:
    """Return one row of the drawing. A row of markers is a group of links; a bar is an image with a descriptive title."""
    return element("svg", content, width="100%", height=height, role="group" if label else None, aria_label=label)


def _away(span: Span, node: str, marks: Sequence[Mark]) -> Iterator[Element]:
    """Yield a block for each period in which the node was offline, from its loss to its return."""
    began: int | None = None
    for mark in (mark for mark in marks if mark.node == node):
        if mark.kind in AWAY and began is None:
            began = mark.at
        elif mark.kind == "return" and began is not None:
            yield _block(span, began, mark.at, "away")
            began = None
    if began is not None:
        yield _block(span, began, span.end, "away")


def _block(span: Span, began: float, ended: float, class_: str, title: str = "") -> Element:
    left = span.place(began)
    inset = 0 if class_ == "away" else 4
    return element(
        "rect",
        element("title", title) if title else None,
        x=f"{left}%",
        y=inset,
        width=f"{max(round(span.place(ended) - left, 2), 0.8)}%",
        height=_BAR - 2 * inset,
        rx=None if class_ == "away" else 4,
        class_=class_,
    )


def _bar(words: Words, span: Span, bar: Bar) -> Element:
    ends = [words.moment(at) if at is not None else "\u2026" for at in (bar.began_at, bar.ended_at)]
    began = span.start if bar.began_at is None else bar.began_at
    ended = span.end if bar.ended_at is None else bar.ended_at
    return _block(
        span, began, ended, f"bar {bar.role.lower()}", f"{bar.resource}, {bar.node}: {ends[0]} \u2013 {ends[1]}"
    )


def _numbers(words: Words, span: Span, node: str, marks: Sequence[Mark]) -> Iterator[Element]:
    """Yield the numbered markers of a node, each linked to its entry in the event list. If two would overlap, only the
    first is drawn.
    """
    last = -ASIDE
    for number, mark in enumerate(marks, 1):
        place = span.place(mark.at)
        if mark.node != node or mark.kind not in SEEN or place - last < ASIDE:
            continue
        last = place
        yield element(
            "a",
            element("title", f"{words.moment(mark.at)} {words.plain(mark.text)}"),
            element("circle", cx=f"{place}%", cy=_NUMBERS / 2, r=11),
            element("text", str(number), x=f"{place}%", y=_NUMBERS / 2 + 4.5, text_anchor="middle"),
            href=f"#event-{number}",
            class_=f"number {'away' if mark.kind in (*AWAY, 'failure') else ''}".strip(),
        )


def _axis(span: Span) -> Element:
    """Return the time axis, with a few ticks at round times, far enough apart for a phone screen."""
    least = APART * (span.end - span.start)
    step = next((step for step in STEPS_S if step >= least), int(least))
    form = "%H:%M:%S" if step < 60 else "%H:%M" if step < DAY_S else "%m-%d"
    texts = [
        element(
            "text",
            time.strftime(form, time.localtime(in_calendar(at))),
            x=f"{span.place(at)}%",
            y=16,
            text_anchor="middle",
        )
        for at in _ticks(span, step)
    ]
    return element("svg", texts, class_="axis", width="100%", height=22, aria_hidden="true")


def _ticks(span: Span, step: int) -> list[int]:
    """Return tick times that are round in local time, except those so close to an end that their label would be cut
    off.
    """
    zone = time.localtime(in_calendar(span.start)).tm_gmtoff
    first = (int(span.start + zone) // step + 1) * step - zone
    return [at for at in range(first, int(span.end) + 1, step) if EDGE <= span.place(at) <= 100 - EDGE]
