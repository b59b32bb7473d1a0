"""crmadmin: show the DC, the state of a node's controller or the list of nodes, or shut a node down."""

from __future__ import annotations

import os
import time
from contextlib import closing

from lxml import etree

from quorate.model.messages.peer_requests import SOCKET_NAME as PEER_SOCKET_NAME
from quorate.model.messages.peer_requests import TIMEOUT_MS_MAX
from quorate.model.node_names import is_same_name
from quorate.tools.monitor.formatting import format_iso_time

from ..backends import Backend, open_backend
from ..client import run_dir
from ..cluster.peer_requests import ping_node
from ..command_line.options import (
    APPLICATION_OPTIONS,
    IGNORED_GROUP,
    OUTPUT_GROUP,
    OUTPUT_OPTIONS,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
    with_options,
)
from ..commands import nodes, resources
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import CommandOutput, run_with_output
from .times import check_duration_options, duration_option_ms

DEFAULT_TIMEOUT_MS = 30_000  # as in Pacemaker
IDLE_PROBE_MS = 300  # a DC that does not confirm within this time that it is idle counts as busy
TABLE = OptionTable(
    "crmadmin",
    "Find the DC, and see whether a node answers or is busy",
    (
        *option_group(
            "Actions",
            opt("D dc_lookup dc-lookup", "Print which node is the DC, where the scheduler runs."),
            opt(
                "S status",
                "Ask NODE what its controller is doing. A DC with no work left answers S_IDLE, and other nodes "
                "answer S_NOT_DC.",
                "NODE",
            ),
            opt("P pacemakerd", "Test whether quorate answers on this machine."),
            opt(
                "N nodes",
                "Print the nodes that the CIB defines, online or not. KINDS narrows that to any of "
                "cluster,remote,guest.",
                "KINDS",
                optional=True,
            ),
            opt("K kill", "Have NODE hand over its resources and leave cleanly. It is not fenced.", "NODE"),
            opt("H health", "Same as --pacemakerd.", hidden=True),
        ),
        *option_group(
            "Talking to the cluster", opt("t timeout", "Give up if the answer takes longer. Default: 30s.", "DURATION")
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("q quiet", "Print bare node names or the bare state, for scripts."),
            opt("B bash-export", "Make --nodes print `export NAME=ID` lines."),
        ),
        *option_group(
            IGNORED_GROUP, opt("i ipc-name", "The connection to the cluster needs no name.", "NAME", hidden=True)
        ),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="ACTION [OPTION ...]",
    examples=(
        Example("Get the DC's name in a script", "crmadmin --dc_lookup --quiet"),
        Example("See whether n1 answers", "crmadmin --status n1"),
    ),
)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    check_duration_options(parsed, "timeout")
    return run_with_output(call, parsed, lambda output: _run(call, parsed, output))


def _run(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    command = parsed.last_of("status", "pacemakerd", "dc_lookup", "nodes", "kill", "health")
    if command is None:
        raise CommandFailed(Exit.USAGE, "No command given: see --help")
    operation, value = command
    timeout_ms = min(duration_option_ms(parsed, "timeout") or DEFAULT_TIMEOUT_MS, TIMEOUT_MS_MAX)
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + timeout_ms / 1000
    with closing(open_backend(call, timeout_ms=timeout_ms)) as backend:
        if operation == "nodes":
            return _print_nodes(parsed, output, backend, value)
        if not backend.live:
            raise CommandFailed(Exit.DISCONNECT, "This needs a running cluster; CIB_file or CIB_shadow is set")
        if operation == "dc_lookup":
            return _print_dc(parsed, output, backend)
        if operation == "status":
            return _print_controller_state(parsed, output, backend, value, deadline)
        if operation == "kill":
            backend.request("shutdown", node=value)
            return 0
        return _print_daemon_status(call, output, backend)


def _print_dc(parsed: ParsedArgs, output: CommandOutput, backend: Backend) -> int:
    dc = backend.status(cib=False).dc
    if output.is_xml:
        element = output.add_element("dc")
        if dc:
            element.set("node_name", dc)
    elif dc and ("quiet" in parsed):
        output.print_line(dc)
    elif dc:
        output.print_line(f"Designated Controller is: {dc}")
    else:
        output.print_line("Designated Controller is: not yet elected")
    return 0


def _print_controller_state(
    parsed: ParsedArgs, output: CommandOutput, backend: Backend, node: str, deadline: float
) -> int:
    """Print the state of a node's controller, with the result "ok" only if that node has answered during this call.

    A dead node remains a member until its loss is detected, and DRBD's fence handler resumes writes without fencing
    when it reads "ok". `deadline` is in seconds of CLOCK_BOOTTIME.
    """
    status = backend.status(cib=False)
    member = next((n for n in status.nodes if is_same_name(n.name, node)), None)
    if member is None:
        raise CommandFailed(Exit.NOSUCH, f"Node '{node}' is not known to the cluster")
    node = member.name
    # the node is down, or its manager (the cluster daemon) is not a member
    if not member.in_view or not member.has_manager:
        raise CommandFailed(Exit.DISCONNECT, f"Controller on {node} does not answer: the node is not a member")
    has_answered = node == status.node or _ping_if_possible(output.call, node, deadline)
    if node == status.node:
        state = status.controller_state
    elif node == status.dc:
        state = _remote_dc_state(backend, deadline)
        has_answered = has_answered or state == "S_IDLE"  # only the DC itself reports that it is idle
    else:
        state = "S_NOT_DC"
    result = "ok" if has_answered else "unconfirmed"
    if output.is_xml:
        output.add_element("crmd", node_name=node, state=state, result=result)
    elif "quiet" in parsed:
        output.print_line(state)
    else:
        output.print_line(f"Controller on {node} in state {state}: {result}")
    return 0


def _ping_if_possible(call: Invocation, node: str, deadline: float) -> bool:
    """Return True once the node has answered, or False if this caller cannot ask it. Raise CommandFailed otherwise.

    Remote nodes have no peer RPC service, and that of an earlier release serves only root.
    """
    if call.manager_transport is not None or not os.path.exists(os.path.join(run_dir(call.environ), PEER_SOCKET_NAME)):
        return False
    try:
        ping_node(call.environ, node, _remaining_ms(deadline) / 1000)
    except CommandFailed as failure:
        if failure.code != Exit.INSUFFICIENT_PRIV:
            raise
        return False
    return True


def _remaining_ms(deadline: float) -> int:
    return max(1, int((deadline - time.clock_gettime(time.CLOCK_BOOTTIME)) * 1000))


def _remote_dc_state(backend: Backend, deadline: float) -> str:
    """Return the controller state of a DC on another node.

    This node can only find out whether the DC is idle. That is enough for cluster shells, which wait for S_IDLE.
    """
    try:
        resources.wait_until_idle(backend, min(IDLE_PROBE_MS, _remaining_ms(deadline)))
    except CommandFailed as failure:
        if failure.code != Exit.TIMEOUT:
            raise
        return "S_TRANSITION_ENGINE"
    return "S_IDLE"


def _print_daemon_status(call: Invocation, output: CommandOutput, backend: Backend) -> int:
    backend.status(cib=False)  # only checks that the cluster answers
    timestamp = format_iso_time(call.wall_clock())
    if output.is_xml:
        output.add_element("pacemakerd", sys_from="pacemakerd", state="running", last_updated=timestamp)
    else:
        output.print_line(f"Status of pacemakerd: 'Pacemaker is running' (last updated {timestamp})")
    return 0


def _print_nodes(parsed: ParsedArgs, output: CommandOutput, backend: Backend, kinds: str) -> int:
    selected_kinds = set(kinds.split(",")) if kinds and kinds != "all" else {"cluster", "guest", "remote"}
    unknown_kinds = selected_kinds - {"cluster", "guest", "remote", "all"}
    if unknown_kinds:
        raise CommandFailed(
            Exit.USAGE, f"'{sorted(unknown_kinds)[0]}' is not a type of node: all, cluster, guest, remote"
        )
    # sorted by kind: cluster, guest, remote
    entries = sorted((n for n in nodes.list_nodes(backend) if n.kind in selected_kinds), key=lambda n: n.kind)
    parent = output.add_element("nodes") if output.is_xml else None
    if not entries and parent is None:
        output.print_line("No nodes configured")
    for entry in entries:
        if parent is not None:
            etree.SubElement(parent, "node", type=entry.kind, name=entry.name, id=entry.id)
        elif "bash-export" in parsed:
            output.print_line(f"export {entry.name}={entry.id}")
        elif "quiet" in parsed:
            output.print_line(entry.name)
        else:
            output.print_line(f"{entry.kind} node: {entry.name} ({entry.id})")
    return 0
