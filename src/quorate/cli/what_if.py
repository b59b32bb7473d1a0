"""`quorate what-if`: re-enact a recorded incident in the simulator with another setting, and compare the outcomes.

For example, `quorate what-if stonith-timeout=90s` shows how long the last outage would have been with that timeout.

The incident is read from a node's recording (a log of its inputs) as a list of events, called `Fact`s. The external
events, such as the loss of a node, form an `IncidentScript`, which the simulator executes.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Literal

import click
import msgspec

from quorate.analysis.incidents.recorded import LAST, select_recorded
from quorate.analysis.replay.player import CheckpointError, SegmentPlayer
from quorate.analysis.replay.sources import find_recordings, segment_at
from quorate.analysis.replay.terminal import format_date_time, print_lines
from quorate.analysis.whatif import changes
from quorate.analysis.whatif.reenactment import FOREVER_NS, AssumedDurations, ReenactmentError, reenact
from quorate.analysis.whatif.script import ExternalEventKind, IncidentScript, build_script
from quorate.core.incidents.availability import find_interruptions
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.incidents import Fact, FactKind, Interruption
from quorate.model.state import durations
from quorate.model.state.durations import ActionStats, DurationsByAction
from quorate.simulation.services import primitive_id
from quorate.tools.command_line.staging import with_quorate_error_prefix
from quorate.tools.doctor import stored
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import invocation_from_process

from .json_output import json_option, print_json
from .replay import local_recording_dir


class IncidentOutcome(msgspec.Struct, frozen=True):
    """The outcome of a real or simulated incident."""

    fenced_nodes: tuple[str, ...]  # the fenced nodes, in order
    failed_actions: frozenset[tuple[str, str, str]]  # (operation, primitive, node) of each failed action
    final_nodes: dict[str, str]  # primitive -> the node on which it runs after its outage; "" if none
    # primitive -> its minimum and maximum outage in ns; None: it has not recovered
    outages_ns: dict[str, tuple[int, int] | None]


def outcome_from_facts(facts: Sequence[Fact], interruptions: Iterable[Interruption]) -> IncidentOutcome:
    final_nodes: dict[str, str] = {}
    outages: dict[str, tuple[int, int] | None] = {}
    for interruption in interruptions:
        final_nodes[interruption.resource] = interruption.node
        total_ns = outages.get(interruption.resource, (0, 0))
        if interruption.until is None or total_ns is None:
            outages[interruption.resource] = None
        else:
            outages[interruption.resource] = (
                # the minimum: from when the outage was noticed
                total_ns[0] + interruption.until - interruption.detected_at,
                # the maximum: from when the service was last known to work
                total_ns[1] + interruption.until - interruption.since,
            )
    return IncidentOutcome(
        fenced_nodes=tuple(dict.fromkeys(fact.node for fact in facts if fact.kind is FactKind.FENCED)),
        failed_actions=frozenset(
            (fact.operation, primitive_id(fact.resource), fact.node)
            for fact in facts
            if fact.kind is FactKind.ACTION_FAILED and fact.operation != "monitor" and not fact.is_device
        ),
        final_nodes=final_nodes,
        outages_ns=outages,
    )


def outcome_differences(real: IncidentOutcome, simulated: IncidentOutcome) -> Iterator[str]:
    """Describe the differences between the real outcome and the simulated one."""
    if real.fenced_nodes != simulated.fenced_nodes:
        yield f"{_format_nodes_with_verb(real.fenced_nodes)} fenced, and in the simulator {_format_nodes_with_verb(simulated.fenced_nodes)}"
    for operation, resource, node in sorted(real.failed_actions ^ simulated.failed_actions):
        qualifier = (
            "only in the simulator"
            if (operation, resource, node) in simulated.failed_actions
            else "not in the simulator"
        )
        yield f"{operation} of {resource} on {node} fails {qualifier}"
    for resource in sorted(real.final_nodes.keys() | simulated.final_nodes.keys()):
        real_node, simulated_node = real.final_nodes.get(resource), simulated.final_nodes.get(resource)
        if real_node != simulated_node:
            yield f"{resource} {_format_placement(real_node)}, and in the simulator it {_format_placement(simulated_node)}"


def _format_nodes_with_verb(nodes: Sequence[str]) -> str:
    return f"{', '.join(nodes)} {'was' if len(nodes) == 1 else 'were'}" if nodes else "nobody was"


def _format_placement(node: str | None) -> str:
    return "was not touched" if node is None else f"came to run on {node}" if node else "stayed down"


def format_outcome(result: IncidentOutcome) -> tuple[str, str]:
    """Return the texts for the outages and for the fenced nodes."""
    parts = [f"{name} {_format_outage(outage_ns)}" for name, outage_ns in result.outages_ns.items()]
    return ", ".join(parts) or "nothing", ", then ".join(result.fenced_nodes) or "none"


def _format_outage(outage_ns: tuple[int, int] | None) -> str:
    """Format an outage in whole seconds. It can be a range, because a service may have died some time before its
    monitor noticed.
    """
    if outage_ns is None:
        return "until the end"
    min_seconds, max_seconds = (f"{ns / SECOND:.0f}" for ns in outage_ns)
    return f"{max_seconds} s" if min_seconds == max_seconds else f"{min_seconds} to {max_seconds} s"


TIMEOUT_OVERRUN_NS = SECOND  # a timed-out action is assumed to have needed at least this much longer


class OutcomeRow(msgspec.Struct, frozen=True):
    """A row of the result table: an option value, and the outcome with it."""

    value: str
    # "was" is the old value. "best" and "worst" bound the outcome if it depends on an action that timed out.
    case: Literal["was", "new", "best", "worst"]
    outcome: IncidentOutcome


_CASE_SUFFIXES = {"was": " (was)", "new": "", "best": ", at best", "worst": ", at worst"}


class Comparison(msgspec.Struct, frozen=True, kw_only=True):
    """The outcomes of one incident with the old and the new value of an option."""

    started_at: int
    option: str
    rows: list[OutcomeRow]
    assumptions: list[str]


def format_what_if(
    path: Path, change: str, time_text: str, past_durations: DurationsByAction | None = None
) -> Iterator[str]:
    """Yield the lines of the command's output. Raises CommandFailed."""
    comparison = compare_outcomes(path, change, time_text, past_durations)
    yield f"The incident of {format_date_time(comparison.started_at)} was re-enacted in the simulator, with the outcome that it had."
    yield ""
    yield from _format_table(comparison.option, comparison.rows)
    yield from comparison.assumptions


def comparison_document(comparison: Comparison) -> dict[str, object]:
    """Return the comparison for `--json`. The outage of a service that does not recover is null."""
    rows = [
        {
            "value": row.value or None,
            "case": row.case,
            "fenced": row.outcome.fenced_nodes,
            "outages": [
                {
                    "resource": name,
                    "min_ms": None if outage_ns is None else outage_ns[0] // MILLISECOND,
                    "max_ms": None if outage_ns is None else outage_ns[1] // MILLISECOND,
                }
                for name, outage_ns in row.outcome.outages_ns.items()
            ],
        }
        for row in comparison.rows
    ]
    return {
        "incident_at": comparison.started_at // SECOND,
        "option": comparison.option,
        "outcomes": rows,
        "assumptions": comparison.assumptions,
    }


def compare_outcomes(
    path: Path, change: str, time_text: str, past_durations: DurationsByAction | None = None
) -> Comparison:
    """Simulate the incident with the old and with the new value. Raises CommandFailed.

    `past_durations` has the durations of agent actions at other times.
    """
    recordings = find_recordings(path)
    recording_node, incident, _ = select_recorded(recordings, time_text, None, None)
    segment = segment_at(recordings.segments_by_node[recording_node], incident.started_at - 1)
    if segment is None:
        raise CommandFailed(Exit.NOSUCH, f"the recording of {recording_node} begins in the middle of the incident")
    try:
        player = SegmentPlayer(segment)
    except CheckpointError as error:
        raise CommandFailed(Exit.DATAERR, f"{segment.name} cannot be replayed: {error}") from None
    for _ in player.replay_events(incident.started_at - 1):
        pass
    if player.problem:
        raise CommandFailed(Exit.DATAERR, player.problem)
    scenario = build_script(incident, player.manager, invocation_from_process("quorate", []).zone())
    variant = changes.make_variant(change, scenario.configuration, scenario.cib)
    assumed_durations_ns = {
        key: _minimum_duration_ns(scenario, key, past_durations or {}) for key in scenario.timed_out_actions
    }
    original_outcome = _simulate(scenario, assumed_durations_ns)
    if mismatches := list(
        outcome_differences(outcome_from_facts(incident.facts, incident.interruptions), original_outcome)
    ):
        raise CommandFailed(
            Exit.UNSATISFIED,
            f"the incident of {format_date_time(incident.started_at)} cannot be re-enacted: {'; '.join(mismatches)}",
        )
    modified_scenario = msgspec.structs.replace(scenario, configuration=variant.configuration, cib=variant.cib)
    rows = [OutcomeRow(variant.old_value or "", "was", original_outcome)]
    best_outcome = _simulate(modified_scenario, assumed_durations_ns)
    worst_outcome = (
        _simulate(modified_scenario, dict.fromkeys(assumed_durations_ns, FOREVER_NS))
        if assumed_durations_ns
        else best_outcome
    )
    if format_outcome(best_outcome) == format_outcome(worst_outcome):
        rows.append(OutcomeRow(variant.value, "new", best_outcome))
    else:
        rows += [
            OutcomeRow(variant.value, "best", best_outcome),
            OutcomeRow(variant.value, "worst", worst_outcome),
        ]
    assumptions = list(_format_assumptions(scenario, assumed_durations_ns))
    return Comparison(started_at=incident.started_at, option=variant.option, rows=rows, assumptions=assumptions)


def _format_assumptions(scenario: IncidentScript, assumed_durations_ns: AssumedDurations) -> Iterator[str]:
    for node, resource, operation in assumed_durations_ns:
        seconds = assumed_durations_ns[node, resource, operation] / SECOND
        yield f"{operation} of {resource} on {node} was cut off by its timeout. At best it needs {seconds:.0f} s, at worst it never ends."
    for event in scenario.external_events:
        if event.kind is ExternalEventKind.NODE_LOST:
            yield f"It is assumed that {event.node} had lost its power. A node that is only cut off goes on serving until it is fenced."


def _minimum_duration_ns(scenario: IncidentScript, key: tuple[str, str, str], past_durations: DurationsByAction) -> int:
    """Return the shortest time that a timed-out action may have needed.

    That is the time after which it timed out plus `TIMEOUT_OVERRUN_NS`, or the longest time that it has taken on other
    occasions, whichever is greater.
    """
    _, resource, operation = key
    past_ns = past_durations.get(durations.action_key(resource, operation), ActionStats()).longest_ms * MILLISECOND
    return max(max(result.duration_ns for result in scenario.action_results[key]) + TIMEOUT_OVERRUN_NS, past_ns)


def _simulate(scenario: IncidentScript, assumed_durations_ns: AssumedDurations) -> IncidentOutcome:
    try:
        facts = reenact(scenario, assumed_durations_ns)
    except ReenactmentError as error:
        raise CommandFailed(Exit.UNSATISFIED, f"the incident cannot be re-enacted: {error}") from None
    return outcome_from_facts(facts, find_interruptions(facts))


def _format_table(option: str, rows: list[OutcomeRow]) -> Iterator[str]:
    cells = [
        (option, "not served", "fenced"),
        *(((row.value or "default") + _CASE_SUFFIXES[row.case], *format_outcome(row.outcome)) for row in rows),
    ]
    widths = [max(len(row[column]) for row in cells) for column in range(3)]
    for row in cells:
        yield "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
    yield ""


@click.command("what-if", context_settings={"help_option_names": ["-h", "--help"]})
@click.argument("change", metavar="OPTION=VALUE")
@click.option("--incident", default=LAST, metavar="TIME", help="The incident at that time (default: the last one).")
@click.option("--recording", help="A report or a directory with recordings, instead of this node's.", metavar="PATH")
@json_option
@with_quorate_error_prefix
def what_if(change: str, incident: str, recording: str | None, as_json: bool) -> int:
    """Show what another setting would have changed in an incident.

    OPTION is an option of the cluster (stonith-timeout=90s), of a resource (web.migration-threshold=1), or of an
    operation (pgsql.stop.timeout=40s). The incident is first simulated with the old setting. If that does not reproduce
    what happened, there is no answer.
    """
    path = local_recording_dir(os.environ) if recording is None else Path(recording)
    past_durations = stored.read_durations(path.parent) if recording is None else None
    if as_json:
        print_json(comparison_document(compare_outcomes(path, change, incident, past_durations)))
    else:
        print_lines(format_what_if(path, change, incident, past_durations))
    return Exit.OK
