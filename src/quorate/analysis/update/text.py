"""Formats the plan and the state of a rolling update for `quorate update`, as text or as values for JSON.

A *run* is one update of all nodes, and a *turn* is one node's part of it. A `PackageSurvey` lists the packages that a
node would install. A *trial* moves a service to an updated node to show that it still works.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.core.update.status_text import format_status
from quorate.model.update import NodeUpdateTurn, PackageSurvey, UpdateOptions, UpdateRun, UpdateStep, format_window
from quorate.model.words import in_words
from quorate.model.words.english import format_list, format_short_list
from quorate.tools.history.text import format_time

from .plan import NodeAbsenceRisk, UpdatePlan
from .predicted import PredictedMove, UpdatePrediction

PACKAGES_SHOWN = 8
_INDENT = "   "
_PRIMARY_LINE = (
    "has the primary, elected through the store: the run waits here until you move it (`patronictl switchover`)"
)


def format_plan(plan: UpdatePlan, prediction: UpdatePrediction | None, *, is_verbose: bool) -> Iterator[str]:
    """Yield the lines that describe the plan. `prediction` is None if nothing was simulated."""
    options, has_prediction = plan.run.options, prediction is not None and not prediction.problem
    prediction = prediction or UpdatePrediction()
    for number, turn in enumerate(plan.turns_with_work, 1):
        survey = plan.surveys[turn.node]
        yield f"{number}. {turn.node}"
        moves = [move for move in prediction.moves if move.node == turn.node]
        has_primary = turn.node in plan.primary_nodes
        lines = [
            *([_PRIMARY_LINE] if has_primary else []),
            *(
                [_format_move(move) for move in moves if move.step is UpdateStep.DRAINING]
                or (["nothing has to move"] if has_prediction and not has_primary else [])
            ),
            *_format_installs(survey, options, is_verbose),
            _format_reboot(survey, options),
            *_format_risk(plan.risks[turn.node]),
            *(
                f"then {_format_move(move)}{_format_trial(move, turn)}"
                for move in moves
                if move.step is not UpdateStep.DRAINING
            ),
        ]
        yield from (_INDENT + line for line in lines)
        if number == options.pause_after_nodes and number < len(plan.turns_with_work):
            yield "The run is held here, until `quorate update resume`"
    yield from (f"At the end {_format_move(move)}" for move in prediction.moves if not move.node)
    for turn in plan.node_turns:
        if not turn.has_work:
            yield f"{turn.node} has nothing to install{_format_kept_back(plan.surveys[turn.node], '; ')}"
    if plan.guest_nodes:
        yield f"Guest nodes are left out: {format_short_list(plan.guest_nodes)}"
    if prediction.problem:
        yield f"Not all outages are known, because in the simulation {prediction.problem}"
    yield from (f"Note: {in_words(unknown)}" for unknown in prediction.unknowns)
    if options.window is not None:
        yield f"A node's update starts only within {format_window(options.window)}"
    yield from _format_redundancy_advice(plan)


def _format_move(move: PredictedMove) -> str:
    timeout_note = f" (its time-outs allow {move.allowed_ms / 1000:g} s)" if move.allowed_ms > move.outage_ms else ""
    name, outage = (
        move.service,
        f"away for about {max(move.outage_ms, 100) / 1000:.1f} s{timeout_note}"
        if move.outage_ms
        else "without an outage",
    )
    old_nodes, new_nodes = (
        [node for node in move.origin_nodes if node not in move.target_nodes],
        [node for node in move.target_nodes if node not in move.origin_nodes],
    )
    if not move.target_nodes:
        return f"{name} stops until the node is back"
    if not move.origin_nodes:
        return f"{name} starts again on {format_list(new_nodes)}"
    if old_nodes and new_nodes:
        return f"{name} moves from {format_list(old_nodes)} to {format_list(new_nodes)}, {outage}"
    return (
        f"{name} stops on {format_list(old_nodes)}, {outage}"
        if old_nodes
        else f"{name} starts on {format_list(new_nodes)}"
        if new_nodes
        else f"{name} restarts, {outage}"
    )


def _format_trial(move: PredictedMove, turn: NodeUpdateTurn) -> str:
    return (
        ", to show that it runs with the new packages"
        if move.service in turn.trial_services and turn.node in move.target_nodes
        else ""
    )


def _format_installs(survey: PackageSurvey, options: UpdateOptions, is_verbose: bool) -> Iterator[str]:
    if options.install_command:
        yield f"runs {' '.join(options.install_command)}"
        return
    shown_packages = survey.packages if is_verbose else survey.packages[:PACKAGES_SHOWN]
    yield f"installs {survey.count or 'no'} {'package' if survey.count == 1 else 'packages'} with {survey.package_manager}"
    yield from (
        f"{_INDENT}{package.name} {f'{package.installed_version} -> ' if package.installed_version else ''}{package.version}"
        for package in shown_packages
    )
    if survey.count > len(shown_packages):
        yield f"{_INDENT}and {survey.count - len(shown_packages)} more{'' if is_verbose else ' (--verbose lists them)'}"
    if survey.kept_back:
        yield _format_kept_back(survey, "")


def _format_kept_back(survey: PackageSurvey, prefix: str) -> str:
    return (
        f"{prefix}{survey.package_manager} keeps back {format_short_list(survey.kept_back)}" if survey.kept_back else ""
    )


def _format_reboot(survey: PackageSurvey, options: UpdateOptions) -> str:
    if options.reboot == "never":
        return (
            f"does not reboot, though it would need to: {survey.reboot_reason}"
            if survey.reboot_reason
            else "does not reboot"
        )
    if options.reboot == "always":
        return "reboots"
    return f"reboots: {survey.reboot_reason}" if survey.reboot_reason else "reboots only if a package asks for it"


def _format_risk(risk: NodeAbsenceRisk) -> Iterator[str]:
    if risk.critical_nodes:
        yield f"meanwhile ALL services stop if {' or '.join(risk.critical_nodes)} fails"
    elif risk.services_without_standby:
        yield (
            f"meanwhile {format_short_list(risk.services_without_standby)} "
            f"{'has' if len(risk.services_without_standby) == 1 else 'have'} no second node"
        )


def _format_redundancy_advice(plan: UpdatePlan) -> Iterator[str]:
    """Yield a line that says what the cluster would need to tolerate a failure during the update."""
    risks = plan.risks.values()
    if any(risk.critical_nodes for risk in risks):
        yield "This cluster cannot tolerate a failure while a node is out. For that it needs five nodes with a vote each"
    elif any(risk.services_without_standby for risk in risks):
        yield "Some services cannot tolerate a failure while a node is out. For that they need a third node that may run them"


def format_run(run: UpdateRun) -> Iterator[str]:
    yield in_words(format_status(run))
    yield f"Started {format_time(run.began_at)} by {run.requested_by}; at this step since {format_time(run.step_began_at)}"
    yield from format_turns(run)


def format_turns(run: UpdateRun) -> Iterator[str]:
    width = max((len(turn.node) for turn in run.node_turns), default=0)
    for turn in run.node_turns:
        yield f"  {turn.node:<{width}}  {_format_turn(run, turn)}"
        yield from (f"  {'':<{width}}  note: {note}" for note in turn.notes)


def _format_turn(run: UpdateRun, turn: NodeUpdateTurn) -> str:
    work_text = (
        "its program"
        if run.options.install_command
        else f"{turn.package_count} {'package' if turn.package_count == 1 else 'packages'}"
    )
    if turn.is_done and turn.ended_at:
        return f"done in {turn.ended_at - turn.began_at} s: {work_text}{', rebooted' if turn.has_rebooted else ''}"
    if turn.node == run.node and run.step not in (
        UpdateStep.STOPPED,
        UpdateStep.ABANDONED,
        UpdateStep.SURVEYING,
        UpdateStep.FETCHING,
        UpdateStep.WAITING,
    ):
        return f"{run.step.value}: {work_text}"
    if turn.is_suspect:  # the node was modified and has not passed all checks since
        return f"NOT CHECKED: {work_text} installed" if turn.is_installed else f"PERHAPS HALF INSTALLED: {work_text}"
    if run.step is UpdateStep.SURVEYING or not run.is_approved:
        return "not touched"
    return f"not touched: {work_text}" if turn.has_work else "nothing to install"


def plan_to_json_values(
    plan: UpdatePlan, prediction: UpdatePrediction | None, objections: Sequence[str]
) -> dict[str, object]:
    """Return the plan for programs. `moves` is None if nothing was simulated."""
    nodes = [
        {
            "node": turn.node,
            "has_work": turn.has_work,
            "packages": plan.surveys[turn.node].count,
            "reboot_reason": plan.surveys[turn.node].reboot_reason,
            "has_primary": turn.node in plan.primary_nodes,
            "trials": turn.trial_services,
        }
        for turn in plan.node_turns
    ]
    moves = [
        {
            "node": move.node,
            "step": move.step.value,
            "service": move.service,
            "from": move.origin_nodes,
            "to": move.target_nodes,
            "outage_ms": move.outage_ms if move.target_nodes else None,
        }
        for move in (prediction.moves if prediction is not None else ())
    ]
    return {
        "nodes": nodes,
        "moves": None if prediction is None else moves,
        "simulation_problem": prediction.problem if prediction is not None else "",
        "unknowns": [in_words(unknown) for unknown in (prediction.unknowns if prediction is not None else ())],
        "objections": objections,
    }


def to_json_values(run: UpdateRun | None, earlier_runs: Sequence[UpdateRun]) -> dict[str, object]:
    return {
        "run": None if run is None else _run_to_json_values(run),
        "earlier": [_run_to_json_values(earlier_run) for earlier_run in earlier_runs],
    }


def _run_to_json_values(run: UpdateRun) -> dict[str, object]:
    nodes = [
        {
            "node": turn.node,
            "packages": turn.package_count,
            "done": turn.is_done,
            "suspect": turn.is_suspect,
            "rebooted": turn.has_rebooted,
            "notes": turn.notes,
        }
        for turn in run.node_turns
    ]
    return {
        "id": run.id,
        "by": run.requested_by,
        "began_at": run.began_at,
        "step": run.step.value,
        "step_at": run.step_began_at,
        "node": run.node,
        "emptied": run.drained_node,
        "awaits_switchover_from": run.switchover_node if run.step is UpdateStep.WAITING else "",
        "text": in_words(format_status(run)),
        "nodes": nodes,
    }
