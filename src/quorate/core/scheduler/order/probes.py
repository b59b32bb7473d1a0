# Derived from Pacemaker (pcmk_sched_probes.c, pcmk_sched_bundle.c, pcmk_sched_primitive.c, pcmk_sched_actions.c):
# add_probes, _order_in_bundle, list_stand_ins, _order_after_containers, list_rival_containers, _list_new_roles.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Lets starts and promotions wait for probes. See rule 1 of "What waits for a probe" in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ..cluster import Cluster, Node, Resource
from ..cluster.queries import instances_of, is_surely_promoted, primitives_below
from ..placement import Placement
from ..steps.connections import container_of
from ..steps.fencing import Outlook
from ..steps.probes import create_probe, is_guest_unsettled, is_refreshed
from ..steps.terms import Step, StepIndex
from .edges import ENABLES, PRECEDES, Addition, Edge, link
from .remotes import list_contents


def add_probes(cluster: Cluster, placement: Placement, outlook: Outlook, steps: StepIndex) -> Addition:
    all_probes = []
    by_resource: dict[Resource, list[Step]] = {}
    starting = {pending.rsc for pending in cluster.pending_operations if pending.op.task == "start"}
    for node, resources in outlook.unknown.items():
        obstacle = outlook.obstacle("monitor", node)
        for rsc in () if is_guest_unsettled(placement, node) or container_of(node) in starting else resources:
            all_probes.append(probe := create_probe(rsc, node, obstacle))
            by_resource.setdefault(rsc, []).append(probe)
    edges: list[Edge] = []
    vital: dict[tuple[Resource, Node | None], Step] = {}  # One probe on each node is enough for a whole clone.
    for rsc, probes in by_resource.items():
        scope = rsc.enclosing_clone or rsc
        edges += link(probes, steps.of(scope, "start"), PRECEDES)
        if cluster.policy.promotion_awaits_probe:
            edges += link(probes, steps.of(scope, "promote"), PRECEDES)
        vital.update(((scope, probe.node), probe) for probe in probes if _is_vital(rsc, probe))
        for inner in list_contents(rsc):
            edges += link(probes, steps.of(inner, "stop"), PRECEDES)
        edges += _order_in_bundle(cluster, steps, rsc, probes)
    for (scope, _), probe in vital.items():
        edges += link([probe], list(_list_new_roles(cluster, steps, scope)), ENABLES)
    edges += _order_after_containers(cluster, placement, outlook, steps, by_resource)
    return Addition(all_probes, edges)


def list_rival_containers(rsc: Resource) -> list[Resource]:
    """Return the containers of the same bundle that may not share a host with this container."""
    bundle = rsc.parent if rsc.replica is not None and rsc.replica.container is rsc else None
    if bundle is None or bundle.bundle is None or bundle.bundle.replicas_per_host != 1:
        return []
    return [other for other in instances_of(bundle) if other is not rsc]


def list_stand_ins(placement: Placement, outlook: Outlook, steps: StepIndex) -> Iterator[tuple[Resource, Resource]]:
    """Yield each container whose guest node cannot be probed, with each resource that may be running there."""
    for node, resources in outlook.unknown.items():
        if (container := container_of(node)) is None or not is_guest_unsettled(placement, node):
            continue
        hosts = (start.node for start in steps.of(container, "start") if start.node is not None)
        if container.running_on or any(host.index not in container.known_on for host in hosts):
            for top in dict.fromkeys(rsc.top for rsc in resources):
                yield container, top


def _order_after_containers(
    cluster: Cluster,
    placement: Placement,
    outlook: Outlook,
    steps: StepIndex,
    probes: Mapping[Resource, Sequence[Step]],
) -> Iterator[Edge]:
    """Let a container's stop or probe take the place of the probes on its guest node."""
    for container, top in list_stand_ins(placement, outlook, steps):
        evidence = steps.of(container, "stop") if container.running_on else probes.get(container, ())
        yield from link(evidence, steps.of(top, "start"), PRECEDES)
    for node in cluster.nodes if cluster.policy.promotion_awaits_probe else ():
        if node.is_guest_interrupted and (machine := container_of(node)) is not None and not machine.running_on:
            for top in dict.fromkeys(rsc.top for rsc in (*node.running_resources, *outlook.unknown.get(node, ()))):
                yield from link(probes.get(machine, ()), steps.of(top, "promote"), PRECEDES)


def _is_vital(rsc: Resource, probe: Step) -> bool:
    """Return whether the probe may turn out to be impossible, although the resource may be running there."""
    node = probe.node
    return probe.obstacle is not None or (node is not None and node.is_remote_or_guest and is_refreshed(rsc, node))


def _list_new_roles(cluster: Cluster, steps: StepIndex, rsc: Resource) -> Iterator[Step]:
    """Yield the steps that would add an owner if the resource were active on a node that cannot be probed."""
    for instance in rsc.children or [rsc]:
        for part in primitives_below(instance):
            if not instance.running_on:
                yield from steps.of(part, "start")
            if cluster.policy.promotion_awaits_probe:
                kept_on = part.running_on if is_surely_promoted(part) else ()
                yield from (promotion for promotion in steps.of(part, "promote") if promotion.node not in kept_on)


def _order_in_bundle(cluster: Cluster, steps: StepIndex, rsc: Resource, probes: Sequence[Step]) -> Iterator[Edge]:
    if (replica := rsc.replica) is None:
        return
    starts = {start.node: start for rival in list_rival_containers(rsc) for start in steps.of(rival, "start")}
    yield from (Edge(probe, PRECEDES, starts[probe.node]) for probe in probes if probe.node in starts)
    if rsc is replica.remote and not cluster.policy.bundle_daemon:
        # Pacemaker's probe of a connection needs the address of the container.
        kinds = [PRECEDES] if replica.container.running_on else [PRECEDES, ENABLES]
        yield from link(
            (start for start in steps.of(replica.container, "start") if not start.is_pseudo), probes, *kinds
        )
