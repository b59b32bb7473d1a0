"""crm_master: the legacy command with which older agents manage a resource's promotion score.

It is a wrapper around crm_attribute, with a different default lifetime.
"""

from __future__ import annotations

from ..command_line.options import APPLICATION_OPTIONS, OptionTable, ParsedArgs, opt, with_options
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from . import crm_attribute

TABLE = OptionTable(
    "crm_master",
    "Query, update, or delete a resource's promotion score. This command is deprecated: use "
    "crm_attribute with the --promotion option instead.",
    (
        opt("G query get-value", "Query the current value of the promotion score", group="Commands"),
        opt("v update attr-value", "Update the value of the promotion score", "VALUE", group="Commands"),
        opt("D delete delete-attr", "Delete the promotion score", group="Commands"),
        opt("N node uname", "Use promotion score on named node (instead of local node)", "NODE"),
        opt("U", "Old name of -N", "NODE", hidden=True),
        opt("l lifetime", "Until when should the setting take effect (valid values: reboot, forever)", "VALUE"),
        opt("i id attr-id", "(Advanced) XML ID used to identify promotion score attribute", "VALUE"),
        opt("r resource resource-id", "Resource, instead of the one in OCF_RESOURCE_INSTANCE", "ID"),
        opt("q quiet", "Print only the value (if querying)"),
        opt("Q", "Old name of -q", hidden=True),
        *APPLICATION_OPTIONS,
    ),
    usage="<command> [options]",
)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    resource = parsed.get("resource") or call.environ.get("OCF_RESOURCE_INSTANCE")
    if not resource:
        raise CommandFailed(Exit.USAGE, "No resource specified: use --resource or set OCF_RESOURCE_INSTANCE")
    args = ["--name", f"master-{resource}", "--lifetime", parsed.get_text("lifetime", "forever")]
    for key, value in parsed.items:
        if key in ("query", "delete", "quiet", "Q"):
            args.append("--quiet" if key in ("quiet", "Q") else f"--{key}")
        elif key in ("update", "id"):
            args += [f"--{key}", value]
        elif key in ("node", "U"):
            args += ["--node", value]
    return crm_attribute.main(call.for_command("crm_attribute", args))
