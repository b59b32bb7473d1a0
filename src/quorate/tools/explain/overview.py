"""`quorate explain` without a resource name: the state of all resources, problems first.

For a running cluster, the output begins with a summary of the cluster's health. Each of its statements is a
`HealthStatement`, or *point*. Then each resource gets one line, with the cause if it does not run.
"""

from __future__ import annotations

import json
from collections.abc import Iterator

import msgspec
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.cluster import Resource, Role
from quorate.core.scheduler.outcome import present_role, primitives
from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.prospects import apply_ticket_losses
from quorate.diagnosis.doctor import (
    HealthStatement,
    OverallState,
    failed_resource_ids,
    format_point,
    is_serving,
    running_and_lost_nodes,
    state_of,
    summarize_health,
    unreachable_resources,
)
from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.state import left_running
from quorate.model.text.escaping import escape_one_line
from quorate.model.words import in_words

from . import causes, drbd, text
from .explanation import FAILURE

_STATE_ORDER: tuple[OverallState, ...] = (
    "failed",
    "stopped",
    "unknown",
    "blocked",
    "partly",  # it runs, but not everywhere
    "stopping",
    "starting",
    "running",
    "disabled",
)


class OverviewLine(msgspec.Struct, frozen=True, kw_only=True):
    """A resource's line in the overview."""

    resource: str
    state: OverallState
    is_serving: bool = msgspec.field(name="serves")  # It provides its service, though perhaps not on all nodes.
    nodes: tuple[str, ...]
    cause: str = ""  # Why it does not run, or does not run everywhere.
    failed_on: tuple[str, ...] = ()  # Other nodes on which it has failed, so that it may not start there.
    may_still_run_on: tuple[str, ...] = ()  # Those of `nodes` that are lost.


def format_overview(root: etree._Element, now: int, status: StatusReply | None, as_json: bool) -> str:
    """Return the complete output. `status` is None if the CIB comes from a file."""
    points = summarize_health(Cib(root), now, status) if status is not None else ()
    lines = [] if _are_nodes_hidden(points) else list(overview_lines(schedule(root, now)))
    # Notes on processes that a resource started and that were deliberately not killed when it stopped.
    left_running_notes = [
        in_words(sentence)
        for sentence in left_running.select_messages(status.banner_messages if status is not None else ())
    ]
    if as_json:
        point_dicts = [
            {
                "code": point.code,
                "level": point.level,
                "text": in_words(format_point(point, now)),
                "commands": list(point.commands),
            }
            for point in points
        ]
        document = {"points": point_dicts, "resources": [msgspec.to_builtins(line) for line in lines]}
        return json.dumps(document | ({"left_running": left_running_notes} if left_running_notes else {}), indent=2)
    return "\n".join(map(escape_one_line, (*_format_lines(points, lines, now), *left_running_notes)))


def format_next_steps(root: etree._Element, now: int, status: StatusReply, resource: str) -> Iterator[str]:
    """Yield the health summary's advice for the service of a resource that is down."""
    cib = Cib(root)
    element = cib.find_id(resource)
    names = {resource, *(parent.get("id") for parent in (() if element is None else element.iterancestors()))}
    for point in summarize_health(cib, now, status):
        if point.is_service_down and point.advice is not None and not names.isdisjoint(point.services):
            loop = f"{in_words(point.cause)}. " if point.is_crash_loop else ""
            yield escape_one_line(f"! {loop}{in_words(point.advice.message)}")


def _are_nodes_hidden(points: tuple[HealthStatement, ...]) -> bool:
    """Return whether ACLs hide the node states from this user. All resources would then wrongly appear stopped."""
    return any(point.code == "nodes-hidden" for point in points)


def overview_lines(plan: Schedule) -> Iterator[OverviewLine]:
    """Yield a line for each configured resource, and for each removed one that still runs. Problems come first."""
    cluster = plan.cluster
    failed_ids = failed_resource_ids(cluster)
    states = {rsc.id: state_of(rsc, failed_ids) for rsc in apply_ticket_losses(cluster).resources}
    lines = [
        _overview_line(plan, rsc, states[rsc.id]) for rsc in cluster.resources if not rsc.removed or rsc.running_on
    ]
    unreachable = unreachable_resources(cluster)
    lines = [
        msgspec.structs.replace(line, is_serving=False, cause=in_words(unreachable[line.resource]))
        if line.resource in unreachable
        else line
        for line in lines
    ]
    yield from sorted(
        lines, key=lambda line: (line.is_serving or line.state == "disabled", _STATE_ORDER.index(line.state))
    )


def _overview_line(plan: Schedule, rsc: Resource, state: OverallState) -> OverviewLine:
    parts = list(primitives(rsc))
    promoted_nodes = {node.name for part in parts if present_role(part) is Role.PROMOTED for node in part.running_on}
    names = dict.fromkeys(node.name for part in parts for node in plan.cluster.present_nodes(part))
    nodes = tuple(f"{name} (promoted)" if name in promoted_nodes else name for name in names)
    failed_on = dict.fromkeys(
        failure.node.name for part in parts for failure in part.failures if failure.node.name not in names
    )
    is_healthy = state == "running" and is_serving(rsc)
    return OverviewLine(
        resource=rsc.id,
        state=state,
        is_serving=is_serving(rsc),
        nodes=nodes,
        cause="" if is_healthy else _format_main_cause(plan, parts),
        failed_on=tuple(failed_on),
        may_still_run_on=running_and_lost_nodes(rsc)[1],
    )


def _format_main_cause(plan: Schedule, parts: list[Resource]) -> str:
    """Return the cause, as text, for the first primitive that does not run or has a problem."""
    explanations = [causes.explain_placement(plan, part) for part in parts]
    if all(plan.placement.role_of(part) is not Role.PROMOTED for part in parts):
        for obstacle in (candidate for explanation in explanations for candidate in explanation.not_promoted):
            if obstacle.kind.startswith(drbd.CAUSE_KIND_PREFIX):
                return text.format_cause(obstacle)
    for explanation in explanations:
        if (
            explanation.running_on
            and not explanation.blocked
            and not explanation.failures
            and not explanation.not_running
        ):
            continue
        failure_causes = (
            [candidate for node in explanation.nodes for candidate in node.causes if candidate.kind == FAILURE]
            if explanation.blocked
            else []
        )
        cause = failure_causes[0] if failure_causes else causes.main_cause(explanation)
        if cause is not None:
            return text.format_cause(
                cause.underlying_cause if cause.kind == "failed" and cause.underlying_cause is not None else cause
            )
        if explanation.node is not None and not explanation.running_on:
            return f"it is to start on {explanation.node}"
    return next(
        (text.format_cause(candidate) for explanation in explanations for candidate in explanation.not_promoted), ""
    )


def _format_lines(points: tuple[HealthStatement, ...], lines: list[OverviewLine], now: int) -> Iterator[str]:
    for point in points:
        point_text = in_words(format_point(point, now))
        yield point_text
        yield from (f"    {command}" for command in point.commands if f"`{command}`" not in point_text)
    if _are_nodes_hidden(points):
        return
    if points:
        yield ""
    width = max((len(line.resource) for line in lines), default=0)
    for line in lines:
        yield f"{line.resource:{width}}  {_format_state(line)}"
    yield (
        "`quorate explain NAME` explains one resource, and what would move it."
        if lines
        else "No resource is configured."
    )


def _format_state(line: OverviewLine) -> str:
    lost_nodes = [node for node in line.nodes if node.partition(" ")[0] in line.may_still_run_on]
    running_nodes = [node for node in line.nodes if node not in lost_nodes]
    if lost_nodes and running_nodes and line.state in ("partly", "unknown"):
        return f"runs on {', '.join(running_nodes)}; may still run on {', '.join(lost_nodes)}"
    on_nodes = f" on {', '.join(line.nodes)}" if line.nodes else ""
    failed_text = f"; it has failed on {', '.join(line.failed_on)}" if line.failed_on else ""
    phrases = {
        "running": f"runs{on_nodes}{failed_text}",
        "partly": f"runs{on_nodes}, and not everywhere",
        "starting": f"is starting{on_nodes}",
        "stopping": f"is stopping{on_nodes}",
        "blocked": f"is blocked{on_nodes}",
        "unknown": f"was{on_nodes}, which is lost",
        "disabled": "is stopped on purpose",
        "failed": "has failed",
        "stopped": "does not run",
    }
    return f"{phrases[line.state]}: {line.cause}" if line.cause and line.state != "disabled" else phrases[line.state]
