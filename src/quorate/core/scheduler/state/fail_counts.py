# Derived from Pacemaker (unpack.c, failcounts.c): expire_entries, _list_old_entries, _has_permanent_failure,
# _is_redefined, _expires_when_old, count_failures.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Reads fail counts, and decides which failures have expired and which counts are to be cleared.

Source: docs/dev/scheduler/state.md, "Expiry".
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from quorate.model.cib.status import effective_rc
from quorate.model.return_codes import OP_STATUS_NOT_INSTALLED
from quorate.model.values import add_scores, parse_integer, parse_score

from ..cluster import Entry, FailCount, OnFail
from ..cluster.digests import find_stale_digests, needs_container_host_address
from ..cluster.queries import is_masked_probe, operation_settings, strip_instance_number
from ..configuration.options import ms_to_seconds
from .entries import STATE_RCS, Result, classify, is_in_flight, is_last_failure
from .tallies import NodeTally, ResourceTally, Tallies

START_RETRY_DELAY_MS = 30_000
RETRY_REASON = "its start is tried again"
_NO_FAILURES = FailCount(0, 0)


def read_fail_counts(attributes: Mapping[str, str]) -> dict[str, FailCount]:
    """Return the sums over all operations. What is recorded for "NAME:N" is part of the sum for "NAME" too."""
    counts: dict[str, FailCount] = {}
    for attribute, value in attributes.items():
        if attribute.startswith("fail-count-"):
            count, time = parse_score(value, 0) or 0, 0
        elif attribute.startswith("last-failure-"):
            count, time = 0, parse_integer(value) or 0
        else:
            continue
        name = attribute.split("-", 2)[2].partition("#")[0]
        for key in dict.fromkeys((name, strip_instance_number(name))):
            total = counts.get(key, _NO_FAILURES)
            counts[key] = FailCount(add_scores(total.count, count), max(total.last_failure, time))
    return counts


def count_name(rsc: ResourceTally) -> str:
    return rsc.history_id if rsc.settings.unique else rsc.settings.definition.id


def count_failures(tallies: Tallies, rsc: ResourceTally, node: NodeTally) -> FailCount:
    """Return the resource's count on the node, and request a recheck for the time at which it expires."""
    count, timeout_ms = node.fail_counts.get(count_name(rsc), _NO_FAILURES), rsc.settings.failure_timeout_ms
    if not (timeout_ms and count.count and count.last_failure) or _has_permanent_failure(rsc):
        return count
    expires_at = count.last_failure + timeout_ms // 1000 + 1
    tallies.reader.request_recheck(expires_at)
    return count._replace(is_expired=expires_at <= tallies.cluster.now)


def expire_entries(
    tallies: Tallies, rsc: ResourceTally, node: NodeTally, entries: Sequence[Entry]
) -> tuple[Sequence[Entry], Sequence[Entry]]:
    """Record the expired entries and any cleanup. Return the entries that still count, and the old ones."""
    old = _list_old_entries(tallies, rsc, node, entries) if rsc.settings.failure_timeout_ms else ()
    if expired := [entry for entry in old if _expires_when_old(entry, node)]:
        tallies.expired_entries.update(expired)
        # A probe that found the resource unusable has overruled the entries before it, and they do not come back.
        first = max((entries.index(entry) for entry in expired if is_masked_probe(entry)), default=0)
        entries = [entry for entry in entries[first:] if entry not in expired]
    if old and node.fail_counts.get(count_name(rsc), _NO_FAILURES).count:
        tallies.cleanups[rsc, node] = "failure-timeout has passed"
    elif rsc.settings.remote_reconnect_ms and any(map(is_last_failure, old)):
        tallies.cleanups.setdefault((rsc, node), "reconnect_interval has passed")
    elif any(_is_redefined(rsc, node, entry) for entry in entries if is_last_failure(entry) and entry not in old):
        tallies.cleanups.setdefault((rsc, node), "it failed with another definition")
    return entries, old


def retry_failed_starts(tallies: Tallies, withheld_ids: Collection[str]) -> None:
    """Clear the count of a start that has failed for lack of something outside the cluster, after a pause."""
    failing_nodes = [node for node in tallies.nodes if node.fail_counts and node.turn]
    for rsc in (rsc for rsc in tallies.resources if failing_nodes and _is_retried(tallies, rsc)):
        name = count_name(rsc)
        for node in failing_nodes:
            counted = _list_counted_operations(node, name) if name in node.fail_counts else ()
            if "start_0" in counted and "stop_0" not in counted and (rsc, node) not in tallies.cleanups:
                retry_at = node.fail_counts[name].last_failure + START_RETRY_DELAY_MS // 1000
                tallies.reader.request_recheck(retry_at)
                if retry_at <= tallies.cluster.now and rsc.settings.definition.id not in withheld_ids:
                    tallies.cleanups[rsc, node] = RETRY_REASON


def _list_old_entries(tallies: Tallies, rsc: ResourceTally, node: NodeTally, entries: Sequence[Entry]) -> list[Entry]:
    """Return the entries whose `failure-timeout` has passed, unless something keeps them in force."""
    if _has_permanent_failure(rsc):
        return []
    cluster, count = tallies.cluster, count_failures(tallies, rsc, node)
    deadlines = {
        entry: entry.last_change + ms_to_seconds(rsc.settings.failure_timeout_ms)
        for entry in entries
        if entry.last_change is not None and entry.status != OP_STATUS_NOT_INSTALLED and not is_in_flight(entry)
    }
    for entry, deadline in deadlines.items():
        if entry.rc != entry.target_rc:
            tallies.reader.request_recheck(deadline)
    if count.count and not count.is_expired:
        return []
    if _awaits_recovery(tallies, rsc, node, entries):
        if count.is_expired:
            node.fail_counts = {**node.fail_counts, count_name(rsc): FailCount(count.count, cluster.now)}
        return []
    old = [entry for entry, deadline in deadlines.items() if deadline <= cluster.now]
    if cluster.fencing_enabled and rsc.settings.remote_reconnect_ms and rsc.remote and not rsc.remote.remote_was_fenced:
        return [entry for entry in old if not entry.interval_ms]  # The failed monitor is what demands the fencing.
    return old


def _expires_when_old(entry: Entry, node: NodeTally) -> bool:
    rc = effective_rc(entry.rc)
    shows_state = entry.target_rc in (entry.rc, rc) or entry.is_pending or (entry.is_probe and rc in STATE_RCS)
    return not shows_state and (node.is_healthy or not entry.interval_ms)


def _has_permanent_failure(rsc: ResourceTally) -> bool:
    """Return whether an operation with `on-fail=block` has a counted failure, which only an administrator may clear."""
    blocking = {
        (op.name, op.interval_ms) for op in rsc.settings.configured_operations if op.xml.get("on-fail") == "block"
    }
    return bool(blocking) and any(
        (entry.task, entry.interval_ms) in blocking and classify(entry) > Result.SUCCESS
        for node, history in rsc.histories
        if (count := node.fail_counts.get(count_name(rsc))) and count.count and count.last_failure
        for entry in history.entries
    )


def _is_redefined(rsc: ResourceTally, node: NodeTally, entry: Entry) -> bool:
    """Return whether a failed start or monitor had other parameters, so that it may succeed now."""
    if entry.task not in ("start", "monitor") or entry.status == OP_STATUS_NOT_INSTALLED:
        return False
    return not needs_container_host_address(rsc.settings) and bool(
        find_stale_digests(rsc.settings, node.settings, entry)
    )


def _list_counted_operations(node: NodeTally, name: str) -> list[str]:
    parts = (attribute.partition("#") for attribute in node.settings.attributes)
    return [operation for head, _, operation in parts if f"fail-count-{name}" in (head, strip_instance_number(head))]


def _is_retried(tallies: Tallies, rsc: ResourceTally) -> bool:
    settings = rsc.settings
    is_device = settings.is_fencing_device and tallies.cluster.policy.fence_device_retry
    if not (is_device or settings.agent_provider == "quorate" or settings.agent == "ocf:heartbeat:makeRAID"):
        return False
    may_block = any(op.xml.get("on-fail") == "block" for op in settings.configured_operations)
    has_own_rule = may_block or "failure-timeout" in settings.meta or not settings.migration_threshold
    return not (has_own_rule or rsc.failure_ignored)


def _awaits_recovery(tallies: Tallies, rsc: ResourceTally, node: NodeTally, entries: Sequence[Entry]) -> bool:
    """Return whether a recurring monitor has failed, and nothing has been done about that yet (decision 0840)."""
    settings = rsc.settings
    is_recoverable = settings.managed and not settings.is_remote_connection and node.online and not node.maintenance
    if not is_recoverable or not tallies.cluster.policy.unrecovered_failure:
        return False
    latest: dict[int, Entry] = {}
    for entry in entries:
        if not entry.interval_ms:
            latest.clear()
        elif not entry.is_pending:
            latest[entry.interval_ms] = entry
    active_intervals = {entry.interval_ms for entry in entries if not is_last_failure(entry)}
    active_intervals &= {entry.interval_ms for entry in entries if is_last_failure(entry)}
    return any(
        interval_ms in active_intervals
        and classify(entry) >= Result.SOFT
        and operation_settings(settings, node.settings, entry.task, interval_ms).on_fail is not OnFail.IGNORE
        for interval_ms, entry in latest.items()
    )
