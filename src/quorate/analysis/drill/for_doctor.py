"""Adds the comparison of the nodes (`quorate drill --check`) to the doctor's facts.

The comparison takes seconds of CPU time on each node, and runs the services' own tests. A caller that polls runs
no test. While the cluster's state is unchanged, it compares the services without a known problem once an hour. Nobody
expects the doctor to get in the way of an unmount, so it runs no test in a cluster that manages storage.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from quorate.core.scheduler import unpack
from quorate.diagnosis.doctor import summarize_health, summarize_verdict
from quorate.diagnosis.doctor.facts import NodeComparison, SkippedCheck
from quorate.model.agents.kinds import STORAGE_AGENTS
from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import say
from quorate.model.state.drills import ReadinessProblem
from quorate.model.state.failover_verdict import SERVICES_MAX, StoredVerdict
from quorate.model.words import in_words
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.failure import CommandFailed

from .check import ReadinessCheckResult, compare_nodes, store_result
from .services import find_services

CHECK_AGE_S_MAX = 30 * 86_400  # For this long, a check that has failed is remembered.
COMPARISON_AGE_S_MAX = 3600
_TIMEOUT_S, _POLLED_TIMEOUT_S = 60.0, 15.0
_NOT_COMPARED = "whether every node could start the services"
_NOT_TESTED = "the services' own tests, which `quorate drill --check` runs"
_MOUNTING_AGENTS = STORAGE_AGENTS | {"Lustre", "lustre"}
_TEST_CODES = ("drill.test-fails", "drill.agent-refuses", "drill.no-library")


def with_node_comparison(
    gathered: GatheredFacts, environ: Mapping[str, str], *, is_polled: bool, is_for_verdict: bool = True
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
    compared_at = facts.now if recent_verdict is None else recent_verdict.checked_at
    if not (names := _services_to_compare(gathered, facts.cib, recent_verdict)):
        return replace(gathered, facts=replace(facts, comparison=NodeComparison(at=compared_at, nodes=responders)))
    # The sandbox of a test keeps the file systems busy, and could delay a stop.
    if _is_busy(facts.cib, status, facts.now):
        return _without_comparison(gathered, "actions are in progress")
    storage_id = "" if is_polled else _find_managed_storage(facts.cib, facts.now)
    if storage_id:
        reason = in_words(say("commit.storage-in-use", resource=storage_id))
        gathered = replace(gathered, unchecked=(*gathered.unchecked, f"{_NOT_TESTED}: {reason}"))
    with_tests, environ = not is_polled and not storage_id, {**environ, "QUORATE_RUN": facts.settings.run_dir}
    try:
        result = compare_nodes(
            environ,
            replace(status, nodes=tuple(node for node in status.nodes if node.name in responders)),
            facts.cib,
            names,
            timeout_s=_POLLED_TIMEOUT_S if is_polled else _TIMEOUT_S,
            with_tests=with_tests,
        )
    except CommandFailed as failure:
        return replace(gathered, uninspected=(*gathered.uninspected, f"{_NOT_COMPARED}: {failure.message}"))
    stored_failures = [problem for problem in _stored_test_failures(gathered, result) if problem.node in result.nodes]
    absent_failures = [
        problem for problem in _stored_test_failures(gathered, result) if problem.node not in result.nodes
    ]
    silent_nodes = sorted({*responders} - {*result.nodes})
    has_failed_test = any(problem.localized_message.code in _TEST_CODES for problem in result.problems)
    if with_tests and (has_failed_test or stored_failures):
        # Later runs without tests must know that a test fails, or that it passes again.
        unstored_nodes = store_result(environ, replace(result, problems=(*result.problems, *absent_failures)))
        notes = (f"{node}: it could not store the results of the services' tests" for node in unstored_nodes)
        gathered = replace(gathered, unchecked=(*gathered.unchecked, *notes))
    comparison = NodeComparison(at=compared_at, nodes=result.nodes, skipped_checks=tuple(_skipped_checks(result)))
    problems = (*result.problems, *(() if with_tests else stored_failures))
    return replace(
        gathered,
        facts=replace(facts, readiness_problems=problems, comparison=comparison),
        uninspected=(*gathered.uninspected, *(f"{node}: whether it could start the services" for node in silent_nodes)),
        unchecked=(*gathered.unchecked, *result.unchecked),
    )


def _without_comparison(gathered: GatheredFacts, obstacle: str) -> GatheredFacts:
    return replace(
        gathered,
        facts=replace(gathered.facts, comparison=NodeComparison(obstacle=obstacle)),
        unchecked=(*gathered.unchecked, f"{_NOT_COMPARED}: {obstacle}"),
    )


def _recent_verdict(cib: Cib, status: StatusReply, now: int) -> StoredVerdict | None:
    """Return the published verdict if it is about the present state, and not too old to rely on."""
    verdict = status.failover_verdict
    if verdict is None or not 0 <= now - verdict.checked_at < COMPARISON_AGE_S_MAX:
        return None
    return verdict if summarize_verdict(cib, now, status, summarize_health(cib, now, status)).is_current else None


def _services_to_compare(gathered: GatheredFacts, cib: Cib, recent_verdict: StoredVerdict | None) -> tuple[str, ...]:
    facts = gathered.facts
    services = find_services(cib, facts.now)
    if recent_verdict is None:
        return tuple(service.id for service in services)
    failed_ids = {
        check.service
        for check in (facts.drills.checks if facts.drills is not None else ())
        if check.problems and facts.now - check.checked_at <= CHECK_AGE_S_MAX
    }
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


def _find_managed_storage(cib: Cib, now: int) -> str:
    """Return the ID of a managed resource that provides or mounts a disk, or ""."""
    for rsc in unpack(cib.copy().root, now).all_resources:
        if rsc.managed and (rsc.agent_type in _MOUNTING_AGENTS or rsc.agent_type.endswith(".mount")):
            return rsc.history_id
    return ""


def _stored_test_failures(gathered: GatheredFacts, result: ReadinessCheckResult) -> tuple[ReadinessProblem, ...]:
    """Return what the last `quorate drill --check` found with the tests that this comparison has left out."""
    facts = gathered.facts
    primitive_ids = {name for service in result.services for name in service.primitive_ids}
    return tuple(
        problem
        for check in (facts.drills.checks if facts.drills is not None else ())
        if check.service in primitive_ids and facts.now - check.checked_at <= CHECK_AGE_S_MAX
        for problem in check.problems
        if problem.localized_message.code in _TEST_CODES
    )


def _is_busy(cib: Cib, status: StatusReply, now: int) -> bool:
    return any(
        resource.pending_task not in (None, "Monitoring") for resource in unpack(cib.root, now).all_resources
    ) or any(fence.state == "pending" for fence in status.fences)
