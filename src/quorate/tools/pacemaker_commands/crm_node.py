"""crm_node: show node names, ids, membership and quorum, or remove a stopped node."""

from __future__ import annotations

from contextlib import closing

from lxml import etree

from quorate.model.values import parse_digits

from ..backends import Backend, open_backend
from ..command_line.options import (
    APPLICATION_OPTIONS,
    IGNORED_GROUP,
    OUTPUT_OPTIONS,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
    with_options,
)
from ..commands import nodes
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import CommandOutput, run_with_output

API_VERSION = "2.32"  # the first version of the XML output schema that covers this command
TABLE = OptionTable(
    "crm_node",
    "Ask this node about its identity, its partition and quorum",
    (
        *option_group(
            "This node",
            opt("n name", "Print its node name, which can differ from the host name."),
            opt("i cluster-id", "Print its numeric node id."),
            opt("q quorum", "Print whether it has quorum, as 1 or 0. Both answers exit with 0."),
        ),
        *option_group(
            "All nodes",
            opt("p partition", "Print on one line the nodes that this one is in contact with, and itself."),
            opt("l list", "Print a line for each cluster node: its id, its name, and `member` or `lost`."),
            opt("N name-for-id", "Translate a numeric node id into a name.", "ID"),
        ),
        *option_group(
            "Removing a node",
            opt(
                "R remove",
                "Erase an offline node's entries in the CIB. It keeps its vote until you run `quorate node remove NAME`.",
                "NAME",
            ),
            opt("f force", "Make --remove skip the check for signs that the node is alive."),
        ),
        *option_group(
            IGNORED_GROUP,
            opt("Q quiet", "The answers are bare values anyway."),
            opt("C corosync", "The engine is chosen in quorate.toml.", hidden=True),
        ),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="ACTION [OPTION ...]",
    examples=(
        Example("See which nodes are members", "crm_node --list"),
        Example("Test for quorum in a script", "crm_node --quorum"),
    ),
)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    command = parsed.last_of("cluster-id", "list", "name", "partition", "quorum", "name-for-id", "remove")
    if command is None:
        call.err.write(TABLE.format_help())
        return Exit.USAGE
    operation, value = command
    return run_with_output(call, parsed, lambda output: _dispatch(call, parsed, output, operation, value))


def _dispatch(call: Invocation, parsed: ParsedArgs, output: CommandOutput, operation: str, value: str) -> int:
    if output.root is not None:
        output.root.set("api-version", API_VERSION)
    if operation == "name" and (name := _node_name_from_environment(call)):
        return _print_name(output, name)
    if operation == "name-for-id" and (not value.isdecimal() or parse_digits(value) == 0):
        raise CommandFailed(Exit.USAGE, f"Invalid node ID '{value}'")
    with closing(open_backend(call)) as backend:
        if not backend.live and operation != "name":
            return _report_error(output, "error: Could not connect to controller: Connection refused", Exit.DISCONNECT)
        return _run(call, parsed, output, backend, operation, value)


def _report_error(output: CommandOutput, text: str, code: int) -> int:
    if output.is_xml:
        output.record_error(text)
    else:
        output.call.print_error(text)
    return code


def _node_name_from_environment(call: Invocation) -> str | None:
    """Return the node name from a resource agent's environment, if it is set. This avoids a query to the cluster."""
    return call.environ.get("OCF_RESKEY_CRM_meta_on_node") or call.environ.get("OCF_RESKEY_CRM_meta_physical_host")


def _run(
    call: Invocation, parsed: ParsedArgs, output: CommandOutput, backend: Backend, operation: str, value: str
) -> int:
    if operation == "name":
        return _print_name(output, backend.local_node())
    if operation in ("list", "partition"):
        return _print_members(output, nodes.list_members(backend), partition_only=operation == "partition")
    if operation == "quorum":
        has_quorum = backend.status(cib=False).quorate
        if output.is_xml:
            output.add_element("cluster-info", quorum="true" if has_quorum else "false")
        else:
            output.print_line("1" if has_quorum else "0")
    elif operation == "cluster-id":
        node_id = str(backend.status(cib=False).node_id)
        if output.is_xml:
            output.add_element("node-info", nodeid=node_id)
        else:
            output.print_line(node_id)
    elif operation == "name-for-id":
        try:
            return _print_name(output, nodes.node_name_for_id(backend, value))
        except CommandFailed as failure:
            return _report_error(output, failure.message, failure.code)
    else:
        _remove_node(call, backend, value, forced="force" in parsed)
    return 0


def _remove_node(call: Invocation, backend: Backend, name: str, *, forced: bool) -> None:
    """Remove a node from the CIB. A cluster node remains a voter in quorate.toml; a remote node never was one."""

    def has_vote() -> bool:
        return any(member.name == name for member in nodes.list_members(backend))

    advice = f"{name} still has its vote; to remove it permanently: quorate node remove {name}"
    try:
        nodes.remove_node(backend, name, forced=forced)
    except CommandFailed as failure:
        if failure.code == Exit.NOSUCH and has_vote():
            raise CommandFailed(Exit.NOSUCH, f"the CIB does not list {name}, but {advice}") from None
        raise
    if has_vote():
        call.print_error(advice)


def _print_name(output: CommandOutput, name: str) -> int:
    if output.is_xml:
        output.add_element("node-info", nodeid="0", uname=name)  # Pacemaker never fills in the id here
    else:
        output.print_line(name)
    return 0


def _print_members(output: CommandOutput, members: list[nodes.MemberEntry], *, partition_only: bool) -> int:
    """Print all known nodes or, with `partition_only`, only the members of this partition."""
    shown_members = [member for member in members if member.state == "member" or not partition_only]
    if output.is_xml:
        parent = output.add_element("nodes")
        for member in shown_members:
            etree.SubElement(parent, "node", id=str(member.id), name=member.name, state=member.state)
    elif partition_only:
        output.call.out.write("".join(f"{member.name} " for member in shown_members) + "\n")
    else:
        for member in shown_members:
            output.print_line(f"{member.id} {member.name} {member.state}")
    return 0
