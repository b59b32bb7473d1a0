"""Words the DC's log lines about a transition: its causes, its plan, and what cannot be placed.

The length of a line does not depend on the size of the cluster. No decision depends on these texts.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.graph import ActionKind, Graph, PlacementProblem

from .transition import Transition

CAUSES_MAX = 4
NAMES_MAX = 6  # in one step of a plan
STEPS_MAX = 8
PROBLEMS_MAX = 20  # lines after one run of the scheduler
_CHANGING_OPERATIONS = ("start", "stop", "promote", "demote", "reload", "reload-agent", "migrate_from")
_ROUTINE_STEPS = {
    "monitor": "run probes or start monitors",
    "cancel": "cancel monitors",
    "notify": "send notifications",
    "clear_failcount": "clear failures",
    "lrm_delete": "clear history",
}


def add_causes(causes: list[str], *new_causes: str) -> None:
    """Add to the causes of the next transition. When there are too many, the latest replaces the one before it."""
    for cause in new_causes:
        if cause not in causes:
            causes[CAUSES_MAX - 1 :] = [cause]


def format_members(situation: ev.ClusterSituation) -> str:
    absence = f", without {_format_names(situation.absent)}" if situation.absent else ""
    return f"the membership is now {_format_names(situation.online)}{absence}"


def format_situation_change(before: ev.ClusterSituation | None, after: ev.ClusterSituation) -> str:
    if before is None or before.online != after.online:
        return format_members(after)
    if before.rights.quorate != after.rights.quorate:
        return "quorum was gained" if after.rights.quorate else "quorum was lost"
    return "the state of a node or an arbiter has changed"


def has_work(graph: Graph) -> bool:
    return any(action.kind is not ActionKind.PSEUDO for synapse in graph.synapses for action in synapse.actions)


def report_transition(
    transition: Transition, causes: Sequence[str], input_name: str, reloading_nodes: Collection[str]
) -> fx.Report:
    graph = transition.graph
    severity, plan = "notice", format_plan(graph, reloading_nodes)
    if not plan:
        operations = {action.operation for synapse in graph.synapses for action in synapse.actions}
        plan = "; ".join(text for operation, text in _ROUTINE_STEPS.items() if operation in operations)
        severity = "info" if has_work(graph) else "debug"
    fields = {
        "number": str(transition.number),
        "plan": plan or "no service changes",
        "cause": "; ".join(causes),
        "actions": str(transition.unfired_count),
        "input": input_name,
    }
    return fx.Report(severity=severity, code="transition-begun", fields=fields)


def format_plan(graph: Graph, reloading_nodes: Collection[str] = ()) -> str:
    """Return what a graph does to nodes and services, such as "fence n1; move data, web from n1 to n2".

    The fencing of `reloading_nodes` is held. If one does not return, the end of that wait begins another transition.
    """
    names_by_step: dict[tuple[str, str], list[str]] = defaultdict(list)  # by the words before and after the names
    nodes_by_resource: dict[str, dict[str, list[str]]] = defaultdict(dict)  # and by operation
    for synapse in graph.synapses:
        for action in synapse.actions:
            node = action.node or ""
            if action.kind is ActionKind.RESOURCE and action.operation in _CHANGING_OPERATIONS:
                nodes_by_resource[action.resource or ""].setdefault(action.operation, []).append(node)
            elif action.kind is ActionKind.CLUSTER and action.operation == "stonith":
                if action.attributes.get("CRM_meta_stonith_action") == "on":
                    names_by_step["unfence", ""].append(node)
                else:
                    names_by_step["await the reload of" if node in reloading_nodes else "fence", ""].append(node)
            elif action.operation == "do_shutdown":
                names_by_step["let", " leave"].append(node)
    for resource, nodes_by_operation in nodes_by_resource.items():
        for step in _list_steps(nodes_by_operation):
            names_by_step[step].append(resource)
    steps = [f"{verb} {_format_names(names)}{place}" for (verb, place), names in names_by_step.items()]
    return "; ".join(steps[:STEPS_MAX]) + (f"; {len(steps) - STEPS_MAX} more steps" if len(steps) > STEPS_MAX else "")


def report_problems(problems: Sequence[PlacementProblem], previous: Sequence[PlacementProblem]) -> list[fx.Report]:
    """Return a line for each problem that the previous transition did not have."""
    known_problems = set(previous)
    new_problems = [problem for problem in problems if problem not in known_problems]
    reports = [
        fx.Report(
            severity="warning" if problem.node else "error",
            code="node-excluded" if problem.node else "runs-nowhere",
            fields={"resource": problem.resource, "node": problem.node, "why": problem.why},
        )
        for problem in new_problems[:PROBLEMS_MAX]
    ]
    if len(new_problems) > PROBLEMS_MAX:
        text = f"{len(new_problems) - PROBLEMS_MAX} more such problems are not logged; see `quorate explain`"
        reports.append(fx.Report(severity="warning", code="scheduler", fields={"text": text}))
    return reports


def _list_steps(nodes_by_operation: Mapping[str, list[str]]) -> Iterator[tuple[str, str]]:
    places = {operation: _format_names(sorted(nodes)) for operation, nodes in nodes_by_operation.items()}
    for arrival, verb in (("migrate_from", "migrate"), ("start", "move")):
        if "stop" in places and arrival in places:
            if arrival == "start" and places["stop"] == places[arrival]:
                del places["stop"]
                yield "restart", f" on {places.pop(arrival)}"
            elif set(nodes_by_operation["stop"]).isdisjoint(nodes_by_operation[arrival]):
                yield verb, f" from {places.pop('stop')} to {places.pop(arrival)}"
    for operation, nodes in places.items():
        yield operation, f" on {nodes}"


def _format_names(names: Sequence[str]) -> str:
    return ", ".join(names[:NAMES_MAX]) + (f" and {len(names) - NAMES_MAX} more" if len(names) > NAMES_MAX else "")
