"""crm_attribute: query and update cluster options, defaults and node attributes."""

from __future__ import annotations

from contextlib import closing

from quorate.model.values import is_true

from ..backends import Backend, open_backend
from ..command_line.options import (
    APPLICATION_OPTIONS,
    IGNORED_GROUP,
    OUTPUT_GROUP,
    OUTPUT_OPTIONS,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
)
from ..commands import attributes
from ..commands.attributes import AttributeSelection, MatchedAttribute
from ..failure import CommandFailed, Exit, NoSuchNode, errno_text
from ..invocation import Invocation
from .output import CommandOutput, with_output

TABLE = OptionTable(
    "crm_attribute",
    "Read or change a cluster property, a default or a node attribute",
    (
        *option_group(
            "Actions",
            opt(
                "G query get-value",
                "Print what is stored, or exit with 105 if nothing is. This is what happens if you give no action.",
            ),
            opt(
                "v update attr-value",
                "Store VALUE, which the cluster acts on at once. A misspelt property is stored too, with a warning.",
                "VALUE",
            ),
            opt("D delete delete-attr", "Remove the entry, so that its default applies again."),
            opt(
                "L list-options", "Describe the cluster properties with their defaults. TYPE must be `cluster`.", "TYPE"
            ),
        ),
        *option_group(
            "Which entry",
            opt("n name attr-name", "Act on the entry called NAME. A query without it prints every entry.", "NAME"),
            opt(
                "P pattern",
                "Act on each entry whose name fits REGEX. Only node attributes can be changed this way.",
                "REGEX",
            ),
            opt(
                "p promotion",
                "Act on master-RESOURCE, the score that decides where a clone is promoted. It is transient unless "
                "you give --lifetime. Agents may omit RESOURCE.",
                "RESOURCE",
                optional=True,
            ),
            opt("i id attr-id", "Pick the nvpair with this id, when several have the same name.", "ID"),
            opt("s set-name", "Look and write only in the set with this id.", "ID"),
        ),
        *option_group(
            "Where it is stored",
            opt(
                "N node uname node-uname",
                "Act on NODE's attributes. They are permanent unless you give --lifetime.",
                "NODE",
            ),
            opt(
                "l lifetime",
                "Choose between a node's permanent attributes (forever) and those that it loses when it leaves "
                "(reboot).",
                "LIFETIME",
            ),
            opt("z utilization", "Act on a capacity of the node, such as cpu or memory."),
            opt(
                "t type",
                "Name the place directly: crm_config for properties, nodes or status for node attributes, "
                "op_defaults, rsc_defaults or tickets.",
                "SECTION",
            ),
            opt("U", "Same as --node.", "NODE", hidden=True),
            opt("u uuid node-uuid", "Another spelling of --node. It takes a name too, not an id.", "NODE", hidden=True),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("d default", "Make a query that finds nothing print VALUE and succeed.", "VALUE"),
            opt("q quiet", "Leave out scope= and name=, so that a script gets the bare value."),
            opt("Q", "Same as --quiet.", hidden=True),
            opt("a all", "Make --list-options include rarely needed and obsolete properties."),
        ),
        *option_group(IGNORED_GROUP, opt("score", "--update always treats value++ and value+=N as additions.")),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="[ACTION] [OPTION ...]",
    description="The command works on cluster properties, unless --node, --lifetime, --promotion, --utilization or "
    "--type selects another place.",
    examples=(
        Example(
            "Record where n2 stands, for use in location rules", "crm_attribute --node n2 --name rack --update east"
        ),
        Example("Read that in a script", "crm_attribute --node n2 --name rack --query --quiet"),
        Example(
            "Have the cluster leave all services as they are", "crm_attribute --name maintenance-mode --update true"
        ),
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
            Exit.USAGE, "--pattern changes only node attributes: add --node or --lifetime, or use --name"
        )
    if command is not None and command[0] == "delete" and not selection.name and not selection.pattern:
        raise CommandFailed(Exit.USAGE, "Say what to delete, with --name or --pattern")
    with closing(open_backend(call)) as backend:
        if command is None or command[0] == "query":
            return _query(parsed, output, backend, selection)
        if command[0] == "update":
            if not _confirm_standby(call, backend, selection, command[1]):
                raise CommandFailed(Exit.UNSAFE, "nothing was changed")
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


def _confirm_standby(call: Invocation, backend: Backend, selection: AttributeSelection, value: str) -> bool:
    """Return whether to go on with an update, which may put a node into standby."""
    is_standby = selection.name == "standby" and selection.section in ("nodes", "status") and is_true(value)
    if not is_standby or selection.utilization or not backend.live or call.is_standby_checked:
        return True
    from ..commands.switchover_check import confirm_standby  # It loads the scheduler.

    return confirm_standby(call, backend, [selection.node or backend.local_node()], None, is_forced=False)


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
                Exit.USAGE, "Say whose score you mean, with --promotion=RESOURCE: OCF_RESOURCE_INSTANCE is empty"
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
