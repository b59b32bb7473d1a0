"""crm_failcount: query or clear the fail count of a resource on a node."""

from __future__ import annotations

from contextlib import closing

from quorate.model.dates.time import parse_interval_ms
from quorate.model.values import parse_integer

from ..backends import Backend, open_backend
from ..command_line.options import APPLICATION_OPTIONS, OptionTable, ParsedArgs, opt, with_options
from ..commands import attributes
from ..commands.attributes import AttributeSelection
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from . import crm_resource

INFINITY = 1_000_000
TABLE = OptionTable(
    "crm_failcount",
    "Query or delete resource fail counts",
    (
        opt("G query get-value", "Query the current value of the resource's fail count", group="Commands"),
        opt("D delete delete-attr", "Delete resource's recorded failures", group="Commands"),
        opt("r resource resource-id", "Name of the resource to use (required)", "ID"),
        opt("n operation", "Name of operation to use (instead of all operations)", "NAME"),
        opt("I interval", "If operation is specified, its interval", "TIME"),
        opt("N node uname", "Use failcount on named node (instead of local node)", "NODE"),
        opt("U", "Old name of -N", "NODE", hidden=True),
        opt("v attr-value", "Only 0 has a meaning: delete", "VALUE", hidden=True),
        opt("i attr-id", "Ignored", "ID", hidden=True),
        opt("l lifetime", "Ignored", "VALUE", hidden=True),
        opt("q quiet", "Print only the value (if querying)"),
        opt("Q", "Old name of -q", hidden=True),
        *APPLICATION_OPTIONS,
    ),
    usage="<command> [<options>]",
)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    command = parsed.last_of("query", "delete", "attr-value")
    if command is None or (command[0] == "attr-value" and command[1] != "0"):
        raise CommandFailed(Exit.USAGE, "must specify a command: --query or --delete")
    resource = parsed.get("resource")
    if not resource:
        raise CommandFailed(Exit.USAGE, "resource name required")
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
