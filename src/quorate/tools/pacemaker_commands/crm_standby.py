"""crm_standby: query or set the standby mode of a node. It is a wrapper around crm_attribute for the `standby`
attribute.
"""

from __future__ import annotations

import io
import sys
from contextlib import closing

from quorate.model.values import is_true

from ..backends import open_backend
from ..command_line.options import (
    APPLICATION_OPTIONS,
    OUTPUT_GROUP,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
    with_options,
)
from ..commands.nodes import confirm_standby
from ..failure import CommandFailed, Exit, NoSuchNode
from ..invocation import Invocation
from . import crm_attribute

TABLE = OptionTable(
    "crm_standby",
    "Move all resources off a node, or let it run them again",
    (
        *option_group(
            "Actions",
            opt(
                "G query get-value",
                "Print the node's standby attribute, or `off` if it has none. This is what happens if you give no "
                "action.",
            ),
            opt("v update attr-value", "Begin standby with `on`, or end it with `off`.", "VALUE"),
            opt(
                "D delete delete-attr",
                "End standby by removing the attribute. Without --lifetime, both kinds are removed.",
            ),
            opt("force", "Skip the question that a terminal gets when a service would have nowhere to run."),
        ),
        *option_group(
            "Which attribute",
            opt("N node uname", "That of NODE. Default: the node where you run this.", "NODE"),
            opt(
                "l lifetime",
                "The permanent one (forever, the default of --update), or the one that the node loses when it leaves "
                "(reboot).",
                "LIFETIME",
            ),
            opt("i id attr-id", "The one in the nvpair with this id.", "ID"),
            opt("U", "Same as --node.", "NODE", hidden=True),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("q quiet", "Leave out scope= and name=, so that a script gets the bare value."),
            opt("Q", "Same as --quiet.", hidden=True),
        ),
        *APPLICATION_OPTIONS,
    ),
    usage="[ACTION] [OPTION ...]",
    description="A node in standby remains a member, and its vote still counts for quorum.",
    examples=(
        Example("Empty n1 before you work on it", "crm_standby --node n1 --update on"),
        Example("Put it back into service", "crm_standby --node n1 --delete"),
    ),
)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    if parsed.positionals:
        raise CommandFailed(Exit.USAGE, f"unexpected '{parsed.positionals[0]}'")
    node = parsed.get("node") or parsed.get("U") or _local_node_name(call)
    selection_args = ["-N", node, "-n", "standby"]
    if "quiet" in parsed or "Q" in parsed:
        selection_args.append("--quiet")
    if (id := parsed.get("id")) is not None:
        selection_args += ["--id", id]
    command = parsed.last_of("query", "update", "delete") or ("query", "")
    command_args = {"query": ["--query"], "update": ["--update", command[1]], "delete": ["--delete"]}[command[0]]
    lifetime = parsed.get("lifetime")
    if command[0] == "update" and not _confirm_standby(call, node, command[1], "force" in parsed):
        raise CommandFailed(Exit.UNSAFE, "nothing was changed")
    if lifetime is not None:
        return _run_crm_attribute(call, [*selection_args, *command_args, "-l", lifetime])
    if command[0] == "update":
        return _run_crm_attribute(call, [*selection_args, *command_args, "-l", "forever"])
    if command[0] == "delete":
        _run_crm_attribute(call, [*selection_args, *command_args, "-l", "forever"])
        if _may_be_set_until_reboot(call, node):
            _run_crm_attribute(call, [*selection_args, *command_args, "-l", "reboot"])
        return 0
    return _query(call, selection_args)


def _may_be_set_until_reboot(call: Invocation, node: str) -> bool:
    """Return whether the node may have a transient standby attribute to delete.

    ACLs may allow the user to change only the permanent attribute, and a needless deletion would then fail. So a live
    cluster is first asked whether the transient attribute exists.
    """
    with closing(open_backend(call)) as backend:
        return not backend.live or bool(backend.attributes("standby", node=node))


def _confirm_standby(call: Invocation, node: str, value: str, force: bool) -> bool:
    """Return whether to go ahead with setting standby to `value`. At a terminal, ask first if that would leave a
    service stopped.
    """
    if not is_true(value):
        return True
    ask = _ask_yes_no if call.interactive and call.stdin_is_tty and not force else None
    with closing(open_backend(call)) as backend:
        return confirm_standby(backend, [node], int(call.wall_clock()), call.print_error, ask)


def _ask_yes_no(question: str) -> bool:
    sys.stderr.write(f"{question} (y/n)? ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _query(call: Invocation, selection_args: list[str]) -> int:
    """Print the permanent value if there is one, else the transient value, else "off"."""
    probe_call = call.for_command(
        "crm_attribute", [*selection_args, "--query", "-l", "forever"], out=io.StringIO(), err=io.StringIO()
    )
    try:
        is_permanent = crm_attribute.main(probe_call) == 0
    except CommandFailed as failure:
        if failure.code != Exit.NOSUCH or isinstance(failure, NoSuchNode):
            raise
        is_permanent = False
    lifetime_args = ["-l", "forever"] if is_permanent else ["-l", "reboot", "-d", "off"]
    return _run_crm_attribute(call, [*selection_args, "--query", *lifetime_args])


def _run_crm_attribute(call: Invocation, args: list[str]) -> int:
    return crm_attribute.main(call.for_command("crm_attribute", args))


def _local_node_name(call: Invocation) -> str:
    with closing(open_backend(call)) as backend:
        return backend.local_node()
