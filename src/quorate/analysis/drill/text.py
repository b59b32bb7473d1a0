"""The output of `quorate drill`: the result of a readiness check, and the report of a drill (a test failover)."""

from __future__ import annotations

import html
import json
from collections.abc import Iterator, Sequence

from quorate.model.state.drills import Drill, DrillStep
from quorate.model.words import in_words
from quorate.tools.history.text import stamp

from .check import Checked

READY, WARNED, LACKING, UNSEEN = 0, 1, 2, 3  # exit codes, the same as those of `quorate doctor`
WORDS = {"error": "CANNOT START", "warning": "MAY FAIL"}


def exit_code(checked: Checked) -> int:
    severities = {each.severity for each in checked.lacks}
    return LACKING if "error" in severities else UNSEEN if checked.unseen else WARNED if severities else READY


def of_check(checked: Checked) -> Iterator[str]:
    for node in dict.fromkeys(each.node for each in checked.lacks):
        for severity, word in WORDS.items():
            for lack in checked.lacks:
                if (lack.node, lack.severity) == (node, severity):
                    yield f"{word:<13} {' '.join(lack.services)} on {node}: {in_words(lack.said)}"
    for each in checked.unseen:
        yield f"{'NOT CHECKED':<13} {each}"
    yield from (f"{'NOTE':<13} {each}" for each in checked.notes)
    yield verdict(checked)


def verdict(checked: Checked) -> str:
    names = [service.id for service in checked.services]
    several = "s" if len(names) != 1 else ""
    if not names:
        return "There is no service to check"
    bad = sorted({each.node for each in checked.lacks if each.severity == "error"})
    if bad:
        which = [
            service.id for service in checked.services if any(each.severity == "error" for each in checked.of(service))
        ]
        return f"NOT READY: {' and '.join(bad)} could not start {', '.join(which)}. Nothing was started or stopped"
    if len(checked.nodes) < 2:
        return f"UNKNOWN: only {' and '.join(checked.nodes) or 'no node'} answered, so nothing was compared"
    places = " and ".join(checked.nodes)
    if checked.lacks:
        return f"PERHAPS: {places} differ, so a takeover may fail. Nothing was started or stopped"
    return f"READY: nothing was found that would keep {places} from starting {len(names)} service{several} ({checked.took_s:.0f} s)"


def as_json(checked: Checked) -> str:
    return json.dumps(
        {
            "exit_code": exit_code(checked),
            "verdict": verdict(checked),
            "nodes": checked.nodes,
            "services": [service.id for service in checked.services],
            "lacks": [
                {
                    "node": lack.node,
                    "services": lack.services,
                    "severity": lack.severity,
                    "code": lack.said.code,
                    "text": in_words(lack.said),
                }
                for lack in checked.lacks
            ],
            "not_checked": checked.unseen,
            "notes": checked.notes,
        },
        indent=2,
        ensure_ascii=False,
    )


# The report of a drill, as text or HTML. It serves as evidence that failover works.


_STYLE = "body{font:16px sans-serif;max-width:50em;margin:2em auto}td,th{text-align:left;padding:.3em 1em .3em 0}"
_HEAD = ("Step", "From", "To", "Predicted", "Measured", "Until the cluster reported it")


def seconds(ms: int) -> str:
    return "not known" if ms < 0 else f"{ms / 1000:.1f} s"


def row(step: DrillStep) -> tuple[str, ...]:
    what = "takeover" if step.what == "take-over" else "return"
    return (
        what,
        step.origin,
        step.target,
        seconds(step.predicted_ms),
        seconds(step.measured_ms),
        seconds(step.took_ms),
    )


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
    """Yield a line for each result that was not as expected."""
    for step in drill.steps:
        if step.predicted_ms >= 0 and step.measured_ms > 2 * max(step.predicted_ms, 500):
            yield f"The {row(step)[0]} took {seconds(step.measured_ms)}; {seconds(step.predicted_ms)} was predicted"
    for lack in checked.lacks:
        yield f"{lack.node}: {in_words(lack.said)}"


def as_text(drill: Drill, cluster: str, checked: Checked) -> str:
    table: Sequence[tuple[str, ...]] = (_HEAD, *map(row, drill.steps))
    widths = [max(len(line[column]) for line in table) for column in range(len(_HEAD))]
    lines = [
        "Drill of a takeover",
        "",
        *(f"{name + ':':<15}{value}" for name, value in facts(drill, cluster, checked)),
        "",
    ]
    lines += ["  ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip() for line in table]
    lines += (
        ["", "Not as expected:", *(f"- {each}" for each in differences(drill, checked))]
        if any(differences(drill, checked))
        else []
    )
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
