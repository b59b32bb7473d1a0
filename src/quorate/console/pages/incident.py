"""The web console's page of an incident (a failure and the cluster's response): its cause, the next step, a drawn
timeline, and the list of its events.

In a `TimeLine`, a `Mark` is one event, and a `Bar` is a period in which a service ran on a node. If
`view.principal.incident` is set, the user came through the link in an alert and may see only this incident, so the page
has no links to other pages.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence

import msgspec

from quorate.model.dates.time import clamp_to_calendar
from quorate.model.sentences import say

from ..reading.texts import message_text
from ..values import Bar, DownPeriod, Mark, Text, TimeLine
from ..web.elements import Child, Element, element
from . import paths
from .document import PageView, button, page_document, section
from .language import Localizer
from .marks import IconName, icon
from .outage import find_outage, offer_repairs
from .overview import question_sections

TENTHS_S_MAX = 120
EVENT_ICONS: Mapping[str, IconName] = {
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
    "change": "notice",
}


def incident_page(view: PageView, timeline: TimeLine) -> Element:
    i18n, incident = view.i18n, timeline.incident
    events = _fold_repeats(sorted(timeline.marks, key=lambda mark: mark.at), has_omissions=timeline.has_omissions)
    is_down = incident.text.level == "error" or any(period.ended_at is None for period in timeline.down_periods)
    if incident.ended_at is None:
        period_text = i18n("pages.goes-on", at=i18n.format_time(incident.began_at))
    else:
        period_text = i18n("pages.lasted", at=i18n.format_time(incident.began_at), span=_format_length(i18n, timeline))
    return page_document(
        view,
        f"{i18n('pages.incident')} {i18n.format_time(incident.began_at)} \u00b7 {view.status.cluster}",
        element(
            "section",
            icon("off" if incident.ended_at is not None else "error" if is_down else "warning"),
            element("h1", i18n.text(incident.text)),
            element("p", period_text, class_="lead"),
            class_="verdict plain",
        ),
        _summary(view, timeline),
        question_sections(view, timeline.questions),
        _timeline_section(i18n, timeline, events),
        section(i18n("pages.events"), element("ol", _event_items(view, events), class_="events"), name="events")
        if events
        else None,
        list(_log_offers(view, timeline)) if view.may_act else None,
    )


def _format_length(i18n: Localizer, timeline: TimeLine) -> str:
    """Return the length of an incident that is over. A short one has tenths of a second, as in `quorate explain`."""
    incident, seconds = timeline.incident, timeline.duration_s
    if seconds is None:
        return i18n.format_duration((incident.ended_at or incident.began_at) - incident.began_at)
    return i18n("pages.seconds", count=seconds) if seconds < TENTHS_S_MAX else i18n.format_duration(seconds)


def _summary(view: PageView, timeline: TimeLine) -> Element:
    """Return the cause, the next step, and what was down."""
    i18n = view.i18n
    # The timeline's step names nothing outside the incident. A user who is logged in gets that of the overview.
    outage = find_outage(view.status, timeline.incident.id)
    step = _with_command(i18n, outage.next_step if outage and outage.commands else timeline.next_step)
    repairs = offer_repairs(view, outage) if outage else []
    parts: Sequence[tuple[str, Child]] = (
        ("pages.cause", _with_command(i18n, timeline.cause)),
        ("pages.then", _with_command(i18n, timeline.later_failure)),
        ("pages.next-step", [step, element("p", repairs, class_="choices")] if repairs else step),
        ("pages.outages", [element("p", line) for line in _format_outages(i18n, timeline)]),
    )
    rows = [element("div", element("dt", i18n(code)), element("dd", content)) for code, content in parts if content]
    return element("dl", rows, class_="summary card")


def _with_command(i18n: Localizer, text: Text | None) -> Child:
    if text is None:
        return None
    return [i18n.text(text), [" ", element("code", text.command)] if text.command else None]


def _format_outages(i18n: Localizer, timeline: TimeLine) -> Iterator[Child]:
    """Yield a line for each service. Those that are not known to run again come first."""
    unfinished: dict[tuple[str, bool], DownPeriod] = {}
    for period in sorted(timeline.down_periods, key=lambda period: period.began_at):
        if period.ended_at is None or period.is_end_unknown:
            unfinished.setdefault((period.service or period.resource, period.is_promoted), period)
    for (service, _), period in unfinished.items():
        yield _format_unfinished(i18n, msgspec.structs.replace(period, resource=service))
    yield from map(i18n.text, timeline.service_downtimes)


def _format_unfinished(i18n: Localizer, period: DownPeriod) -> str:
    if period.is_end_unknown:
        code = "pages.down-at-least"
    elif period.unconfirmed_node:
        code = "pages.down-unconfirmed"
    elif period.count > 1:
        code = "pages.keeps-crashing" if period.is_crash_loop else "pages.down-repeatedly"
    else:
        code = "pages.still-down"
    return i18n(
        code,
        resource=_format_subject(i18n, period),
        span=i18n.format_duration(max(0, (period.ended_at or i18n.now) - period.began_at)),
        count=period.count,
        node=period.unconfirmed_node,
    )


def _format_subject(i18n: Localizer, period: DownPeriod) -> str:
    return i18n("pages.as-promoted", resource=period.resource) if period.is_promoted else period.resource


def _fold_repeats(events: Sequence[Mark], *, has_omissions: bool) -> list[Mark]:
    """Keep the first and the last of equal actions or fencing attempts on one node. The last has their count."""
    series: dict[tuple[str, str], list[int]] = {}
    for index, event in enumerate(events):
        if event.resource or event.kind == "fencing":
            series.setdefault((event.node, event.text.text), []).append(index)
    kept_events = dict(enumerate(events))
    for indexes in (indexes for indexes in series.values() if len(indexes) > 2):
        for index in indexes[1:-1]:
            del kept_events[index]
        last = events[indexes[-1]]
        message = say(
            "pages.times-at-least" if has_omissions else "pages.times-in-all",
            what=last.text.localized_text or last.text.text,
            count=len(indexes),
        )
        kept_events[indexes[-1]] = msgspec.structs.replace(last, text=message_text(message, last.text.level))
    return list(kept_events.values())


def _log_offers(view: PageView, timeline: TimeLine) -> Iterator[Element]:
    """Yield the way to the log of each node on which an action failed, and then to that of this node.

    A console reads only its own node's log, so another node's log is in that node's console.
    """
    i18n, path = view.i18n, paths.log(timeline.incident.id)
    consoles = {node.name: node.console for node in view.status.nodes}
    for node in dict.fromkeys(mark.node for mark in timeline.marks if mark.kind == "failure" and mark.resource):
        if node == view.status.node:
            continue
        if url := consoles.get(node):
            yield element("p", button(i18n("forms.log", node=node), url.rstrip("/") + path), class_="choices")
        else:
            command = f"journalctl -u 'quorate*' --since @{timeline.incident.began_at - 60}"
            yield element("p", i18n("pages.log-elsewhere", node=node), " ", element("code", command))
    yield element("p", button(i18n("forms.log", node=view.status.node), path), class_="choices")


def _event_items(view: PageView, events: Sequence[Mark]) -> list[Element]:
    """Return the list items for the events, numbered as in the timeline."""
    return [
        element(
            "li",
            view.i18n.time(event.at),
            icon("error" if event.text.level == "error" else EVENT_ICONS[event.kind]),
            element(
                "a" if event.resource and not view.principal.incident else "span",
                f"{event.node} \u00b7 " if event.resource and event.node else None,
                view.i18n.text(event.text),
                href=paths.resource(event.resource) if event.resource and not view.principal.incident else None,
            ),
            id=f"event-{number}",
        )
        for number, event in enumerate(events, 1)
    ]


# The timeline begins with a band for each outage. Then it has a lane for each node, with a bar for each service that
# ran there and a numbered marker for each event. Each row is a full-width SVG with positions in percent, so
# that text keeps its size on a phone.


# The events that get a marker. Starts and stops need none, because they show as the ends of bars.
NUMBERED_EVENTS = ("lost", "fencing", "fenced", "failure", "return", "decision")
OFFLINE_EVENTS = ("lost", "fenced")  # A fencing that has only begun, or has failed, says nothing about the node.
DAY_S = 86_400
TICK_STEPS_S = (
    1,
    2,
    5,
    10,
    15,
    20,
    30,
    60,
    120,
    300,
    600,
    900,
    1200,
    1800,
    3600,
    7200,
    21_600,
    43_200,
    DAY_S,
    2 * DAY_S,
)
TICK_MARGIN = 12.0  # No tick is closer than this to either end, in percent.
TICK_SPACING = 0.26  # The minimum distance between ticks, as a fraction of the width.
MARKER_SPACING = 12.0  # A marker that is closer than this to the previous one, in percent, is omitted.
_BAR_HEIGHT, _MARKER_ROW_HEIGHT = 22, 26


class TimeRange(msgspec.Struct, frozen=True):
    """The displayed time range: all events, with a small margin before and after."""

    start: float
    end: float

    def position(self, at: float) -> float:
        """Return the horizontal position of a time, in percent of the width."""
        return round(100 * min(max((at - self.start) / (self.end - self.start), 0), 1), 2)


def _time_range_of(timeline: TimeLine, now: int) -> TimeRange:
    bar_ends = (at for bar in timeline.bars for at in (bar.began_at, bar.ended_at))
    times = [
        timeline.incident.began_at,
        *(mark.at for mark in timeline.marks),
        *(at for at in bar_ends if at is not None),
        *(at for period in timeline.down_periods for at in (period.began_at, period.ended_at or now)),
    ]
    if timeline.incident.ended_at is not None:
        times.append(timeline.incident.ended_at)
    margin = max((max(times) - min(times)) * 0.12, 2)
    return TimeRange(min(times) - margin, max(times) + margin)


def _timeline_section(i18n: Localizer, timeline: TimeLine, events: Sequence[Mark]) -> Element | None:
    nodes = list(
        dict.fromkeys(
            [
                *timeline.incident.nodes,
                *(bar.node for bar in timeline.bars),
                *(mark.node for mark in events if mark.node),
            ]
        )
    )
    if not nodes:
        return None
    time_range = _time_range_of(timeline, i18n.now)
    bars = [bar for bar in timeline.bars if not any(_is_inside(bar, period) for period in timeline.down_periods)]
    return section(
        i18n("pages.time-line"),
        _outage_lane(i18n, time_range, timeline.down_periods) if timeline.down_periods else None,
        [_lane(i18n, time_range, node, bars, events) for node in nodes],
        element("div", element("span"), _axis(time_range), class_="lane-row"),
        name="time-line",
        class_="lanes",
    )


def _is_inside(bar: Bar, period: DownPeriod) -> bool:
    """Return whether a bar is one of the brief runs between the interruptions of a period."""
    if period.count == 1 or bar.resource != period.resource or bar.began_at is None:
        return False
    is_within = period.began_at <= bar.began_at and (period.ended_at is None or bar.began_at < period.ended_at)
    return is_within and (bar.role == "Promoted" or not period.is_promoted)


def _outage_lane(i18n: Localizer, time_range: TimeRange, periods: Sequence[DownPeriod]) -> Element:
    bands: dict[str, list[Element]] = {}
    for period in periods:
        bands.setdefault(_format_subject(i18n, period), []).extend(_band(i18n, time_range, period))
    rows = [
        element("div", element("span", name, class_="label"), _svg_row(_BAR_HEIGHT, parts, None), class_="lane-row")
        for name, parts in bands.items()
    ]
    return element("div", element("h3", i18n("pages.outages")), rows, class_="lane outages")


def _band(i18n: Localizer, time_range: TimeRange, period: DownPeriod) -> Iterator[Element]:
    """Yield the band of an outage, and the number of its interruptions if there were several."""
    end = time_range.end if period.ended_at is None else period.ended_at
    end_label = "\u2026" if period.ended_at is None or period.is_end_unknown else i18n.format_time(period.ended_at)
    title = f"{period.resource}: {i18n.format_time(period.began_at)} \u2013 {end_label}"
    yield _block(time_range, period.began_at, end, "down", title)
    if period.count > 1:
        label = i18n("pages.crashes" if period.is_crash_loop else "pages.interruptions", count=period.count)
        middle = time_range.position((period.began_at + end) / 2)
        yield element("text", label, x=f"{middle}%", y=_BAR_HEIGHT / 2 + 4.5, text_anchor="middle", class_="count")


def _lane(i18n: Localizer, time_range: TimeRange, node: str, bars: Sequence[Bar], events: Sequence[Mark]) -> Element:
    services = dict.fromkeys(bar.resource for bar in bars if bar.node == node)
    markers = list(_markers(i18n, time_range, node, events))
    return element(
        "div",
        element(
            "div", element("h3", node), _svg_row(_MARKER_ROW_HEIGHT, markers, i18n("pages.events")), class_="lane-row"
        ),
        [
            element(
                "div",
                element("span", service, class_="label"),
                _svg_row(
                    _BAR_HEIGHT,
                    [
                        *_offline_blocks(time_range, node, events),
                        *(_bar(i18n, time_range, bar) for bar in bars if (bar.node, bar.resource) == (node, service)),
                    ],
                    None,
                ),
                class_="lane-row",
            )
            for service in services
        ],
        element(
            "div",
            element("span"),
            _svg_row(_BAR_HEIGHT, list(_offline_blocks(time_range, node, events)), None),
            class_="lane-row",
        )
        if not services
        else None,
        class_="lane",
    )


def _svg_row(height: int, content: Sequence[Element], label: str | None) -> Element:
    """Return one row of the drawing. `label` is the ARIA label of a row of markers, and None for a row of bars."""
    return element("svg", content, width="100%", height=height, role="group" if label else None, aria_label=label)


def _offline_blocks(time_range: TimeRange, node: str, events: Sequence[Mark]) -> Iterator[Element]:
    """Yield a block for each period in which the node was offline, from its loss to its return."""
    start: int | None = None
    for event in (event for event in events if event.node == node):
        if event.kind in OFFLINE_EVENTS and start is None:
            start = event.at
        elif event.kind == "return" and start is not None:
            yield _block(time_range, start, event.at, "away")  # "away" is the CSS class of an offline period
            start = None
    if start is not None:
        yield _block(time_range, start, time_range.end, "away")


def _block(time_range: TimeRange, start: float, end: float, class_: str, title: str = "") -> Element:
    left = time_range.position(start)
    inset = {"away": 0, "down": 2}.get(class_, 4)
    return element(
        "rect",
        element("title", title) if title else None,
        x=f"{left}%",
        y=inset,
        width=f"{max(round(time_range.position(end) - left, 2), 0.8)}%",
        height=_BAR_HEIGHT - 2 * inset,
        rx=None if class_ == "away" else 4,
        class_=class_,
    )


def _bar(i18n: Localizer, time_range: TimeRange, bar: Bar) -> Element:
    end_labels = [i18n.format_time(at) if at is not None else "\u2026" for at in (bar.began_at, bar.ended_at)]
    start = time_range.start if bar.began_at is None else bar.began_at
    end = time_range.end if bar.ended_at is None else bar.ended_at
    return _block(
        time_range,
        start,
        end,
        f"bar {bar.role.lower()}",
        f"{bar.resource}, {bar.node}: {end_labels[0]} \u2013 {end_labels[1]}",
    )


def _markers(i18n: Localizer, time_range: TimeRange, node: str, events: Sequence[Mark]) -> Iterator[Element]:
    """Yield the numbered markers of a node, each linked to its entry in the event list. If two would overlap, only the
    first is drawn.
    """
    last_position = -MARKER_SPACING
    for number, event in enumerate(events, 1):
        position = time_range.position(event.at)
        if event.node != node or event.kind not in NUMBERED_EVENTS or position - last_position < MARKER_SPACING:
            continue
        last_position = position
        yield element(
            "a",
            element("title", f"{i18n.format_time(event.at)} {i18n.plain(event.text)}"),
            element("circle", cx=f"{position}%", cy=_MARKER_ROW_HEIGHT / 2, r=11),
            element("text", str(number), x=f"{position}%", y=_MARKER_ROW_HEIGHT / 2 + 4.5, text_anchor="middle"),
            href=f"#event-{number}",
            class_=f"number {'away' if event.kind in (*OFFLINE_EVENTS, 'fencing', 'failure') else ''}".strip(),
        )


def _axis(time_range: TimeRange) -> Element:
    """Return the time axis, with a few ticks at round times, far enough apart for a phone screen."""
    min_step = TICK_SPACING * (time_range.end - time_range.start)
    step = next((step for step in TICK_STEPS_S if step >= min_step), int(min_step))
    time_format = "%H:%M:%S" if step < 60 else "%H:%M" if step < DAY_S else "%m-%d"
    texts = [
        element(
            "text",
            time.strftime(time_format, time.localtime(clamp_to_calendar(at))),
            x=f"{time_range.position(at)}%",
            y=16,
            text_anchor="middle",
        )
        for at in _ticks(time_range, step)
    ]
    return element("svg", texts, class_="axis", width="100%", height=22, aria_hidden="true")


def _ticks(time_range: TimeRange, step: int) -> list[int]:
    """Return tick times that are round in local time, except those so close to an end that their label would be cut
    off.
    """
    utc_offset_s = time.localtime(clamp_to_calendar(time_range.start)).tm_gmtoff
    first_tick = (int(time_range.start + utc_offset_s) // step + 1) * step - utc_offset_s
    return [
        at
        for at in range(first_tick, int(time_range.end) + 1, step)
        if TICK_MARGIN <= time_range.position(at) <= 100 - TICK_MARGIN
    ]
