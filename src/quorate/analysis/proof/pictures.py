"""Draws the results of `quorate prove` as SVG: a table of faults by services, and the timeline of one fault.

A `Proof` has one `FaultVerdict` (outcome) for each simulated fault. Whatever a colour shows is also given in a label.
"""

from __future__ import annotations

from collections.abc import Mapping

from lxml import etree

from .proof import Proof
from .runs import CaseRun
from .text import format_outcome
from .verdicts import FaultOutcome, FaultVerdict

_SVG_NAMESPACE = "http://www.w3.org/2000/svg"
_STYLE = "svg{font:13px system-ui,sans-serif;background:#fff}text{fill:#222}.soft{fill:#667}"
_OUTCOME_COLOURS = {
    FaultOutcome.SURVIVES: "#e6f4ea",
    FaultOutcome.OUTAGE: "#fff4ce",
    FaultOutcome.AT_RISK: "#ffe0b8",
    FaultOutcome.STAYS_DOWN: "#f8c9c4",
    FaultOutcome.ALL_DOWN: "#f8c9c4",
    FaultOutcome.UNSAFE: "#e5867c",
}
_BAR_COLOURS = ("#0969da", "#1a7f37", "#8250df", "#6e7781", "#9a6700", "#0b7285")
_CHAR_WIDTH, _ROW_HEIGHT, _CELL_WIDTH = 7, 22, 96


def draw_table(proof: Proof) -> bytes:
    """Return an SVG table with a row for each fault and a column for each service."""
    left = 16 + _CHAR_WIDTH * max((len(verdict.text) for verdict in proof.verdicts), default=10)
    picture = _new_svg(left + _CELL_WIDTH * len(proof.services) + 8, _ROW_HEIGHT * (len(proof.verdicts) + 1) + 12)
    for column, name in enumerate(proof.services):
        _add_text(picture, left + column * _CELL_WIDTH, 18, name, style="font-weight:600")
    for number, verdict in enumerate(proof.verdicts, start=1):
        top = number * _ROW_HEIGHT + 4
        _add_text(picture, 8, top + 15, verdict.text)
        for column, name in enumerate(proof.services):
            outcome, label = _cell(verdict, name)
            _add_box(
                picture,
                left + column * _CELL_WIDTH,
                top,
                _CELL_WIDTH - 3,
                _ROW_HEIGHT - 3,
                fill=_OUTCOME_COLOURS[outcome],
            )
            _add_text(picture, left + column * _CELL_WIDTH + 5, top + 14, label)
    return _serialize(picture)


def _cell(verdict: FaultVerdict, name: str) -> tuple[FaultOutcome, str]:
    """Return the outcome and the label of one service's cell in the row of a verdict."""
    run = verdict.worst_run
    if not verdict.is_simulated:
        return FaultOutcome.AT_RISK, "not simulated"
    if name in run.duplicate_owners:
        return FaultOutcome.UNSAFE, "runs twice"
    if name in run.lost_writes:
        return FaultOutcome.UNSAFE, "loses writes"
    if name in run.down_services:
        return FaultOutcome.STAYS_DOWN, "stays down"
    if name in run.outage_ms:
        return FaultOutcome.OUTAGE, f"{run.outage_ms[name] / 1000:.0f} s" if run.outage_ms[
            name
        ] >= 1000 else "under 1 s"
    return FaultOutcome.SURVIVES, "runs"


def draw_timeline(proof: Proof, run: CaseRun) -> bytes:
    """Return an SVG timeline with a lane for each node and service. A node's lanes are red while it has no power."""
    ends = [end for span in run.spans for end in (span.start_ms, span.end_ms or 0)] + [
        line.elapsed_ms for line in run.timeline
    ]
    total_ms = max(ends, default=0) + 5_000
    lanes = [(node, name) for node in sorted({span.node for span in run.spans}) for name in proof.services]
    left, plot_width = 24 + _CHAR_WIDTH * max((len(f"{node} {name}") for node, name in lanes), default=0), 760
    picture = _new_svg(left + plot_width + 60, _ROW_HEIGHT * (len(lanes) + 1) + 24)
    lane_tops: Mapping[tuple[str, str], int] = {lane: 8 + number * _ROW_HEIGHT for number, lane in enumerate(lanes)}
    for span in run.spans:
        start, end = (
            left + plot_width * at / total_ms
            for at in (span.start_ms, total_ms if span.end_ms is None else span.end_ms)
        )
        rows = [lane_tops[lane] for lane in lanes if lane[0] == span.node and span.service in ("", lane[1])]
        colour = _BAR_COLOURS[proof.services.index(span.service) % len(_BAR_COLOURS)] if span.service else "#f8c9c4"
        for top in rows:
            _add_box(picture, start, top, max(end - start, 1), _ROW_HEIGHT - 6, fill=colour)
        if not span.service and rows:
            _add_text(picture, start + 4, rows[0] + 13, "no power")
    for lane, top in lane_tops.items():
        _add_text(picture, 8, top + 13, " ".join(lane), **{"class": "soft"})
    for tick in range(6):
        _add_text(
            picture,
            left + plot_width * tick / 5,
            _ROW_HEIGHT * len(lanes) + 26,
            f"{total_ms * tick / 5000:.0f} s",
            **{"class": "soft"},
        )
    verdict = next(iter(proof.verdicts))
    _add_element(picture, "title", {}).text = f"{verdict.text}: {format_outcome(verdict)}"
    return _serialize(picture)


def _new_svg(width: float, height: float) -> etree._Element:
    size = {"width": f"{width:.0f}", "height": f"{height:.0f}", "viewBox": f"0 0 {width:.0f} {height:.0f}"}
    picture = etree.fromstring(f'<svg xmlns="{_SVG_NAMESPACE}"/>')
    for name, value in size.items():
        picture.set(name, value)
    _add_element(picture, "style", {}).text = _STYLE
    return picture


def _add_element(picture: etree._Element, tag: str, attributes: Mapping[str, str]) -> etree._Element:
    return etree.SubElement(picture, f"{{{_SVG_NAMESPACE}}}{tag}", dict(attributes))


def _add_box(picture: etree._Element, x: float, y: float, width: float, height: float, *, fill: str) -> None:
    geometry = {"x": f"{x:.1f}", "y": f"{y:.1f}", "width": f"{width:.1f}", "height": f"{height:.1f}"}
    _add_element(picture, "rect", {**geometry, "rx": "2", "fill": fill})


def _add_text(picture: etree._Element, x: float, y: float, label: str, **attributes: str) -> None:
    _add_element(picture, "text", {"x": f"{x:.1f}", "y": f"{y:.1f}", **attributes}).text = label


def _serialize(picture: etree._Element) -> bytes:
    return etree.tostring(picture, xml_declaration=True, encoding="UTF-8")
