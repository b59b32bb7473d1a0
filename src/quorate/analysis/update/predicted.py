"""Predicts what a rolling update will do to the services, by simulating the same run with the agents' recorded
durations.
"""

from __future__ import annotations

from collections import Counter

import msgspec
from lxml import etree

from quorate.analysis.drill.services import services
from quorate.analysis.proof.configured import Manner, timeout_ms
from quorate.analysis.proof.inputs import Inputs
from quorate.analysis.proof.proof import formed
from quorate.analysis.proof.proved_cluster import FORM_NS, STEP_NS, ProvedCluster
from quorate.core.update.telling import cause_of
from quorate.core.update.updater import Task, TaskResult, UpdateJob
from quorate.model.cib import Cib
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.update import Options, Survey, Turn, UpdateRun, UpdateStep
from quorate.model.words import in_words
from quorate.simulation.updaters import Doings, SimulatedUpdater, updates_of

from .plan import UpdatePlan

_RUN = "predicted"
_PLACED = "update-placed"
_MOVING = (UpdateStep.EMPTYING, UpdateStep.INSTALLING, UpdateStep.RETURNING, UpdateStep.FINISHING)


class Move(msgspec.Struct, frozen=True, kw_only=True):
    """A predicted move of a service."""

    node: str  # the node whose turn it is; "" at the end of the run
    step: UpdateStep
    service: str
    origin: tuple[str, ...]  # the nodes on which it serves before the move
    target: tuple[str, ...]  # the nodes on which it serves afterwards
    away_ms: int  # the predicted outage
    allowed_ms: int  # the longest time that its agents' timeouts allow for the move


class Prediction(msgspec.Struct, frozen=True, kw_only=True):
    """The moves that the simulator predicts for an update. `problem` says why the prediction is incomplete, if it is."""

    moves: tuple[Move, ...] = ()
    problem: str = ""


class _AsPlanned(Doings):
    """Simulated update tasks that always succeed, and that find packages only on the nodes that have work in the plan."""

    def __init__(self, plan: UpdatePlan) -> None:
        self._working = {turn.node for turn in plan.working}

    def takes_ns(self, node: str, task: Task) -> int:
        return SECOND if task is Task.INSTALL else STEP_NS

    def result(self, node: str, task: Task, job: UpdateJob) -> TaskResult:
        return (
            TaskResult(survey=Survey(manager="simulated", count=int(node in self._working)))
            if task is Task.SURVEY
            else TaskResult()
        )


def predicted(inputs: Inputs, plan: UpdatePlan, now: int) -> Prediction:
    cluster, is_formed = formed(inputs.settings, inputs.cib, inputs.recorded)
    if not is_formed or not _placed(cluster, inputs, now):
        return Prediction(problem="the simulated cluster does not come to rest")
    for name, place in cluster.places.items():
        if name not in cluster.guest_names:
            SimulatedUpdater(cluster, place, _AsPlanned(plan))
    cluster.watch.begin()
    options = Options(
        reboot="never", watch_s=0, may_stop=plan.run.options.may_stop, timeout_s=plan.run.options.timeout_s
    )
    if refused := _wish(cluster, "plan", plan.turns, options):
        return Prediction(problem=refused)
    moves: list[Move] = []
    last, before, allowed = ("", UpdateStep.SURVEYING), _places(cluster), _allowed_ms(cluster, inputs.cib)
    end = cluster.world.now + (len(plan.turns) + 1) * (FORM_NS + 3 * cluster.starts_ns)
    while cluster.world.now < end:
        cluster.world.run_until(cluster.world.now + STEP_NS)
        if (run := _run(cluster)) is None:
            continue
        if run.step is UpdateStep.PLANNED and (refused := _wish(cluster, "begin", plan.turns, options)):
            return Prediction(problem=refused)
        if (run.node, run.step) != last and last[1] in _MOVING:
            after = _places(cluster)
            moves += _moves(*last, before, after, allowed)
            before = after
        last = (run.node, run.step)
        if run.step in (UpdateStep.DONE, UpdateStep.STOPPED):
            return Prediction(
                moves=tuple(moves),
                problem="" if run.step is UpdateStep.DONE else f"it stops: {in_words(cause_of(run))}",
            )
    return Prediction(moves=tuple(moves), problem="it does not end")


def _run(cluster: ProvedCluster) -> UpdateRun | None:
    updates = updates_of(cluster)
    return None if updates is None else updates.run or next(reversed(updates.earlier), None)


def _asked(cluster: ProvedCluster, request: protocol.Request) -> str:
    """Send a request to the simulated cluster. Return why it was refused, or "" if it succeeded."""
    answers: list[protocol.Answer] = []
    cluster.ask(next(iter(cluster.nodes)), request, answers.append)
    end = cluster.world.now + FORM_NS
    while not answers and cluster.world.now < end:
        cluster.world.run_until(cluster.world.now + STEP_NS)
    return getattr(answers[0], "message", "") if answers else "the simulated cluster does not answer"


def _wish(cluster: ProvedCluster, verb: str, turns: tuple[Turn, ...], options: Options) -> str:
    serial, key = cluster.new_request("update")
    wish = protocol.UpdateChange(serial=serial, request=key, verb="plan", run=_RUN, turns=turns, options=options)
    return _asked(cluster, msgspec.structs.replace(wish, verb=verb))


def _placed(cluster: ProvedCluster, inputs: Inputs, now: int) -> bool:
    """Move the services to the nodes where they run in the real cluster. Return whether the simulated cluster became
    idle.
    """
    constraints = etree.Element("constraints")
    for service in services(inputs.cib, now):
        if len(service.active) == 1 and (service.is_promotable or not service.is_clone):
            role = {"role": "Promoted"} if service.is_promotable else {}
            where = {"id": f"{_PLACED}-{service.id}", "rsc": service.id, "node": service.active[0], "score": "INFINITY"}
            etree.SubElement(constraints, "rsc_location", where | role)
    changes = [("modify", constraints), *(("delete", each) for each in constraints)] if len(constraints) else []
    for number, (kind, xml) in enumerate(changes):
        serial, key = cluster.new_request("placed")
        data = etree.tostring(xml)
        _asked(
            cluster,
            protocol.CibChange(
                serial=serial, request=key, kind=kind, section="constraints", xml=data, allow_create=True
            ),
        )
        if number in (0, len(changes) - 1) and not cluster.rests(FORM_NS + cluster.starts_ns):
            return False
    return True


# For each group or clone: the nodes on which it serves, and the outage of each of its primitives so far.
_Places = dict[str, tuple[tuple[str, ...], dict[str, int]]]


def _places(cluster: ProvedCluster) -> _Places:
    found: _Places = {}
    for name, service in cluster.services.items():
        nodes, away = found.get(service.top, ((), {}))
        found[service.top] = (
            tuple(sorted({*nodes, *cluster.watch.where(name)})),
            {**away, name: cluster.watch.away_ns(name)},
        )
    return found


def _allowed_ms(cluster: ProvedCluster, cib: Cib) -> Counter[str]:
    """Return the time that the timeouts allow for a move of each group or clone, if all its primitives stop and start
    in sequence.
    """
    found: Counter[str] = Counter()
    for name, service in cluster.services.items():
        operations = ("stop", "start", *(("demote", "promote") if service.manner is Manner.PROMOTED else ()))
        found[service.top] += sum(timeout_ms(cib, name, operation) for operation in operations)
    return found


def _moves(node: str, step: UpdateStep, before: _Places, after: _Places, allowed_ms: Counter[str]) -> list[Move]:
    found = []
    for top, (target, away) in after.items():
        origin, former = before[top]
        away_ms = max(away[part] - former[part] for part in away) // MILLISECOND
        if origin != target or away_ms:
            found.append(
                Move(
                    node=node,
                    step=step,
                    service=top,
                    origin=origin,
                    target=target,
                    away_ms=away_ms,
                    allowed_ms=allowed_ms[top],
                )
            )
    return found
