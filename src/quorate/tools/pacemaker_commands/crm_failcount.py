"""crm_failcount: query or clear the fail count of a resource on a node."""

from __future__ import annotations

from contextlib import closing

from quorate.model.dates.time import parse_interval_ms
from quorate.model.values import parse_integer

from ..backends import Backend, open_backend
from ..command_line.options import (
    APPLICATION_OPTIONS,
    IGNORED_GROUP,
    OUTPUT_GROUP,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
    with_options,
)
from ..commands import attributes
from ..commands.attributes import AttributeSelection
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from . import crm_resource

INFINITY = 1_000_000
TABLE = OptionTable(
    "crm_failcount",
    "Count a resource's failures on one node, or reset the count",
    (
        *option_group(
            "Actions",
            opt("G query get-value", "Print the sum of the selected failures."),
            opt(
                "D delete delete-attr",
                "Forget the selected failures, as `crm_resource --cleanup` does. The resource may then move back.",
            ),
            opt("v attr-value", "Same as --delete. VALUE must be 0.", "VALUE", hidden=True),
        ),
        *option_group(
            "Which failures",
            opt("r resource resource-id", "Those of the resource ID. Every call needs this.", "ID"),
            opt("N node uname", "Those on NODE. Default: the node where you run this.", "NODE"),
            opt("n operation", "Only those of one operation, such as start or monitor.", "NAME"),
            opt(
                "I interval",
                "Which recurring --operation is meant, such as 10s. The default, 0, fits start and stop.",
                "DURATION",
            ),
            opt("U", "Same as --node.", "NODE", hidden=True),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("q quiet", "Make --query print the bare number, or INFINITY."),
            opt("Q", "Same as --quiet.", hidden=True),
        ),
        *option_group(
            IGNORED_GROUP,
            opt("i attr-id", "Fail counts are found by name.", "ID", hidden=True),
            opt("l lifetime", "Fail counts are always transient.", "VALUE", hidden=True),
        ),
        *APPLICATION_OPTIONS,
    ),
    usage="--query|--delete --resource ID [OPTION ...]",
    description="When the count reaches the resource's migration-threshold, the resource has to leave that node.",
    examples=(
        Example("See how often web has failed on n1", "crm_failcount --query --resource web --node n1"),
        Example("Start again from 0 after a repair", "crm_failcount --delete --resource web --node n1"),
    ),
)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    command = parsed.last_of("query", "delete", "attr-value")
    if command is None or (command[0] == "attr-value" and command[1] != "0"):
        raise CommandFailed(Exit.USAGE, "Say what to do, with --query or --delete")
    resource = parsed.get("resource")
    if not resource:
        raise CommandFailed(Exit.USAGE, "Say whose failures you mean, with --resource")
    interval_ms = parse_interval_ms(parsed.get_text("interval", "0"))
    if interval_ms is None:
        raise CommandFailed(Exit.USAGE, f"--interval {parsed.get_text('interval')!r} is not a time")
    with closing(open_backend(call)) as backend:
        node = parsed.get("node") or parsed.get("U") or backend.local_node()
        if command[0] == "query":
            return _query(call, parsed, backend, node, resource, interval_ms)
    args = ["--cleanup", "-N", node, "-r", resource]
    if (operation := parsed.get("operation")) is not None:
        args += ["-n", operation, "-I", f"{interval_ms}ms"]
    return crm_resource.main(call.for_command("crm_resource", args))


def _query(call: Invocation, parsed: ParsedArgs, backend: Backend, node: str, resource: str, interval_ms: int) -> int:
    name_prefix = f"fail-count-{resource}"
    operation = parsed.get("operation")
    attribute_name = f"{name_prefix}#{operation}_{interval_ms}" if operation is not None else name_prefix
    total = 0
    for attribute in attributes.find_attributes(backend, AttributeSelection(section="status", node=node)):
        is_match = (
            attribute.name == attribute_name
            if operation is not None
            else attribute.name.startswith(f"{name_prefix}#") or attribute.name == name_prefix
        )
        if is_match:
            total += INFINITY if attribute.value in ("INFINITY", "+INFINITY") else _parse_int_or_zero(attribute.value)
    text = "INFINITY" if total >= INFINITY else str(total)
    call.print(text if "quiet" in parsed or "Q" in parsed else f"scope=status  name={attribute_name} value={text}")
    return 0


def _parse_int_or_zero(text: str) -> int:
    return parse_integer(text) or 0
