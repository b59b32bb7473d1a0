# Derived from Pacemaker (pcmk_sched_fencing.c, pcmk_sched_ordering.c, pcmk_graph_producer.c): _order_implied_steps,
# _is_held_until_fenced, _list_awaited_fencings, _list_stops_for_shutdown, warn_of_blocked_shutdowns.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Orders fencing, unfencing and shutdowns. See the sections of these names in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import pairwise

from quorate.model.cib.holdings import may_be_running
from quorate.model.return_codes import OP_STATUS_COMPLETE, OP_STATUS_ERROR
from quorate.model.sentences import say

from ..cluster import Cluster, Message, Node, Requires, Resource, Role
from ..cluster.queries import fail_count_name, strip_instance_number
from ..constraints.orders import OPPOSITE_TASKS
from ..placement import Placement
from ..placement.doubts import has_unstoppable_resource_in_doubt
from ..steps.connections import container_of, is_healthy, is_leaving, is_wanted
from ..steps.definitions import Changes
from ..steps.fencing import Outlook
from ..steps.terms import Step, StepIndex
from ..steps.unfencing import create_unfencing, needs_unfencing
from .edges import ENABLES, FORCES, PRECEDES, Addition, Edge, link
from .plan import Plan

_ANSWERED = (OP_STATUS_COMPLETE, OP_STATUS_ERROR)  # Old releases of Pacemaker record "not running" as an error.


def add_fencings(cluster: Cluster, placement: Placement, outlook: Outlook, steps: StepIndex) -> Addition:
    if not outlook.fenced:
        return Addition()
    edges = [
        *_order_targets(cluster, outlook, steps),
        *_order_implied_steps(outlook, steps),
        *_order_doomed_migrations(cluster, outlook, steps),
        *_order_new_roles(cluster, placement, outlook, steps),
    ]
    return Addition(list(outlook.fenced.values()), edges)


def add_unfencings(
    cluster: Cluster, placement: Placement, outlook: Outlook, changes: Changes, steps: Iterable[Step]
) -> Addition:
    """Return the unfencings. `steps` includes the probes."""
    if not (cluster.enable_unfencing and cluster.fencing_enabled):
        return Addition()
    affected: dict[tuple[Node | None, str], list[Step]] = {}
    for step in steps:
        if (rsc := step.resource) and needs_unfencing(rsc) and not (rsc.is_fencing_device and step.task == "stop"):
            affected.setdefault((step.node, step.task), []).append(step)
    dependents = [rsc for rsc in placement.assignments if rsc.managed and rsc.requires is Requires.UNFENCING]
    unfencings, edges = [], []
    for node in cluster.ordered_nodes:
        if node not in outlook.reachable or node in outlook.unclean or is_leaving(placement, node):
            continue
        probes, starts, stops = (affected.get((node, task), []) for task in ("monitor", "start", "stop"))
        is_used = bool(probes or starts or stops) or any(node in placement.scores_of(rsc) for rsc in dependents)
        users = probes + [start for start in starts if not _only_demotes(placement, start)]
        if is_used and (unfencing := create_unfencing(cluster, node, users, changes)):
            unfencings.append(unfencing)
            edges += link(stops, [unfencing], PRECEDES)
            edges += link([unfencing], probes + starts, PRECEDES)
            edges += link([unfencing], [start for start in starts if not start.is_pseudo], FORCES)
    return Addition(unfencings, edges)


def add_shutdowns(cluster: Cluster, placement: Placement, outlook: Outlook, steps: StepIndex) -> Addition:
    shutdowns = {
        node: Step("do_shutdown", None, node, meta={"op_no_wait": "true"}, name=f"do_shutdown-{node.name}")
        for node in cluster.ordered_nodes
        if node.shutdown and node.online and not node.is_remote_or_guest
        if node not in outlook.fenced and not has_unstoppable_resource_in_doubt(cluster, node)
    }
    edges = []
    for node, shutdown in shutdowns.items():
        stops = _list_stops_for_shutdown(placement, steps, node)
        edges += link(stops, [shutdown], PRECEDES, ENABLES) + link([shutdown], stops, FORCES)
        if node.is_dc:
            others = [step for step in (*shutdowns.values(), *outlook.fenced.values()) if step is not shutdown]
            edges += link((step for step in others if not step.is_pseudo), [shutdown], PRECEDES)
    return Addition(list(shutdowns.values()), edges)


def warn_of_blocked_shutdowns(cluster: Cluster, placement: Placement, plan: Plan) -> Iterator[Message]:
    for node in cluster.nodes:
        if is_leaving(placement, node):
            for stop in _list_stops_for_shutdown(placement, plan.steps, node):
                if stop.resource is not None and stop in plan.needed and stop in plan.impossible:
                    text = say("warnings.shutdown-blocked", node=node.name, resource=stop.resource.id)
                    yield Message("shutdown-blocked", text, stop.resource.id)


def _only_demotes(placement: Placement, start: Step) -> bool:
    """Return whether the start is that of a promoted instance that is merely to lose this role."""
    rsc, container = start.resource, container_of(start.node) if start.node else None
    is_idle = start.is_latent or (container is not None and not is_wanted(placement, container))
    return is_idle and rsc is not None and placement.role_of(rsc) < rsc.role is Role.PROMOTED


def _list_stops_for_shutdown(placement: Placement, steps: StepIndex, node: Node) -> list[Step]:
    return [
        stop
        for rsc, assignment in placement.assignments.items()
        if (assignment.managed or assignment.blocked) and not rsc.maintenance and not node.maintenance
        for stop in steps.of(rsc, "stop")
        if stop.node is node
    ]


def _order_targets(cluster: Cluster, outlook: Outlook, steps: StepIndex) -> Iterator[Edge]:
    """Yield what each fencing waits for."""
    peers = [fencing for node, fencing in outlook.fenced.items() if not node.is_guest and not node.is_dc]
    if not cluster.options.concurrent_fencing:
        yield from (Edge(first, PRECEDES, then) for first, then in pairwise(peers))
    for node, fencing in outlook.fenced.items():
        if node.is_dc:
            yield from link(peers, [fencing], PRECEDES)
        elif (container := container_of(node)) is not None:
            stops = steps.of(container, "stop")
            stops = [stop for stop in stops if stop.node in container.running_on] or stops
            proofs = [outlook.fenced.get(stop.node, stop) for stop in stops if stop.node is not None]
            yield from link(proofs, [fencing], ENABLES)
            # As in Pacemaker, the host's fencing is enough only if it comes first in the order of the names.
            proofs += [
                stop for stop in stops if stop.node and stop.node in outlook.fenced and stop.node.name > node.name
            ]
            yield from link(proofs or steps.of(node.remote_resource, "stop"), [fencing], PRECEDES)


def _order_implied_steps(outlook: Outlook, steps: StepIndex) -> Iterator[Edge]:
    for step in steps:
        rsc, node = step.resource, step.node
        if (
            rsc is None
            or node is None
            or not (outlook.is_implied(step.task, node) and _is_held_until_fenced(rsc, node))
        ):
            continue
        fencing = outlook.fenced[node]
        yield Edge(fencing, ENABLES, step)
        if not rsc.is_bundled:  # A bundle demotes before it stops the container, which is the fencing.
            yield Edge(fencing, PRECEDES, step)
        if step.task == "stop" and not step.is_latent:
            *_, last_node = node, *dict.fromkeys((*rsc.must_stop_on, *rsc.running_on))
            wholes = [stop for stop in steps.of(rsc.top, "stop") if stop.node in (None, last_node)]
            yield from link([fencing], wholes, PRECEDES)


def _order_doomed_migrations(cluster: Cluster, outlook: Outlook, steps: StepIndex) -> Iterator[Edge]:
    """Stop a guest on its target only when the node that may still be sending it has been fenced."""
    for pending in cluster.pending_operations:
        source, target = pending.node, pending.migration_target
        if target is not None and source in outlook.fenced and (source.online or source.shutdown):
            if (stop := steps.find(pending.rsc, "stop", target)) is not None:
                yield Edge(outlook.fenced[source], PRECEDES, stop)


def _order_new_roles(cluster: Cluster, placement: Placement, outlook: Outlook, steps: StepIndex) -> Iterator[Edge]:
    stopped_by_node = [_find_stopped(node) for node in outlook.unclean]
    for rsc in placement.assignments:
        name = fail_count_name(rsc)
        is_absent = cluster.policy.restart_before_fencing and all(name in stopped for stopped in stopped_by_node)
        for step in (*steps.of(rsc, "start"), *steps.of(rsc, "promote")):
            if not (is_absent and _restores_role(steps, rsc, step)):
                yield from link(_list_awaited_fencings(placement, outlook, rsc, step), [step], PRECEDES)


def _is_held_until_fenced(rsc: Resource, node: Node) -> bool:
    """Return whether the resource counts as active on the node until the fencing has succeeded."""
    is_held_by_member = rsc.is_harmless and node.online and len(rsc.running_on) == 1
    return rsc.requires >= Requires.FENCING or node.is_guest or is_held_by_member


def _list_awaited_fencings(placement: Placement, outlook: Outlook, rsc: Resource, step: Step) -> Iterable[Step]:
    if rsc.requires >= Requires.FENCING:
        return outlook.fenced.values()
    if rsc.requires is Requires.NOTHING or step.task != "start":
        return ()
    allowed = placement.scores_of(rsc)
    known = rsc.parent.known_on if rsc.parent is not None and rsc.parent.clone and not rsc.unique else rsc.known_on
    return [fencing for node, fencing in outlook.fenced.items() if node in allowed and node.index not in known]


def _restores_role(steps: StepIndex, rsc: Resource, step: Step) -> bool:
    """Return whether a start or promotion only gives back what the resource has now."""
    node = step.node
    if node is None or list(rsc.running_on) != [node]:
        return False
    container = container_of(node)
    hosts = [node] if container is None else container.running_on
    stays = bool(hosts) and all(map(is_healthy, hosts))
    has_role = step.task == "start" or rsc.role is Role.PROMOTED
    is_repeated = bool(steps.of(rsc, OPPOSITE_TASKS[step.task]))  # Otherwise it is still in flight.
    return stays and has_role and is_repeated and rsc.requires is Requires.FENCING


def _find_stopped(node: Node) -> set[str]:
    """Return the names of the resources that the node's history shows as stopped, under every instance number."""
    verdicts: dict[str, bool] = {}
    for history_id, history in node.histories.items():
        element = history[0].xml.getparent() if history and history[-1].status in _ANSWERED else None
        for name in {history_id, strip_instance_number(history_id)}:
            verdicts[name] = verdicts.get(name, True) and element is not None and not may_be_running(element)
    return {name for name, is_stopped in verdicts.items() if is_stopped}
