"""The text that Prometheus reads. Pure: the same facts give the same text."""

from __future__ import annotations

import msgspec

from quorate.model.cib import CibError, parse_fragment
from quorate.model.messages.protocol import StatusReply
from quorate.model.settings import Settings
from quorate.tools.monitor.options import XML_DEFAULT, ShownParts
from quorate.tools.monitor.status import ClusterStatus, build

from . import drbd, own, pacemaker, quorum
from .drbd import Drbd
from .sheet import Family, Sheet


class MetricFacts(msgspec.Struct, frozen=True, kw_only=True):
    """`reply` None: no manager answers. `settings`: None if the console's user may not read quorate.toml. `missing`: devices of quorum
    disks that are not there. `now`: wall seconds."""

    now: int
    reply: StatusReply | None = None
    settings: Settings | None = None
    missing: frozenset[str] = frozenset()
    drbd: Drbd | None = None


SUCCESS = Family(
    name="ha_cluster_scrape_success", labels=("collector",), text="Whether the metrics of this part could be collected"
)
DURATION = Family(
    name="ha_cluster_scrape_duration_seconds", labels=("collector",), text="How long the collection of this part took"
)


def text(facts: MetricFacts) -> bytes:
    sheet = Sheet()
    reply, settings = facts.reply, facts.settings
    cluster = reply.cluster if reply is not None else settings.cluster if settings is not None else ""
    node = reply.node if reply is not None else settings.node if settings is not None else ""
    sheet.put(own.UP, reply is not None, cluster=cluster, node=node)
    sheet.put(SUCCESS, reply is not None, collector="corosync")
    status = _cluster(facts)
    sheet.put(SUCCESS, status is not None, collector="pacemaker")
    if reply is not None:
        quorum.fill_votes_and_rings(sheet, reply, settings)
        own.fill(sheet, reply, status)
    if status is not None:
        pacemaker.fill(sheet, status)
        own.fill_resources(sheet, cluster, status)
        own.fill_storage(sheet, cluster, status.ws)
    if settings is not None:
        quorum.fill_disks(sheet, settings, reply, facts.missing)
    if facts.drbd is not None:
        sheet.put(SUCCESS, facts.drbd.resources is not None, collector="drbd")
        drbd.fill(sheet, facts.drbd)
    return sheet.page()


def text_of_durations(durations: dict[str, float]) -> bytes:
    """The text of the collectors' durations, to stand behind the rest. `durations`: seconds by collector."""
    sheet = Sheet()
    for collector, seconds in durations.items():
        sheet.put(DURATION, seconds, collector=collector)
    return sheet.page()


def _cluster(facts: MetricFacts) -> ClusterStatus | None:
    """The status of the cluster, as `crm_mon` builds it. None without a configuration that can be read."""
    if facts.reply is None or not facts.reply.cib:
        return None
    try:
        root = parse_fragment(facts.reply.cib)
    except CibError:
        return None
    return build(
        root,
        facts.now,
        reply=facts.reply,
        shown=ShownParts(sections=set(XML_DEFAULT), inactive=True, timing=True, fence_level=3),
    )
