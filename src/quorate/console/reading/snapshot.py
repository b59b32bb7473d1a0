"""A snapshot of the cluster status as one user may see it. It is the input of the other modules in this package.

It is built from a status reply of the manager. The reply contains only what that user may see, which is what `crm_mon`
would show them.
"""

from __future__ import annotations

from functools import cached_property

import msgspec

from quorate.core.scheduler.cluster import Cluster
from quorate.diagnosis.doctor import HealthStatement, summarize_health
from quorate.model.cib import Cib
from quorate.model.dates.zones import LocalTime
from quorate.model.messages.protocol import StatusReply
from quorate.tools.monitor.status import ClusterStatus, build_status


class ClusterSnapshot(msgspec.Struct, frozen=True, kw_only=True, dict=True):
    """The cluster status at one moment."""

    reply: StatusReply  # Includes the CIB.
    now: LocalTime
    status: ClusterStatus  # That CIB as `crm_mon` interprets it.

    @property
    def cluster(self) -> Cluster:
        """The nodes and resources that the scheduler has read from the CIB."""
        return self.status.cluster

    @cached_property
    def health(self) -> tuple[HealthStatement, ...]:
        """The points of the health summary, the most important first."""
        return summarize_health(Cib(self.status.cib), self.now, self.reply)


def build_snapshot(reply: StatusReply, now: LocalTime) -> ClusterSnapshot:
    return ClusterSnapshot(reply=reply, now=now, status=build_status(parse_cib(reply).root, now, reply=reply))


def parse_cib(reply: StatusReply) -> Cib:
    """Return a private copy of the CIB in a status reply."""
    return Cib.parse(reply.cib or b"")
