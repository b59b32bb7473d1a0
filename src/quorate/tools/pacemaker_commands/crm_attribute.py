"""crm_attribute: query and update cluster options, defaults and node attributes."""

from __future__ import annotations

from contextlib import closing

from ..backends import Backend, open_backend
from ..command_line.options import APPLICATION_OPTIONS, OUTPUT_OPTIONS, OptionTable, ParsedArgs, opt
from ..commands import attributes
from ..commands.attributes import AttributeSelection, MatchedAttribute
from ..failure import CommandFailed, Exit, NoSuchNode, errno_text
from ..invocation import Invocation
from .output import CommandOutput, with_output

_SELECTION_GROUP, _COMMAND_GROUP, _ADDITIONAL_GROUP = "Selecting attributes", "Commands", "Additional options"
TABLE = OptionTable(
    "crm_attribute",
    "crm_attribute - query and update Pacemaker cluster options and node attributes",
    (
        *OUTPUT_OPTIONS,
        opt(
            "i id attr-id",
            "(Advanced) Operate on instance of specified attribute with this XML ID",
            "XML_ID",
            group=_SELECTION_GROUP,
        ),
        opt(
            "n name attr-name",
            "Operate on attribute or option with this name. For queries, this is optional, in which "
            "case all matching attributes will be returned.",
            "NAME",
            group=_SELECTION_GROUP,
        ),
        opt(
            "P pattern",
            "Operate on all attributes matching this pattern (with -G, or with -v/-D for node attributes)",
            "PATTERN",
            group=_SELECTION_GROUP,
        ),
        opt(
            "p promotion",
            "Operate on node attribute used as promotion score for specified resource, or resource given in "
            "OCF_RESOURCE_INSTANCE environment variable if none is specified; this also defaults -l/--lifetime to reboot",
            "RESOURCE",
            optional=True,
            group=_SELECTION_GROUP,
        ),
        opt(
            "s set-name",
            "(Advanced) Operate on instance of specified attribute that is within set with this XML ID",
            "NAME",
            group=_SELECTION_GROUP,
        ),
        opt("L list-options", "List the options that can be set. Valid values: cluster", "TYPE", group=_COMMAND_GROUP),
        opt("D delete delete-attr", "Delete the attribute/option", group=_COMMAND_GROUP),
        opt("G query get-value", "Query the current value of the attribute/option.", group=_COMMAND_GROUP),
        opt("v update attr-value", "Update the value of the attribute/option", "VALUE", group=_COMMAND_GROUP),
        opt(
            "d default",
            "(Advanced) Default value to display if none is found in configuration",
            "VALUE",
            group=_ADDITIONAL_GROUP,
        ),
        opt(
            "l lifetime",
            "Lifetime of the node attribute. Valid values: reboot, forever",
            "LIFETIME",
            group=_ADDITIONAL_GROUP,
        ),
        opt(
            "N node uname node-uname",
            "Set a node attribute for named node (instead of a cluster option).",
            "NODE",
            group=_ADDITIONAL_GROUP,
        ),
        opt("U", "Old name of -N", "NODE", group=_ADDITIONAL_GROUP, hidden=True),
        opt(
            "t type",
            "Which part of the configuration to update/delete/query the option in. Valid values: crm_config, "
            "rsc_defaults, op_defaults, tickets, nodes, status",
            "SECTION",
            group=_ADDITIONAL_GROUP,
        ),
        opt(
            "score",
            "Accepted for compatibility: a VALUE of 'value++' or 'value+=N' always adds to the old one",
            group=_ADDITIONAL_GROUP,
        ),
        opt("z utilization", "Set an utilization attribute for the node.", group=_ADDITIONAL_GROUP),
        opt("a all", "With --list-options: also list advanced and deprecated options", group=_ADDITIONAL_GROUP),
        opt("Q", "Old name of -q", group=_ADDITIONAL_GROUP, hidden=True),
        opt("u uuid node-uuid", "Old name of -N, by id", "ID", group=_ADDITIONAL_GROUP, hidden=True),
        opt("q quiet", "Print only the value on stdout", group="Application Options"),
        *APPLICATION_OPTIONS,
    ),
)


@with_output(TABLE)
def main(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    if (option_type := parsed.get("list-options")) is not None:
        if option_type != "cluster":
            raise CommandFailed(Exit.USAGE, f"Invalid --list-options value '{option_type}'. Allowed values: cluster")
        from . import option_lists  # imported late, so that calls from agents do not load the option tables

        return option_lists.print_option_list(output, option_type, show_all="all" in parsed)
    selection = _build_selection(call, parsed)
    command = parsed.last_of("query", "update", "delete")
    if (
        command is not None
        and command[0] != "query"
        and selection.pattern is not None
        and selection.section not in ("nodes", "status")
    ):
        raise CommandFailed(
            Exit.USAGE, "Error: pattern can only be used with query, or to update or delete node attributes"
        )
    if command is not None and command[0] == "delete" and not selection.name and not selection.pattern:
        raise CommandFailed(Exit.USAGE, "Error: must specify attribute name or pattern to delete")
    with closing(open_backend(call)) as backend:
        if command is None or command[0] == "query":
            return _query(parsed, output, backend, selection)
        if command[0] == "update":
            return _update(call, backend, selection, command[1])
        kind = "option" if selection.section in attributes.OPTION_SECTIONS else "attribute"
        for attribute in attributes.delete_attributes(backend, selection):
            if "quiet" not in parsed and "Q" not in parsed and not output.is_xml:
                output.print_line(f"Deleted {selection.section} {kind}: id={attribute.id} name={attribute.name}")
        return 0


def _warn_about_cluster_option(call: Invocation, backend: Backend, name: str, value: str, set_id: str | None) -> None:
    """Warn about a suspicious name or value of a cluster option.

    As in Pacemaker, any value is accepted, so this only prints how the cluster will interpret it. An unknown name
    is checked only in the default property set, because other programs keep their own names in other sets.
    """
    from quorate.model.cib.nvpairs import BOOTSTRAP_SET_ID

    # imported late: calls from agents do not need it
    from quorate.model.options import CLUSTER_OPTIONS_BY_NAME, check_cluster_option
    from quorate.model.options.lookup import overruled_option_warnings, truncation_warning
    from quorate.model.reports import Severity
    from quorate.model.words import in_words

    if set_id not in (None, BOOTSTRAP_SET_ID) and name not in CLUSTER_OPTIONS_BY_NAME:
        return
    report = check_cluster_option(name, value)
    if report is not None:
        call.print_error(
            f"warning: {report.message}" + (f"; {in_words(report.remedy)}" if report.severity is Severity.ERROR else "")
        )
    if (partial_value_warning := truncation_warning(CLUSTER_OPTIONS_BY_NAME, name, value)) is not None:
        call.print_error(f"warning: {in_words(partial_value_warning)}")
    if name in CLUSTER_OPTIONS_BY_NAME and len(CLUSTER_OPTIONS_BY_NAME[name].names) > 1:
        for overruled_option in overruled_option_warnings(backend.cib().root):
            call.print_error(f"warning: {overruled_option.message}")


def _warn_about_default(call: Invocation, name: str, value: str) -> None:
    from quorate.model.options import OPERATION_OPTIONS_BY_NAME, RESOURCE_OPTIONS_BY_NAME
    from quorate.model.options.lookup import misspelling_hint, truncation_warning
    from quorate.model.words import in_words

    known_options = RESOURCE_OPTIONS_BY_NAME | OPERATION_OPTIONS_BY_NAME
    for warning in filter(
        None, (misspelling_hint(name, known_options), truncation_warning(known_options, name, value))
    ):
        call.print_error(f"warning: {in_words(warning)}")


def _update(call: Invocation, backend: Backend, selection: AttributeSelection, value: str) -> int:
    try:
        attributes.set_attribute_value(backend, selection, value)
    except CommandFailed as failure:
        if failure.code == Exit.NOSUCH and not isinstance(failure, NoSuchNode):
            call.print_error(f"Error setting {selection.name}={value} (section={selection.section}): {failure.message}")
            raise CommandFailed(failure.code, f"Error performing operation: {errno_text(failure.code)}") from None
        raise
    if selection.section == "crm_config" and selection.name:
        _warn_about_cluster_option(call, backend, selection.name, value, selection.set_id)
    if selection.section in ("rsc_defaults", "op_defaults") and selection.name:
        _warn_about_default(call, selection.name, value)
    return 0


def _build_selection(call: Invocation, parsed: ParsedArgs) -> AttributeSelection:
    """Build the selection of attributes from the command line and the agent's environment."""
    name = parsed.get("name")
    lifetime = parsed.get("lifetime")
    if "promotion" in parsed:
        resource = parsed.get_text("promotion") or call.environ.get("OCF_RESOURCE_INSTANCE", "")
        if not resource:
            raise CommandFailed(
                Exit.USAGE, "-p/--promotion must be called from an OCF resource agent or with a resource ID specified"
            )
        name = attributes.promotion_score_name(resource)
        lifetime = lifetime or "reboot"
    node = parsed.get("node") or parsed.get("U") or parsed.get("uuid")
    section = _section(parsed, node, lifetime, "promotion" in parsed)
    if section in ("nodes", "status") and node is None:
        node = call.default_attribute_node or call.environ.get("CRM_meta_on_node")
    return AttributeSelection(
        section=section,
        node=node,
        name=name,
        pattern=parsed.get("pattern"),
        set_id=parsed.get("set-name"),
        pair_id=parsed.get("id"),
        utilization="utilization" in parsed,
    )


def _section(parsed: ParsedArgs, node: str | None, lifetime: str | None, promotion: bool) -> str:
    """Return the CIB section that --type, --lifetime and --node select."""
    section = parsed.get("type")
    if lifetime in ("reboot", "status"):
        return "status"
    if lifetime in ("forever", "nodes"):
        return "nodes" if section in (None, "nodes", "status") else str(section)
    if lifetime is not None:
        raise CommandFailed(Exit.USAGE, f"Invalid lifetime {lifetime!r}: it is reboot or forever")
    if section is None:
        return "nodes" if node is not None or "utilization" in parsed or promotion else "crm_config"
    if section not in attributes.SECTIONS:
        raise CommandFailed(Exit.NOSUCH, f"Unknown section {section!r}: one of {', '.join(attributes.SECTIONS)}")
    return section


def _query(parsed: ParsedArgs, output: CommandOutput, backend: Backend, selection: AttributeSelection) -> int:
    try:
        matches = attributes.find_attributes(backend, selection)
    except CommandFailed as failure:
        if failure.code != Exit.NOSUCH or parsed.get("default") is None or isinstance(failure, NoSuchNode):
            raise
        matches = []
    default = parsed.get("default")
    requested_name = selection.name or selection.pattern
    if not matches and default is not None and requested_name is not None:
        _print_attribute(
            parsed,
            output,
            selection,
            MatchedAttribute(name=requested_name, value=default, host=selection.node),
            with_host=True,
        )
        return 0
    if not matches:
        raise CommandFailed(Exit.NOSUCH, f"Error performing operation: {errno_text(Exit.NOSUCH)}")
    for entry in matches:
        _print_attribute(parsed, output, selection, entry)
    return 0


def _print_attribute(
    parsed: ParsedArgs,
    output: CommandOutput,
    selection: AttributeSelection,
    attribute: MatchedAttribute,
    *,
    with_host: bool = False,
) -> None:
    if output.is_xml:
        element = output.add_element("attribute", name=attribute.name, value=attribute.value, scope=selection.section)
        if with_host and attribute.host:
            element.set("host", attribute.host)
    elif "quiet" in parsed or "Q" in parsed:
        output.print_value(attribute.value)
    else:
        output.print_line(f"scope={selection.section}  name={attribute.name} value={attribute.value}")
