"""`quorate explain [RESOURCE] [--node N] [--json] [-x FILE]`."""

from __future__ import annotations

import json
import os
import sys
from contextlib import closing

import click
import msgspec
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import primitives
from quorate.model.entries import is_of
from quorate.model.harmless import one_line
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.state import left_running
from quorate.model.words import in_words
from quorate.model.zones import LocalTime

from ..backends import is_offline, open_backend
from ..cib_text import root_of
from ..failure import CommandFailed, Exit
from ..invocation import Invocation, from_process
from . import causes, text, trials


def read_cib(call: Invocation, file: str | None) -> etree._Element:
    """Read the CIB from the file, or from the cluster. CommandFailed with Pacemaker's code."""
    if file is not None:
        try:
            data = call.read_file(file)
        except OSError as error:
            raise CommandFailed(Exit.NOINPUT, f"{file}: {error.strerror or error}") from None
    else:
        with closing(open_backend(call)) as backend:
            found = backend.query()
        if found is None:
            raise CommandFailed(Exit.NOINPUT, "the cluster has no CIB")
        data = found
    return root_of(data, file or "the CIB")


def status(call: Invocation, file: str | None) -> protocol.StatusReply | None:
    """What the manager of a running cluster says beside its CIB, such as what it waits for; None for a file."""
    if file is not None or is_offline(call):
        return None
    with closing(open_backend(call)) as backend:
        return backend.status(cib=False)


def standstill(call: Invocation, file: str | None) -> tuple[protocol.Waiting, ...]:
    """What the running cluster waits for; a file waits for nothing."""
    reply = status(call, file)
    return reply.waiting if reply is not None else ()


def moment(call: Invocation, root: etree._Element, file: str | None) -> LocalTime:
    recorded, now = root.get("execution-date"), call.now()
    return (
        LocalTime(int(recorded), now.zone)
        if file is not None and recorded is not None and recorded.isdecimal()
        else now
    )


def answer(
    root: etree._Element,
    now: int,
    name: str,
    node: str | None,
    as_json: bool,
    waiting: tuple[protocol.Waiting, ...] = (),
) -> str:
    """The whole output. CommandFailed(NOSUCH) for a name that names nothing. Where the scheduler fails, it would fail here, too."""
    if any(each.code == "scheduler" for each in waiting):
        if as_json:
            return json.dumps(
                {"resource": name, "primitives": [], "moves": [], "messages": [], "waiting": _plain(waiting)}, indent=2
            )
        return "\n".join([f"{name}: nothing can be planned for it", *(f"! {each.text}" for each in waiting)])
    done = schedule(root, now, explained=True)
    ws = done.working_set
    assert ws is not None
    rsc = causes.find(ws, name)
    if rsc is None:
        known = ", ".join(sorted(one.id for one in ws.resources)[:20]) or "none"
        raise CommandFailed(Exit.NOSUCH, f"there is no resource '{name}'; there are: {known}")
    if node is not None and node not in ws.node_by_name:
        raise CommandFailed(Exit.NOSUCH, f"there is no node '{node}'; there are: {', '.join(sorted(ws.node_by_name))}")
    views = [causes.explain(done, part) for part in primitives(rsc)]
    found = trials.moves(done, rsc, views, now, node)
    for view in views:
        if holds_up(view, waiting):
            view.not_running.append(causes.Because(kind="waiting", resource=view.resource))
    if as_json:
        shown = [msgspec.to_builtins(view) for view in views]
        if node is not None:
            for view in shown:
                view["nodes"] = [one for one in view["nodes"] if one["node"] == node or one["verdict"] == "chosen"]
        return json.dumps(
            {
                "resource": name,
                "primitives": shown,
                "moves": [msgspec.to_builtins(one) for one in found],
                "messages": [f"{message.level}: {message.text}" for message in done.messages],
                "waiting": _plain(waiting),
            },
            indent=2,
        )
    return "\n".join(map(one_line, [*text.lines(name, views, found, node), *(f"! {each.text}" for each in waiting)]))


def _plain(waiting: tuple[protocol.Waiting, ...]) -> list[object]:
    return [msgspec.to_builtins(each) for each in waiting]


def holds_up(view: causes.Explanation, waiting: tuple[protocol.Waiting, ...]) -> bool:
    """Whether a start that the scheduler has planned does not come while the cluster waits: for everybody, or for a lost node on which
    this may run."""
    if view.node is None or view.node in view.running_on or view.not_running:
        return False
    lost = {*view.running_on, *(each.node for each in view.awaited if each.node)}
    return any(each.stops_all or _lost_node(each) in lost for each in waiting)


def _lost_node(waiting: protocol.Waiting) -> object:
    """Whom it is about. The manager of an earlier release sends a text only, which begins with the name."""
    return waiting.text.partition(" ")[0] if waiting.said is None else waiting.said.fields.get("node")


def _with_members(root: etree._Element, resource: str) -> list[str]:
    """Return the name of a resource, and those of the primitives in it."""
    holders = (element for element in root.iterfind("configuration/resources//*") if element.get("id") == resource)
    return [resource, *(primitive.get("id", "") for holder in holders for primitive in holder.iter("primitive"))]


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.argument("resource", required=False)
@click.option("-N", "--node", help="Say only why RESOURCE is not on this node, and what would move it there.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option(
    "-x", "--xml-file", "file", help="Use the CIB in this file instead of the cluster's ('-': standard input)."
)
def explain(resource: str | None, node: str | None, as_json: bool, file: str | None) -> None:
    """Explain why RESOURCE runs where it does, or why it does not run. Without RESOURCE: how all of them stand, what is wrong first.

    The command also says why RESOURCE is not on another node, and what would move it."""
    if resource is None and node is not None:
        raise click.UsageError("--node needs a RESOURCE")
    call = from_process("quorate", [])
    try:
        root = read_cib(call, file)
        now, reply = moment(call, root, file), status(call, file)
        if (
            resource is not None
            and reply is not None
            and reply.configuration_synced
            and root.find("status/node_state") is None
        ):
            raise CommandFailed(Exit.INSUFFICIENT_PRIV, in_words(say("cluster.nodes-hidden")))
        if resource is None:
            from .overview import overview  # with the doctor, which the other answers do not need

            click.echo(overview(root, now, reply, as_json))
        else:
            click.echo(answer(root, now, resource, node, as_json, reply.waiting if reply is not None else ()))
            for name, said in reply.slow if reply is not None and not as_json else ():
                if is_of(resource, name):
                    click.echo(in_words(said))
            for said in left_running.among(reply.sentences) if reply is not None and not as_json else ():
                if any(is_of(name, str(said.fields["resource"])) for name in _with_members(root, resource)):
                    click.echo(one_line(in_words(said)))
            if reply is not None and not as_json and any(is_of(resource, name) for name in reply.polled):
                click.echo(in_words(say("services.polled", resource=resource, node=reply.node)))
    except CommandFailed as failure:
        click.echo(f"quorate: {failure.message}", err=True)
        sys.exit(failure.code)
    except BrokenPipeError:
        os._exit(141)
