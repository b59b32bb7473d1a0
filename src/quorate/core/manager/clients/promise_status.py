"""Reports the nodes' self-fencing promises to clients, and refuses a failover time that the nodes cannot keep.

A *promise* is a node's guarantee to run no services once it has been cut off from the majority for `off_ms`
(docs/decisions/0500-self-fencing-promises.md). Each node announces its promise to the cluster. If a node has not, for
example because it runs an older quorate version, its promise is *assumed* from the cluster options.

A promise is *stronger* than another if it guarantees more, for example a shorter `off_ms` (`Promise.covers`). Other
nodes rely on a promise, so a node cannot simply drop it. The node announces a weaker one, or none, and is *released*
from the old one when a majority of the votes has recorded that (`manager/own_promise`).

Two sources determine a promise. The *options* are the cluster properties in the CIB, such as `failover-time`. The
*settings* come from quorate.toml, such as the token timeout and the watchdog device.

A *banner* is a warning at the top of the cluster status.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from lxml import etree

from quorate.core.promises.choice import limit_of, no_promise_reason, times_for
from quorate.model.cib import CibError, effective_option_name, parse_fragment
from quorate.model.dates.time import parse_interval_ms
from quorate.model.fencing.advice import ways_to_fence
from quorate.model.fencing.configuration import read_devices
from quorate.model.messages import protocol
from quorate.model.self_fencing.watchdog_driver import whole_seconds
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.settings.token_beyond_pace import pace_ms

from ..cluster import ClusterView
from ..safety import is_split_brain_accepted

FAILOVER_TIME_OPTION = "failover-time"


def node_promises(cluster: ClusterView) -> tuple[protocol.NodePromise, ...]:
    """Return the last known promise of each node, or nothing if this cluster has no promises."""
    if not cluster.configuration.can_self_fence:
        return ()
    timing = cluster.timing
    return tuple(
        protocol.NodePromise(
            node=name,
            promise=record.promise,
            failover_ms=timing.failover_ms(record.promise.off_ms, is_assumed=record.is_assumed)
            if record.promise.off_ms
            else 0,
            is_assumed=record.is_assumed,
            limit=limit_of(record.promise, cluster.options, timing),
        )
        for name, record in sorted(cluster.promises.records.items())
        if name in cluster.electorate.names
    )


def fencing_off_banner(cluster: ClusterView) -> Sentence:
    """Return the banner that explains what `stonith-enabled=false` means in this cluster.

    The conditions are the same as in `WatchdogWaits.unproven_nodes`.
    """
    configuration, options = cluster.configuration, cluster.options
    is_accepted = is_split_brain_accepted(configuration, options)
    waits_for_promises = configuration.can_self_fence and not cluster.electorate.allows_dual_quorum and not is_accepted
    return say("promise.fencing-off" if waits_for_promises else "manager.fencing-off")


def unfenceable_banner(cluster: ClusterView) -> Sentence | None:
    """Return a warning if the scheduler counts on watchdogs that no longer fence, and some node has no other device.

    The cluster does not clear `have-watchdog` then, because the scheduler could no longer recover any service.
    """
    cib, options, names = cluster.state.cib, cluster.options, cluster.electorate.names
    if not options.have_watchdog or not options.stonith_enabled or len(names) < 2:
        return None
    reason = no_promise_reason(cib, options, cluster.timing, cluster.node)
    if reason in ("", "maintenance"):  # Maintenance is temporary. The other reasons apply to all nodes.
        return None
    nodes = tuple(name for name in names if not ways_to_fence(cib, name, read_devices(cib)))
    return say("promise.unfenceable", nodes=nodes, why=say(f"promise.why-{reason}")) if nodes else None


def promise_banners(cluster: ClusterView) -> Iterator[Sentence]:
    """Yield a warning for each promise that differs from what the options and settings ask for."""
    promises = [
        entry for entry in node_promises(cluster) if entry.node in cluster.situation.online and entry.promise.off_ms
    ]
    if cluster.unreleased_nodes:  # under the current options they should promise nothing, but are not released yet
        yield say("promise.still-bound", nodes=cluster.unreleased_nodes)
    if short_promise := next((entry for entry in promises if entry.promise.reason == "too-short"), None):
        has_failover_time = isinstance(cluster.options.failover_time_ms, int)
        name = (
            FAILOVER_TIME_OPTION
            if has_failover_time
            else effective_option_name(cluster.state.cib, "stonith-watchdog-timeout")
        )
        yield say("promise.too-short", name=name, failover_ms=short_promise.failover_ms)
    for entry in promises:
        if entry.promise.reason == "slow-watchdog":
            yield say("promise.slow-watchdog", node=entry.node, failover_ms=entry.failover_ms)
        if cluster.configuration.watchdog_ms and not entry.promise.has_watchdog:
            yield say("promise.no-device", node=entry.node)
    if promises:
        records = cluster.promises.records
        possibly_older_nodes = tuple(
            name for name in cluster.electorate.votes if name not in records or records[name].is_older_release
        )
        if possibly_older_nodes and any(entry.is_assumed for entry in promises):
            yield say("promise.not-met", nodes=possibly_older_nodes)  # the version of these nodes is not known


def failover_time_refusal(cluster: ClusterView, xml: bytes | None) -> LocalizedText:
    """Return the reason to refuse a change that sets a new failover time that is too short, or else ""."""
    if xml is None or FAILOVER_TIME_OPTION.encode() not in xml:
        return ""
    try:
        values = [
            pair.get("value", "")
            for pair in parse_fragment(xml).iter("nvpair")
            if pair.get("name") == FAILOVER_TIME_OPTION
        ]
    except (CibError, etree.XMLSyntaxError, ValueError):
        return ""  # the change is refused with a better message when it is applied
    timing = cluster.timing
    least_ms = whole_seconds(timing.failover_ms(times_for(cluster.options, timing).shortest_off_ms)) * 1_000
    # A script that was written for the former default token must keep working. The status then shows the real time.
    quick_timing = msgspec.structs.replace(timing, token_ms=pace_ms(timing.token_ms))
    lowest_off_ms = times_for(cluster.options, quick_timing).lowest_off_ms
    accepted_ms = whole_seconds(quick_timing.failover_ms(lowest_off_ms)) * 1_000
    for value in values:
        time_ms = parse_interval_ms(value)
        if time_ms is not None and time_ms < accepted_ms and time_ms != cluster.options.failover_time_ms:
            return say("promise.refused-short", value=value, token_ms=timing.token_ms, least_ms=least_ms)
    return ""
