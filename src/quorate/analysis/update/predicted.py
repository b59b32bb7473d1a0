"""Predicts what a rolling update will do to the services, for the plan that `quorate update` shows.

It runs the same update in a simulated cluster, using the recorded durations of the resource agents.

A *run* is one update of all nodes, and a *turn* is one node's part of it. A turn goes through steps (`UpdateStep`) such
as draining and installing. A service *serves* on a node while it is available to clients there.
"""

from __future__ import annotations

from collections import Counter

import msgspec

from quorate.analysis.prediction.timer import assumed_durations
from quorate.analysis.proof.configured import ServingMode, operation_timeout_ms
from quorate.analysis.proof.inputs import ProofInputs
from quorate.analysis.proof.proof import form_cluster
from quorate.analysis.proof.proved_cluster import FORM_TIMEOUT_NS, STEP_NS, SimulatedUserCluster
from quorate.core.update.status_text import last_stop_cause
from quorate.core.update.updater import TaskResult, UpdateJob, UpdaterTask
from quorate.model.cib import Cib
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import LocalizedText
from quorate.model.update import NodeUpdateTurn, PackageSurvey, UpdateOptions, UpdateRun, UpdateStep
from quorate.model.words import in_words
from quorate.simulation.updaters import SimulatedUpdater, UpdateTaskModel, cluster_updates

from .plan import UpdatePlan

_RUN_ID = "predicted"
_STEPS_WITH_MOVES = (UpdateStep.DRAINING, UpdateStep.INSTALLING, UpdateStep.RETURNING, UpdateStep.FINISHING)


class PredictedMove(msgspec.Struct, frozen=True, kw_only=True):
    """A predicted move of a service."""

    node: str  # the node whose turn it is; "" at the end of the run
    step: UpdateStep
    service: str
    origin_nodes: tuple[str, ...]  # the nodes on which it serves before the move
    target_nodes: tuple[str, ...]  # the nodes on which it serves afterwards
    outage_ms: int  # the predicted outage
    allowed_ms: int  # the longest time that its agents' timeouts allow for the move


class UpdatePrediction(msgspec.Struct, frozen=True, kw_only=True):
    """The moves that the simulator predicts for an update. `problem` says why the prediction is incomplete, if it is."""

    moves: tuple[PredictedMove, ...] = ()
    problem: str = ""
    unknowns: tuple[LocalizedText, ...] = ()  # the durations that are only assumed


class _PlannedTaskModel(UpdateTaskModel):
    """Simulated update tasks that always succeed.

    The survey (the search for new packages) finds one package on each node that the plan updates, and none elsewhere.
    """

    def __init__(self, plan: UpdatePlan) -> None:
        self._nodes_to_update = {turn.node for turn in plan.turns_with_work}

    def duration_ns(self, node: str, task: UpdaterTask) -> int:
        return SECOND if task is UpdaterTask.INSTALL else STEP_NS

    def result(self, node: str, task: UpdaterTask, job: UpdateJob) -> TaskResult:
        return (
            TaskResult(survey=PackageSurvey(package_manager="simulated", count=int(node in self._nodes_to_update)))
            if task is UpdaterTask.SURVEY
            else TaskResult()
        )


def predict_update(inputs: ProofInputs, plan: UpdatePlan, now: int) -> UpdatePrediction:
    cluster, is_formed = form_cluster(inputs.settings, inputs.cib, inputs.recorded_durations, repeats_timeouts=False)
    if not is_formed:
        return UpdatePrediction(problem="the simulated cluster does not become idle")
    if misplaced_names := cluster.misplaced_services():
        return UpdatePrediction(
            problem=f"the simulation cannot reproduce the present state of {' '.join(misplaced_names)}"
        )
    for name, host in cluster.all_nodes.items():
        if name not in cluster.guest_names:
            SimulatedUpdater(cluster, host, _PlannedTaskModel(plan))
    cluster.outage_tracker.start_measuring()
    options = UpdateOptions(
        reboot="never",
        watch_s=0,
        stoppable_primitives=plan.run.options.stoppable_primitives,
        timeout_s=plan.run.options.timeout_s,
    )
    if refusal := _request_change(cluster, "plan", plan.node_turns, options):
        return UpdatePrediction(problem=refusal)
    moves: list[PredictedMove] = []
    previous_step, old_placements, allowed_ms = (
        ("", UpdateStep.SURVEYING),
        _placements(cluster),
        _allowed_move_ms(cluster, inputs.cib),
    )
    deadline = cluster.world.now + (len(plan.node_turns) + 1) * (FORM_TIMEOUT_NS + 3 * cluster.total_start_ns)
    while cluster.world.now < deadline:
        cluster.world.run_until(cluster.world.now + STEP_NS)
        if (run := _current_run(cluster)) is None:
            continue
        if run.step is UpdateStep.PLANNED and (refusal := _request_change(cluster, "begin", plan.node_turns, options)):
            return UpdatePrediction(problem=refusal)
        for election in cluster.elections:
            if election.holder == run.switchover_node:  # The operator is assumed to do this at once.
                election.switch_over()
        if (run.node, run.step) != previous_step and previous_step[1] in _STEPS_WITH_MOVES:
            new_placements = _placements(cluster)
            moves += _moves_between(*previous_step, old_placements, new_placements, allowed_ms)
            old_placements = new_placements
        previous_step = (run.node, run.step)
        if run.step in (UpdateStep.DONE, UpdateStep.STOPPED):
            return UpdatePrediction(
                moves=tuple(moves),
                problem="" if run.step is UpdateStep.DONE else f"it stops: {in_words(last_stop_cause(run))}",
                unknowns=tuple(assumed_durations(cluster, list(cluster.services))),
            )
    return UpdatePrediction(moves=tuple(moves), problem="it does not end")


def _current_run(cluster: SimulatedUserCluster) -> UpdateRun | None:
    updates = cluster_updates(cluster)
    return None if updates is None else updates.run or next(reversed(updates.finished_runs), None)


def _send_request(cluster: SimulatedUserCluster, request: protocol.Request) -> str:
    """Send a request to the simulated cluster. Return why it was refused, or "" if it succeeded."""
    answers: list[protocol.Answer] = []
    cluster.ask(next(iter(cluster.nodes)), request, answers.append)
    deadline = cluster.world.now + FORM_TIMEOUT_NS
    while not answers and cluster.world.now < deadline:
        cluster.world.run_until(cluster.world.now + STEP_NS)
    return getattr(answers[0], "message", "") if answers else "the simulated cluster does not answer"


def _request_change(
    cluster: SimulatedUserCluster, verb: str, turns: tuple[NodeUpdateTurn, ...], options: UpdateOptions
) -> str:
    serial, request_key = cluster.new_request("update")
    change = protocol.UpdateChange(
        serial=serial, request=request_key, verb="plan", run_id=_RUN_ID, node_turns=turns, options=options
    )
    return _send_request(cluster, msgspec.structs.replace(change, verb=verb))


# For each group or clone: the nodes on which it serves, and the outage of each of its primitives so far.
_Placements = dict[str, tuple[tuple[str, ...], dict[str, int]]]


def _placements(cluster: SimulatedUserCluster) -> _Placements:
    placements: _Placements = {}
    for name, service in cluster.services.items():
        nodes, outages = placements.get(service.top_level_id, ((), {}))
        placements[service.top_level_id] = (
            tuple(sorted({*nodes, *cluster.outage_tracker.serving_nodes(name)})),
            {**outages, name: cluster.outage_tracker.outage_ns(name)},
        )
    return placements


def _allowed_move_ms(cluster: SimulatedUserCluster, cib: Cib) -> Counter[str]:
    """Return the time that the timeouts allow for a move of each group or clone, if all its primitives stop and start
    in sequence.
    """
    allowed_ms: Counter[str] = Counter()
    for name, service in cluster.services.items():
        operations = ("stop", "start", *(("demote", "promote") if service.serving_mode is ServingMode.PROMOTED else ()))
        allowed_ms[service.top_level_id] += sum(operation_timeout_ms(cib, name, operation) for operation in operations)
    return allowed_ms


def _moves_between(
    node: str, step: UpdateStep, old_placements: _Placements, new_placements: _Placements, allowed_ms: Counter[str]
) -> list[PredictedMove]:
    """Return the moves that happened between two placements, during one step of a node's turn."""
    moves = []
    for service_id, (target, outages) in new_placements.items():
        origin, old_outages = old_placements[service_id]
        outage_ms = max(outages[primitive_id] - old_outages[primitive_id] for primitive_id in outages) // MILLISECOND
        if origin != target or outage_ms:
            moves.append(
                PredictedMove(
                    node=node,
                    step=step,
                    service=service_id,
                    origin_nodes=origin,
                    target_nodes=target,
                    outage_ms=outage_ms,
                    allowed_ms=allowed_ms[service_id],
                )
            )
    return moves
