# Derived from Pacemaker (pcmk_sched_fencing.c, pcmk_sched_ordering.c, pcmk_scheduler.c): _list_vacating_stops,
# _Suspects, _is_written_off, _find_overall_stop, add_shutdowns, add_unfencings.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Orders fencing, unfencing and shutdowns. See the sections of these names in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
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
    suspects = _Suspects(cluster, placement, outlook, _find_stalled(outlook, orders), steps)
    for step in (*steps, *outlook.fenced.values()):
        edges += suspects.list_edges(step)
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
    for node, _, stop in _list_vacating_stops(placement, steps, shutdowns):
        edges += *link([stop], [shutdowns[node]], PRECEDES, ENABLES), Edge(shutdowns[node], FORCES, stop)
    return Addition(list(shutdowns.values()), edges)


def warn_of_blocked_shutdowns(cluster: Cluster, placement: Placement, plan: Plan) -> list[Message]:
    return [
        Message("shutdown-blocked", say("warnings.shutdown-blocked", node=node.name, resource=rsc.id), rsc.id)
        for node, rsc, _ in list_blocked_stops(cluster, placement, plan)
    ]


def list_blocked_stops(cluster: Cluster, placement: Placement, plan: Plan) -> list[tuple[Node, Resource, Step]]:
    """Return the stops that a leaving node needs, and that are impossible."""
    leaving = {node for node in cluster.nodes if is_leaving(placement, node)}
    return [
        (node, rsc, stop)
        for node, rsc, stop in _list_vacating_stops(placement, plan.steps, leaving)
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


def _list_vacating_stops(
    placement: Placement, steps: StepIndex, nodes: Collection[Node]
) -> Iterator[tuple[Node, Resource, Step]]:
    """Yield the stops on the nodes, except of what the administrator has taken out of the cluster's control."""
    for step in steps if nodes else ():
        rsc, node = step.resource, step.node
        if step.task == "stop" and rsc and node and node in nodes:
            wanted = placement.assignments[rsc]
            if (wanted.managed or wanted.blocked) and not (rsc.maintenance or node.maintenance):
                yield node, rsc, step


class _Suspects:
    """The nodes that are to be fenced. Each may run anything until then, so a step waits if it assumes otherwise."""

    def __init__(
        self, cluster: Cluster, placement: Placement, outlook: Outlook, stalled: set[Resource], steps: StepIndex
    ) -> None:
        self._placement, self._outlook, self._stalled, self._steps = placement, outlook, stalled, steps
        self._trusts_history = cluster.policy.restart_before_fencing
        self._stopped = [_find_stopped(node) for node in outlook.unclean]

    def list_edges(self, step: Step) -> list[Edge]:
        """Return the edges that hold the step back until its assumption is true."""
        rsc, node = step.resource, step.node
        if node is None:
            return []
        if rsc is None:
            return self._await_shutoff(node, step) if node.is_guest else []
        if step.task in ASCENTS:
            return link((self._outlook.fenced[host] for host in self._list_rival_hosts(rsc, step)), [step], PRECEDES)
        if self._outlook.is_implied(step.task, node) and not _is_written_off(rsc, node):
            return self._await_fencing(rsc, node, step)
        return []

    def _await_shutoff(self, guest: Node, fencing: Step) -> list[Edge]:
        """A guest node is down when each copy of its container has stopped, or has gone down with its host."""
        fenced, stops = self._outlook.fenced, self._steps.of(container_of(guest), "stop")
        if proofs := [fenced.get(stop.node, stop) if stop.node else stop for stop in stops]:
            return link(proofs, [fencing], PRECEDES, ENABLES)
        return link(self._steps.of(guest.remote_resource, "stop"), [fencing], PRECEDES)

    def _list_rival_hosts(self, rsc: Resource, ascent: Step) -> Iterable[Node]:
        """Return the nodes on which a start or promotion must rule out a rival copy, as `requires` says."""
        fenced = self._outlook.fenced
        if rsc.requires >= Requires.FENCING:
            return () if self._is_unconcerned(rsc) and _restores_role(self._steps, rsc, ascent) else fenced
        if rsc.requires is Requires.NOTHING or ascent.task == "promote":
            return ()
        is_anonymous = rsc.parent is not None and rsc.parent.kind is CLONE and not rsc.unique
        allowed, known = self._placement.scores_of(rsc), (rsc.top if is_anonymous else rsc).known_on
        return [node for node in fenced if node in allowed and node.index not in known]

    def _is_unconcerned(self, rsc: Resource) -> bool:
        """Return whether every unclean node has stopped the primitive, and none has a part of what it relies on."""
        name = fail_count_name(rsc)
        return self._trusts_history and rsc.top not in self._stalled and all(name in names for names in self._stopped)

    def _await_fencing(self, rsc: Resource, node: Node, descent: Step) -> list[Edge]:
        """A copy is down when its node is. Inside a bundle it cannot wait for that, because the container stops last."""
        waiting = [] if rsc.is_bundled else [descent]
        if descent.task == "stop" and not descent.is_latent:
            waiting += filter(None, [_find_overall_stop(self._steps, rsc.top, node)])
        fencing = self._outlook.fenced[node]
        return [Edge(fencing, ENABLES, descent), *link([fencing], waiting, PRECEDES)]


def _is_written_off(rsc: Resource, node: Node) -> bool:
    """Return whether the copy on a node that is to be fenced counts as stopped already."""
    is_still_serving = rsc.is_harmless and node.online and list(rsc.running_on) == [node]
    return rsc.requires < Requires.FENCING and not node.is_guest and not is_still_serving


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
