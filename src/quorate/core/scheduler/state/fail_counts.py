# Derived from Pacemaker (unpack.c, failcounts.c): drop_expired, _find_lifetime_ms, _awaits_fencing,
# is_failure_outdated, _can_expire.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Reads fail counts, and decides which failures have expired and which counts are to be cleared.

Source: docs/dev/scheduler/state.md, "Expiry".
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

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


def count_failures(tallies: Tallies, rsc: ResourceTally, node: NodeTally) -> FailCount:
    """Return the resource's fail count on the node, and note when it expires."""
    total = node.fail_counts.get(count_name(rsc), _NO_FAILURES)
    expires_at = _find_count_expiry(total, _find_lifetime_ms(rsc))
    if not total.count or expires_at is None:
        return total
    tallies.reader.request_recheck(expires_at)
    return total._replace(is_expired=tallies.cluster.now >= expires_at)


def _find_lifetime_ms(rsc: ResourceTally) -> int | None:
    """Return how long the resource's failures last, or None if that is until a cleanup."""
    operations = rsc.settings.configured_operations
    blocking = {(op.name, op.interval_ms) for op in operations if op.xml.get("on-fail") == "block"}
    for node, history in rsc.histories if blocking else ():
        total = node.fail_counts.get(count_name(rsc), _NO_FAILURES)
        failed = {(entry.task, entry.interval_ms) for entry in history.entries if classify(entry) > Result.SUCCESS}
        if total.count and total.last_failure and failed & blocking:
            return None
    return rsc.settings.failure_timeout_ms or None


def _find_count_expiry(total: FailCount, lifetime_ms: int | None) -> int | None:
    return total.last_failure + lifetime_ms // 1000 + 1 if total.last_failure and lifetime_ms else None


def _find_entry_expiry(entry: Entry, lifetime_ms: int | None) -> int | None:
    if not lifetime_ms or entry.last_change is None or is_in_flight(entry) or entry.status == OP_STATUS_NOT_INSTALLED:
        return None
    return entry.last_change + ms_to_seconds(lifetime_ms)


def count_name(rsc: ResourceTally) -> str:
    return rsc.history_id if rsc.settings.unique else rsc.settings.definition.id


def drop_expired(tallies: Tallies, rsc: ResourceTally, node: NodeTally, entries: Sequence[Entry]) -> Sequence[Entry]:
    """Return the entries that still count, and request the cleanups for the others."""
    now, total, lifetime_ms = tallies.cluster.now, count_failures(tallies, rsc, node), _find_lifetime_ms(rsc)
    expiries = {entry: time for entry in entries if (time := _find_entry_expiry(entry, lifetime_ms)) is not None}
    unexpected = [entry for entry in expiries if entry.rc != entry.target_rc]
    for entry in entries:
        if entry.rc != entry.target_rc:
            tallies.reader.request_recheck(_find_entry_expiry(entry, rsc.settings.failure_timeout_ms))
    if _awaits_recovery(tallies, rsc, node, entries):
        if total.is_expired:
            node.fail_counts = {**node.fail_counts, count_name(rsc): FailCount(total.count, now)}
        return entries
    if total.count and not total.is_expired:
        return entries
    old = [
        entry
        for entry, time in expiries.items()
        if time <= now and not (entry.interval_ms and _awaits_fencing(tallies, rsc))
    ]
    if old and total.count:
        tallies.cleanups[rsc, node] = "failure-timeout has passed"
    elif rsc.settings.remote_reconnect_ms and any(map(is_last_failure, old)):
        tallies.cleanups[rsc, node] = "reconnect_interval has passed"
    expired = [entry for entry in unexpected if entry in old and _can_expire(entry, node)]
    tallies.expired_entries.update(expired)
    tallies.old_entries.update(old)
    # What came before a probe that found the resource unusable is no better than that probe.
    first = max((entries.index(entry) for entry in expired if is_masked_probe(entry)), default=0)
    return [entry for entry in entries[first:] if entry not in expired]


def retry_failed_starts(tallies: Tallies) -> None:
    """Clear the count of a start that has failed for lack of something outside the cluster, after a pause."""
    failing_nodes = [node for node in tallies.nodes if node.fail_counts and node.turn]
    for rsc in (rsc for rsc in tallies.resources if failing_nodes and _is_retried(tallies, rsc)):
        name = count_name(rsc)
        for node in failing_nodes:
            counted = _list_counted_operations(node, name) if name in node.fail_counts else ()
            if "start_0" in counted and "stop_0" not in counted and (rsc, node) not in tallies.cleanups:
                retry_at = node.fail_counts[name].last_failure + START_RETRY_DELAY_MS // 1000
                tallies.reader.request_recheck(retry_at)
                if retry_at <= tallies.cluster.now:
                    tallies.cleanups[rsc, node] = "its start is tried again"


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


def is_failure_outdated(tallies: Tallies, rsc: ResourceTally, node: NodeTally, entry: Entry) -> bool:
    """Return whether a start or monitor has failed with a definition that has been changed since."""
    if (
        entry.task not in ("start", "monitor")
        or entry.status == OP_STATUS_NOT_INSTALLED
        or entry in tallies.old_entries
    ):
        return False
    if needs_container_host_address(rsc.settings):  # Its parameters depend on the placement.
        return False
    return bool(find_stale_digests(rsc.settings, node.settings, entry))


def _can_expire(entry: Entry, node: NodeTally) -> bool:
    """A probe's finding never expires, and a monitor's failure does only where the monitor can be started again."""
    rc = effective_rc(entry.rc)
    if entry.is_pending or rc == entry.target_rc:
        return False
    return node.is_healthy if entry.interval_ms else not (entry.is_probe and rc in STATE_RCS)


def _awaits_fencing(tallies: Tallies, rsc: ResourceTally) -> bool:
    """Return whether this is a connection that must not be tried again before its node has been fenced."""
    remote = rsc.remote if rsc.settings.remote_reconnect_ms else None
    return remote is not None and tallies.cluster.fencing_enabled and not remote.remote_was_fenced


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
