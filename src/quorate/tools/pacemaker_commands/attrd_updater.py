"""attrd_updater: query and update transient node attributes, as resource agents do."""

from __future__ import annotations

from contextlib import closing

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
)
from ..commands import attributes
from ..commands.attributes import AttributeSelection
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import CommandOutput, with_output
from .times import duration_option_ms

TABLE = OptionTable(
    "attrd_updater",
    "Publish or read a node attribute that lasts until the node leaves the cluster",
    (
        *option_group(
            "Actions",
            opt(
                "U update",
                "Store VALUE. Rules that test the attribute are evaluated again, so resources may move.",
                "VALUE",
            ),
            opt("B update-both", "Like --update, but fails if --delay is missing.", "VALUE"),
            opt("Q query", "Print one line with name=, host= and value=. Exits with 78 if nothing is stored."),
            opt("D delete", "Remove the value, so that rules see it as undefined."),
            opt("v", "Same as --update.", "VALUE", hidden=True),
        ),
        *option_group(
            "Which attribute",
            opt("n name", "Act on the attribute called NAME.", "NAME"),
            opt(
                "P pattern", "Update or remove each existing attribute whose name fits REGEX. Replaces --name.", "REGEX"
            ),
            opt("N node", "Act on NODE's attribute. Default: the node where you run this.", "NODE"),
            opt("A all", "Make --query print a line for every node that has a value."),
            opt("s set", "Write into the attribute set ID of the node's status.", "ID"),
            opt("z utilization", "Write a capacity of the node, such as cpu or memory."),
        ),
        *option_group(
            "When the scheduler sees a change",
            opt(
                "d delay",
                "Keep the change out of the CIB for this long, so that a flapping value moves nothing. Give seconds, "
                "or add a unit (500ms).",
                "DURATION",
            ),
            opt("p private", "Hide the value from the CIB and from rules. --query still finds it."),
        ),
        *option_group(
            IGNORED_GROUP,
            opt(
                "Y update-delay",
                "Only checks that --delay is given and the cluster answers. Pass --delay with each update.",
            ),
            opt("R refresh", "Only checks that the cluster answers. There is no separate attribute daemon to flush."),
            opt("l lifetime", "These attributes are always transient.", "LIFETIME"),
            opt("W wait", "Without --delay, the command always returns after the change is applied.", "UNTIL"),
            opt("S section", "These attributes are always in the status section.", "VALUE", hidden=True),
            opt("q quiet", "Changes print nothing anyway.", hidden=True),
        ),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="ACTION --name NAME [OPTION ...]",
    description="Resource agents report measurements this way, and location rules can move services by them. For a "
    "value that survives a reboot, use crm_attribute.",
    examples=(
        Example("Publish that this node has two working uplinks", "attrd_updater --name uplinks --update 2"),
        Example("Compare the nodes", "attrd_updater --name uplinks --query --all"),
    ),
)


@with_output(TABLE)
def main(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    command = parsed.last_of("update", "v", "update-both", "update-delay", "query", "delete", "refresh")
    if command is None:
        raise CommandFailed(Exit.USAGE, "Say what to do, with -U, -B, -Y, -Q, -D or -R")
    name, pattern = parsed.get("name"), parsed.get("pattern")
    action, value = command
    if not name and not pattern and action != "refresh":
        raise CommandFailed(Exit.USAGE, "Say which attribute you mean, with --name or --pattern")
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
        raise CommandFailed(Exit.CONFIG, f"{name}: attribute does not exist")
    for entry in values:
        if output.is_xml:
            output.add_element("attribute", name=entry.name, value=entry.value, host=entry.node)
        else:
            output.print_line(f'name="{entry.name}" host="{entry.node}" value="{entry.value}"')
    return 0
