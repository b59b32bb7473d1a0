"""Adds the comparison of the nodes (`quorate drill --check`) to the doctor's facts.

Every comparison includes the services' own tests, so that the answer does not depend on who has asked. A stop on a node
ends its tests first (`host/readiness/unmounts`). The comparison takes seconds of CPU time on each node. So while the
cluster's state is unchanged, a caller that polls compares the services without a known problem only once an hour.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from quorate.core.scheduler import Cluster, unpack
from quorate.diagnosis.doctor import summarize_health, summarize_verdict
from quorate.diagnosis.doctor.drills import TEST_CODES
from quorate.diagnosis.doctor.facts import NodeComparison, SkippedCheck
from quorate.model.agents.kinds import holds_data
from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.state.drills import ServiceReadinessCheck
from quorate.model.state.failover_verdict import RENEWAL_AGE_S, SERVICES_MAX, StoredVerdict
from quorate.model.update import PER_NODE_STEPS
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.failure import CommandFailed

from .check import ReadinessCheckResult, compare_nodes, store_result
from .services import find_services

CHECK_AGE_S_MAX = 30 * 86_400  # For this long, a check that has failed is remembered.
_TIMEOUT_S = 120.0  # A busy node needs up to 2.5 s for each service.
_NOT_COMPARED = "whether every node could start the services"


def with_node_comparison(
    gathered: GatheredFacts,
    environ: Mapping[str, str],
    *,
    is_polled: bool,
    is_for_verdict: bool = True,
) -> GatheredFacts:
    """Return the facts with what would keep a node from starting a service now.

    Without `is_for_verdict`, only the services are compared whose last check has failed.
    """
    facts = gathered.facts
    if facts.cib is None or facts.running_cluster is None or not facts.running_cluster.peers:
        return gathered  # The other nodes are listed as not checked already.
    status = facts.running_cluster.status
    responders = (status.node, *facts.running_cluster.peers)
    recent_verdict = _recent_verdict(facts.cib, status, facts.now) if is_polled else None
    if not is_for_verdict:
        recent_verdict = StoredVerdict(checked_at=facts.now, stored_at=facts.now, state_digest=0)
    earlier = (
        None
        if recent_verdict is None
        else NodeComparison(at=recent_verdict.checked_at, nodes=responders, coverage=recent_verdict.coverage)
    )
    if not (names := _services_to_compare(gathered, facts.cib, recent_verdict)):
        return replace(
            gathered, facts=replace(facts, comparison=earlier or NodeComparison(at=facts.now, nodes=responders))
        )
    # The sandbox of a test keeps the file systems busy, and could delay a stop.
    if obstacle := _find_obstacle(unpack(facts.cib.root, facts.now), status, is_polled=is_polled):
        return _without_comparison(gathered, obstacle)
    environ = {**environ, "QUORATE_RUN": facts.settings.run_dir}
    status = replace(status, nodes=tuple(node for node in status.nodes if node.name in responders))
    try:
        result = compare_nodes(environ, status, facts.cib, names, timeout_s=_TIMEOUT_S)
    except CommandFailed as failure:
        return replace(gathered, uninspected=(*gathered.uninspected, f"{_NOT_COMPARED}: {failure.message}"))
    return with_comparison_result(_store_failures(gathered, environ, result), result, earlier)


def with_comparison_result(
    gathered: GatheredFacts, result: ReadinessCheckResult, earlier: NodeComparison | None = None
) -> GatheredFacts:
    """Return the facts with the result of a comparison. `earlier` stands for the services that it has left out."""
    facts, cluster = gathered.facts, gathered.facts.running_cluster
    responders = () if cluster is None else (cluster.status.node, *cluster.peers)
    silent_nodes = sorted({*responders} - {*result.nodes})
    comparison = NodeComparison(
        at=facts.now if earlier is None else earlier.at,
        coverage=result.coverage() if earlier is None else earlier.coverage,
        nodes=result.nodes,
        skipped_checks=tuple(_skipped_checks(result)),
    )
    return replace(
        gathered,
        facts=replace(facts, readiness_problems=result.problems, comparison=comparison),
        uninspected=(*gathered.uninspected, *(f"{node}: whether it could start the services" for node in silent_nodes)),
        unchecked=(*gathered.unchecked, *result.unchecked),
    )


def is_verdict_complete(cib: Cib, status: StatusReply, now: int) -> bool:
    """Return whether the published verdict is recent, and no service has a difference that may be repaired by now."""
    verdict = _recent_verdict(cib, status, now)
    return verdict is not None and all(service.is_compared for service in verdict.services)


def _store_failures(gathered: GatheredFacts, environ: Mapping[str, str], result: ReadinessCheckResult) -> GatheredFacts:
    """Record a failed test, and its repair, for callers that compare only the services whose last check has failed."""
    primitive_ids = {name for service in result.services for name in service.primitive_ids}
    known_problems = [
        problem for check in _failed_checks(gathered) if check.service in primitive_ids for problem in check.problems
    ]
    if not known_problems and all(problem.localized_message.code not in TEST_CODES for problem in result.problems):
        return gathered
    absent_problems = (problem for problem in known_problems if problem.node not in result.nodes)
    unstored_nodes = store_result(environ, replace(result, problems=(*result.problems, *absent_problems)))
    notes = (f"{node}: it could not store the results of the services' tests" for node in unstored_nodes)
    return replace(gathered, unchecked=(*gathered.unchecked, *notes))


def _failed_checks(gathered: GatheredFacts) -> list[ServiceReadinessCheck]:
    facts = gathered.facts
    checks = facts.drills.checks if facts.drills is not None else ()
    return [check for check in checks if check.problems and facts.now - check.checked_at <= CHECK_AGE_S_MAX]


def _without_comparison(gathered: GatheredFacts, obstacle: str) -> GatheredFacts:
    return replace(
        gathered,
        facts=replace(gathered.facts, comparison=NodeComparison(obstacle=obstacle)),
        unchecked=(*gathered.unchecked, f"{_NOT_COMPARED}: {obstacle}"),
    )


def _recent_verdict(cib: Cib, status: StatusReply, now: int) -> StoredVerdict | None:
    """Return the published verdict if it is about the present state, and not too old to rely on."""
    verdict = status.failover_verdict
    if verdict is None or not verdict.is_tested or not 0 <= now - verdict.checked_at < RENEWAL_AGE_S:
        return None
    return verdict if summarize_verdict(cib, now, status, summarize_health(cib, now, status)).is_current else None


def _services_to_compare(gathered: GatheredFacts, cib: Cib, recent_verdict: StoredVerdict | None) -> tuple[str, ...]:
    facts = gathered.facts
    services = find_services(cib, facts.now)
    if recent_verdict is None:
        return tuple(service.id for service in services)
    failed_ids = {check.service for check in _failed_checks(gathered)}
    differing_ids = {service.service for service in recent_verdict.services if not service.is_compared}
    if len(recent_verdict.services) >= SERVICES_MAX:  # It says nothing about the services that it had no room for.
        differing_ids |= {service.id for service in services} - {service.service for service in recent_verdict.services}
    return tuple(
        service.id for service in services if service.id in differing_ids or failed_ids & {*service.primitive_ids}
    )


def _skipped_checks(result: ReadinessCheckResult) -> Iterator[SkippedCheck]:
    """Yield what was left unchecked on the nodes that have answered."""
    all_ids = tuple(name for service in result.services for name in service.primitive_ids)
    for omission in result.omissions:
        if omission.node in result.nodes:
            yield SkippedCheck(node=omission.node, services=omission.primitive_ids or all_ids, text=omission.text)


def _find_obstacle(cluster: Cluster, status: StatusReply, *, is_polled: bool) -> str:
    """Return why the nodes must not run the tests now, or ""."""
    is_fencing = any(fence.state == "pending" for fence in status.fences)
    if is_fencing or any(rsc.pending_task not in (None, "Monitoring") for rsc in cluster.all_resources):
        return "actions are in progress"
    if not is_polled:
        return ""
    # An unmount by hand ends no test, so the disk could stay in use while somebody mounts it on another node.
    if (
        cluster.options.maintenance_mode
        or any(node.maintenance for node in cluster.nodes)
        or any(not rsc.managed and holds_data(rsc.agent_type or "") for rsc in cluster.all_resources)
    ):
        return "during maintenance, only a check that you start does that"
    run = status.updates.run if status.updates is not None else None
    return "a node is being updated" if run is not None and run.step in PER_NODE_STEPS else ""
