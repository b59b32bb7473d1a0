# Derived from Pacemaker (crm_standby.in): main, _query.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""crm_standby: query or set the standby mode of a node.

A node can have a permanent and a transient `standby` attribute. Without --lifetime, a query prints the first that
exists, an update sets the first, and a deletion removes both. The output is that of crm_attribute.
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
from ..commands.attributes import AttributeSelection, delete_attributes, find_attributes, set_attribute_value
from ..commands.nodes import confirm_standby
from ..failure import CommandFailed, Exit, errno_text
from ..invocation import Invocation

# The CIB sections that each value of --lifetime selects.
_SECTIONS_BY_LIFETIME = {
    None: ("nodes", "status"),
    "forever": ("nodes",),
    "nodes": ("nodes",),
    "reboot": ("status",),
    "status": ("status",),
}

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
    lifetime = parsed.get("lifetime")
    if lifetime not in _SECTIONS_BY_LIFETIME:
        raise CommandFailed(Exit.USAGE, f"Invalid lifetime {lifetime!r}: it is reboot or forever")
    is_quiet = "quiet" in parsed or "Q" in parsed
    with closing(open_backend(call)) as backend:
        node = parsed.get("node") or parsed.get("U") or backend.local_node()
        selections = [
            AttributeSelection(section=section, node=node, name="standby", pair_id=parsed.get("id"))
            for section in _SECTIONS_BY_LIFETIME[lifetime]
        ]
        match parsed.last_of("query", "update", "delete"):
            case ("update", value):
                if not _confirm_standby(call, backend, node, value, "force" in parsed):
                    raise CommandFailed(Exit.UNSAFE, "nothing was changed")
                set_attribute_value(backend, selections[0], value)
            case ("delete", _):
                _delete(call, backend, selections, is_quiet=is_quiet)
            case _:
                _query(call, backend, selections, is_quiet=is_quiet)
    return 0


def _query(call: Invocation, backend: Backend, selections: list[AttributeSelection], *, is_quiet: bool) -> None:
    """Print the attribute of the first selection that has one. A node that has neither kind is not in standby."""
    for selection in selections:
        if values := [attribute.value for attribute in find_attributes(backend, selection)]:
            break
    else:
        if len(selections) == 1:
            raise CommandFailed(Exit.NOSUCH, f"Error performing operation: {errno_text(Exit.NOSUCH)}")
        selection, values = selections[-1], ["off"]
    for value in values:
        if is_quiet:
            call.print_value(value)
        else:
            call.print_line(f"scope={selection.section}  name=standby value={value}")


def _delete(call: Invocation, backend: Backend, selections: list[AttributeSelection], *, is_quiet: bool) -> None:
    for selection in selections:
        for attribute in delete_attributes(backend, selection):
            if not is_quiet:
                call.print_line(f"Deleted {selection.section} attribute: id={attribute.id} name=standby")


def _confirm_standby(call: Invocation, backend: Backend, node: str, value: str, force: bool) -> bool:
    """Return whether to go ahead with setting standby to `value`. At a terminal, ask first if that would leave a
    service stopped.
    """
    if not is_true(value):
        return True
    ask = _ask_yes_no if call.interactive and call.stdin_is_tty and not force else None
    return confirm_standby(backend, [node], int(call.wall_clock()), call.print_error, ask)


def _ask_yes_no(question: str) -> bool:
    sys.stderr.write(f"{question} (y/n)? ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")
