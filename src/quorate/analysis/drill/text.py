"""Formats the output of `quorate drill`: the result of a readiness check, and the report of a drill (a test failover).

A readiness check compares the nodes without starting anything. Each problem that it finds could keep a node from
starting a service.

A drill has two steps: the failover to another node ("take-over"), and the return to the original node.
"""

from __future__ import annotations

import html
import json
from collections.abc import Iterator, Sequence

import msgspec

from quorate.model.sentences import say
from quorate.model.state.drills import Drill, DrillStep
from quorate.model.words import in_words
from quorate.tools.history.text import format_route, format_time

from .check import ReadinessCheckResult

EXIT_READY, EXIT_WARNING, EXIT_NOT_READY, EXIT_UNCHECKED = (
    0,
    1,
    2,
    3,
)  # exit codes, the same as those of `quorate doctor`
SEVERITY_LABELS = {"error": "CANNOT START", "warning": "MAY FAIL"}
# The differences that `quorate service push` removes.
_FILE_CODES = (
    "drill.content",
    "drill.one-more",
    "readiness.other-files",
    "readiness.extra-file",
    "readiness.wrong-key",
)


def exit_code(result: ReadinessCheckResult) -> int:
    severities = {problem.severity for problem in result.problems}
    return (
        EXIT_NOT_READY
        if "error" in severities or result.outages
        else EXIT_UNCHECKED
        if result.unchecked
        else EXIT_WARNING
        if severities
        else EXIT_READY
    )


def format_check(result: ReadinessCheckResult) -> Iterator[str]:
    yield from (f"{'DOWN':<13} {outage}" for outage in result.outages)
    for node in dict.fromkeys(problem.node for problem in result.problems):
        for severity, label in SEVERITY_LABELS.items():
            for problem in result.problems:
                if (problem.node, problem.severity) == (node, severity):
                    yield f"{label:<13} {' '.join(problem.services)} on {node}: {in_words(problem.localized_message)}"
    for item in result.unchecked:
        yield f"{'NOT CHECKED':<13} {item}"
    yield from (f"{'NOTE':<13} {note}" for note in result.notes)
    if any(problem.localized_message.code in _FILE_CODES for problem in result.problems):
        yield f"{'NOTE':<13} {in_words(say('readiness.push-files'))}"
    if result.compared:
        yield f"{'COMPARED':<13} {in_words(result.coverage())}"
    yield format_summary(result)


def format_summary(result: ReadinessCheckResult) -> str:
    """Return the one-line conclusion of a readiness check."""
    names = [service.id for service in result.services]
    plural = "s" if len(names) != 1 else ""
    if not names:
        return "There is no service to check"
    failing_nodes = sorted({problem.node for problem in result.problems if problem.severity == "error"})
    if failing_nodes:
        failing_services = [
            service.id
            for service in result.services
            if any(problem.severity == "error" for problem in result.problems_of(service))
        ]
        return f"NOT READY: {' and '.join(failing_nodes)} could not start {', '.join(failing_services)}. Nothing was started or stopped"
    if result.outages:
        return "NOT READY: a service is down; `quorate doctor` says what to do. Nothing was started or stopped"
    if len(result.nodes) < 2:
        return f"UNKNOWN: {f'only {result.nodes[0]}' if result.nodes else 'no node'} answered, so nothing was compared"
    node_names = " and ".join(result.nodes)
    if result.problems:
        cause = "differ" if result.nodes_differ else "have the same weakness"
        return f"AT RISK: {node_names} {cause}, so a failover may fail. Nothing was started or stopped"
    if result.unchecked:
        return f"UNKNOWN: nothing was found on {node_names}, but not everything could be checked"
    return f"READY: nothing was found that would keep {node_names} from starting {len(names)} service{plural} ({result.took_s:.0f} s)"


def format_json(result: ReadinessCheckResult) -> str:
    return json.dumps(
        {
            "exit_code": exit_code(result),
            "verdict": format_summary(result),
            "nodes": result.nodes,
            "services": [service.id for service in result.services],
            "lacks": [
                {
                    "node": problem.node,
                    "services": problem.services,
                    "severity": problem.severity,
                    "code": problem.localized_message.code,
                    "text": in_words(problem.localized_message),
                }
                for problem in result.problems
            ],
            "down": result.outages,
            "not_checked": result.unchecked,
            "notes": result.notes,
            "compared": msgspec.to_builtins(result.compared),
        },
        indent=2,
        ensure_ascii=False,
    )


# The report of a drill, as text or HTML. It serves as evidence that failover works.


_STYLE = "body{font:16px sans-serif;max-width:50em;margin:2em auto}td,th{text-align:left;padding:.3em 1em .3em 0}"
_COLUMN_TITLES = ("Step", "From", "To", "Predicted", "Measured", "Until the cluster reported it")


def format_seconds(ms: int) -> str:
    return "not known" if ms < 0 else f"{ms / 1000:.1f} s"


def _label_of(step: DrillStep, drill: Drill) -> str:
    return "return" if step.kind == "return" else "failover" if drill.cuts_power else "switchover"


def format_row(step: DrillStep, drill: Drill) -> tuple[str, ...]:
    """Return the cells of one step's table row, in the order of `_COLUMN_TITLES`."""
    label = "failed" if step.target in ("", step.origin) else _label_of(step, drill)
    return (
        label,
        step.origin,
        step.target or "no node",
        format_seconds(step.predicted_ms),
        format_seconds(step.measured_ms),
        format_seconds(step.took_ms),
    )


def report_fields(drill: Drill, cluster: str, result: ReadinessCheckResult) -> Iterator[tuple[str, str]]:
    """Yield the label and value of each field at the top of the report."""
    yield "Cluster", cluster
    yield "Service", drill.service
    yield "Begun", format_time(drill.at)
    yield "By", drill.user
    yield "Kind", "the fence device cut the power of the active node" if drill.cuts_power else "planned move"
    yield "Configuration", f"version {drill.cib_version}"
    yield "Result", _format_result(drill)
    yield "Client", drill.probe_target or "no client could ask the service, so no outage was measured"
    yield "Check before", format_summary(result)


def _format_result(drill: Drill) -> str:
    if not drill.is_done:
        return drill.outcome
    has_returned = any(step.kind == "return" for step in drill.steps)
    return "the service failed over and moved back" if has_returned else "the service failed over"


def format_step(step: DrillStep, drill: Drill) -> str:
    """Return the line about one step that the command prints at the end."""
    label, _, _, predicted_outage, measured_outage, duration = format_row(step, drill)
    ending = "complete after" if step.target else "given up after"
    return (
        f"{label + ':':<11} {format_route(step)}: no answer for {measured_outage} (predicted {predicted_outage}), "
        f"{ending} {duration}"
    )


def format_deviations(drill: Drill, result: ReadinessCheckResult) -> Iterator[str]:
    """Yield a line for each result that was not as expected."""
    for step in drill.steps:
        if step.predicted_ms >= 0 and step.measured_ms > 2 * max(step.predicted_ms, 500):
            label = _label_of(step, drill)
            yield f"The {label} took {format_seconds(step.measured_ms)}; {format_seconds(step.predicted_ms)} was predicted"
    for problem in result.problems:
        yield f"{problem.node}: {in_words(problem.localized_message)}"


def format_text_report(drill: Drill, cluster: str, result: ReadinessCheckResult) -> str:
    table: Sequence[tuple[str, ...]] = (_COLUMN_TITLES, *(format_row(step, drill) for step in drill.steps))
    widths = [max(len(line[column]) for line in table) for column in range(len(_COLUMN_TITLES))]
    lines = [
        "Failover drill",
        "",
        *(f"{name + ':':<15}{value}" for name, value in report_fields(drill, cluster, result)),
        "",
    ]
    lines += ["  ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip() for line in table]
    lines += (
        ["", "Not as expected:", *(f"- {difference}" for difference in format_deviations(drill, result))]
        if any(format_deviations(drill, result))
        else []
    )
    return "\n".join(lines) + "\n"


def format_html_report(drill: Drill, cluster: str, result: ReadinessCheckResult) -> str:
    def format_cells(tag: str, values: Sequence[str]) -> str:
        return "<tr>" + "".join(f"<{tag}>{html.escape(value)}</{tag}>" for value in values) + "</tr>"

    deviation_items = "".join(f"<li>{html.escape(difference)}</li>" for difference in format_deviations(drill, result))
    return (
        f'<!DOCTYPE html><html lang="en"><meta charset="utf-8"><title>Drill of {html.escape(drill.service)}</title><style>{_STYLE}</style>'
        f"<h1>Failover drill</h1>"
        f"<table>{''.join(format_cells('td', field) for field in report_fields(drill, cluster, result))}</table>"
        f"<h2>Steps</h2><table>{format_cells('th', _COLUMN_TITLES)}"
        f"{''.join(format_cells('td', format_row(step, drill)) for step in drill.steps)}</table>"
        + (f"<h2>Not as expected</h2><ul>{deviation_items}</ul>" if deviation_items else "")
        + "</html>\n"
    )
