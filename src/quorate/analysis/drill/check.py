"""Implements `quorate drill --check`, which tests whether each node could start the services, without starting or
stopping anything.

A service is a top-level resource. The nodes are compared in `tools/commands/node_comparison`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec

from quorate.diagnosis.doctor import format_point, summarize_health
from quorate.diagnosis.doctor.boot import find_boot_conflicts, managed_units
from quorate.model.cib import Cib
from quorate.model.messages.peer_requests import PIECE_BYTES
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import say
from quorate.model.state.drills import DrillRecord, ReadinessProblem, ServiceReadinessCheck
from quorate.model.words import in_words
from quorate.tools.cluster import drills
from quorate.tools.commands.boot_check import ask_boot_facts
from quorate.tools.commands.node_comparison import ReadinessCheckResult as ReadinessCheckResult
from quorate.tools.commands.node_comparison import compare_nodes as compare_nodes

STORED_PROBLEMS_MAX = 50  # problems that are stored per service


def check_readiness(
    environ: Mapping[str, str], status: StatusReply, cib: Cib, service_names: tuple[str, ...] = ()
) -> ReadinessCheckResult:
    """Compare the nodes, and add what they start at boot and what is down. Raises CommandFailed."""
    return complete_check(environ, status, cib, compare_nodes(environ, status, cib, service_names))


def complete_check(
    environ: Mapping[str, str], status: StatusReply, cib: Cib, result: ReadinessCheckResult
) -> ReadinessCheckResult:
    """Add to a comparison what the nodes start at boot, and what is down. Raises CommandFailed."""
    ids = {name.partition(":")[0] for service in result.services for name in (service.id, *service.primitive_ids)}
    has_units = any(unit.id in ids for unit in managed_units(cib, result.at))
    boot_by_node = ask_boot_facts(environ, result.nodes) if has_units and result.nodes else {}
    boot_problems = (
        ReadinessProblem(
            node=node,
            services=(conflict.resource,),
            severity="warning",
            localized_message=say("drill.at-boot", name=conflict.unit)
            if conflict.command == f"systemctl disable {conflict.unit}"
            else conflict.message,
        )
        for conflict in find_boot_conflicts(cib, result.at, boot_by_node)
        if conflict.resource in ids
        for node in conflict.nodes
    )
    unknown_boots = (f"{node}, units at boot: {boot.problem}" for node, boot in boot_by_node.items() if boot.problem)
    return msgspec.structs.replace(
        result,
        problems=(*result.problems, *boot_problems),
        unchecked=(*result.unchecked, *unknown_boots),
        outages=tuple(
            in_words(format_point(point, result.at))
            for point in summarize_health(cib, result.at, status)
            if point.is_service_down and ids.intersection(point.services or ids)
        ),
    )


def store_result(environ: Mapping[str, str], result: ReadinessCheckResult) -> tuple[str, ...]:
    """Store the result of a check on all nodes, for `for_doctor`. Return the nodes that could not store it."""
    checks = tuple(
        ServiceReadinessCheck(
            service=primitive_id,
            checked_at=result.at,
            nodes=result.nodes,
            problems=tuple(
                msgspec.structs.replace(problem, services=(primitive_id,))
                for problem in result.problems
                if primitive_id in problem.services and problem.severity == "error"
            )[:STORED_PROBLEMS_MAX],
        )
        for service in result.services
        for primitive_id in service.primitive_ids
    )
    failed_nodes: dict[str, None] = {}
    for batch in split_checks(checks):
        failed_nodes |= dict.fromkeys(drills.broadcast_drill_update(environ, DrillRecord(checks=batch), result.nodes))
    return tuple(failed_nodes)


def split_checks(checks: tuple[ServiceReadinessCheck, ...]) -> Iterator[tuple[ServiceReadinessCheck, ...]]:
    """Split the checks into batches that each fit into one cluster broadcast message."""
    batch: list[ServiceReadinessCheck] = []
    size = 0
    for check in checks:
        check_size = len(msgspec.msgpack.encode(check))
        if batch and size + check_size > PIECE_BYTES:
            yield tuple(batch)
            batch, size = [], 0
        batch.append(check)
        size += check_size
    if batch:
        yield tuple(batch)
