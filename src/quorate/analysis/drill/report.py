"""The report of a drill, as text or HTML: for whoever wants to see that takeovers work."""

from __future__ import annotations

import html
from collections.abc import Iterator, Sequence

from quorate.model.state.drills import Drill, Step
from quorate.model.words import in_words
from quorate.tools.history.text import stamp

from .check import Checked
from .text import verdict

_STYLE = "body{font:16px sans-serif;max-width:50em;margin:2em auto}td,th{text-align:left;padding:.3em 1em .3em 0}"
_HEAD = ("Step", "From", "To", "Predicted", "Measured", "Until the cluster reported it")


def seconds(ms: int) -> str:
    return "not known" if ms < 0 else f"{ms / 1000:.1f} s"


def row(step: Step) -> tuple[str, ...]:
    what = "takeover" if step.what == "take-over" else "return"
    return (what, step.origin, step.target, seconds(step.predicted_ms), seconds(step.measured_ms), seconds(step.took_ms))


def facts(drill: Drill, cluster: str, checked: Checked) -> Iterator[tuple[str, str]]:
    yield "Cluster", cluster
    yield "Service", drill.service
    yield "Begun", stamp(drill.at)
    yield "By", drill.by
    yield "Kind", "the fence device cut the power of the active node" if drill.is_hard else "planned move"
    yield "Configuration", f"version {drill.version}"
    yield "Result", "the service was taken over and went back" if drill.is_done else drill.outcome
    yield "Client", drill.client or "no client could ask the service, so no outage was measured"
    yield "Check before", verdict(checked)


def differences(drill: Drill, checked: Checked) -> Iterator[str]:
    """What was not as expected."""
    for step in drill.steps:
        if step.predicted_ms >= 0 and step.measured_ms > 2 * max(step.predicted_ms, 500):
            yield f"The {row(step)[0]} took {seconds(step.measured_ms)}; {seconds(step.predicted_ms)} was predicted"
    for lack in checked.lacks:
        yield f"{lack.node}: {in_words(lack.said)}"


def as_text(drill: Drill, cluster: str, checked: Checked) -> str:
    table: Sequence[tuple[str, ...]] = (_HEAD, *map(row, drill.steps))
    widths = [max(len(line[column]) for line in table) for column in range(len(_HEAD))]
    lines = ["Drill of a takeover", "", *(f"{name + ':':<15}{value}" for name, value in facts(drill, cluster, checked)), ""]
    lines += ["  ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip() for line in table]
    lines += ["", "Not as expected:", *(f"- {each}" for each in differences(drill, checked))] if any(differences(drill, checked)) else []
    return "\n".join(lines) + "\n"


def as_html(drill: Drill, cluster: str, checked: Checked) -> str:
    def cells(tag: str, values: Sequence[str]) -> str:
        return "<tr>" + "".join(f"<{tag}>{html.escape(value)}</{tag}>" for value in values) + "</tr>"

    odd = "".join(f"<li>{html.escape(each)}</li>" for each in differences(drill, checked))
    return (
        f'<!DOCTYPE html><html lang="en"><meta charset="utf-8"><title>Drill of {html.escape(drill.service)}</title><style>{_STYLE}</style>'
        f"<h1>Drill of a takeover</h1><table>{''.join(cells('td', each) for each in facts(drill, cluster, checked))}</table>"
        f"<h2>Steps</h2><table>{cells('th', _HEAD)}{''.join(cells('td', row(step)) for step in drill.steps)}</table>"
        + (f"<h2>Not as expected</h2><ul>{odd}</ul>" if odd else "")
        + "</html>\n"
    )
