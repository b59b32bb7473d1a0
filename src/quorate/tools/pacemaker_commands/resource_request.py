"""The option table of `crm_resource`, and the `OperationContext` that is passed to the handler of each operation.

The context also loads the cluster, either in full or narrowed to one resource for fast queries.
"""

from __future__ import annotations

import msgspec
from lxml import etree

from quorate.core.scheduler import Cluster, unpack

from ..backends import Backend
from ..command_line.options import (
    APPLICATION_OPTIONS,
    OUTPUT_GROUP,
    OUTPUT_OPTIONS,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
)
from ..commands import resources
from ..commands.resources import INSTANCE, META, UTILIZATION, XML_ATTRIBUTES
from ..invocation import Invocation
from .output import CommandOutput

TABLE = OptionTable(
    "crm_resource",
    "Inspect, move, reconfigure or recover a resource",
    (
        *option_group(
            "What to act on",
            opt("r resource", "The primitive, group, clone or bundle that the action is about.", "ID"),
            opt("N node H host-uname host", "The destination of --move. Other actions are limited to NODE.", "NODE"),
        ),
        *option_group(
            "Inspect",
            opt(
                "L list",
                "Print the tree of resources, and the state of each. This is what happens if you give no action.",
            ),
            opt("l list-raw", "Print one primitive's id per line, for scripts."),
            opt("c list-cts", "Print resources and colocations as Pacemaker's test suite reads them.", hidden=True),
            opt("W locate", "Print where the resource is active, and where it is promoted."),
            opt(
                "Y why", "Say whether resources run, and which settings hold them back. `quorate explain` goes deeper."
            ),
            opt(
                "a constraints", "Print the resource's node scores, and what is colocated with it in either direction."
            ),
            opt("A stack", "Like --constraints, but continue through the colocated resources."),
            opt(
                "O list-operations",
                "Print each node's results since it last started or probed a resource, unless a stop followed.",
            ),
            opt("o list-all-operations", "Print every recorded result, also of stopped resources."),
            opt("q query-xml", "Print the resource's definition, merged with what it inherits from its template."),
            opt("w query-xml-raw", "Print the resource's definition exactly as the CIB has it."),
            opt("G get-property", "Print one attribute of the resource's XML element, such as type.", "PROPERTY"),
            opt(
                "digests",
                "Print the checksums of a primitive's parameters on --node. Add NAME=VALUE arguments to see which of "
                "them a change would alter.",
            ),
        ),
        *option_group(
            "Move",
            opt(
                "M move migrate",
                "Pin the resource to --node until you run --clear. Without --node, this works like --ban.",
            ),
            opt(
                "B ban",
                "Forbid the resource on --node, or else where it runs now. Until --clear, it stays away even if no "
                "other node is left.",
            ),
            opt(
                "U clear un-move unmove un-migrate unmigrate",
                "Undo earlier moves and bans, or only those about --node. The resource may move back.",
            ),
            opt(
                "u lifetime",
                "Let this move or ban expire by itself: PT30M is half an hour, and P1D is a day.",
                "DURATION",
            ),
            opt(
                "e expired",
                "Make --clear spare the moves and bans that still apply. Without --resource, it tidies up after all "
                "resources.",
            ),
            opt(
                "promoted master",
                "Move or ban just the promotion, so that the instance keeps running unpromoted. --clear ignores this.",
            ),
        ),
        *option_group(
            "Reconfigure",
            opt("g get-parameter", "Print the value that NAME has for this resource.", "NAME"),
            opt(
                "p set-parameter",
                "Store --parameter-value under NAME. A changed agent parameter restarts or reloads the resource.",
                "NAME",
            ),
            opt("v parameter-value property-value", "What --set-parameter stores. It must not be empty.", "VALUE"),
            opt("d delete-parameter", "Remove NAME, so that its default applies again.", "NAME"),
            opt("m meta", "NAME is a setting for the cluster, such as target-role, and not for the agent."),
            opt("z utilization", "NAME is a capacity that the resource consumes, such as memory."),
            opt("element", "NAME belongs to the resource's XML element itself, such as description."),
            opt("s set-name", "Change NAME only in the set with this id.", "ID"),
            opt("i nvpair", "Change only the nvpair with this id. --set-parameter creates it if it is missing.", "ID"),
            opt(
                "recursive",
                "Make --set-parameter also change every resource that colocations place with this one, and "
                "--constraints follow chains of colocations.",
            ),
            opt("D delete", "Remove the resource's definition. Needs --resource-type."),
            opt("t resource-type", "What --delete is to remove: a primitive, group, clone or bundle.", "KIND"),
            opt("S set-property", "Fails. Use `cibadmin --modify`.", "PROPERTY", hidden=True),
            opt("x xml-file", "Work on FILE, as if CIB_file named it.", "FILE", hidden=True),
        ),
        *option_group(
            "Recover",
            opt(
                "C cleanup",
                "Forget failures, so that the cluster tries again where it had given up. Covers every resource and "
                "node unless you name one.",
            ),
            opt(
                "n operation",
                "Make --cleanup forget only this operation's failures, such as start. Needs --resource.",
                "OPERATION",
            ),
            opt("I interval", "Which recurring --operation is meant, such as 10s.", "DURATION"),
            opt(
                "R refresh P reprobe",
                "Forget successes as well as failures, and probe again. Use it after you started or stopped a "
                "service by hand.",
            ),
            opt(
                "restart",
                "Stop the resource, start it again, and wait for both. Its dependents restart too. For one instance "
                "of a clone, add --node.",
            ),
            opt("F fail", "Record a failure that no monitor has seen. The cluster recovers as from a real one."),
            opt("wait", "Return when the cluster has no action left to run."),
        ),
        *option_group(
            "Run the agent here, without the cluster's knowledge (NAME=VALUE overrides a parameter)",
            opt(
                "validate",
                "Have the agent judge the parameters of --resource, or those given with --option. LEVEL becomes "
                "OCF_CHECK_LEVEL.",
                "LEVEL",
                optional=True,
            ),
            opt(
                "force-check",
                "Run one monitor, and exit with the agent's code. LEVEL becomes OCF_CHECK_LEVEL.",
                "LEVEL",
                optional=True,
            ),
            opt(
                "force-start",
                "Run start, and print the agent's output. If the resource is active elsewhere, it then runs twice.",
            ),
            opt("force-stop", "Run stop. The cluster's next monitor takes that for a failure."),
            opt("force-promote", "Run promote, even if another instance is promoted already."),
            opt("force-demote", "Run demote. The cluster's next monitor takes that for a failure."),
            opt("class", "For --validate without --resource: the `ocf` of ocf:heartbeat:IPaddr2.", "CLASS"),
            opt("provider", "For --validate without --resource: the `heartbeat` of ocf:heartbeat:IPaddr2.", "PROVIDER"),
            opt("agent", "For --validate without --resource: the `IPaddr2` of ocf:heartbeat:IPaddr2.", "AGENT"),
            opt("option", "For --validate without --resource: one parameter. Repeat it for more.", "NAME=VALUE"),
        ),
        *option_group(
            "Find agents and settings",
            opt("list-standards", "Print the agent classes that quorate can run, such as ocf and systemd."),
            opt("list-ocf-providers", "Print the providers installed on this node, such as heartbeat."),
            opt(
                "list-agents",
                "Print this node's agents of CLASS, which may include a provider: ocf:heartbeat.",
                "CLASS",
            ),
            opt("list-ocf-alternatives", "Print which providers ship an agent called AGENT.", "AGENT"),
            opt(
                "show-metadata",
                "Print the XML in which an agent, such as ocf:heartbeat:IPaddr2, describes its parameters.",
                "AGENT",
            ),
            opt(
                "list-options",
                "Describe the meta attributes (TYPE `primitive`), or the parameters common to fence devices "
                "(`fencing`).",
                "TYPE",
            ),
            opt("all", "Make --list-options include rarely needed and obsolete settings."),
        ),
        *option_group(
            "Limits and safeguards",
            opt(
                "T timeout",
                "Give up after this long. Default: 1h for --wait and for each half of --restart, and 20s for an agent.",
                "DURATION",
            ),
            opt(
                "f force",
                "Skip safeguards, but never the need for quorum. A parameter is changed despite failed checks, and "
                "an agent runs despite an active clone instance. Parameter changes, --cleanup, --refresh and "
                "--constraints keep to the named resource, without its parent. --move also bans the old node, and "
                "--clear with --node also undoes a move to another node.",
            ),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("Q quiet", "Leave out confirmations and the warning about a ban. --locate prints bare node names."),
        ),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="[ACTION] [--resource ID] [OPTION ...] [NAME=VALUE ...]",
    description="Most actions need --resource. A move or a new parameter returns as soon as it is stored; a second "
    "call with --wait returns when the cluster has acted on it.",
    examples=(
        Example("Switch web over to n2", "crm_resource --resource web --move --node n2"),
        Example("Let the cluster choose its node again", "crm_resource --resource web --clear"),
        Example("Forget its failures after a repair", "crm_resource --resource web --cleanup"),
        Example(
            "Stop it, and keep it stopped",
            "crm_resource --resource web --meta --set-parameter target-role --parameter-value Stopped",
        ),
    ),
)

# the kind of parameter that each option selects
_PARAMETER_KINDS = {"meta": META, "utilization": UTILIZATION, "element": XML_ATTRIBUTES}


class OperationContext(msgspec.Struct, kw_only=True):
    """The arguments, output and backend of one crm_resource operation."""

    call: Invocation
    parsed: ParsedArgs
    output: CommandOutput
    backend: Backend
    argument: str  # The argument of the operation's option, such as the parameter name.
    resource_id: str  # The resource given with --resource, or "".

    def print_info(self, text: str) -> None:
        """Print a message about what was done, except with --quiet or XML output."""
        if not self.output.is_xml and "quiet" not in self.parsed:
            self.output.print_line(text)

    @property
    def node(self) -> str | None:
        return self.parsed.get("node")

    @property
    def parameter_kind(self) -> str:
        last_option = self.parsed.last_of(*_PARAMETER_KINDS)
        return INSTANCE if last_option is None else _PARAMETER_KINDS[last_option[0]]

    def load_cluster(self) -> Cluster:
        return resources.load_cluster(self.backend, self.call.now())

    def load_cluster_with_state(self) -> Cluster:
        """Return the cluster for an operation that depends on where resources run. Fail if the user is not allowed
        to see where they run.
        """
        return resources.require_status_visible(self.backend, self.load_cluster())

    def load_narrowed_cluster(self) -> Cluster:
        """Return a cluster that is just large enough for queries about this one resource."""
        return _load_narrowed(self.backend, self.resource_id, self.call.now())

    def load_narrowed_with_state(self) -> Cluster:
        """Like `load_narrowed_cluster`, but fail if the user may not see where resources run."""
        return resources.require_status_visible(self.backend, self.load_narrowed_cluster())


# Querying one resource without unpacking the status of all the others. Agents ask where a resource runs every few
# seconds, and the status of a hundred other resources does not affect the answer. The narrowed CIB keeps the resource
# with its parents and members, everything that defines a node (remote and guest nodes, bundles), templates, the state
# of every node, and the operation history of the resources that are kept.


def _load_narrowed(backend: Backend, name: str, now: int) -> Cluster:
    """Return a cluster with only the resource `name` and what affects its state.

    If `name` is unknown, return the full cluster.
    """
    root = backend.cib().root
    narrow_cib(root, name)
    return unpack(root, now)


def narrow_cib(root: etree._Element, name: str) -> bool:
    """Remove from the CIB, in place, everything that does not affect the resource `name`.

    Return False and change nothing if there is no such id, or if the resource uses `id-ref`.
    """
    resources = root.find("configuration/resources")
    if resources is None:
        return False
    target_ids = {name, name.partition(":")[0]}
    top_resources = list(resources)
    matching_resources = [
        top for top in top_resources if any(element.get("id") in target_ids for element in top.iter(_RESOURCE_TAGS))
    ]
    if not matching_resources or any(element.get("id-ref") for top in matching_resources for element in top.iter()):
        return False  # the target of an id-ref may be anywhere
    kept_ids: set[str] = set()
    for top in top_resources:
        if top in matching_resources or top.tag in ("template", "bundle") or _may_define_node(top):
            kept_ids.update(str(element.get("id")) for element in top.iter("primitive"))
        else:
            resources.remove(top)
    if resources.find("bundle") is not None:
        # keep all history: the implicit resources of a bundle have ids that are not in the configuration
        return True
    for history in root.iterfind("status/node_state/lrm/lrm_resources"):
        for entry in list(history):
            if (entry.get("id") or "").partition(":")[0] not in kept_ids:
                history.remove(entry)
    return True


_RESOURCE_TAGS = ("primitive", "group", "clone", "master", "bundle")


def _may_define_node(top: etree._Element) -> bool:
    return any(
        primitive.get("type") == "remote" or primitive.get("template") is not None
        for primitive in top.iter("primitive")
    ) or any(pair.get("name") in ("remote-node", "container") for pair in top.iter("nvpair"))
