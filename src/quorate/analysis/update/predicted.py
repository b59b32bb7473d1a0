"""Predicts what a rolling update will do to the services, for the plan that `quorate update` shows.

It runs the same update in a simulated cluster, using the recorded durations of the resource agents.

Terms:
- run: one update of all nodes.
- turn: one node's part of a run. It goes through steps (`UpdateStep`) such as draining and installing.
- survey: the task in which a node finds out which packages it would install.
- A service *serves* on a node while it is available to clients there.
"""

from __future__ import annotations

from collections import Counter

import msgspec
from lxml import etree

from quorate.analysis.drill.services import find_services
from quorate.analysis.proof.configured import ServingMode, timeout_ms
from quorate.analysis.proof.inputs import Inputs
from quorate.analysis.proof.proof import form_cluster
from quorate.analysis.proof.proved_cluster import FORM_TIMEOUT_NS, STEP_NS, ProvedCluster
from quorate.core.update.status_text import cause_of
from quorate.core.update.updater import Task, TaskResult, UpdateJob
from quorate.model.cib import Cib
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.update import Options, Survey, Turn, UpdateRun, UpdateStep
from quorate.model.words import in_words
from quorate.simulation.updaters import SimulatedUpdater, TaskModel, updates_of

from .plan import UpdatePlan

_RUN_ID = "predicted"
_PLACEMENT_ID_PREFIX = "update-placed"
_STEPS_WITH_MOVES = (UpdateStep.DRAINING, UpdateStep.INSTALLING, UpdateStep.RETURNING, UpdateStep.FINISHING)


class Move(msgspec.Struct, frozen=True, kw_only=True):
    """A predicted move of a service."""

    node: str  # the node whose turn it is; "" at the end of the run
    step: UpdateStep
    service: str
    origin: tuple[str, ...]  # the nodes on which it serves before the move
    target: tuple[str, ...]  # the nodes on which it serves afterwards
    outage_ms: int  # the predicted outage
    allowed_ms: int  # the longest time that its agents' timeouts allow for the move


class Prediction(msgspec.Struct, frozen=True, kw_only=True):
    """The moves that the simulator predicts for an update. `problem` says why the prediction is incomplete, if it is."""

    moves: tuple[Move, ...] = ()
    problem: str = ""


class _PlannedTasks(TaskModel):
    """Simulated update tasks that always succeed, and that find packages only on the nodes that have work in the plan."""

    def __init__(self, plan: UpdatePlan) -> None:
        self._nodes_to_update = {turn.node for turn in plan.turns_with_work}

    def duration_ns(self, node: str, task: Task) -> int:
        return SECOND if task is Task.INSTALL else STEP_NS

    def result(self, node: str, task: Task, job: UpdateJob) -> TaskResult:
        return (
            TaskResult(survey=Survey(manager="simulated", count=int(node in self._nodes_to_update)))
            if task is Task.SURVEY
            else TaskResult()
        )


def predict_update(inputs: Inputs, plan: UpdatePlan, now: int) -> Prediction:
    cluster, is_formed = form_cluster(inputs.settings, inputs.cib, inputs.recorded_durations)
    if not is_formed or not _place_services(cluster, inputs, now):
        return Prediction(problem="the simulated cluster does not become idle")
    for name, host in cluster.all_nodes.items():
        if name not in cluster.guest_names:
            SimulatedUpdater(cluster, host, _PlannedTasks(plan))
    cluster.watch.begin()
    options = Options(
        reboot="never", watch_s=0, may_stop=plan.run.options.may_stop, timeout_s=plan.run.options.timeout_s
    )
    if refusal := _request_change(cluster, "plan", plan.turns, options):
        return Prediction(problem=refusal)
    moves: list[Move] = []
    previous_step, old_placements, allowed_ms = (
        ("", UpdateStep.SURVEYING),
        _placements(cluster),
        _allowed_ms(cluster, inputs.cib),
    )
    deadline = cluster.world.now + (len(plan.turns) + 1) * (FORM_TIMEOUT_NS + 3 * cluster.total_start_ns)
    while cluster.world.now < deadline:
        cluster.world.run_until(cluster.world.now + STEP_NS)
        if (run := _current_run(cluster)) is None:
            continue
        if run.step is UpdateStep.PLANNED and (refusal := _request_change(cluster, "begin", plan.turns, options)):
            return Prediction(problem=refusal)
        if (run.node, run.step) != previous_step and previous_step[1] in _STEPS_WITH_MOVES:
            new_placements = _placements(cluster)
            moves += _moves(*previous_step, old_placements, new_placements, allowed_ms)
            old_placements = new_placements
        previous_step = (run.node, run.step)
        if run.step in (UpdateStep.DONE, UpdateStep.STOPPED):
            return Prediction(
                moves=tuple(moves),
                problem="" if run.step is UpdateStep.DONE else f"it stops: {in_words(cause_of(run))}",
            )
    return Prediction(moves=tuple(moves), problem="it does not end")


def _current_run(cluster: ProvedCluster) -> UpdateRun | None:
    updates = updates_of(cluster)
    return None if updates is None else updates.run or next(reversed(updates.finished_runs), None)


def _send_request(cluster: ProvedCluster, request: protocol.Request) -> str:
    """Send a request to the simulated cluster. Return why it was refused, or "" if it succeeded."""
    answers: list[protocol.Answer] = []
    cluster.ask(next(iter(cluster.nodes)), request, answers.append)
    deadline = cluster.world.now + FORM_TIMEOUT_NS
    while not answers and cluster.world.now < deadline:
        cluster.world.run_until(cluster.world.now + STEP_NS)
    return getattr(answers[0], "message", "") if answers else "the simulated cluster does not answer"


def _request_change(cluster: ProvedCluster, verb: str, turns: tuple[Turn, ...], options: Options) -> str:
    serial, key = cluster.new_request("update")
    change = protocol.UpdateChange(serial=serial, request=key, verb="plan", run=_RUN_ID, turns=turns, options=options)
    return _send_request(cluster, msgspec.structs.replace(change, verb=verb))


def _place_services(cluster: ProvedCluster, inputs: Inputs, now: int) -> bool:
    """Move the services to the nodes where they run in the real cluster. Return whether the simulated cluster became
    idle.
    """
    constraints = etree.Element("constraints")
    for service in find_services(inputs.cib, now):
        if len(service.active) == 1 and (service.is_promotable or not service.is_clone):
            role = {"role": "Promoted"} if service.is_promotable else {}
            attributes = {
                "id": f"{_PLACEMENT_ID_PREFIX}-{service.id}",
                "rsc": service.id,
                "node": service.active[0],
                "score": "INFINITY",
            }
            etree.SubElement(constraints, "rsc_location", attributes | role)
    changes = (
        [("modify", constraints), *(("delete", constraint) for constraint in constraints)] if len(constraints) else []
    )
    for number, (kind, xml) in enumerate(changes):
        serial, key = cluster.new_request("placed")
        data = etree.tostring(xml)
        _send_request(
            cluster,
            protocol.CibChange(
                serial=serial, request=key, kind=kind, section="constraints", xml=data, allow_create=True
            ),
        )
        if number in (0, len(changes) - 1) and not cluster.run_until_idle(FORM_TIMEOUT_NS + cluster.total_start_ns):
            return False
    return True


# For each group or clone: the nodes on which it serves, and the outage of each of its primitives so far.
_Placements = dict[str, tuple[tuple[str, ...], dict[str, int]]]


def _placements(cluster: ProvedCluster) -> _Placements:
    placements: _Placements = {}
    for name, service in cluster.services.items():
        nodes, outages = placements.get(service.top, ((), {}))
        placements[service.top] = (
            tuple(sorted({*nodes, *cluster.watch.serving_nodes(name)})),
            {**outages, name: cluster.watch.outage_ns(name)},
        )
    return placements


def _allowed_ms(cluster: ProvedCluster, cib: Cib) -> Counter[str]:
    """Return the time that the timeouts allow for a move of each group or clone, if all its primitives stop and start
    in sequence.
    """
    allowed_ms: Counter[str] = Counter()
    for name, service in cluster.services.items():
        operations = ("stop", "start", *(("demote", "promote") if service.serving_mode is ServingMode.PROMOTED else ()))
        allowed_ms[service.top] += sum(timeout_ms(cib, name, operation) for operation in operations)
    return allowed_ms


def _moves(
    node: str, step: UpdateStep, before: _Placements, after: _Placements, allowed_ms: Counter[str]
) -> list[Move]:
    """Return the moves that happened between two placements, during one step of a node's turn."""
    moves = []
    for top, (target, outages) in after.items():
        origin, old_outages = before[top]
        outage_ms = max(outages[part] - old_outages[part] for part in outages) // MILLISECOND
        if origin != target or outage_ms:
            moves.append(
                Move(
                    node=node,
                    step=step,
                    service=top,
                    origin=origin,
                    target=target,
                    outage_ms=outage_ms,
                    allowed_ms=allowed_ms[top],
                )
            )
    return moves
