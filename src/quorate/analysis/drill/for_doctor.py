"""Adds the comparison of the nodes (`quorate drill --check`) to the doctor's facts.

The comparison takes seconds of CPU time on each node, and runs the services' own tests. So a caller that polls compares
only the services in which the last `quorate drill --check` found an error. Nobody expects the doctor to get
in the way of an unmount, so it runs no test in a cluster that manages storage.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from quorate.core.scheduler import unpack
from quorate.model.agents.kinds import STORAGE_AGENTS
from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import say
from quorate.model.state.drills import ReadinessProblem
from quorate.model.words import in_words
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.failure import CommandFailed

from .check import ReadinessCheckResult, compare_nodes
from .services import find_services

CHECK_AGE_S_MAX = 30 * 86_400  # For this long, pollers repeat a check that has failed.
_TIMEOUT_S, _POLLED_TIMEOUT_S = 60.0, 15.0
_NOT_COMPARED = "whether every node could start the services"
_NOT_TESTED = "the services' own tests, which `quorate drill --check` runs"
_MOUNTING_AGENTS = STORAGE_AGENTS | {"Lustre", "lustre"}
_TEST_CODES = ("drill.test-fails", "drill.agent-refuses", "drill.no-library")


def with_node_comparison(gathered: GatheredFacts, environ: Mapping[str, str], *, is_polled: bool) -> GatheredFacts:
    """Return the facts with what would keep a node from starting a service now."""
    facts = gathered.facts
    if facts.cib is None or facts.running_cluster is None or not facts.running_cluster.peers:
        return gathered  # The other nodes are listed as not checked already.
    status, names = facts.running_cluster.status, _services_to_compare(gathered, facts.cib, is_polled)
    if not names:
        return gathered
    # The sandbox of a test keeps the file systems busy, and could delay a stop.
    if _is_busy(facts.cib, status, facts.now):
        return replace(gathered, unchecked=(*gathered.unchecked, f"{_NOT_COMPARED}: actions are in progress"))
    if any(node.relative_release == "older" for node in status.nodes):  # Its check would not give way to a stop.
        return replace(gathered, unchecked=(*gathered.unchecked, f"{_NOT_COMPARED}: a node runs an earlier release"))
    if storage_id := _find_managed_storage(facts.cib, facts.now):
        reason = in_words(say("commit.storage-in-use", resource=storage_id))
        gathered = replace(gathered, unchecked=(*gathered.unchecked, f"{_NOT_TESTED}: {reason}"))
    responders = {status.node, *facts.running_cluster.peers}
    try:
        result = compare_nodes(
            {**environ, "QUORATE_RUN": facts.settings.run_dir},
            replace(status, nodes=tuple(node for node in status.nodes if node.name in responders)),
            facts.cib,
            names,
            timeout_s=_POLLED_TIMEOUT_S if is_polled else _TIMEOUT_S,
            with_tests=not storage_id,
        )
    except CommandFailed as failure:
        return replace(gathered, uninspected=(*gathered.uninspected, f"{_NOT_COMPARED}: {failure.message}"))
    stored_failures = _stored_test_failures(gathered, result) if storage_id else ()
    silent_nodes = sorted(responders - {*result.nodes})
    return replace(
        gathered,
        facts=replace(facts, readiness_problems=(*result.problems, *stored_failures)),
        uninspected=(*gathered.uninspected, *(f"{node}: whether it could start the services" for node in silent_nodes)),
        unchecked=(*gathered.unchecked, *result.unchecked),
    )


def _services_to_compare(gathered: GatheredFacts, cib: Cib, is_polled: bool) -> tuple[str, ...]:
    facts = gathered.facts
    failed_ids = {
        check.service
        for check in (facts.drills.checks if facts.drills is not None else ())
        if check.problems and facts.now - check.checked_at <= CHECK_AGE_S_MAX
    }
    if is_polled and not failed_ids:
        return ()
    services = find_services(cib, facts.now)
    return tuple(service.id for service in services if not is_polled or failed_ids & {*service.primitive_ids})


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
        if problem.localized_message.code in _TEST_CODES and problem.node in result.nodes
    )


def _is_busy(cib: Cib, status: StatusReply, now: int) -> bool:
    return any(
        resource.pending_task not in (None, "Monitoring") for resource in unpack(cib.root, now).all_resources
    ) or any(fence.state == "pending" for fence in status.fences)
