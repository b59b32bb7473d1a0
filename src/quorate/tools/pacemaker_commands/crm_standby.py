# Derived from Pacemaker (crm_standby.in): main, _implied_lifetimes.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""crm_standby: query or set the standby mode of a node. It is a wrapper around crm_attribute for the `standby`
attribute.
"""

from __future__ import annotations

import sys
from contextlib import closing

from quorate.model.values import is_true

from ..backends import Backend, open_backend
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
from ..commands.attributes import AttributeSelection, find_attributes
from ..failure import CommandFailed, Exit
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
        raise CommandFailed(Exit.USAGE, f"unexpected {parsed.positionals[0]!r}")
    action, value = parsed.last_of("query", "update", "delete") or ("query", "")
    lifetime, pair_id = parsed.get("lifetime"), parsed.get("id")
    with closing(open_backend(call)) as backend:
        node = parsed.get("node") or parsed.get("U") or backend.local_node()
        if action == "update" and not _confirm_standby(call, backend, node, value, "force" in parsed):
            raise CommandFailed(Exit.UNSAFE, "nothing was changed")
        lifetimes = _implied_lifetimes(backend, action, node, pair_id) if lifetime is None else [lifetime]
    args = ["--node", node, "--name", "standby", *(["--update", value] if action == "update" else [f"--{action}"])]
    if pair_id is not None:
        args += ["--id", pair_id]
    if parsed.last_of("quiet", "Q"):
        args.append("--quiet")
    if action == "query" and lifetime is None:
        args += ["--default", "off"]
    call.is_standby_checked = True
    return max(crm_attribute.main(call.for_command("crm_attribute", [*args, "--lifetime", name])) for name in lifetimes)


def _implied_lifetimes(backend: Backend, action: str, node: str, pair_id: str | None) -> list[str]:
    """Return the lifetimes that an action applies to if the user names none."""
    permanent = AttributeSelection(section="nodes", node=node, name="standby", pair_id=pair_id)
    transient = AttributeSelection(section="status", node=node, name="standby")
    if action == "query" and not find_attributes(backend, permanent):
        return ["reboot"]
    # ACLs may deny deleting a transient attribute even if it does not exist.
    return ["forever", "reboot"] if action == "delete" and find_attributes(backend, transient) else ["forever"]


def _confirm_standby(call: Invocation, backend: Backend, node: str, value: str, force: bool) -> bool:
    """Return whether to go ahead with setting standby to `value`. At a terminal, ask first if that would leave a
    service stopped.
    """
    if not is_true(value):
        return True
    from ..commands.switchover_check import confirm_standby  # It loads the scheduler.

    ask = _ask_yes_no if call.interactive and call.stdin_is_tty else None
    return confirm_standby(call, backend, [node], ask, is_forced=force)


def _ask_yes_no(question: str) -> bool:
    sys.stderr.write(f"{question} (y/n)? ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")
