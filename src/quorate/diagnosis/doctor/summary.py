"""The cluster's health summary: a list of statements (`HealthStatement`), with the most important first.

The console, `crm_mon`, the doctor, the API and the metrics all show it. The order is: what is down, then what the next
node failure would take down, then the rest. The first point is the overall answer, so it must be true on its own. A
point's `next_step` is what the operator should do next.

The summary is built from the CIB status and from `reply`, the status reply of the manager. The age and the first cause
of an outage come from the incident record in that reply. Problems that are already over are left out.

The codes passed to `make_point` name messages in `quorate.model.words.english.cluster`.
"""

from __future__ import annotations

from msgspec.structs import replace

from quorate.model.cib import Cib
from quorate.model.cib.failure_digests import without_failure_digests
from quorate.model.messages.protocol import StatusReply

from .cluster_states import (
    ClusterStates,
)
from .findings import HealthStatement, VerdictRank, make_point
from .obstacles import spare_node_points
from .other_points import other_points
from .outage_points import outage_points
from .risk_points import risk_points
from .verdict_summary import with_failover_point


def summarize_health(cib: Cib, now: int, reply: StatusReply) -> tuple[HealthStatement, ...]:
    """Return the summary of the cluster: at least one point, the most important first. `cib` is the CIB that came with
    `reply`.
    """
    if not reply.configuration_synced:
        return (make_point("error", "not-joined", node=reply.node),)
    if not reply.nodes or cib.root.find("status/node_state") is None:  # hidden by ACLs
        return (make_point("warning", "nodes-hidden"),)
    states = ClusterStates(without_failure_digests(cib).at(now), now, reply)
    outages = list(outage_points(states))
    risks = (*spare_node_points(states, outages), *risk_points(states, outages))
    points = [*outages, *(replace(point, rank=VerdictRank.RISK) for point in risks)]
    others = (replace(point, rank=VerdictRank.OTHER) for point in other_points(states, points))
    return with_failover_point(cib, now, reply, (*points, *others))
