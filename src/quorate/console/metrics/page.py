"""Builds the text that Prometheus scrapes from the console's `/metrics` endpoint, out of the data that `routes` has
collected.

The functions are pure: the same input gives the same text.
"""

from __future__ import annotations

import msgspec

from quorate.model.cib import CibError, parse_fragment
from quorate.model.messages.protocol import StatusReply
from quorate.model.settings import Settings
from quorate.model.storage.drbd import DrbdState
from quorate.tools.monitor.options import DEFAULT_XML_SECTIONS, DisplayOptions
from quorate.tools.monitor.status import ClusterStatus, build_status

from . import drbd, own, pacemaker, quorum
from .samples import MetricFamily, MetricSamples


class MetricInputs(msgspec.Struct, frozen=True, kw_only=True):
    """The input from which the metrics are computed."""

    now: int  # Wall-clock seconds.
    reply: StatusReply | None = None  # None if the manager (the node's main daemon) does not answer.
    settings: Settings | None = None  # None if the console's user may not read quorate.toml.
    missing_devices: frozenset[str] = frozenset()  # Devices of quorum disks that do not exist.
    drbd: DrbdState | None = None


SCRAPE_SUCCESS = MetricFamily(
    name="ha_cluster_scrape_success",
    labels=("collector",),
    help_text="Whether this collector succeeded",
)
SCRAPE_DURATION = MetricFamily(
    name="ha_cluster_scrape_duration_seconds",
    labels=("collector",),
    help_text="How long this collector took",
)


def format_metrics(inputs: MetricInputs) -> bytes:
    samples = MetricSamples()
    reply, settings = inputs.reply, inputs.settings
    cluster = reply.cluster if reply is not None else settings.cluster if settings is not None else ""
    node = reply.node if reply is not None else settings.node if settings is not None else ""
    samples.put(own.UP, reply is not None, cluster=cluster, node=node)
    samples.put(SCRAPE_SUCCESS, reply is not None, collector="corosync")
    status = _cluster_status(inputs)
    samples.put(SCRAPE_SUCCESS, status is not None, collector="pacemaker")
    if reply is not None:
        quorum.add_vote_and_ring_samples(samples, reply, settings)
        own.add_samples(samples, reply, status)
    if status is not None:
        pacemaker.add_samples(samples, status)
        own.add_resource_samples(samples, cluster, status)
        own.add_storage_samples(samples, cluster, status.cluster)
    if settings is not None:
        quorum.add_disk_samples(samples, settings, reply, inputs.missing_devices)
    if inputs.drbd is not None:
        samples.put(SCRAPE_SUCCESS, inputs.drbd.resources is not None, collector="drbd")
        drbd.add_samples(samples, inputs.drbd)
    return samples.render()


def format_durations(durations: dict[str, float]) -> bytes:
    """Format the time that each collector took, in seconds. The result is appended to the other metrics."""
    samples = MetricSamples()
    for collector, seconds in durations.items():
        samples.put(SCRAPE_DURATION, seconds, collector=collector)
    return samples.render()


def _cluster_status(inputs: MetricInputs) -> ClusterStatus | None:
    """Return the cluster status as `crm_mon` builds it, or None if there is no readable configuration."""
    if inputs.reply is None or not inputs.reply.cib:
        return None
    try:
        root = parse_fragment(inputs.reply.cib)
    except CibError:
        return None
    return build_status(
        root,
        inputs.now,
        reply=inputs.reply,
        options=DisplayOptions(sections=set(DEFAULT_XML_SECTIONS), inactive=True, show_timing=True, fence_level=3),
    )
