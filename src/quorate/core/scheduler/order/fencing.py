# Derived from Pacemaker (pcmk_sched_fencing.c, pcmk_sched_ordering.c): _find_vacating_stops, _await_container,
# _confirm_lost_copies, _delay_recovery.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Orders fencing, unfencing and shutdowns. See the sections of these names in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from itertools import pairwise

from quorate.model.cib.holdings import may_be_running
from quorate.model.return_codes import OP_STATUS_COMPLETE, OP_STATUS_ERROR
from quorate.model.sentences import say

from ..cluster import CLONE, PRIMITIVE, Cluster, Message, Node, Requires, Resource, Role
from ..cluster.queries import fail_count_name, strip_instance_number
from ..constraints.orders import OPPOSITE_TASKS, Order
from ..cycles import list_reachable
from ..placement import Placement
from ..placement.doubts import has_unstoppable_resource_in_doubt
from ..steps.connections import container_of, is_healthy, is_leaving, is_wanted
from ..steps.definitions import Changes
from ..steps.fencing import Outlook
from ..steps.terms import Step, StepIndex
from ..steps.unfencing import create_unfencing, needs_unfencing
from .edges import ENABLES, FORCES, PRECEDES, Addition, Edge, link
from .phases import ASCENTS
from .plan import Plan

_ANSWERED = (OP_STATUS_COMPLETE, OP_STATUS_ERROR)  # Old releases of Pacemaker record "not running" as an error.


def add_fencings(
    cluster: Cluster, placement: Placement, outlook: Outlook, orders: Sequence[Order], steps: StepIndex
) -> Addition:
    """Return the fencings, with what they wait for and what waits for them."""
    if not outlook.fenced:
        return Addition()
    real = [fencing for fencing in outlook.fenced.values() if not fencing.is_pseudo]
    edges = _put_dc_last(cluster, real)
    if not cluster.options.concurrent_fencing:
        queue = (fencing for fencing in real if fencing.node is not cluster.dc)
        edges += (Edge(first, PRECEDES, then) for first, then in pairwise(queue))
    for guest in (node for node in outlook.fenced if node.is_guest):
        edges += _await_container(outlook, steps, guest)
    edges += _confirm_lost_copies(outlook, steps)
    edges += _delay_recovery(cluster, placement, outlook, _find_stalled(outlook, orders), steps)
    edges += _order_aborted_migrations(cluster, outlook, steps)
    return Addition(list(outlook.fenced.values()), edges)


def add_shutdowns(cluster: Cluster, placement: Placement, outlook: Outlook, steps: StepIndex) -> Addition:
    """Return the shutdowns of cluster nodes, each after the stops that vacate its node."""
    shutdowns = {
        node: Step("do_shutdown", None, node, meta={"op_no_wait": "true"}, name=f"do_shutdown-{node.name}")
        for node in cluster.ordered_nodes
        if node.shutdown and node.online and not (node.is_remote_or_guest or node in outlook.fenced)
        if not has_unstoppable_resource_in_doubt(cluster, node)
    }
    fencings = [fencing for fencing in outlook.fenced.values() if not fencing.is_pseudo]
    edges = _put_dc_last(cluster, [*shutdowns.values(), *fencings]) if cluster.dc in shutdowns else []
    for node, stops in _find_vacating_stops(placement, steps, shutdowns).items():
        edges += link(stops.values(), [shutdowns[node]], PRECEDES, ENABLES)
        edges += link([shutdowns[node]], list(stops.values()), FORCES)
    return Addition(list(shutdowns.values()), edges)


def warn_of_blocked_shutdowns(cluster: Cluster, placement: Placement, plan: Plan) -> list[Message]:
    leaving = (node for node in cluster.nodes if is_leaving(placement, node))
    return [
        Message("shutdown-blocked", say("warnings.shutdown-blocked", node=node.name, resource=rsc.id), rsc.id)
        for node, stops in _find_vacating_stops(placement, plan.steps, leaving).items()
        for rsc, stop in stops.items()
        if stop in plan.needed and stop in plan.impossible
    ]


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


def _only_demotes(placement: Placement, start: Step) -> bool:
    """Return whether the start is that of a promoted instance that is merely to lose this role."""
    rsc, container = start.resource, container_of(start.node) if start.node else None
    is_idle = start.is_latent or (container is not None and not is_wanted(placement, container))
    return is_idle and rsc is not None and placement.role_of(rsc) < rsc.role is Role.PROMOTED


def _put_dc_last(cluster: Cluster, steps: Sequence[Step]) -> list[Edge]:
    """Let the step that takes the DC down follow the others, because it ends the transition."""
    last = [step for step in steps if step.node is cluster.dc]
    return link((step for step in steps if step not in last), last, PRECEDES)


def _find_vacating_stops(
    placement: Placement, steps: StepIndex, nodes: Iterable[Node]
) -> dict[Node, dict[Resource, Step]]:
    """Return the stops on each node, except of what the administrator has taken out of the cluster's control."""
    stops: dict[Node, dict[Resource, Step]] = {node: {} for node in nodes if not node.maintenance}
    for rsc, wanted in placement.assignments.items() if stops else ():
        for stop in steps.of(rsc, "stop"):
            if stop.node in stops and (wanted.managed or wanted.blocked) and not rsc.maintenance:
                stops[stop.node][rsc] = stop
    return stops


def _await_container(outlook: Outlook, steps: StepIndex, guest: Node) -> Iterator[Edge]:
    """Count a guest node as fenced once its container has stopped, or the container's host has been fenced."""
    fencing, container = outlook.fenced[guest], container_of(guest)
    if container is None or not (stops := steps.of(container, "stop")):
        yield from link(steps.of(guest.remote_resource, "stop"), [fencing], PRECEDES)
        return
    for stop in [stop for stop in stops if stop.node in container.running_on] or stops:
        proof = outlook.fenced.get(stop.node, stop) if stop.node else stop
        yield from link([proof], [fencing], PRECEDES, ENABLES)
        if stop.node and proof is not stop and guest.name < stop.node.name:  # Pacemaker's recorded plans wait so.
            yield Edge(stop, PRECEDES, fencing)


def _confirm_lost_copies(outlook: Outlook, steps: StepIndex) -> Iterator[Edge]:
    """Count a copy on a fenced node as active until the fencing has succeeded, unless it may be written off."""
    for step in steps:
        rsc, node = step.resource, step.node
        if node is None or rsc is None or not outlook.is_implied(step.task, node):
            continue
        is_still_serving = rsc.is_harmless and node.online and len(rsc.running_on) == 1
        if rsc.requires >= Requires.FENCING or node.is_guest or is_still_serving:
            fencing = outlook.fenced[node]
            yield Edge(fencing, ENABLES, step)
            if not rsc.is_bundled:  # A bundle demotes before it stops the container, which is the fencing.
                yield Edge(fencing, PRECEDES, step)
            if step.task == "stop" and not step.is_latent and (stop := _find_overall_stop(steps, rsc.top, node)):
                yield Edge(fencing, PRECEDES, stop)


def _find_overall_stop(steps: StepIndex, rsc: Resource, fenced_node: Node) -> Step | None:
    """Return the step that stands for the stop of the whole resource: its milestone, or the stop of its last copy."""
    if rsc.kind is not PRIMITIVE:
        return steps.find(rsc, "stop")
    nodes = [fenced_node, *rsc.must_stop_on, *(node for node in rsc.running_on if node not in rsc.must_stop_on)]
    return steps.find(rsc, "stop", nodes[-1])


def _find_stalled(outlook: Outlook, orders: Sequence[Order]) -> set[Resource]:
    """Return what relies on a clone that has an instance on an unclean node. GFS2 and DRBD block I/O until the fencing."""
    dependents: dict[Resource, list[Resource]] = {}
    for order in orders:
        for provider in order.firsts if order.first_task in ASCENTS and order.then_task in ASCENTS else ():
            dependents.setdefault(provider.top, []).append(order.then.top)
    clones = (rsc.top for node in outlook.unclean for rsc in node.running_resources if rsc.top.kind is CLONE)
    return set(list_reachable(dependents, (rsc for clone in clones for rsc in dependents.get(clone, ()))))


def _delay_recovery(
    cluster: Cluster, placement: Placement, outlook: Outlook, stalled: set[Resource], steps: StepIndex
) -> Iterator[Edge]:
    """Let starts and promotions follow the fencing of the nodes that could hold a conflicting copy."""
    find_stopped, fencings = cache(_find_stopped), list(outlook.fenced.values())

    def is_safe(rsc: Resource, step: Step) -> bool:
        is_restart = (
            cluster.policy.restart_before_fencing and rsc.top not in stalled and _restores_role(steps, rsc, step)
        )
        return is_restart and all(fail_count_name(rsc) in find_stopped(node) for node in outlook.unclean)

    for rsc in placement.assignments:
        if rsc.requires >= Requires.FENCING:
            ascents = (*steps.of(rsc, "start"), *steps.of(rsc, "promote"))
            yield from link(fencings, [step for step in ascents if not is_safe(rsc, step)], PRECEDES)
        elif rsc.requires is Requires.QUORUM:
            probed = rsc.parent if rsc.parent and rsc.parent.kind is CLONE and not rsc.unique else rsc
            for node, fencing in outlook.fenced.items():
                if node.index not in probed.known_on and node in placement.scores_of(rsc):
                    yield from link([fencing], steps.of(rsc, "start"), PRECEDES)


def _order_aborted_migrations(cluster: Cluster, outlook: Outlook, steps: StepIndex) -> Iterator[Edge]:
    """Stop a guest on its target only when the node that may still be sending it has been fenced."""
    for pending in cluster.pending_operations:
        source, target = pending.node, pending.migration_target
        if target is not None and source in outlook.fenced and (source.online or source.shutdown):
            if (stop := steps.find(pending.rsc, "stop", target)) is not None:
                yield Edge(outlook.fenced[source], PRECEDES, stop)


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
