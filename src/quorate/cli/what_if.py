"""`quorate what-if`: re-enact a recorded incident in the simulator with another setting, and compare the outcomes.

For example, `quorate what-if stonith-timeout=90s` shows how long the last outage would have been with that timeout.

The incident is read from a node's recording (a log of its inputs) as a list of events, called `Fact`s. The external
events, such as the loss of a node, form an `IncidentScript`, which the simulator executes.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Literal

import click
import msgspec

from quorate.analysis.incidents.recorded import LAST
from quorate.analysis.replay.player import CheckpointError, SegmentPlayer
from quorate.analysis.replay.terminal import format_date_time, print_lines
from quorate.analysis.whatif import changes
from quorate.analysis.whatif.coverage import Account, find_in_cluster, find_in_report
from quorate.analysis.whatif.outcomes import (
    IncidentOutcome,
    do_times_agree,
    format_outcome,
    outcome_differences,
    outcome_from_facts,
)
from quorate.analysis.whatif.reenactment import FOREVER_NS, AssumedDurations, ReenactmentError, reenact
from quorate.analysis.whatif.script import ExternalEventKind, IncidentScript, build_script
from quorate.core.incidents.availability import find_interruptions
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.state import durations
from quorate.model.state.durations import ActionStats, DurationsByAction
from quorate.tools.command_line.staging import with_quorate_error_prefix
from quorate.tools.doctor import stored
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import invocation_from_process

from .json_output import json_option, print_json
from .replay import local_recording_dir

TIMEOUT_OVERRUN_NS = SECOND  # a timed-out action is assumed to have needed at least this much longer


class OutcomeRow(msgspec.Struct, frozen=True):
    """A row of the result table: an option value, and the outcome with it."""

    value: str
    # "was" is the old value. "best" and "worst" bound the outcome if it depends on an action that timed out.
    case: Literal["was", "new", "best", "worst"]
    outcome: IncidentOutcome


_ASSUMED_LOSSES = {
    ExternalEventKind.NODE_LOST: "had lost its power",
    ExternalEventKind.NODE_HUNG: "hung, because it was not found off",
}
_CASE_SUFFIXES = {"was": " (was)", "new": "", "best": ", at best", "worst": ", at worst"}


class Comparison(msgspec.Struct, frozen=True, kw_only=True):
    """The outcomes of one incident with the old and the new value of an option."""

    started_at: int
    recording_node: str
    option: str
    real: IncidentOutcome
    times_agree: bool  # The simulation with the old value has about the real downtimes.
    rows: list[OutcomeRow]
    assumptions: list[str]


def format_comparison(comparison: Comparison) -> Iterator[str]:
    """Yield the lines of the command's output."""
    heading = f"The incident of {format_date_time(comparison.started_at)} was re-enacted in the simulator"
    if comparison.times_agree:
        yield f"{heading}, with the outcome that it had."
    else:
        yield f"{heading}, with the same steps but OTHER TIMES than it had."
        yield "Compare the simulated rows only with each other."
    yield f"The first row is what really happened, as {comparison.recording_node} has recorded it."
    yield ""
    yield from _format_table(comparison)
    yield from comparison.assumptions


def comparison_document(comparison: Comparison) -> dict[str, object]:
    """Return the comparison for `--json`. The outage of a service that does not recover is null."""
    return {
        "incident_at": comparison.started_at // SECOND,
        "recorded_by": comparison.recording_node,
        "option": comparison.option,
        "real": _outcome_document(comparison.real),
        "times_agree": comparison.times_agree,
        "outcomes": [
            {"value": row.value or None, "case": row.case, **_outcome_document(row.outcome)} for row in comparison.rows
        ],
        "assumptions": comparison.assumptions,
    }


def _outcome_document(outcome: IncidentOutcome) -> dict[str, object]:
    outages = [
        {
            "resource": name,
            "min_ms": None if outage_ns is None else outage_ns[0] // MILLISECOND,
            "max_ms": None if outage_ns is None else outage_ns[1] // MILLISECOND,
        }
        for name, outage_ns in outcome.outages_ns.items()
    ]
    return {"fenced": outcome.fenced_nodes, "outages": outages}


def _read_script(account: Account) -> IncidentScript:
    """Replay the recording up to the start of the incident, and return the script from there. Raises CommandFailed."""
    incident, segment = account.incident, account.first_segment
    assert segment is not None
    try:
        player = SegmentPlayer(segment)
    except CheckpointError as error:
        raise CommandFailed(Exit.DATAERR, f"{segment.name} cannot be replayed: {error}") from None
    for _ in player.replay_events(incident.started_at - 1):
        pass
    if player.problem:
        raise CommandFailed(Exit.DATAERR, player.problem)
    return build_script(incident, player.manager, invocation_from_process("quorate", []).zone())


def compare_outcomes(account: Account, change: str, past_durations: DurationsByAction | None = None) -> Comparison:
    """Simulate the incident with the old and with the new value. Raises CommandFailed.

    `past_durations` has the durations of agent actions at other times.
    """
    incident, scenario = account.incident, _read_script(account)
    real_outcome = outcome_from_facts(incident.facts, incident.interruptions)
    variant = changes.make_variant(change, scenario.configuration, scenario.cib)
    assumed_durations_ns = {
        key: _minimum_duration_ns(scenario, key, past_durations or {}) for key in scenario.timed_out_actions
    }
    original_outcome = _simulate(scenario, assumed_durations_ns)
    if mismatches := list(outcome_differences(real_outcome, original_outcome)):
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
    return Comparison(
        started_at=incident.started_at,
        recording_node=account.node,
        option=variant.option,
        real=real_outcome,
        times_agree=do_times_agree(real_outcome, original_outcome),
        rows=rows,
        assumptions=list(_format_assumptions(scenario, assumed_durations_ns)),
    )


def _format_assumptions(scenario: IncidentScript, assumed_durations_ns: AssumedDurations) -> Iterator[str]:
    for node, resource, operation in assumed_durations_ns:
        seconds = assumed_durations_ns[node, resource, operation] / SECOND
        yield f"{operation} of {resource} on {node} was cut off by its timeout. At best it needs {seconds:.0f} s, at worst it never ends."
    for event in scenario.external_events:
        if (loss := _ASSUMED_LOSSES.get(event.kind)) is not None:
            yield f"It is assumed that {event.node} {loss}. A node that is only cut off goes on serving until it is fenced."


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


def _format_table(comparison: Comparison) -> Iterator[str]:
    rows = comparison.rows
    cells = [
        (comparison.option, "not served", "fenced"),
        ("in reality", *format_outcome(comparison.real)),
        *(((row.value or "default") + _CASE_SUFFIXES[row.case], *format_outcome(row.outcome)) for row in rows),
    ]
    widths = [max(len(row[column]) for row in cells) for column in range(3)]
    for row in cells:
        yield "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
    yield ""


@click.command("what-if", context_settings={"help_option_names": ["-h", "--help"]})
@click.argument("change", metavar="OPTION=VALUE")
@click.option(
    "--incident",
    default=LAST,
    metavar="TIME",
    help="The incident at that time, or with that ID (default: the last one).",
)
@click.option("--recording", help="A report or a directory with recordings, instead of the cluster's.", metavar="PATH")
@json_option
@with_quorate_error_prefix
def what_if(change: str, incident: str, recording: str | None, as_json: bool) -> int:
    """Show what another setting would have changed in an incident.

    OPTION is an option of the cluster (stonith-timeout=90s), of a resource (web.migration-threshold=1), or of an
    operation (pgsql.stop.timeout=40s). The incident is first simulated with the old setting. If that does not reproduce
    what happened, there is no answer. If this node has not recorded all of it, another node's recording is fetched.
    """
    if recording is None:
        directory = local_recording_dir(os.environ)
        account = find_in_cluster(invocation_from_process("quorate", []), directory, incident)
        comparison = compare_outcomes(account, change, stored.read_durations(directory.parent))
    else:
        comparison = compare_outcomes(find_in_report(Path(recording), incident), change)
    if as_json:
        print_json(comparison_document(comparison))
    else:
        print_lines(format_comparison(comparison))
    return Exit.OK
