"""Finds what keeps a service down besides its own failures: a resource that it needs, or a forgotten setting."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from quorate.core.scheduler.cluster import Cause, Node, Resource
from quorate.core.scheduler.prospects import Prospects
from quorate.model.sentences import Sentence, say
from quorate.model.values import INFINITY

from .advice import advise_clearing, advise_resuming, with_advice
from .cluster_states import ClusterStates, failures_of, primitives_of
from .findings import AdviceKind, HealthStatement, make_point
from .resource_state import is_disabled, is_serving

_BAN_PREFIX = "cli-ban-"
# The advice about obstacles that another node would not have.
_LOCAL_KINDS = (AdviceKind.CLEAN_UP, AdviceKind.RAISE_AND_RETRY, AdviceKind.CLEAR_BAN)


def find_missing_dependency(prospects: Prospects, rsc: Resource) -> Resource | None:
    """Return a failed or disabled resource without which this one cannot start, directly or through others."""
    chain = [rsc.top]
    for service in chain:
        for needed in prospects.list_providers(service):
            if is_serving(needed) or needed.top in chain:
                continue
            if is_disabled(needed) or failures_of(needed.top):
                return needed
            chain.append(needed.top)
    return None


def find_manual_bans(prospects: Prospects, rsc: Resource) -> dict[str, list[str]]:
    """Return the online nodes from which `crm resource ban` or `move` keeps a service, by the resource that it named."""
    bans: dict[str, list[str]] = {}
    for part in (rsc.top, *primitives_of(rsc.top)):
        for reason in prospects.reasons_of(part):
            if reason.cause is Cause.LOCATION and reason.score <= -INFINITY and reason.node is not None:
                node, constraint = prospects.cluster.nodes[reason.node], str(reason.subject)
                name, separator, _ = constraint.removeprefix(_BAN_PREFIX).rpartition(f"-on-{node.name}")
                if node.online and separator and constraint.startswith(_BAN_PREFIX):
                    bans.setdefault(name, []).append(node.name)
    return bans


def spare_node_points(states: ClusterStates, outages: Sequence[HealthStatement]) -> Iterator[HealthStatement]:
    """Yield the points about online nodes that an operator has closed to a service that is down."""
    advised_kinds = {point.advice.kind for point in outages if point.advice is not None}
    for outage in outages:
        if not outage.is_service_down or outage.advice is None or outage.advice.kind not in _LOCAL_KINDS:
            continue
        names = outage.services
        services = [states.cluster.resource_by_id[name] for name in names]
        failed_nodes = {failure.node.name for rsc in services for failure in failures_of(rsc)}
        nodes = [node for node in states.inactive_nodes if node.name not in failed_nodes]
        if nodes and AdviceKind.RESUME_NODES not in advised_kinds:
            advised_kinds.add(AdviceKind.RESUME_NODES)
            others = tuple(node.name for node in nodes)
            point = make_point("warning", "spare-inactive", names=names, nodes=others, how=format_inactivity(nodes))
            yield with_advice(replace(point, services=names), advise_resuming(nodes))
        bans = {name: hosts for rsc in services for name, hosts in find_manual_bans(states.prospects, rsc).items()}
        others = tuple(sorted({host for hosts in bans.values() for host in hosts} - failed_nodes))
        if others and outage.advice.kind is not AdviceKind.CLEAR_BAN:
            point = make_point("warning", "spare-banned", names=names, nodes=others)
            yield with_advice(replace(point, services=names), advise_clearing(bans))


def format_inactivity(nodes: Sequence[Node]) -> Sentence:
    """Return the message that says whether these nodes are in standby, in maintenance, or some of each."""
    if all(node.standby for node in nodes):
        return say("cluster.in-standby")
    return say("cluster.at-rest") if any(node.standby for node in nodes) else say("cluster.in-maintenance")
