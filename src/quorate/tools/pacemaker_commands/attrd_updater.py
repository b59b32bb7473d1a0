"""attrd_updater: query and update transient node attributes, as resource agents do."""

from __future__ import annotations

from contextlib import closing

from ..backends import Backend, open_backend
from ..command_line.options import APPLICATION_OPTIONS, OUTPUT_OPTIONS, OptionTable, ParsedArgs, opt
from ..commands import attributes
from ..commands.attributes import AttributeSelection
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import CommandOutput, with_output
from .times import duration_option_ms

_COMMAND_GROUP, _ADDITIONAL_GROUP = "Command", "Additional Options"
TABLE = OptionTable(
    "attrd_updater",
    "query and update Pacemaker node attributes",
    (
        *OUTPUT_OPTIONS,
        opt("n name", "The attribute's name", "NAME", group="Required Arguments"),
        opt(
            "P pattern",
            "Operate on all attributes matching this regular expression (with -D or -v)",
            "PATTERN",
            group="Required Arguments",
        ),
        opt(
            "U update",
            "Update attribute's value; if it changes, also the cluster configuration's status",
            "VALUE",
            group=_COMMAND_GROUP,
        ),
        opt(
            "B update-both",
            "Update attribute's value and time to wait (dampening). Requires -d/--delay",
            "VALUE",
            group=_COMMAND_GROUP,
        ),
        opt("Y update-delay", "Update attribute's dampening. Requires -d/--delay", group=_COMMAND_GROUP),
        opt("Q query", "Query the attribute's value", group=_COMMAND_GROUP),
        opt("D delete", "Unset the attribute", group=_COMMAND_GROUP),
        opt("R refresh", "(Advanced) Resend all current values to the CIB (nothing to do here)", group=_COMMAND_GROUP),
        opt("v", "Old name of -U", "VALUE", group=_COMMAND_GROUP, hidden=True),
        opt(
            "d delay",
            "The time to wait (dampening) in seconds for further changes before sending to the CIB",
            "SECONDS",
            group=_ADDITIONAL_GROUP,
        ),
        opt("s set", "(Advanced) The attribute set in which to place the value", "SET", group=_ADDITIONAL_GROUP),
        opt(
            "N node", "Set the attribute for the named node (instead of the local one)", "NODE", group=_ADDITIONAL_GROUP
        ),
        opt("A all", "Show values of the attribute for all nodes (query only)", group=_ADDITIONAL_GROUP),
        opt("l lifetime", "(Not used) Lifetime of the node attribute", "SECTION", group=_ADDITIONAL_GROUP),
        opt("p private", "If this creates a new attribute, never write the attribute to CIB", group=_ADDITIONAL_GROUP),
        opt("z utilization", "The attribute is a utilization attribute", group=_ADDITIONAL_GROUP),
        opt(
            "W wait",
            "Wait for some event to occur before returning: no, local or cluster",
            "VALUE",
            group=_ADDITIONAL_GROUP,
        ),
        opt("S section", "Accepted for compatibility", "VALUE", group=_ADDITIONAL_GROUP, hidden=True),
        opt("q quiet", "Accepted for compatibility", group="Application Options", hidden=True),
        *APPLICATION_OPTIONS,
    ),
)


@with_output(TABLE)
def main(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    command = parsed.last_of("update", "v", "update-both", "update-delay", "query", "delete", "refresh")
    if command is None:
        raise CommandFailed(Exit.USAGE, "Must specify a command: one of -U, -B, -Y, -Q, -D or -R")
    name, pattern = parsed.get("name"), parsed.get("pattern")
    action, value = command
    if not name and not pattern and action != "refresh":
        raise CommandFailed(Exit.USAGE, "Command requires --name or --pattern argument")
    delay_ms = _delay_ms(parsed)
    if action in ("update-both", "update-delay") and delay_ms is None:
        raise CommandFailed(Exit.USAGE, f"--{action} requires --delay")
    node = parsed.get("node") or call.default_attribute_node
    with closing(open_backend(call)) as backend:
        if action == "query":
            return _query(parsed, output, str(name), "" if "all" in parsed else node, backend)
        if action == "refresh" or action == "update-delay":
            if not backend.live:
                raise CommandFailed(Exit.DISCONNECT, "This needs a running cluster; CIB_file or CIB_shadow is set")
            # Unlike Pacemaker, quorate has no attribute daemon with its own copy of the values, so there is nothing to
            # flush to the CIB. Only check that the cluster answers.
            backend.status(cib=False)
            return 0
        if not name and action != "delete":
            attributes.set_attribute_value(
                backend, AttributeSelection(section="status", node=node, pattern=pattern), value
            )
            return 0
        try:
            backend.set_attribute(
                str(name or pattern),
                None if action == "delete" else value,
                node=node,
                set_type="utilization" if "utilization" in parsed else "instance_attributes",
                set_id=parsed.get("set"),
                pattern=name is None,
                private="private" in parsed,
                delay_ms=delay_ms or 0,
            )
        except CommandFailed as failure:
            if failure.code != Exit.NOSUCH:
                raise
            # Pacemaker accepts a value for an unknown node, and writes nothing to the CIB. Agents rely on its exit code.
            call.print_error(f"{call.name}: warning: nothing was changed: {failure.message}")
        return 0


def _delay_ms(parsed: ParsedArgs) -> int | None:
    return duration_option_ms(parsed, "delay") if "delay" in parsed else None


def _query(parsed: ParsedArgs, output: CommandOutput, name: str, node: str | None, backend: Backend) -> int:
    values = backend.attributes(name, node=node)
    if not values:
        raise CommandFailed(Exit.CONFIG, f"Could not query value of {name}: attribute does not exist")
    for entry in values:
        if output.is_xml:
            output.add_element("attribute", name=entry.name, value=entry.value, host=entry.node)
        else:
            output.print_line(f'name="{entry.name}" host="{entry.node}" value="{entry.value}"')
    return 0
