"""crm_master: the legacy command with which older agents manage a resource's promotion score.

It is a wrapper around crm_attribute, with a different default lifetime.
"""

from __future__ import annotations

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
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from . import crm_attribute

TABLE = OptionTable(
    "crm_master",
    "Rate a node as a candidate for promotion, as older agents do",
    (
        *option_group(
            "Actions",
            opt("G query get-value", "Print the node's score. This is what happens if you give no action."),
            opt(
                "v update attr-value",
                "Store SCORE. Higher scores are preferred, so this can cause a switchover.",
                "SCORE",
            ),
            opt("D delete delete-attr", "Withdraw the node's score, which can demote its instance."),
        ),
        *option_group(
            "Which score",
            opt(
                "r resource resource-id",
                "That of the primitive ID. An agent may omit this, because OCF_RESOURCE_INSTANCE names it.",
                "ID",
            ),
            opt("N node uname", "That of NODE. Default: the node where you run this.", "NODE"),
            opt(
                "l lifetime",
                "The permanent one (forever, the default), or the one that the node loses when it leaves (reboot).",
                "LIFETIME",
            ),
            opt("i id attr-id", "The one in the nvpair with this id.", "ID"),
            opt("U", "Same as --node.", "NODE", hidden=True),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("q quiet", "Make --query print the bare score."),
            opt("Q", "Same as --quiet.", hidden=True),
        ),
        *APPLICATION_OPTIONS,
    ),
    usage="[ACTION] [OPTION ...]",
    description="The score is the node attribute master-RESOURCE. New agents should call `crm_attribute "
    "--promotion`, whose scores are transient by default.",
    examples=(
        Example(
            "Offer this node's instance of db for promotion", "crm_master --resource db --lifetime reboot --update 100"
        ),
    ),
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
