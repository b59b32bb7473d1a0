"""Draws the results of `quorate prove` as SVG: a table of faults by services, and the timeline of one fault. Labels
repeat what colours show.
"""

from __future__ import annotations

from collections.abc import Mapping

from lxml import etree

from .proof import Proof
from .runs import CaseRun
from .text import short
from .verdicts import Verdict, Word

_SPACE = "http://www.w3.org/2000/svg"
_STYLE = "svg{font:13px system-ui,sans-serif;background:#fff}text{fill:#222}.soft{fill:#667}"
_FILL = {
    Word.SURVIVES: "#e6f4ea",
    Word.OUTAGE: "#fff4ce",
    Word.AT_RISK: "#ffe0b8",
    Word.STAYS_DOWN: "#f8c9c4",
    Word.ALL_DOWN: "#f8c9c4",
    Word.UNSAFE: "#e5867c",
}
_BARS = ("#0969da", "#1a7f37", "#8250df", "#6e7781", "#9a6700", "#0b7285")
_LETTER, _ROW, _CELL = 7, 22, 96


def table(proof: Proof) -> bytes:
    """Return an SVG table with a row for each fault and a column for each service."""
    left = 16 + _LETTER * max((len(each.text) for each in proof.verdicts), default=10)
    picture = _picture(left + _CELL * len(proof.services) + 8, _ROW * (len(proof.verdicts) + 1) + 12)
    for column, name in enumerate(proof.services):
        _text(picture, left + column * _CELL, 18, name, style="font-weight:600")
    for number, each in enumerate(proof.verdicts, start=1):
        top = number * _ROW + 4
        _text(picture, 8, top + 15, each.text)
        for column, name in enumerate(proof.services):
            word, told = _cell(each, name)
            _box(picture, left + column * _CELL, top, _CELL - 3, _ROW - 3, fill=_FILL[word])
            _text(picture, left + column * _CELL + 5, top + 14, told)
    return _written(picture)


def _cell(each: Verdict, name: str) -> tuple[Word, str]:
    run = each.worst
    if not each.is_played:
        return Word.AT_RISK, "not played"
    if name in run.owners:
        return Word.UNSAFE, "runs twice"
    if name in run.down:
        return Word.STAYS_DOWN, "stays down"
    if name in run.away_ms:
        return Word.OUTAGE, f"{run.away_ms[name] / 1000:.0f} s" if run.away_ms[name] >= 1000 else "under 1 s"
    return Word.SURVIVES, "runs"


def time_line(proof: Proof, run: CaseRun) -> bytes:
    """Return an SVG timeline with a lane for each node and service. A node's lanes are red while it has no power."""
    ends = [end for span in run.spans for end in (span.since, span.until or 0)] + [line.ms for line in run.story]
    whole = max(ends, default=0) + 5_000
    lanes = [(node, name) for node in sorted({span.node for span in run.spans}) for name in proof.services]
    left, right = 24 + _LETTER * max((len(f"{node} {name}") for node, name in lanes), default=0), 760
    picture = _picture(left + right + 60, _ROW * (len(lanes) + 1) + 24)
    place: Mapping[tuple[str, str], int] = {lane: 8 + number * _ROW for number, lane in enumerate(lanes)}
    for span in run.spans:
        start, end = (left + right * at / whole for at in (span.since, whole if span.until is None else span.until))
        rows = [place[lane] for lane in lanes if lane[0] == span.node and span.service in ("", lane[1])]
        colour = _BARS[proof.services.index(span.service) % len(_BARS)] if span.service else "#f8c9c4"
        for top in rows:
            _box(picture, start, top, max(end - start, 1), _ROW - 6, fill=colour)
        if not span.service and rows:
            _text(picture, start + 4, rows[0] + 13, "no power")
    for lane, top in place.items():
        _text(picture, 8, top + 13, " ".join(lane), **{"class": "soft"})
    for part in range(6):
        _text(
            picture,
            left + right * part / 5,
            _ROW * len(lanes) + 26,
            f"{whole * part / 5000:.0f} s",
            **{"class": "soft"},
        )
    verdict = next(iter(proof.verdicts))
    _add(picture, "title", {}).text = f"{verdict.text}: {short(verdict)}"
    return _written(picture)


def _picture(width: float, height: float) -> etree._Element:
    size = {"width": f"{width:.0f}", "height": f"{height:.0f}", "viewBox": f"0 0 {width:.0f} {height:.0f}"}
    picture = etree.fromstring(f'<svg xmlns="{_SPACE}"/>')
    for name, value in size.items():
        picture.set(name, value)
    _add(picture, "style", {}).text = _STYLE
    return picture


def _add(picture: etree._Element, tag: str, values: Mapping[str, str]) -> etree._Element:
    return etree.SubElement(picture, f"{{{_SPACE}}}{tag}", dict(values))


def _box(picture: etree._Element, x: float, y: float, width: float, height: float, *, fill: str) -> None:
    place = {"x": f"{x:.1f}", "y": f"{y:.1f}", "width": f"{width:.1f}", "height": f"{height:.1f}"}
    _add(picture, "rect", {**place, "rx": "2", "fill": fill})


def _text(picture: etree._Element, x: float, y: float, said: str, **more: str) -> None:
    _add(picture, "text", {"x": f"{x:.1f}", "y": f"{y:.1f}", **more}).text = said


def _written(picture: etree._Element) -> bytes:
    return etree.tostring(picture, xml_declaration=True, encoding="UTF-8")
