"""stonith_admin: fence nodes manually, and show the fence devices and the fencing history."""

from __future__ import annotations

from lxml import etree

from quorate.model.messages import protocol
from quorate.tools.monitor.formatting import format_count, format_iso_time, format_resolved_suffix

from ..backends import Backend, open_backend
from ..command_line.options import APPLICATION_OPTIONS, OUTPUT_OPTIONS, OptionTable, ParsedArgs, opt, with_options
from ..commands import agents, fencing
from ..failure import CommandFailed, Exit, errno_text
from ..invocation import Invocation
from ..monitor.xml import add_fence_element
from .output import CommandOutput, run_with_output
from .times import check_duration_options, duration_option_ms

_DEVICE_GROUP, _QUERY_GROUP, _FENCING_GROUP, _ADDITIONAL_GROUP = (
    "Device Definition Commands",
    "Queries",
    "Fencing Commands",
    "Additional Options",
)
TABLE = OptionTable(
    "stonith_admin",
    "stonith_admin - Access the Pacemaker fencing API",
    (
        *OUTPUT_OPTIONS,
        opt(
            "R register",
            "Register the named stonith device (here: configure it as a resource instead)",
            "DEVICE",
            group=_DEVICE_GROUP,
        ),
        opt(
            "D deregister",
            "De-register the named stonith device (here: remove the resource)",
            "DEVICE",
            group=_DEVICE_GROUP,
        ),
        opt(
            "r register-level",
            "Register a stonith level (here: configure fencing-topology)",
            "TARGET",
            group=_DEVICE_GROUP,
        ),
        opt(
            "d deregister-level",
            "Unregister a stonith level (here: configure fencing-topology)",
            "TARGET",
            group=_DEVICE_GROUP,
        ),
        opt("l list", "List devices that can terminate the specified host.", "HOST", group=_QUERY_GROUP),
        opt("L list-registered", "List all registered devices.", group=_QUERY_GROUP),
        opt("I list-installed", "List all installed devices.", group=_QUERY_GROUP),
        opt("s list-targets", "List the targets that can be fenced by the named device.", "DEVICE", group=_QUERY_GROUP),
        opt("M metadata", "Show agent metadata. Requires: --agent.", group=_QUERY_GROUP),
        opt("Q query", "Check the named device's status.", "DEVICE", group=_QUERY_GROUP),
        opt(
            "H history",
            "Show last successful fencing operation for named node (or '*' for all nodes). Optional: --cleanup, "
            "--quiet, --verbose (show all recorded and pending operations), --broadcast",
            "NODE",
            group=_QUERY_GROUP,
        ),
        opt("h last", "Indicate when the named node was last fenced.", "NODE", group=_QUERY_GROUP),
        opt("K validate", "Validate a fence device configuration. Requires: --agent.", group=_QUERY_GROUP),
        opt("F fence", "Fence named host. Optional: --timeout, --tolerance, --delay.", "HOST", group=_FENCING_GROUP),
        opt(
            "U unfence", "Unfence named host. Optional: --timeout, --tolerance, --delay.", "HOST", group=_FENCING_GROUP
        ),
        opt("B reboot", "Reboot named host. Optional: --timeout, --tolerance, --delay.", "HOST", group=_FENCING_GROUP),
        opt(
            "C confirm",
            "Tell cluster that named host is now safely down. Optional: --force.",
            "HOST",
            group=_FENCING_GROUP,
        ),
        opt("force", "With --confirm: even if something shows that the host is alive.", group=_FENCING_GROUP),
        opt("c cleanup", "Cleanup wherever appropriate. Requires --history.", group=_ADDITIONAL_GROUP),
        opt(
            "b broadcast",
            "Broadcast wherever appropriate (the history is the same on all nodes).",
            group=_ADDITIONAL_GROUP,
        ),
        opt(
            "a agent",
            "The agent to use (for example, fence_xvm; with --metadata, --validate).",
            "AGENT",
            group=_ADDITIONAL_GROUP,
        ),
        opt("o option", "Specify a device configuration parameter as NAME=VALUE", "PARAM", group=_ADDITIONAL_GROUP),
        opt(
            "e env-option",
            "Specify a device configuration parameter by environment variable",
            "PARAM",
            group=_ADDITIONAL_GROUP,
        ),
        opt("T tag", "Identify fencing operations in logs with the specified tag", "TAG", group=_ADDITIONAL_GROUP),
        opt("v device", "Device ID", "DEVICE", group=_ADDITIONAL_GROUP),
        opt("i index", "The stonith level (1-9)", "LEVEL", group=_ADDITIONAL_GROUP),
        opt("t timeout", "Operation timeout in seconds (default 120)", "SECONDS", group=_ADDITIONAL_GROUP),
        opt("y delay", "Apply a fencing delay in seconds.", "SECONDS", group=_ADDITIONAL_GROUP),
        opt(
            "n as-node-id",
            "(Advanced) The supplied node is the corosync node ID (with --last).",
            group=_ADDITIONAL_GROUP,
        ),
        opt(
            "tolerance",
            "(Advanced) Do nothing if an equivalent --fence request succeeded less than this many seconds earlier",
            "SECONDS",
            group=_ADDITIONAL_GROUP,
        ),
        opt("q quiet", "Be less descriptive in output.", group="Application Options"),
        *APPLICATION_OPTIONS,
    ),
)
_COMMANDS = (
    "register",
    "deregister",
    "register-level",
    "deregister-level",
    "list",
    "list-registered",
    "list-installed",
    "list-targets",
    "metadata",
    "query",
    "history",
    "last",
    "validate",
    "fence",
    "unfence",
    "reboot",
    "confirm",
)
_UNSUPPORTED_HINTS = {
    "register": "Devices are resources here: `crm configure primitive {} stonith:AGENT params NAME=VALUE` (or cibadmin)",
    "deregister": "Devices are resources here: `crm configure delete {}` (or cibadmin)",
    "register-level": "Levels are part of the configuration: `crm configure fencing_topology {}: DEVICE` (or cibadmin)",
    "deregister-level": "Levels are part of the configuration: change fencing_topology for {} with `crm configure edit` (or cibadmin)",
}
_FENCE_ACTION_BY_COMMAND = {"fence": "off", "unfence": "on", "reboot": "reboot"}
DEFAULT_TIMEOUT_MS = 120_000
NO_DELAYS = -1  # --delay=-1 also disables the delays configured on the devices


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    check_duration_options(parsed, "timeout", "tolerance")
    return run_with_output(call, parsed, lambda output: _run(call, parsed, output))


def _run(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    command = parsed.last_of(*_COMMANDS)
    if command is None:
        raise CommandFailed(Exit.USAGE, "No command given: see --help")
    _refuse_ambiguous(parsed)
    operation, value = command
    if operation == "list-installed":
        return _print_names(
            output, agents.list_agents(call.environ, "stonith"), "installed fence device", with_count=False
        )
    if operation == "metadata":
        return _print_metadata(call, parsed, output)
    if operation == "validate":
        return _validate(call, parsed, output)
    if operation in _UNSUPPORTED_HINTS:
        raise CommandFailed(Exit.UNIMPLEMENT_FEATURE, _UNSUPPORTED_HINTS[operation].format(value or "NAME"))
    backend = open_backend(call)
    try:
        if operation in _FENCE_ACTION_BY_COMMAND:
            return _fence(parsed, backend, operation, value)
        if operation == "confirm":
            is_quiet = "quiet" in parsed or output.is_xml
            warning = "" if is_quiet else fencing.false_confirmation_warning(backend, value)
            fencing.confirm_node_down(backend, value, forced="force" in parsed)
            if not is_quiet:
                output.print_line(f"{value} counts as off now: what it ran may start on the other nodes")
            if warning:
                output.print_line(warning)
            return 0
        if operation == "history" and not backend.live:
            raise CommandFailed(Exit.DISCONNECT, "This needs a running cluster; CIB_file or CIB_shadow is set")
        if operation == "history":
            return _run_history_command(parsed, output, backend, value)
        if operation == "last":
            return _print_last_fenced(
                output, backend, _node_name_for_id(backend, value) if "as-node-id" in parsed else value
            )
        if operation == "query":
            return _query(parsed, backend, value, output.call.now())
        if operation == "list-targets":
            fencing.require_device(backend, value)
            names = [
                n.name for n in backend.status(cib=False).nodes if value in fencing.list_fence_devices(backend, n.name)
            ]
            return _print_names(output, names, "fence target", with_count=False)
        return _print_names(
            output,
            fencing.list_fence_devices(backend, value if operation == "list" else None),
            "fence device",
            with_count=True,
        )
    except CommandFailed as failure:
        if operation == "query" and failure.code == Exit.NOSUCH:
            return failure.code
        raise
    finally:
        backend.close()


def _refuse_ambiguous(parsed: ParsedArgs) -> None:
    """Refuse a command line that is ambiguous about what to fence.

    No node is fenced or confirmed as down if there is a stray argument or more than one fencing request.
    """
    requests = list(
        dict.fromkeys(
            f"--{key} {value}" for key, value in parsed.items if key in (*_FENCE_ACTION_BY_COMMAND, "confirm")
        )
    )
    if requests and parsed.positionals:
        raise CommandFailed(Exit.USAGE, f"{parsed.positionals[0]!r} belongs to no option; nothing was done")
    if len(requests) > 1:
        raise CommandFailed(Exit.USAGE, f"{' and '.join(requests)}: give one at a time; nothing was done")


def _print_names(output: CommandOutput, names: list[str], noun: str, *, with_count: bool) -> int:
    if output.is_xml:
        parent = output.add_element("list", name=f"{noun}s", count=str(len(names)))
        for name in names:
            etree.SubElement(parent, "item", name=noun.rpartition(" ")[2]).text = name
        return 0
    for name in names:
        output.print_line(name)
    if with_count:
        output.print_line(f"{format_count(len(names), noun)} found")
    return 0


def _agent_name(parsed: ParsedArgs) -> str:
    agent = parsed.get("agent")
    if not agent:
        raise CommandFailed(Exit.USAGE, "Please specify an agent to query using -a,--agent [value]")
    return agent


def _print_metadata(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    text = agents.metadata(call.environ, f"stonith:{_agent_name(parsed)}")
    if output.is_xml:
        output.add_element("metadata").text = etree.CDATA(text)
    else:
        call.out.write(text if text.endswith("\n") else text + "\n")
    return 0


def _validate(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    """Have the fence agent validate the parameters. The cluster is neither queried nor changed."""
    agent, parameters = _agent_name(parsed), _parameters(call, parsed)
    result = fencing.validate_device(
        agent, parameters, duration_option_ms(parsed, "timeout", DEFAULT_TIMEOUT_MS) / 1000
    )
    is_valid = result.rc == 0
    if output.is_xml:
        parent = output.add_element("validate", agent=agent, valid=str(is_valid).lower())
        command = etree.SubElement(parent, "command", code=str(1 if result.rc is None else result.rc))
        for source, text in (("stdout", result.output), ("stderr", result.errors)):
            if text:
                etree.SubElement(command, "output", source=source).text = text
    elif "quiet" not in parsed:
        output.print_line(f"Validation of {agent} {'succeeded' if is_valid else 'failed'}")
        for text in (result.output, result.errors):
            if text:
                output.print_lines(text)
    return 0 if is_valid else int(Exit.ERROR)


def _parameters(call: Invocation, parsed: ParsedArgs) -> dict[str, str]:
    """Return the device parameters from -o NAME=VALUE, and from -e NAME, whose value is in OCF_RESKEY_NAME."""
    values: dict[str, str] = {}
    for text in parsed.get_all("option"):
        name, equals, value = text.partition("=")
        if not equals or not name:
            raise CommandFailed(Exit.USAGE, f"--option {text!r} is not NAME=VALUE")
        values[name] = value
    for name in parsed.get_all("env-option"):
        env_value = call.environ.get(f"OCF_RESKEY_{name}")
        if env_value is None:
            raise CommandFailed(Exit.USAGE, f"--env-option {name}: OCF_RESKEY_{name} is not set")
        values[name] = env_value
    return values


def _query(parsed: ParsedArgs, backend: Backend, device: str, now: int) -> int:
    """Check a device by running its monitor action on this node. If that is not possible, only check that it is
    registered.
    """
    result = fencing.monitor_device(
        backend, device, now, duration_option_ms(parsed, "timeout", DEFAULT_TIMEOUT_MS) / 1000
    )
    if result is not None and result.rc != 0:
        raise CommandFailed(
            Exit.TIMEOUT if result.rc is None else Exit.ERROR, f"{device} is not healthy: {result.failure_reason}"
        )
    return 0


def _node_name_for_id(backend: Backend, node_id: str) -> str:
    """Return the name of the node whose id is `node_id`."""
    names = [node.name for node in backend.status(cib=False).nodes if str(node.id) == node_id]
    if not names:
        raise CommandFailed(Exit.NOSUCH, f"There is no node with the id {node_id}")
    return names[0]


def _fence(parsed: ParsedArgs, backend: Backend, operation: str, target: str) -> int:
    try:
        fencing.fence_node(
            backend,
            target,
            _FENCE_ACTION_BY_COMMAND[operation],
            timeout_ms=duration_option_ms(parsed, "timeout", DEFAULT_TIMEOUT_MS),
            tolerance_ms=duration_option_ms(parsed, "tolerance", 0),
            delay_ms=NO_DELAYS if parsed.get("delay") == "-1" else duration_option_ms(parsed, "delay", 0),
            tag=parsed.get_text("tag"),
        )
    except CommandFailed as failure:
        if failure.code == Exit.DISCONNECT:
            raise
        reason = failure.message or errno_text(failure.code)
        code = failure.code
        if code == Exit.ERROR and not fencing.list_fence_devices(backend, target):
            code = Exit.NOSUCH
        raise CommandFailed(code, f"Couldn't {operation} {target}: {reason}") from None
    return 0


def _format_event(record: protocol.FenceRecord, *, full: bool) -> str:
    labels = {"success": "successful", "failed": "failed"}
    state = labels.get(record.state, "pending")
    parts = [f"delegate={record.executor}"] * bool(record.executor)
    parts += [f"client={record.client}", f"origin={record.origin}"]
    if record.state == "failed" and record.reason:
        parts.append(f"exit-reason='{record.reason}'")
    if full and record.cause:
        parts.append(f"cause='{record.cause}'")
    if full and record.device:
        parts.append(f"device={record.device}")
    if record.state != "pending":
        parts.append(f"{'completed' if full else 'last-' + state}='{format_iso_time(record.ended_at)}'")
    return f"{record.action} of {record.target} {state}: {', '.join(parts)}"


def _run_history_command(parsed: ParsedArgs, output: CommandOutput, backend: Backend, value: str) -> int:
    target = None if value in ("*", "") else value
    if "cleanup" in parsed:
        fencing.clear_fencing_history(backend, target)
        if not output.is_xml:
            output.print_line(f"cleaning up fencing-history for node {target or '*'}")
        return 0
    if "broadcast" in parsed and "quiet" not in parsed and not output.is_xml:
        output.print_line("gather fencing-history from all nodes")
    records = all_records = fencing.fencing_history(backend, target)
    is_verbose = "verbose" in parsed or output.is_xml
    if not is_verbose:
        latest: dict[str, protocol.FenceRecord] = {}
        for record in records:
            if record.state == "success":
                latest.setdefault(record.target, record)
        records = list(latest.values())
    if output.is_xml:
        parent = output.add_element("list", name="fencing history", count=str(len(records)))
        for record in records:
            add_fence_element(parent, record)
        return 0
    for record in records:
        output.print_line(
            str(record.ended_at)
            if "quiet" in parsed
            else _format_event(record, full=is_verbose) + format_resolved_suffix(record, all_records)
        )
    if "quiet" not in parsed:
        output.print_line(f"{format_count(len(records), 'event')} found")
    return 0


def _print_last_fenced(output: CommandOutput, backend: Backend, target: str) -> int:
    successes = [r for r in fencing.fencing_history(backend, target) if r.state == "success"]
    if output.is_xml:
        if successes:
            output.add_element("last-fenced", target=target, when=format_iso_time(successes[0].ended_at))
    elif successes:
        output.print_line(f"Node {target} last fenced at: {format_iso_time(successes[0].ended_at)}")
    else:
        output.print_line(f"Node {target} has never been fenced")
    return 0
