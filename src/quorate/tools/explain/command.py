"""Read the cluster's state and build the answer of `quorate explain`, for the command, the console and the simulator."""

from __future__ import annotations

import json
from contextlib import closing

import msgspec
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import primitives
from quorate.model.escaping import escape_one_line
from quorate.model.messages import protocol
from quorate.model.time import clamp_to_calendar
from quorate.model.values import parse_digits
from quorate.model.zones import LocalTime

from ..backends import is_offline, open_backend
from ..cib_text import parse_cib_root
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from . import causes, text, trials


def read_cib(call: Invocation, file: str | None) -> etree._Element:
    """Read the CIB from the file, or from the cluster if `file` is None. Raises CommandFailed with Pacemaker's exit
    code.
    """
    if file is not None:
        try:
            data = call.read_file(file)
        except OSError as error:
            raise CommandFailed(Exit.NOINPUT, f"{file}: {error.strerror or error}") from None
    else:
        with closing(open_backend(call)) as backend:
            live_cib = backend.query()
        if live_cib is None:
            raise CommandFailed(Exit.NOINPUT, "the cluster has no CIB")
        data = live_cib
    return parse_cib_root(data, file or "the CIB")


def query_status(call: Invocation, file: str | None) -> protocol.StatusReply | None:
    """Return the manager's status without the CIB, which includes what the cluster is waiting for. Return None for a
    file.
    """
    if file is not None or is_offline(call):
        return None
    with closing(open_backend(call)) as backend:
        return backend.status(cib=False)


def query_waiting(call: Invocation, file: str | None) -> tuple[protocol.WaitReason, ...]:
    """Return what the running cluster is waiting for, or nothing for a file."""
    reply = query_status(call, file)
    return reply.waiting if reply is not None else ()


def evaluation_time(call: Invocation, root: etree._Element, file: str | None) -> LocalTime:
    """Return the time to schedule for: a file's execution-date if it has one, else the current time."""
    recorded, now = root.get("execution-date"), call.now()
    return (
        LocalTime(int(clamp_to_calendar(parse_digits(recorded))), now.zone)
        if file is not None and recorded is not None and recorded.isdecimal()
        else now
    )


def format_explanation(
    root: etree._Element,
    now: int,
    name: str,
    node: str | None,
    as_json: bool,
    waiting: tuple[protocol.WaitReason, ...] = (),
) -> str:
    """Return the complete output for one resource. Raises CommandFailed(NOSUCH) for an unknown resource or node.

    If the cluster reports that its scheduler fails, the scheduler is not run here either, because it would fail in the
    same way.
    """
    if any(wait.code == "scheduler" for wait in waiting):
        if as_json:
            return json.dumps(
                {"resource": name, "primitives": [], "moves": [], "messages": [], "waiting": _waiting_as_json(waiting)},
                indent=2,
            )
        return "\n".join([f"{name}: nothing can be planned for it", *(f"! {wait.text}" for wait in waiting)])
    plan = schedule(root, now, record_causes=True)
    ws = plan.working_set
    assert ws is not None
    rsc = causes.find(ws, name)
    if rsc is None:
        known_ids = ", ".join(sorted(top_level.id for top_level in ws.resources)[:20]) or "none"
        raise CommandFailed(Exit.NOSUCH, f"there is no resource '{name}'; there are: {known_ids}")
    if node is not None and node not in ws.node_by_name:
        raise CommandFailed(Exit.NOSUCH, f"there is no node '{node}'; there are: {', '.join(sorted(ws.node_by_name))}")
    views = [causes.explain(plan, part) for part in primitives(rsc)]
    moves = trials.find_moves(plan, rsc, views, now, node)
    for view in views:
        if is_held_up(view, waiting):
            view.not_running.append(causes.ExplainedCause(kind="waiting", resource=view.resource))
    if as_json:
        view_dicts = [msgspec.to_builtins(view) for view in views]
        if node is not None:
            for view in view_dicts:
                view["nodes"] = [
                    node_view
                    for node_view in view["nodes"]
                    if node_view["node"] == node or node_view["verdict"] == "chosen"
                ]
        return json.dumps(
            {
                "resource": name,
                "primitives": view_dicts,
                "moves": [msgspec.to_builtins(move) for move in moves],
                "messages": [f"{message.level}: {message.text}" for message in plan.messages],
                "waiting": _waiting_as_json(waiting),
            },
            indent=2,
        )
    return "\n".join(
        map(escape_one_line, [*text.format_lines(name, views, moves, node), *(f"! {wait.text}" for wait in waiting)])
    )


def _waiting_as_json(waiting: tuple[protocol.WaitReason, ...]) -> list[object]:
    return [msgspec.to_builtins(wait) for wait in waiting]


def is_held_up(view: causes.Explanation, waiting: tuple[protocol.WaitReason, ...]) -> bool:
    """Return whether a planned start is held up because the cluster is waiting.

    The wait either blocks all resources, or concerns a lost node on which this resource may still run.
    """
    if view.node is None or view.node in view.running_on or view.not_running:
        return False
    relevant_nodes = {*view.running_on, *(cause.node for cause in view.prerequisites if cause.node)}
    return any(wait.stops_all or _lost_node(wait) in relevant_nodes for wait in waiting)


def _lost_node(waiting: protocol.WaitReason) -> object:
    """Return the node that a wait concerns. A manager of an earlier release sends only a text, which begins with the
    node's name.
    """
    return waiting.text.partition(" ")[0] if waiting.said is None else waiting.said.fields.get("node")
