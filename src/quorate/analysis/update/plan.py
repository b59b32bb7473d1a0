"""Plans a rolling update for `quorate update`: the order of the nodes, the services to try on updated nodes, the risks
while each node is out, and the reasons not to start.

A *run* is one update of all nodes, and a *turn* is one node's part of it. A `PackageSurvey` lists the packages that a
node would install. A *trial* moves a service to an updated node to show that it still works.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping

import msgspec
from msgspec.structs import replace

from quorate.analysis.drill.check import check_readiness
from quorate.analysis.drill.services import DrilledService, find_services, possible_targets
from quorate.core.scheduler import unpack
from quorate.core.scheduler.outcome import primitives
from quorate.diagnosis.doctor.departure import objection_to_leaving
from quorate.diagnosis.prediction import LiveState, leader_keys, resources_following
from quorate.diagnosis.prediction.quorum import quorum_without
from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.settings import Settings
from quorate.model.update import NodeUpdateTurn, PackageSurvey, UpdateRun
from quorate.model.words import in_words
from quorate.tools.setup.check import faulty_arbiters

CHECK_RETRIES, RETRY_SECONDS = 3, 5.0


class NodeAbsenceRisk(msgspec.Struct, frozen=True, kw_only=True):
    """What is at risk while a node is out of the cluster."""

    critical_nodes: tuple[str, ...] = ()  # nodes whose loss would then cost the quorum
    services_without_standby: tuple[str, ...] = ()  # services that then have only one node left to run on


class UpdatePlan(msgspec.Struct, frozen=True, kw_only=True):
    """The plan of an update."""

    run: UpdateRun
    node_turns: tuple[NodeUpdateTurn, ...] = msgspec.field(name="turns")  # one per node, in order
    surveys: Mapping[str, PackageSurvey]
    risks: Mapping[str, NodeAbsenceRisk]
    objections: tuple[str, ...]  # reasons not to start, each with its remedy
    guest_nodes: tuple[str, ...] = ()  # guest nodes, which are not updated
    primary_nodes: tuple[str, ...] = ()  # nodes with a primary by the store, whose turns wait for a switchover

    @property
    def turns_with_work(self) -> tuple[NodeUpdateTurn, ...]:
        return tuple(turn for turn in self.node_turns if turn.has_work)


def make_plan(
    run: UpdateRun, surveys: Mapping[str, PackageSurvey], status: StatusReply, cib: Cib, settings: Settings, now: int
) -> UpdatePlan:
    all_services = find_services(cib, now)
    keys = leader_keys(LiveState(cib=cib, now=now, status=status, settings=settings))
    primary_nodes, followers = tuple(dict.fromkeys(key.node for key in keys)), resources_following(cib, keys)
    turns = _with_trials(
        _order_turns(run.node_turns, all_services, status.dc or "", primary_nodes),
        tuple(service for service in all_services if service.id not in followers),  # only the primary moves those
        cib,
        now,
    )
    nodes_to_update = [turn.node for turn in turns if turn.has_work]
    unavailable_arbiters = tuple(faulty_arbiters(settings)) if nodes_to_update else ()
    objections = (
        objection_to_leaving(cib, status, settings, node, now, run.options.stoppable_primitives, unavailable_arbiters)
        for node in nodes_to_update
    )
    return UpdatePlan(
        run=run,
        node_turns=turns,
        surveys=surveys,
        risks={
            node: _absence_risk(node, all_services, status, cib, settings, now, unavailable_arbiters)
            for node in nodes_to_update
        },
        objections=tuple(dict.fromkeys(in_words(message) for message in objections if message)),
        guest_nodes=tuple(node.name for node in unpack(cib.root, now).ordered_nodes if node.is_guest),
        primary_nodes=primary_nodes,
    )


def _order_turns(
    turns: tuple[NodeUpdateTurn, ...], all_services: tuple[DrilledService, ...], dc: str, primary_nodes: tuple[str, ...]
) -> tuple[NodeUpdateTurn, ...]:
    """Sort the nodes' turns.

    The nodes with the fewest services come first, so that a bad package does the least harm. Among equals, the DC comes
    last. Nodes with a promoted instance come after those, and nodes with a primary by the store at the very end.
    """
    single_node_services = [service for service in all_services if service.is_promotable or not service.is_clone]
    return tuple(
        sorted(
            turns,
            key=lambda turn: (
                turn.node in primary_nodes,
                any(service.is_promotable and turn.node in service.active_nodes for service in all_services),
                sum(turn.node in service.active_nodes for service in single_node_services),
                turn.node == dc,
            ),
        )
    )


def _with_trials(
    turns: tuple[NodeUpdateTurn, ...], all_services: tuple[DrilledService, ...], cib: Cib, now: int
) -> tuple[NodeUpdateTurn, ...]:
    """Add trials to the turns, so that each kind of service is tried on the first updated node that can run it.

    Two services are of the same kind if they use the same set of agents.

    Without trials, a package that breaks a service would reach every idle node before anyone noticed. Clones need no
    trial, because their instances start on the node anyway.
    """
    agents_by_service = {
        resource.id: frozenset(
            (primitive.agent_class, primitive.agent_provider, primitive.agent_type)
            for primitive in primitives(resource)
        )
        for resource in unpack(cib.root, now).resources
    }
    untried_services = [service for service in all_services if not service.is_clone and len(service.active_nodes) == 1]
    planned_turns = []
    for turn in turns:
        trials: dict[frozenset[object], str] = {}
        for service in (
            sorted(untried_services, key=lambda candidate: turn.node not in candidate.active_nodes)
            if turn.has_work
            else ()
        ):
            if agents_by_service[service.id] not in trials and _can_run(service, turn.node, cib, now):
                trials[agents_by_service[service.id]] = service.id
        untried_services = [service for service in untried_services if agents_by_service[service.id] not in trials]
        planned_turns.append(replace(turn, trial_services=tuple(trials.values())))
    return tuple(planned_turns)


def _can_run(service: DrilledService, node: str, cib: Cib, now: int) -> bool:
    return node in service.active_nodes or bool(
        possible_targets(replace(service, allowed_nodes=(node,)), service.active_nodes[0], cib, now)
    )


def _absence_risk(
    node: str,
    all_services: tuple[DrilledService, ...],
    status: StatusReply,
    cib: Cib,
    settings: Settings,
    now: int,
    unavailable_arbiters: tuple[str, ...],
) -> NodeAbsenceRisk:
    other_nodes = [member.name for member in status.nodes if member.name != node]
    is_member = len(other_nodes) < len(status.nodes)
    critical_nodes = [
        other_node
        for other_node in other_nodes
        if is_member and not quorum_without(cib, status, settings, (node, other_node), now, unavailable_arbiters)[0]
    ]
    services_without_standby = [
        service.id
        for service in all_services
        if service.active_nodes and node in service.allowed_nodes and len(service.allowed_nodes) == 2
    ]
    return NodeAbsenceRisk(
        critical_nodes=tuple(critical_nodes), services_without_standby=tuple(services_without_standby)
    )


def readiness_problems(
    environ: Mapping[str, str], status: StatusReply, cib: Cib, node: str | None = None, *, report: Callable[[str], None]
) -> Iterator[str]:
    """Yield what `quorate drill --check` finds that would keep a service from starting, on `node` or on any node.

    `report` is called with a line for each thing that was not checked. Raises CommandFailed.
    """
    result = check_readiness(environ, status, cib)
    for _ in range(CHECK_RETRIES if node is not None and result.services else 0):
        # A node that has just joined may not answer yet, because the process that serves such requests connects later.
        if node not in result.nodes:
            time.sleep(RETRY_SECONDS)
            result = check_readiness(environ, status, cib)
    for reason in result.unchecked:
        report(f"NOT CHECKED   {reason}")
    if node is not None and result.services and node not in result.nodes:
        yield f"{node} could not be checked: {'; '.join(unchecked for unchecked in result.unchecked if unchecked.startswith(node))}"
    for problem in result.problems:
        if problem.severity == "error" and node in (None, problem.node):
            yield f"{' '.join(problem.services)} would not start on {problem.node}: {in_words(problem.localized_message)}"
