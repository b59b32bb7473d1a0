"""The option table of `crm_resource`, and the `OperationContext` that is passed to the handler of each operation.

The context also loads the scheduler's working set, either in full or narrowed to one resource for fast queries.
"""

from __future__ import annotations

import msgspec
from lxml import etree

from quorate.core.scheduler import WorkingSet, unpack

from ..backends import Backend
from ..command_line.options import APPLICATION_OPTIONS, OUTPUT_OPTIONS, OptionTable, ParsedArgs, opt
from ..commands import resources
from ..commands.resources import INSTANCE, META, UTILIZATION, XML_ATTRIBUTES
from ..invocation import Invocation
from .output import CommandOutput

_QUERY_GROUP, _COMMAND_GROUP, _LOCATION_GROUP, _ADVANCED_GROUP, _ADDITIONAL_GROUP = (
    "Queries",
    "Commands",
    "Locations",
    "Advanced",
    "Additional Options",
)
TABLE = OptionTable(
    "crm_resource",
    "crm_resource - perform tasks related to Pacemaker cluster resources",
    (
        *OUTPUT_OPTIONS,
        opt("L list", "List all cluster resources with status", group=_QUERY_GROUP),
        opt(
            "l list-raw",
            "List IDs of all instantiated resources (individual members rather than groups etc.)",
            group=_QUERY_GROUP,
        ),
        opt(
            "c list-cts",
            "List resources in the format of Pacemaker's Cluster Test Suite",
            group=_QUERY_GROUP,
            hidden=True,
        ),
        opt(
            "O list-operations",
            "List active resource operations, optionally filtered by --resource and/or --node",
            group=_QUERY_GROUP,
        ),
        opt(
            "o list-all-operations",
            "List all resource operations, optionally filtered by --resource and/or --node",
            group=_QUERY_GROUP,
        ),
        opt(
            "list-options",
            "List the options that can be set. Valid values: primitive, fencing",
            "TYPE",
            group=_QUERY_GROUP,
        ),
        opt("list-standards", "List supported standards", group=_QUERY_GROUP),
        opt("list-ocf-providers", "List all available OCF providers", group=_QUERY_GROUP),
        opt(
            "list-agents",
            "List all agents available for the named standard and/or provider",
            "STD:PROV",
            group=_QUERY_GROUP,
        ),
        opt(
            "list-ocf-alternatives", "List all available providers for the named OCF agent", "AGENT", group=_QUERY_GROUP
        ),
        opt("show-metadata", "Show the metadata for the named class:provider:agent", "SPEC", group=_QUERY_GROUP),
        opt("q query-xml", "Show XML configuration of resource (after any template expansion)", group=_QUERY_GROUP),
        opt(
            "w query-xml-raw", "Show XML configuration of resource (before any template expansion)", group=_QUERY_GROUP
        ),
        opt(
            "g get-parameter",
            "Display named parameter for resource (use instance attribute unless --meta or --utilization is specified)",
            "PARAM",
            group=_QUERY_GROUP,
        ),
        opt(
            "G get-property",
            "Display named property of resource ('type', 'class', 'provider')",
            "PROPERTY",
            group=_QUERY_GROUP,
        ),
        opt("W locate", "Show node(s) currently running resource", group=_QUERY_GROUP),
        opt(
            "a constraints",
            "Display the location and colocation constraints that apply to a resource",
            group=_QUERY_GROUP,
        ),
        opt("A stack", "Equivalent to --constraints --recursive", group=_QUERY_GROUP),
        opt(
            "Y why",
            "Show why resources are not running, optionally filtered by --resource and/or --node",
            group=_QUERY_GROUP,
        ),
        opt(
            "C cleanup",
            "If resource has any past failures, clear its history and fail count. Optionally filtered by "
            "--resource, --node, --operation and --interval (otherwise all).",
            group=_COMMAND_GROUP,
        ),
        opt(
            "R refresh P reprobe",
            "Delete resource's history (including failures) so its current state is rechecked. "
            "Optionally filtered by --resource and --node (otherwise all).",
            group=_COMMAND_GROUP,
        ),
        opt(
            "p set-parameter",
            "Set named parameter for resource (requires -v). Use instance attribute unless --meta or "
            "--utilization is specified.",
            "PARAM",
            group=_COMMAND_GROUP,
        ),
        opt(
            "d delete-parameter",
            "Delete named parameter for resource. Use instance attribute unless --meta or --utilization is specified.",
            "PARAM",
            group=_COMMAND_GROUP,
        ),
        opt(
            "S set-property",
            "Set resource property (type, class, provider) (requires -t and -v)",
            "PROPERTY",
            group=_COMMAND_GROUP,
            hidden=True,
        ),
        opt(
            "M move migrate",
            "Create a constraint to move resource. If --node is specified, the constraint will be to move to "
            "that node, otherwise it will be to ban the current node.",
            group=_LOCATION_GROUP,
        ),
        opt(
            "B ban",
            "Create a constraint to keep resource off a node. Optional: --node, --lifetime, --promoted.",
            group=_LOCATION_GROUP,
        ),
        opt(
            "U clear un-move unmove un-migrate unmigrate",
            "Remove all constraints created by the --ban and/or --move "
            "commands. Requires: --resource. Optional: --node, --promoted, --expired.",
            group=_LOCATION_GROUP,
        ),
        opt(
            "e expired",
            "Modifies the --clear argument to remove constraints with expired lifetimes.",
            group=_LOCATION_GROUP,
        ),
        opt(
            "u lifetime",
            "Lifespan (as ISO 8601 duration) of created constraints (with -B, -M)",
            "TIMESPEC",
            group=_LOCATION_GROUP,
        ),
        opt("promoted master", "Limit scope of command to promoted role (with -B, -M, -U).", group=_LOCATION_GROUP),
        opt("D delete", "(Advanced) Delete a resource from the CIB. Required: -t", group=_ADVANCED_GROUP),
        opt("F fail", "(Advanced) Tell the cluster this resource has failed", group=_ADVANCED_GROUP),
        opt(
            "restart",
            "(Advanced) Tell the cluster to restart this resource and anything that depends on it",
            group=_ADVANCED_GROUP,
        ),
        opt("wait", "(Advanced) Wait until the cluster settles into a stable state", group=_ADVANCED_GROUP),
        opt(
            "digests",
            "(Advanced) Show parameter hashes that Pacemaker uses to detect configuration changes",
            group=_ADVANCED_GROUP,
        ),
        *(
            opt(
                f"force-{verb}",
                f"(Advanced) Bypass the cluster and {verb} a resource on the local node",
                group=_ADVANCED_GROUP,
            )
            for verb in ("demote", "stop", "start", "promote")
        ),
        opt(
            "force-check",
            "(Advanced) Bypass the cluster and check the state of a resource on the local node",
            "LEVEL",
            optional=True,
            group=_ADVANCED_GROUP,
        ),
        opt(
            "validate",
            "Validate resource configuration by calling agent's validate-all action",
            "LEVEL",
            optional=True,
            group=_COMMAND_GROUP,
        ),
        opt("N node H host-uname host", "Node name", "NAME", group=_ADDITIONAL_GROUP),
        opt(
            "recursive", "Follow colocation chains when using --set-parameter or --constraints", group=_ADDITIONAL_GROUP
        ),
        opt(
            "t resource-type",
            "Resource XML element (primitive, group, etc.) (with -D)",
            "ELEMENT",
            group=_ADDITIONAL_GROUP,
        ),
        opt("v parameter-value property-value", "Value to use with -p", "PARAM", group=_ADDITIONAL_GROUP),
        opt(
            "m meta",
            "Use resource meta-attribute instead of instance attribute (with -p, -g, -d)",
            group=_ADDITIONAL_GROUP,
        ),
        opt(
            "z utilization",
            "Use resource utilization attribute instead of instance attribute (with -p, -g, -d)",
            group=_ADDITIONAL_GROUP,
        ),
        opt(
            "element",
            "Use an attribute of the resource's XML element, such as its description (with -p, -g, -d)",
            group=_ADDITIONAL_GROUP,
        ),
        opt("n operation", "Operation to clear instead of all (with -C -r)", "OPERATION", group=_ADDITIONAL_GROUP),
        opt("I interval", "Interval of operation to clear (default 0) (with -C -r -n)", "N", group=_ADDITIONAL_GROUP),
        opt("class", "The standard the resource agent conforms to", "CLASS", group=_ADDITIONAL_GROUP),
        opt("agent", "The agent to use (for example, IPaddr)", "AGENT", group=_ADDITIONAL_GROUP),
        opt("provider", "The vendor that supplies the resource agent", "PROVIDER", group=_ADDITIONAL_GROUP),
        opt("option", "Specify a device configuration parameter as NAME=VALUE", "PARAM", group=_ADDITIONAL_GROUP),
        opt(
            "s set-name", "(Advanced) XML ID of attributes element to use (with -p, -d)", "ID", group=_ADDITIONAL_GROUP
        ),
        opt("i nvpair", "(Advanced) XML ID of nvpair element to use (with -p, -d)", "ID", group=_ADDITIONAL_GROUP),
        opt(
            "T timeout",
            "(Advanced) Abort if command does not finish in this time (with --restart, --wait, --force-*)",
            "N",
            group=_ADDITIONAL_GROUP,
        ),
        opt(
            "f force",
            "If making CIB changes, do so regardless of quorum. See help for individual commands for additional "
            "behavior.",
            group=_ADDITIONAL_GROUP,
        ),
        opt(
            "x xml-file",
            "Read and change the configuration in a file instead of the cluster",
            "FILE",
            group=_ADDITIONAL_GROUP,
            hidden=True,
        ),
        opt("all", "With --list-options: also list advanced and deprecated options", group=_ADDITIONAL_GROUP),
        opt("Q quiet", "Be less descriptive in output.", group="Application Options"),
        opt("r resource", "Resource ID", "ID", group="Application Options"),
        *APPLICATION_OPTIONS,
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

    def load_working_set(self) -> WorkingSet:
        return resources.load_working_set(self.backend, self.call.now())

    def load_working_set_with_state(self) -> WorkingSet:
        """Return the working set for an operation that depends on where resources run. Fail if the user is not allowed
        to see where they run.
        """
        return resources.require_status_visible(self.backend, self.load_working_set())

    def load_narrowed_working_set(self) -> WorkingSet:
        """Return a working set that is just large enough for queries about this one resource."""
        return _load_narrowed(self.backend, self.resource_id, self.call.now())

    def load_narrowed_with_state(self) -> WorkingSet:
        """Like `load_narrowed_working_set`, but fail if the user may not see where resources run."""
        return resources.require_status_visible(self.backend, self.load_narrowed_working_set())


# Querying one resource without unpacking the status of all the others. Agents ask where a resource runs every few
# seconds, and the status of a hundred other resources does not affect the answer. The narrowed CIB keeps the resource
# with its parents and members, everything that defines a node (remote and guest nodes, bundles), templates, the state
# of every node, and the operation history of the resources that are kept.


def _load_narrowed(backend: Backend, name: str, now: int) -> WorkingSet:
    """Return a working set with only the resource `name` and what affects its state.

    If `name` is unknown, return the full working set.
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
