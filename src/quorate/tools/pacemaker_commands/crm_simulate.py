"""crm_simulate: show the actions that the scheduler would take for a CIB, and the status that would result.

Start-up takes most of the time for a small cluster, so each part of the output imports what it needs.
"""

from __future__ import annotations

import gc
import os
import time
from contextlib import closing
from copy import deepcopy

import msgspec
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.cluster import Assumptions, Cluster
from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.state import unpack
from quorate.model.cib import Cib, validate
from quorate.model.dates.time import clamp_to_calendar, format_utc_moment, parse_rule_time
from quorate.model.dates.zones import LocalTime
from quorate.model.graph import iter_xml_chunks
from quorate.model.reports import Severity
from quorate.model.values import parse_digits
from quorate.model.words import in_words

from ..command_line.cib_text import parse_cib_root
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
    with_options,
)
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import CommandOutput, run_with_output

TABLE = OptionTable(
    "crm_simulate",
    "Predict what the cluster would do, now or after a failure",
    (
        *option_group(
            "Which CIB",
            opt("L live-check", "Start from the cluster's present state. So does a call that names no source."),
            opt("x xml-file", "Start from FILE, such as a saved scheduler input.", "FILE"),
            opt("p xml-pipe", "Start from a CIB that is piped in."),
        ),
        *option_group(
            "How far to go",
            opt("R run", "Print the plan: what would start, stop, move or be fenced."),
            opt("S simulate", "Print the plan, its steps in order, and the status after the last step."),
            opt(
                "X in-place",
                "Simulate, then overwrite --xml-file with the outcome, so that the next call continues from there.",
            ),
        ),
        *option_group(
            "What to assume",
            opt("f node-fail", "NODE was lost unexpectedly, and its resources may still be running.", "NODE"),
            opt("d node-down", "NODE has left cleanly, and runs nothing.", "NODE"),
            opt("u node-up", "NODE has joined. An unknown name adds a node.", "NODE"),
            opt(
                "i op-inject",
                "An operation has just returned RESULT. web_monitor_10000@n1=7 means that web's monitor with an "
                "interval of 10000 ms exited with 7 on n1.",
                "RESULT",
            ),
            opt(
                "F op-fail",
                "A step of the plan will return RESULT, such as web_start_0@n2=1. Use it with --simulate.",
                "RESULT",
            ),
            opt("q quorum", "The partition is quorate (true) or is not (false).", "BOOLEAN"),
            opt("w watchdog", "The property have-watchdog has this value.", "BOOLEAN"),
            opt(
                "t set-datetime",
                "The clock shows DATE, such as '2030-06-01 12:00:00'. Rules and failure timeouts depend on it.",
                "DATE",
            ),
            opt("g ticket-grant", "This site holds TICKET.", "TICKET"),
            opt("r ticket-revoke", "This site has lost TICKET, so its loss-policy applies.", "TICKET"),
            opt("b ticket-standby", "TICKET is suspended, so its resources stop without fencing.", "TICKET"),
            opt("e ticket-activate", "TICKET is no longer suspended.", "TICKET"),
        ),
        *option_group(
            "Files to write",
            opt("I save-input", "Write the CIB that the scheduler gets, with your assumptions in it.", "FILE"),
            opt("O save-output", "Write the CIB as it would be after the plan.", "FILE"),
            opt("G save-graph", "Write the plan's actions and their prerequisites as XML.", "FILE"),
            opt("D save-dotfile", "Write the plan as a drawing for Graphviz.", "FILE"),
            opt("a all-actions", "Make --save-dotfile also draw the actions that are not needed."),
        ),
        *option_group(
            "Measure the scheduler",
            opt("P profile", "Print the CPU time that planning takes for each DIR/*.xml, and do nothing else.", "DIR"),
            opt("N repeat", "Make --profile plan each file N times, and print the sum.", "N"),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("s show-scores", "Add each resource's score on each node, which explains the placement."),
            opt("U show-utilization", "Add the nodes' capacities before and after the placement."),
            opt("A show-attrs", "Add each node's attributes to the initial status."),
            opt("c show-failcounts", "Add the failures of each resource to the initial status."),
            opt("Q quiet", "Leave out the status and the plan. Scores and capacities that you ask for remain."),
            opt("json", "Print the actions, reasons and scores as one JSON document."),
        ),
        *option_group(IGNORED_GROUP, opt("j pending", "Actions under way are always shown.", hidden=True)),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="[OPTION ...]",
    description="The scheduler runs on a copy of the CIB. No agent is called, and the cluster is not changed.",
    examples=(
        Example("See what would happen if n1 crashed now", "crm_simulate --live-check --simulate --node-fail n1"),
        Example("See the scores behind the present placement", "crm_simulate --live-check --show-scores"),
    ),
)
ERRORS_SHOWN_MAX = 10
_GRAPH_BUFFER_BYTES = 256 * 1024  # A graph has megabytes, and arrives in small pieces.
_EVENT_PREFIXES = ("quorum", "watchdog", "node-", "ticket-", "op-inject")  # Of the options that change the input.
# The options that require a scheduler run, besides --simulate and --in-place.
_SCHEDULER_OPTIONS = ("run", "show-scores", "show-utilization", "save-graph", "save-dotfile", "save-output", "json")


class _Simulation(msgspec.Struct):
    """The input and the output settings of one simulation."""

    call: Invocation
    parsed: ParsedArgs
    root: etree._Element
    now: int
    time_notice: str | None  # the line that announces the simulated time
    quiet: bool

    xml_result: etree._Element | None = None  # with --output-as=xml, all output goes here instead of to text

    @property
    def is_verbose(self) -> bool:
        """Return whether to produce the full output. As in Pacemaker, XML output is complete even with --quiet."""
        return self.xml_result is not None or not self.quiet

    def print_line(self, text: str = "") -> None:
        if not self.quiet and self.xml_result is None:
            self.call.print_line(text)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    if parsed.get("profile") is not None:
        return _profile(call, parsed)
    if call.interactive:
        # This process runs only this one call. Garbage collection would take a fifth of the time of a large simulation.
        gc.disable()
    return run_with_output(call, parsed, lambda output: _load_and_run(call, parsed, output))


def _load_and_run(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    root = _read_cib(call, parsed)
    now, time_notice = _simulated_time(call, parsed, root)
    return _run(_Simulation(call, parsed, root, now, time_notice, "quiet" in parsed or "json" in parsed, output.root))


def _read_cib(call: Invocation, parsed: ParsedArgs) -> etree._Element:
    name = parsed.get("xml-file")
    if name is not None:
        data = call.read_file(name)
    elif "xml-pipe" in parsed:
        data = call.read_input()
    else:
        from ..backends import open_backend

        with closing(open_backend(call)) as backend:
            live_data = backend.query()
        if live_data is None:
            raise CommandFailed(Exit.NOINPUT, "the cluster has no CIB")
        data = live_data
    root = parse_cib_root(data, name or "the input")
    if root.find("configuration") is None:
        raise CommandFailed(Exit.CONFIG, f"{name or 'the input'} has no <configuration>: give a whole CIB")
    if "live-check" not in parsed or name is not None:
        _validate(root, name or "the input")
    return root


def _validate(root: etree._Element, name: str) -> None:
    """Validate the input, so that the scheduler never runs on a configuration that a cluster would reject.

    A CIB that names no schema is not validated.
    """
    if root.get("validate-with") is None:
        return
    for version in ("admin_epoch", "epoch", "num_updates"):
        if root.get(version) is None:
            root.set(version, "0")
    errors = [str(report) for report in validate(Cib(root)) if report.severity is Severity.ERROR]
    if errors:
        listing = "\n".join(f"  {text}" for text in errors[:ERRORS_SHOWN_MAX])
        overflow_text = (
            f"\n  and {len(errors) - ERRORS_SHOWN_MAX} more (crm_verify -V -x {name} lists all)"
            if len(errors) > ERRORS_SHOWN_MAX
            else ""
        )
        raise CommandFailed(Exit.CONFIG, f"{name} does not validate:\n{listing}{overflow_text}")


def _simulated_time(call: Invocation, parsed: ParsedArgs, root: etree._Element) -> tuple[LocalTime, str | None]:
    """Return the time to simulate, and a notice to print unless it is the current time."""
    now = call.now()
    requested_time = parsed.get("set-datetime")
    if requested_time is not None:
        try:
            return parse_rule_time(requested_time, now), f"Setting effective cluster time: {requested_time}"
        except ValueError as error:
            raise CommandFailed(Exit.USAGE, f"--set-datetime: {error}") from None
    execution_date = root.get("execution-date")
    if execution_date is not None and execution_date.isdecimal():
        moment = int(clamp_to_calendar(parse_digits(execution_date)))
        return LocalTime(moment, now.zone), f"Using the original execution date of: {format_utc_moment(moment)}"
    return now, None


def _run(simulation: _Simulation) -> int:
    parsed, call, root = simulation.parsed, simulation.call, simulation.root
    if root.get("validate-with") == "none" and simulation.is_verbose:
        call.print_error('warning: this CIB has validate-with="none"; name a schema there, such as pacemaker-3.9')
    if simulation.time_notice:
        simulation.print_line(simulation.time_notice)
    if simulation.is_verbose:
        _print_status(simulation, unpack(root, simulation.now), "Current cluster status")
    if simulation.xml_result is not None or any(key.startswith(_EVENT_PREFIXES) for key, _ in parsed.items):
        _inject(simulation)
    should_simulate = "simulate" in parsed or "in-place" in parsed
    needs_scheduler = should_simulate or any(key in parsed for key in _SCHEDULER_OPTIONS)
    if parsed.get("save-input"):
        _write_file(call, parsed.get_text("save-input"), etree.tostring(root))
    if not needs_scheduler:
        return Exit.OK
    show_scores, show_utilization = "show-scores" in parsed, "show-utilization" in parsed
    decisions = schedule(root, simulation.now)
    if show_scores or show_utilization:
        _print_scores(simulation, decisions, show_scores, show_utilization)
    if parsed.get("save-graph"):
        with open(call.resolve_path(parsed.get_text("save-graph")), "wb", _GRAPH_BUFFER_BYTES) as file:
            file.writelines(iter_xml_chunks(decisions.graph))
    if parsed.get("save-dotfile"):
        from ..simulate.dot import format_dot

        text = format_dot(decisions.plan, with_all_steps="all-actions" in parsed)
        _write_file(call, parsed.get_text("save-dotfile"), text.encode())
    if "json" in parsed:
        call.print(msgspec.json.format(msgspec.json.encode(as_json(decisions)), indent=2).decode())
    if simulation.is_verbose:
        _print_plan(simulation, decisions)
    if not should_simulate and not parsed.get("save-output"):
        return Exit.OK
    return _simulate(simulation, decisions, should_simulate)


def _inject(simulation: _Simulation) -> None:
    from ..simulate import xml as simulate_xml
    from ..simulate.injection import inject_events

    events = inject_events(simulation.parsed.items, simulation.root, simulation.now)
    if simulation.xml_result is not None:
        simulate_xml.add_modifications(simulation.xml_result, events)
    elif events:
        simulation.print_line()
        simulation.print_line("Performing Requested Modifications:")
        for event in events:
            simulation.print_line(f"  * {event.text}")
        if simulation.time_notice:
            simulation.print_line(simulation.time_notice)  # repeated, because the modified CIB is evaluated again


def _print_plan(simulation: _Simulation, decisions: Schedule) -> None:
    from ..simulate import summary as simulate_summary
    from ..simulate import xml as simulate_xml

    if simulation.xml_result is not None:
        simulate_xml.add_actions(simulation.xml_result, decisions)
    else:
        simulation.print_line()
        simulation.print_line("Transition Summary:")
        for line in simulate_summary.format_summary(decisions):
            simulation.print_line(f"  * {line}")


def _simulate(simulation: _Simulation, decisions: Schedule, show_status: bool) -> int:
    from quorate.core.scheduler.execution import is_complete, list_outcomes, write_outcome

    from ..simulate import xml as simulate_xml
    from ..simulate.events import Event, describe_action, describe_attributes
    from ..simulate.injection import parse_operation_spec

    resulting_cib = deepcopy(simulation.root)
    simulation.print_line()
    simulation.print_line("Executing Cluster Transition:")
    failures = tuple(parse_operation_spec(text) for key, text in simulation.parsed.items if key == "op-fail")
    outcomes, cib = list_outcomes(decisions.graph, failures), Cib(resulting_cib)
    history_names = {rsc.history_id for rsc in decisions.cluster.all_resources}
    events: list[Event] = []
    for outcome in outcomes:
        action_event = describe_action(outcome, history_names)
        count_events = describe_attributes(outcome, write_outcome(cib, decisions.cluster, outcome))
        events += [action_event, *count_events]
        simulation.print_line(f"  * {action_event.text}")
        if outcome.forced_rc is not None:
            simulation.print_line(f"Pretending action {outcome.action.id} failed with rc={outcome.forced_rc}")
        for event in count_events:
            simulation.print_line(f"  * {event.text}")
    if simulation.xml_result is not None:
        simulate_xml.add_transition(simulation.xml_result, events)
    if simulation.parsed.get("save-output"):
        _write_file(simulation.call, simulation.parsed.get_text("save-output"), etree.tostring(resulting_cib))
    if "in-place" in simulation.parsed and simulation.parsed.get("xml-file"):
        _write_file(simulation.call, simulation.parsed.get_text("xml-file"), etree.tostring(resulting_cib))
    if not failures and not is_complete(decisions.graph, outcomes):
        simulation.print_line("Transition failed: terminated")
        simulation.print_line("An invalid transition was produced")
    if show_status and simulation.is_verbose:
        if simulation.time_notice:
            simulation.print_line(simulation.time_notice)
        simulation.print_line()
        revised = unpack(resulting_cib, simulation.now, Assumptions(hides_pending_tasks=True))
        _print_status(simulation, revised, "Revised Cluster Status")
    return Exit.OK


def _print_status(simulation: _Simulation, cluster: Cluster, title: str) -> None:
    from ..simulate import status as simulate_status

    is_current = title.startswith("Current")
    option_by_section = {"attributes": "show-attrs", "failcounts": "show-failcounts"}
    sections = {
        "nodes",
        "resources",
        *(name for name, option in option_by_section.items() if is_current and option in simulation.parsed),
    }
    if simulation.xml_result is not None:
        tag = "cluster_status" if is_current else "revised_cluster_status"
        simulate_status.add_status_xml(simulation.xml_result, cluster, simulation.now, sections, tag)
        return
    for line in simulate_status.format_status(cluster, simulation.now, sections, title, with_notices=is_current):
        simulation.print_line(line)


def _print_scores(simulation: _Simulation, decisions: Schedule, show_scores: bool, show_utilization: bool) -> None:
    from quorate.core.scheduler.output.scores import list_score_lines

    from ..simulate import xml as simulate_xml

    lines = list_score_lines(
        decisions.cluster, decisions.placement, with_scores=show_scores, with_utilization=show_utilization
    )
    if simulation.xml_result is not None:
        simulate_xml.add_scores(simulation.xml_result, lines, show_scores, show_utilization)
        return
    if not simulation.quiet:
        titles = ["Assignment Scores"] * show_scores + ["Utilization Information"] * show_utilization
        simulation.call.print()
        simulation.call.print(f"{' and '.join(titles)}:")
    for line in lines:
        simulation.call.print_line(line.text if simulation.quiet else f"  * {line.text}")


def as_json(decisions: Schedule) -> dict[str, object]:
    """Return the scheduler's decisions as plain values for JSON."""
    from quorate.core.scheduler.output.scores import list_score_lines

    from ..simulate import summary as simulate_summary

    return {
        "actions": [
            {
                "id": action.id,
                "kind": action.kind.value,
                "operation": action.operation,
                "key": action.key,
                "node": action.node,
                "resource": action.resource,
                "inputs": list(synapse.inputs),
            }
            for synapse in decisions.graph.synapses
            for action in synapse.actions
        ],
        "nodes": [in_words(node_change) for node_change in simulate_summary.fencing_messages(decisions)],
        "resources": [
            {
                "verb": change.verb,
                "resource": change.resource,
                "details": change.details,
                "reason": change.reason.strip(),
            }
            for change in simulate_summary.resource_changes(decisions)
        ],
        "scores": [line.text for line in list_score_lines(decisions.cluster, decisions.placement)],
        "messages": [
            {"level": m.level, "code": m.code, "text": m.text, "place": m.object_id} for m in decisions.messages
        ],
    }


def _write_file(call: Invocation, name: str, data: bytes) -> None:
    with open(call.resolve_path(name), "wb") as file:
        file.write(data)


def _profile(call: Invocation, parsed: ParsedArgs) -> int:
    directory = call.resolve_path(parsed.get_text("profile"))
    repeat_text = parsed.get_text("repeat", "1") or "1"
    if not repeat_text.isdecimal() or not parse_digits(repeat_text):
        raise CommandFailed(Exit.USAGE, f"--repeat: '{repeat_text}' is not a number of times")
    call.print("Timings:")
    for name in sorted(os.listdir(directory)):
        if not name.endswith(".xml"):
            continue
        try:
            root = parse_cib_root(call.read_file(os.path.join(directory, name)), name)
        except CommandFailed as error:
            call.print_error(f"{call.name}: {error}")
            continue
        start_time = time.process_time()
        for _ in range(parse_digits(repeat_text)):
            schedule(root, call.now())
        call.print(
            f"  * Testing {os.path.join(parsed.get_text('profile'), name)} ... {time.process_time() - start_time:.2f} secs"
        )
    return Exit.OK
