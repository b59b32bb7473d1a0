"""Reads fail counts and last-failure times from node attributes for the scheduler, and decides whether they have
expired.
"""

from __future__ import annotations

import enum
from typing import NamedTuple

from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import add_scores, parse_integer, parse_score

from ..working_set import ConfiguredOperation, Node, Operation, Resource, WorkingSet


class FailCountFlags(enum.Flag):
    """Options for `fail_count`."""

    DEFAULT = 0
    EFFECTIVE = enum.auto()  # An expired count is zero.
    INCLUDE_CONTAINED = enum.auto()  # Include the resources that run inside this one.


class FailCount(NamedTuple):
    count: int  # type: ignore[assignment]
    last_failure: int  # Wall-clock seconds, or 0 if unknown.


_INSTANCE_SUFFIX = lazy_pattern(r":\d+$")


def strip_instance_number(name: str) -> str:
    return _INSTANCE_SUFFIX.sub("", name)


def fail_count_name(rsc: Resource) -> str:
    """Return the name under which the resource's failure attributes are stored."""
    name = rsc.history_id
    return name if rsc.unique else strip_instance_number(name)


class FailCountCache:
    """A cache of each node's parsed fail counts and last failures, as {resource name: [(operation or "", value)]}."""

    def __init__(self) -> None:
        self.counts: dict[int, dict[str, list[tuple[str, str]]]] = {}
        self.last_failure_times: dict[int, dict[str, list[tuple[str, str]]]] = {}

    def for_node(self, node: Node) -> tuple[dict[str, list[tuple[str, str]]], dict[str, list[tuple[str, str]]]]:
        """Return the node's (fail counts, last failures)."""
        counts = self.counts.get(node.index)
        if counts is None:
            counts = {}
            times: dict[str, list[tuple[str, str]]] = {}
            for name, value in node.attributes.items():
                if name.startswith("fail-count-"):
                    resource_name, _, operation = name[11:].partition("#")
                    counts.setdefault(resource_name, []).append((operation, value))
                elif name.startswith("last-failure-"):
                    resource_name, _, operation = name[13:].partition("#")
                    times.setdefault(resource_name, []).append((operation, value))
            self.counts[node.index] = counts
            self.last_failure_times[node.index] = times
        return counts, self.last_failure_times[node.index]


def fail_count_cache(ws: WorkingSet) -> FailCountCache:
    table = ws.stage_cache.get("failtable")
    if table is None:
        table = ws.stage_cache["failtable"] = FailCountCache()
    typed_table: FailCountCache = table
    return typed_table


def fail_count(
    ws: WorkingSet,
    node: Node,
    rsc: Resource,
    flags: FailCountFlags = FailCountFlags.EFFECTIVE | FailCountFlags.INCLUDE_CONTAINED,
    operation: Operation | None = None,
) -> FailCount:
    """Return how often `rsc` failed on `node`, and when it last did."""
    counts, times = fail_count_cache(ws).for_node(node)
    # Failures inside a bundle's container are not added: its connection may run on another node than the container.
    contained_resources = (
        rsc.contained_resources if FailCountFlags.INCLUDE_CONTAINED in flags and not rsc.is_bundled else ()
    )
    if not counts and not times and not contained_resources:
        return FailCount(0, 0)
    name = fail_count_name(rsc)
    count = last_failure = 0
    for candidate, entries in counts.items():
        if candidate == name or (not rsc.unique and strip_instance_number(candidate) == name):
            for _, value in entries:
                count = add_scores(count, parse_score(value, 0) or 0)
    for candidate, entries in times.items():
        if candidate == name or (not rsc.unique and strip_instance_number(candidate) == name):
            for _, value in entries:
                last_failure = max(last_failure, parse_score_integer(value))
    if count and rsc.failure_timeout_ms and blocks_on_failure(ws, rsc, node, operation):
        rsc.failure_timeout_ms = 0  # From now on, none of its failures expires.
    if count and last_failure and FailCountFlags.EFFECTIVE in flags and rsc.failure_timeout_ms:
        expires_at = last_failure + rsc.failure_timeout_ms // 1000 + 1
        if ws.now >= expires_at:
            count = 0
        else:
            ws.request_recheck(expires_at)
    for contained_rsc in contained_resources:
        contained_count = fail_count(ws, node, contained_rsc, flags & ~FailCountFlags.INCLUDE_CONTAINED)
        count = add_scores(count, contained_count.count)
        last_failure = max(last_failure, contained_count.last_failure)
    return FailCount(count, last_failure)


def renew_expired_failure(ws: WorkingSet, node: Node, rsc: Resource) -> None:
    """Let the resource's fail count on the node last for another failure-timeout, if it has expired."""
    if (
        fail_count(ws, node, rsc, FailCountFlags.DEFAULT).count
        and not fail_count(ws, node, rsc, FailCountFlags.EFFECTIVE).count
    ):
        _, times = fail_count_cache(ws).for_node(node)
        times.setdefault(fail_count_name(rsc), []).append(("", str(ws.now)))


def parse_score_integer(text: str) -> int:
    """Return the integer at the start of the text, or 0 if there is none."""
    return parse_integer(text) or 0


def blocks_on_failure(ws: WorkingSet, rsc: Resource, node: Node, operation: Operation | None = None) -> bool:
    """Return whether an operation with on-fail=block has failed. Such a failure does not expire; its fail count stays
    until a cleanup.

    With `operation`, only that entry is checked; otherwise the resource's whole history on the node.
    """
    blocking_operations = [op for op in rsc.configured_operations if op.xml.get("on-fail") == "block"]
    if not blocking_operations:
        return False
    if operation is not None:
        entries = [operation]
    else:
        histories = ws.stage_cache.get("histories", {})
        entries = histories.get((node.name, rsc.history_id)) or histories.get((node.name, fail_count_name(rsc))) or []
    return any(_is_failure_of(op, entry) for op in blocking_operations for entry in entries)


def _is_failure_of(op: ConfiguredOperation, entry: Operation) -> bool:
    """Return whether a history entry records a failure of the configured operation."""
    if entry.task != op.name or entry.interval_ms != op.interval_ms:
        return False
    if entry.id.endswith("_last_failure_0"):
        return True
    return entry.xml.get("rc-code") != str(entry.target_rc)
