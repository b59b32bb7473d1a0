"""`quorate explain` without a resource name: the state of all resources, problems first.

For a running cluster, the output begins with the most important points about the cluster as a whole
(`core.doctor.standing`). Then each resource gets one line, with the cause if it does not run.
"""

from __future__ import annotations

import json
from collections.abc import Iterator

import msgspec
from lxml import etree

from quorate.core.doctor import Point, State, in_full, serves, state_of, verdict, with_failures
from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.working_set import Resource, Role
from quorate.model.cib import Cib
from quorate.model.harmless import one_line
from quorate.model.messages.protocol import StatusReply
from quorate.model.state import left_running
from quorate.model.words import in_words

from . import causes, text
from .explanation import FAILURE

_ORDER: tuple[State, ...] = (
    "failed",
    "stopped",
    "unknown",
    "blocked",
    "partly",
    "stopping",
    "starting",
    "running",
    "disabled",
)


class OverviewLine(msgspec.Struct, frozen=True, kw_only=True):
    """A resource's line in the overview."""

    resource: str
    state: State
    serves: bool  # It provides its service, though perhaps not on all nodes.
    nodes: tuple[str, ...]
    cause: str = ""  # Why it does not run, or does not run everywhere.
    failed_on: tuple[str, ...] = ()  # Other nodes on which it has failed, so that it may not start there.


def overview(root: etree._Element, now: int, reply: StatusReply | None, as_json: bool) -> str:
    """Return the complete output. `reply` is None if the CIB comes from a file."""
    points = verdict(Cib(root), now, reply) if reply is not None else ()
    found = [] if _is_hidden(points) else list(resources(schedule(root, now, explained=True)))
    left = [in_words(sentence) for sentence in left_running.among(reply.sentences if reply is not None else ())]
    if as_json:
        said = [
            {
                "code": point.code,
                "level": point.level,
                "text": in_words(in_full(point, now)),
                "commands": list(point.commands),
            }
            for point in points
        ]
        whole = {"points": said, "resources": [msgspec.to_builtins(each) for each in found]}
        return json.dumps(whole | ({"left_running": left} if left else {}), indent=2)
    return "\n".join(map(one_line, (*_lines(points, found, now), *left)))


def _is_hidden(points: tuple[Point, ...]) -> bool:
    """Return whether ACLs hide the node states from this user, to whom all resources would then appear stopped."""
    return any(point.code == "nodes-hidden" for point in points)


def resources(done: Schedule) -> Iterator[OverviewLine]:
    """Yield a line for each configured resource, and for each removed one that still runs. Problems come first."""
    ws = done.working_set
    assert ws is not None
    failures = with_failures(ws)
    found = [_line(done, rsc, state_of(rsc, failures)) for rsc in ws.resources if not rsc.removed or rsc.running_on]
    yield from sorted(found, key=lambda line: (line.serves or line.state == "disabled", _ORDER.index(line.state)))


def _line(done: Schedule, rsc: Resource, state: State) -> OverviewLine:
    parts = list(primitives(rsc))
    promoted = {node.name for part in parts if part.role is Role.PROMOTED for node in part.running_on}
    names = dict.fromkeys(node.name for part in parts for node in part.running_on)
    nodes = tuple(f"{name} (promoted)" if name in promoted else name for name in names)
    failed_on = dict.fromkeys(each.node.name for part in parts for each in part.failures if each.node.name not in names)
    is_well = state == "running" and serves(rsc)
    return OverviewLine(
        resource=rsc.id,
        state=state,
        serves=serves(rsc),
        nodes=nodes,
        cause="" if is_well else _cause(done, parts),
        failed_on=tuple(failed_on),
    )


def _cause(done: Schedule, parts: list[Resource]) -> str:
    """Return the cause, as text, for the first primitive that does not run or has a problem."""
    views = [causes.explain(done, part) for part in parts]
    for view in views:
        if view.running_on and not view.blocked and not view.failures and not view.not_running:
            continue
        last = [each for node in view.nodes for each in node.because if each.kind == FAILURE] if view.blocked else []
        cause = last[0] if last else causes.main_cause(view)
        if cause is not None:
            return text.sentence(cause.behind if cause.kind == "failed" and cause.behind is not None else cause)
        if view.node is not None and not view.running_on:
            return f"it is to start on {view.node}"
    return next((text.sentence(each) for view in views for each in view.not_promoted), "")


def _lines(points: tuple[Point, ...], found: list[OverviewLine], now: int) -> Iterator[str]:
    for point in points:
        told = in_words(in_full(point, now))
        yield told
        yield from (f"    {command}" for command in point.commands if f"`{command}`" not in told)
    if _is_hidden(points):
        return
    if points:
        yield ""
    width = max((len(each.resource) for each in found), default=0)
    for each in found:
        yield f"{each.resource:{width}}  {_standing(each)}"
    yield (
        "`quorate explain NAME` says more of one, and what would change it." if found else "No resource is configured."
    )


def _standing(line: OverviewLine) -> str:
    where = f" on {', '.join(line.nodes)}" if line.nodes else ""
    failed = f"; it has failed on {', '.join(line.failed_on)}" if line.failed_on else ""
    words = {
        "running": f"runs{where}{failed}",
        "partly": f"runs{where}, and not everywhere",
        "starting": f"is starting{where}",
        "stopping": f"is stopping{where}",
        "blocked": f"is blocked{where}",
        "unknown": f"was{where}, which is lost",
        "disabled": "is stopped on purpose",
        "failed": "has failed",
        "stopped": "does not run",
    }
    return f"{words[line.state]}: {line.cause}" if line.cause and line.state != "disabled" else words[line.state]
