"""stonith_admin: fence nodes manually, and show the fence devices and the fencing history."""

from __future__ import annotations

from lxml import etree

from quorate.model.messages import protocol

from ..backends import Backend, open_backend
from ..commands import agents, fencing
from ..failure import CommandFailed, Exit, errno_text
from ..invocation import Invocation
from ..monitor.words import iso, plural, settled_later
from ..monitor.xml import fence_element
from ..options import APPLICATION_OPTIONS, OUTPUT_OPTIONS, OptionTable, Parsed, opt, with_options
from .output import Output, run_with_output
from .times import check_times, given_ms

_DEVICE, _QUERY, _FENCE, _MORE = "Device Definition Commands", "Queries", "Fencing Commands", "Additional Options"
TABLE = OptionTable(
    "stonith_admin",
    "stonith_admin - Access the Pacemaker fencing API",
    (
        *OUTPUT_OPTIONS,
        opt(
            "R register",
            "Register the named stonith device (here: configure it as a resource instead)",
            "DEVICE",
            group=_DEVICE,
        ),
        opt(
            "D deregister", "De-register the named stonith device (here: remove the resource)", "DEVICE", group=_DEVICE
        ),
        opt("r register-level", "Register a stonith level (here: configure fencing-topology)", "TARGET", group=_DEVICE),
        opt(
            "d deregister-level",
            "Unregister a stonith level (here: configure fencing-topology)",
            "TARGET",
            group=_DEVICE,
        ),
        opt("l list", "List devices that can terminate the specified host.", "HOST", group=_QUERY),
        opt("L list-registered", "List all registered devices.", group=_QUERY),
        opt("I list-installed", "List all installed devices.", group=_QUERY),
        opt("s list-targets", "List the targets that can be fenced by the named device.", "DEVICE", group=_QUERY),
        opt("M metadata", "Show agent metadata. Requires: --agent.", group=_QUERY),
        opt("Q query", "Check the named device's status.", "DEVICE", group=_QUERY),
        opt(
            "H history",
            "Show last successful fencing operation for named node (or '*' for all nodes). Optional: --cleanup, "
            "--quiet, --verbose (show all recorded and pending operations), --broadcast",
            "NODE",
            group=_QUERY,
        ),
        opt("h last", "Indicate when the named node was last fenced.", "NODE", group=_QUERY),
        opt("K validate", "Validate a fence device configuration. Requires: --agent.", group=_QUERY),
        opt("F fence", "Fence named host. Optional: --timeout, --tolerance, --delay.", "HOST", group=_FENCE),
        opt("U unfence", "Unfence named host. Optional: --timeout, --tolerance, --delay.", "HOST", group=_FENCE),
        opt("B reboot", "Reboot named host. Optional: --timeout, --tolerance, --delay.", "HOST", group=_FENCE),
        opt("C confirm", "Tell cluster that named host is now safely down. Optional: --force.", "HOST", group=_FENCE),
        opt("force", "With --confirm: also if something shows that the host is alive.", group=_FENCE),
        opt("c cleanup", "Cleanup wherever appropriate. Requires --history.", group=_MORE),
        opt("b broadcast", "Broadcast wherever appropriate (the history is the same on all nodes).", group=_MORE),
        opt("a agent", "The agent to use (for example, fence_xvm; with --metadata, --validate).", "AGENT", group=_MORE),
        opt("o option", "Specify a device configuration parameter as NAME=VALUE", "PARAM", group=_MORE),
        opt("e env-option", "Specify a device configuration parameter by environment variable", "PARAM", group=_MORE),
        opt("T tag", "Identify fencing operations in logs with the specified tag", "TAG", group=_MORE),
        opt("v device", "Device ID", "DEVICE", group=_MORE),
        opt("i index", "The stonith level (1-9)", "LEVEL", group=_MORE),
        opt("t timeout", "Operation timeout in seconds (default 120)", "SECONDS", group=_MORE),
        opt("y delay", "Apply a fencing delay in seconds.", "SECONDS", group=_MORE),
        opt("n as-node-id", "(Advanced) The supplied node is the corosync node ID (with --last).", group=_MORE),
        opt(
            "tolerance",
            "(Advanced) Do nothing if an equivalent --fence request succeeded less than this many seconds earlier",
            "SECONDS",
            group=_MORE,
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
_CONFIGURED = {
    "register": "Devices are resources here: `crm configure primitive {} stonith:AGENT params NAME=VALUE` (or cibadmin)",
    "deregister": "Devices are resources here: `crm configure delete {}` (or cibadmin)",
    "register-level": "Levels are part of the configuration: `crm configure fencing_topology {}: DEVICE` (or cibadmin)",
    "deregister-level": "Levels are part of the configuration: change fencing_topology for {} with `crm configure edit` (or cibadmin)",
}
_ACTIONS = {"fence": "off", "unfence": "on", "reboot": "reboot"}
TIMEOUT_MS = 120_000
NO_DELAYS = -1  # --delay=-1 also disables the delays configured on the devices


@with_options(TABLE)
def main(call: Invocation, parsed: Parsed) -> int:
    check_times(parsed, "timeout", "tolerance")
    return run_with_output(call, parsed, lambda output: _run(call, parsed, output))


def _run(call: Invocation, parsed: Parsed, output: Output) -> int:
    command = parsed.last_of(*_COMMANDS)
    if command is None:
        raise CommandFailed(Exit.USAGE, "No command given: see --help")
    _refuse_unclear(parsed)
    kind, value = command
    if kind == "list-installed":
        return _names(output, agents.agents(call.environ, "stonith"), "installed fence device", count=False)
    if kind == "metadata":
        return _metadata(call, parsed, output)
    if kind == "validate":
        return _validate(call, parsed, output)
    if kind in _CONFIGURED:
        raise CommandFailed(Exit.UNIMPLEMENT_FEATURE, _CONFIGURED[kind].format(value or "NAME"))
    backend = open_backend(call)
    try:
        if kind in _ACTIONS:
            return _fence(parsed, backend, kind, value)
        if kind == "confirm":
            is_quiet = "quiet" in parsed or output.xml
            cost = "" if is_quiet else fencing.cost_of_wrong_word(backend, value)
            fencing.confirm(backend, value, forced="force" in parsed)
            if not is_quiet:
                output.line(f"{value} counts as off now: what it ran may start on the other nodes")
            if cost:
                output.line(cost)
            return 0
        if kind == "history" and not backend.live:
            raise CommandFailed(Exit.DISCONNECT, "This needs a running cluster; CIB_file or CIB_shadow is set")
        if kind == "history":
            return _history(parsed, output, backend, value)
        if kind == "last":
            return _last(output, backend, _name_of(backend, value) if "as-node-id" in parsed else value)
        if kind == "query":
            return _query(parsed, backend, value)
        if kind == "list-targets":
            fencing.require_device(backend, value)
            names = [n.name for n in backend.status(cib=False).nodes if value in fencing.devices(backend, n.name)]
            return _names(output, names, "fence target", count=False)
        return _names(output, fencing.devices(backend, value if kind == "list" else None), "fence device", count=True)
    except CommandFailed as failure:
        if kind == "query" and failure.code == Exit.NOSUCH:
            return failure.code
        raise
    finally:
        backend.close()


def _refuse_unclear(parsed: Parsed) -> None:
    """Refuse a command line that is ambiguous about what to fence.

    No node is fenced or confirmed as down if there is a stray argument or more than one fencing request.
    """
    said = list(dict.fromkeys(f"--{key} {value}" for key, value in parsed.items if key in (*_ACTIONS, "confirm")))
    if said and parsed.words:
        raise CommandFailed(Exit.USAGE, f"{parsed.words[0]!r} belongs to no option; nothing was done")
    if len(said) > 1:
        raise CommandFailed(Exit.USAGE, f"{' and '.join(said)}: say one at a time; nothing was done")


def _names(output: Output, names: list[str], word: str, *, count: bool) -> int:
    if output.xml:
        holder = output.element("list", name=f"{word}s", count=str(len(names)))
        for name in names:
            etree.SubElement(holder, "item", name=word.rpartition(" ")[2]).text = name
        return 0
    for name in names:
        output.line(name)
    if count:
        output.line(f"{plural(len(names), word)} found")
    return 0


def _agent_name(parsed: Parsed) -> str:
    agent = parsed.get("agent")
    if not agent:
        raise CommandFailed(Exit.USAGE, "Please specify an agent to query using -a,--agent [value]")
    return agent


def _metadata(call: Invocation, parsed: Parsed, output: Output) -> int:
    text = agents.metadata(call.environ, f"stonith:{_agent_name(parsed)}")
    if output.xml:
        output.element("metadata").text = etree.CDATA(text)
    else:
        call.out.write(text if text.endswith("\n") else text + "\n")
    return 0


def _validate(call: Invocation, parsed: Parsed, output: Output) -> int:
    """Have the fence agent validate the parameters. The cluster is neither queried nor changed."""
    agent, parameters = _agent_name(parsed), _parameters(call, parsed)
    ran = fencing.run_agent(agent, "validate-all", parameters, given_ms(parsed, "timeout", TIMEOUT_MS) / 1000)
    valid = ran.rc == 0
    if output.xml:
        holder = output.element("validate", agent=agent, valid=str(valid).lower())
        command = etree.SubElement(holder, "command", code=str(1 if ran.rc is None else ran.rc))
        for source, text in (("stdout", ran.output), ("stderr", ran.errors)):
            if text:
                etree.SubElement(command, "output", source=source).text = text
    elif "quiet" not in parsed:
        output.line(f"Validation of {agent} {'succeeded' if valid else 'failed'}")
        for text in (ran.output, ran.errors):
            if text:
                output.lines(text)
    return 0 if valid else int(Exit.ERROR)


def _parameters(call: Invocation, parsed: Parsed) -> dict[str, str]:
    """Return the device parameters from -o NAME=VALUE, and from -e NAME, whose value is in OCF_RESKEY_NAME."""
    found: dict[str, str] = {}
    for text in parsed.all("option"):
        name, equals, value = text.partition("=")
        if not equals or not name:
            raise CommandFailed(Exit.USAGE, f"--option {text!r} is not NAME=VALUE")
        found[name] = value
    for name in parsed.all("env-option"):
        env = call.environ.get(f"OCF_RESKEY_{name}")
        if env is None:
            raise CommandFailed(Exit.USAGE, f"--env-option {name}: OCF_RESKEY_{name} is not set")
        found[name] = env
    return found


def _query(parsed: Parsed, backend: Backend, device: str) -> int:
    """Check a device by running its monitor action on this node. If that is not possible, only check that it is
    registered.
    """
    ran = fencing.query(backend, device, given_ms(parsed, "timeout", TIMEOUT_MS) / 1000)
    if ran is not None and ran.rc != 0:
        raise CommandFailed(Exit.TIMEOUT if ran.rc is None else Exit.ERROR, f"{device} is not well: {ran.reason}")
    return 0


def _name_of(backend: Backend, value: str) -> str:
    """Return the name of the node whose id is `value`."""
    found = [node.name for node in backend.status(cib=False).nodes if str(node.id) == value]
    if not found:
        raise CommandFailed(Exit.NOSUCH, f"There is no node with the id {value}")
    return found[0]


def _fence(parsed: Parsed, backend: Backend, kind: str, target: str) -> int:
    try:
        fencing.fence(
            backend,
            target,
            _ACTIONS[kind],
            timeout_ms=given_ms(parsed, "timeout", TIMEOUT_MS),
            tolerance_ms=given_ms(parsed, "tolerance", 0),
            delay_ms=NO_DELAYS if parsed.get("delay") == "-1" else given_ms(parsed, "delay", 0),
            tag=parsed.text("tag"),
        )
    except CommandFailed as failure:
        if failure.code == Exit.DISCONNECT:
            raise
        reason = failure.message or errno_text(failure.code)
        code = failure.code
        if code == Exit.ERROR and not fencing.devices(backend, target):
            code = Exit.NOSUCH
        raise CommandFailed(code, f"Couldn't {kind} {target}: {reason}") from None
    return 0


def _event(record: protocol.FenceRecord, *, full: bool) -> str:
    words = {"success": "successful", "failed": "failed"}
    state = words.get(record.state, "pending")
    parts = [f"delegate={record.executor}"] * bool(record.executor)
    parts += [f"client={record.client}", f"origin={record.origin}"]
    if record.state == "failed" and record.reason:
        parts.append(f"exit-reason='{record.reason}'")
    if full and record.cause:
        parts.append(f"cause='{record.cause}'")
    if full and record.device:
        parts.append(f"device={record.device}")
    if record.state != "pending":
        parts.append(f"{'completed' if full else 'last-' + state}='{iso(record.ended_at)}'")
    return f"{record.action} of {record.target} {state}: {', '.join(parts)}"


def _history(parsed: Parsed, output: Output, backend: Backend, value: str) -> int:
    target = None if value in ("*", "") else value
    if "cleanup" in parsed:
        fencing.clear_history(backend, target)
        if not output.xml:
            output.line(f"cleaning up fencing-history for node {target or '*'}")
        return 0
    if "broadcast" in parsed and "quiet" not in parsed and not output.xml:
        output.line("gather fencing-history from all nodes")
    records = known = fencing.history(backend, target)
    full = "verbose" in parsed or output.xml
    if not full:
        latest: dict[str, protocol.FenceRecord] = {}
        for record in records:
            if record.state == "success":
                latest.setdefault(record.target, record)
        records = list(latest.values())
    if output.xml:
        holder = output.element("list", name="fencing history", count=str(len(records)))
        for record in records:
            fence_element(holder, record)
        return 0
    for record in records:
        output.line(
            str(record.ended_at) if "quiet" in parsed else _event(record, full=full) + settled_later(record, known)
        )
    if "quiet" not in parsed:
        output.line(f"{plural(len(records), 'event')} found")
    return 0


def _last(output: Output, backend: Backend, target: str) -> int:
    done = [r for r in fencing.history(backend, target) if r.state == "success"]
    if output.xml:
        if done:
            output.element("last-fenced", target=target, when=iso(done[0].ended_at))
    elif done:
        output.line(f"Node {target} last fenced at: {iso(done[0].ended_at)}")
    else:
        output.line(f"Node {target} has never been fenced")
    return 0
