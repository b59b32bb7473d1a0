"""The `quorate_*` metrics of the console's `/metrics` endpoint, which ha_cluster_exporter does not have.

The values come from the status reply of the manager. Every sample has a `cluster` label, so that alert rules can join
the samples of different nodes.

An *arbiter* is an external tie-breaker for quorum. The *store* is quorate's replicated key-value store, which programs
such as Patroni use for leader election.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.outcome import primitives
from quorate.diagnosis.doctor import (
    TRANSITIONAL_STATES,
    HealthStatement,
    VerdictSummary,
    failed_resource_ids,
    is_off_by_date,
    is_serving,
    state_of,
    summarize_health,
    summarize_verdict,
    unreachable_resources,
)
from quorate.diagnosis.doctor.cluster_states import is_service
from quorate.model.cib import Cib
from quorate.model.cib.off_hours import OffHours
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import Sentence
from quorate.model.state.failover_verdict import FailoverAnswer
from quorate.model.words import in_words
from quorate.tools.monitor.overview import PARTITION_RIGHTS
from quorate.tools.monitor.resources import is_disabled
from quorate.tools.monitor.status import ClusterStatus
from quorate.tools.monitor.storage_sets import CacheMode, StorageSetLocation, StorageSetState, storage_set_states

from .samples import MetricFamily, MetricSamples

FENCING_STATES = ("pending", "success", "failed")


def _family(name: str, text: str, *labels: str) -> MetricFamily:
    return MetricFamily(name=f"quorate_{name}", help_text=text, labels=("cluster", *labels))


UP = _family("up", "Whether quorate runs on this node", "node")
INFO = _family(
    "info", "The quorate version and the membership engine of this node. Always 1", "node", "engine", "version"
)
NODE_PERMISSION = _family(
    "right", "What this node may do: keep services, fence, write the configuration, take over services", "right"
)
CONFIGURATION_SYNCED = _family("configuration_synced", "Whether this node has the current state of the cluster")
WARNINGS = _family("warnings", "How many warnings `crm_mon` shows at the top, apart from the failover's")
CLUSTER_WAITING = _family(
    "waiting", "1 for each reason why the cluster is waiting. Otherwise there is no sample", "code"
)
STORE_CLOSED = _family(
    "store_closed",
    "1 while the store of a node refuses writes and needs an operator's action. Otherwise there is no sample",
    "node",
    "reason",
)
NODE_DEGRADED = _family(
    "node_degraded",
    "1 while a member cannot write to its state disk. Otherwise there is no sample",
    "node",
    "cause",
)
STORE_KEYS = _family(
    "store_keys_won",
    "Number of leader keys that programs on the node hold in the store. There is no sample if they hold none",
    "node",
)
LINK_UP = _family("link_up", "Whether heartbeats of the peer arrive over the link", "peer", "link", "kind")
ARBITER_GRANTED = _family(
    "arbiter_granted", "Whether the arbiter currently grants its votes to this partition", "arbiter", "kind"
)
ARBITER_SILENT = _family(
    "arbiter_silent", "Whether the arbiter does not answer this node or another member", "arbiter", "kind"
)
QUESTION_OPEN = _family(
    "question_open",
    "1 while the cluster waits for an operator's decision. Otherwise there is no sample",
    "question",
    "node",
)
FENCING = _family("fencing", "Whether the last fencing of the node is in this state", "target", "state")
FENCED_AT = _family("fencing_last_time_seconds", "When the last fencing of the node began, in Unix time", "target")
RESOURCE_UP = _family(
    "resource_up",
    "Whether the service is available. Services that are disabled, unmanaged or kept off by a date rule have no sample",
    "resource",
)


CLUSTER_SUMMARY = _family(
    "verdict",
    "One statement of the cluster's health summary, as `quorate explain` prints it. "
    "The value is its rank: 1 is the most important",
    "code",
    "level",
    "text",
)
RESOURCE_IN_TRANSITION = _family(
    "resource_under_way",
    "Whether the cluster is starting, stopping or moving the service, and nothing has failed yet. "
    "Services that are disabled, unmanaged or kept off by a date rule have no sample",
    "resource",
)
INCIDENTS_OPEN = _family("incidents_open", "How many incidents are not over. Planned moves do not count")
RESOURCE_DOWN_SINCE = _family(
    "resource_down_since_seconds",
    "When the service went down in an open incident, in Unix time. Otherwise there is no sample",
    "resource",
)
RESOURCE_LAST_DOWNTIME = _family(
    "resource_last_downtime_seconds",
    "How long the service was down at most in its last finished outage. Planned moves do not count",
    "resource",
)


FAILOVER_READY = _family(
    "failover_ready", "Whether the doctor's verdict is current and says that every service can fail over"
)
FAILOVER_ANSWER = _family(
    "failover_answer", "Whether this is the worst answer of any service: ready, not-ready or unknown", "answer"
)
FAILOVER_CURRENT = _family("failover_current", "Whether the doctor has checked the present state of the cluster")
FAILOVER_CHECKED_AT = _family("failover_check_time_seconds", "When the doctor last checked, in Unix time")
RESOURCE_FAILOVER_ANSWER = _family(
    "resource_failover_answer", "Whether this is the doctor's current answer for the service", "resource", "answer"
)
RESOURCE_FAILOVER_ESTIMATE = _family(
    "resource_failover_estimate_seconds", "The estimated outage of the service if its node falls silent", "resource"
)
RESOURCE_MAY_RUN_TWICE = _family(
    "resource_may_run_twice", "Whether a failover could leave the service running on two nodes", "resource"
)


NODE_MEMORY = _family("node_memory_bytes", "Memory of the node", "node")
NODE_MEMORY_NEEDED = _family(
    "node_memory_needed_bytes", "Memory of the node that cannot be freed without swapping", "node"
)
RESOURCE_MEMORY = _family(
    "resource_memory_bytes",
    "Memory of the service on the node that cannot be freed without swapping",
    "node",
    "resource",
)
RESOURCE_PROCESSORS = _family(
    "resource_processors",
    "CPU cores that the service uses on the node, averaged over a few minutes",
    "node",
    "resource",
)
MIB = 1024 * 1024


def add_samples(samples: MetricSamples, reply: StatusReply, status: ClusterStatus | None) -> None:
    """Add the metrics that come from the manager's status reply. `status` is None if the configuration cannot be read."""
    cluster = reply.cluster
    samples.put(INFO, 1, cluster=cluster, node=reply.node, engine=reply.engine, version=reply.version)
    for right in PARTITION_RIGHTS:
        samples.put(NODE_PERMISSION, right in reply.rights, cluster=cluster, right=right)
    samples.put(CONFIGURATION_SYNCED, reply.configuration_synced, cluster=cluster)
    # a summary of the cluster's state, ranked by importance
    summary_statements = () if status is None else summarize_health(Cib(status.cib), status.now, reply)
    for rank, statement in enumerate(summary_statements, 1):
        samples.put(
            CLUSTER_SUMMARY,
            rank,
            cluster=cluster,
            code=statement.code,
            level=statement.level,
            text=in_words(statement.message),
        )
    if status is not None and (verdict := _applicable_verdict(status, reply, summary_statements)) is not None:
        _add_failover_samples(samples, cluster, verdict)
    warnings = reply.banners if status is None else status.top_lines
    # The verdict on a failover has metrics and alerts of its own.
    verdict_count = sum(statement.code == "failover-not-ready" for statement in summary_statements)
    samples.put(WARNINGS, len(warnings) - verdict_count, cluster=cluster)
    for reason in reply.wait_reasons:
        samples.put(CLUSTER_WAITING, 1, cluster=cluster, code=reason.code)
    for message in reply.banner_messages:
        if message.code == "manager.store-closed" and isinstance(cause := message.fields["why"], Sentence):
            samples.put(
                STORE_CLOSED, 1, cluster=cluster, node=str(message.fields["node"]), reason=cause.code.partition(".")[2]
            )
        elif message.code == "manager.degraded":
            cause = message.fields["cause"]
            text = in_words(cause) if isinstance(cause, Sentence) else str(cause)
            samples.put(NODE_DEGRADED, 1, cluster=cluster, node=str(message.fields["node"]), cause=text)
    for node_name, won_keys in reply.leader_keys_by_node:
        if won_keys.won_keys:
            samples.put(STORE_KEYS, won_keys.won_keys, cluster=cluster, node=node_name)
    for link in reply.links:
        samples.put(LINK_UP, link.up, cluster=cluster, peer=link.peer, link=link.link, kind=link.kind)
    for arbiter in reply.arbiters:
        samples.put(ARBITER_GRANTED, arbiter.granted, cluster=cluster, arbiter=arbiter.name, kind=arbiter.kind)
        samples.put(
            ARBITER_SILENT,
            arbiter.is_silent,
            cluster=cluster,
            arbiter=arbiter.name,
            kind=arbiter.kind,
        )
    for question in reply.pending_decisions:
        samples.put(QUESTION_OPEN, 1, cluster=cluster, question=question.id.partition(":")[0], node=question.node)
    _add_usage_samples(samples, reply)
    _add_incident_samples(samples, reply)
    # The records are in log order, so the last one wins.
    last_by_target = {record.target: record for record in reply.fences}
    for target, record in last_by_target.items():
        for state in FENCING_STATES:
            samples.put(FENCING, record.state == state, cluster=cluster, target=target, state=state)
        samples.put(FENCED_AT, record.began_at, cluster=cluster, target=target)


def _applicable_verdict(
    status: ClusterStatus, reply: StatusReply, points: Sequence[HealthStatement]
) -> VerdictSummary | None:
    """Return the failover verdict, or None if the cluster has only one node or no service that should run."""
    cluster = status.cluster
    has_services = any(is_service(rsc) and not (rsc.removed or is_disabled(rsc)) for rsc in cluster.resources)
    if not has_services or sum(not node.is_guest for node in cluster.nodes) < 2:
        return None
    verdict = summarize_verdict(Cib(status.cib), status.now, reply, points)
    return None if verdict.is_current and not verdict.services else verdict


def _add_failover_samples(samples: MetricSamples, cluster: str, verdict: VerdictSummary) -> None:
    samples.put(FAILOVER_READY, verdict.answer is FailoverAnswer.READY, cluster=cluster)
    samples.put(FAILOVER_CURRENT, verdict.is_current, cluster=cluster)
    for answer in FailoverAnswer:
        samples.put(FAILOVER_ANSWER, verdict.answer is answer, cluster=cluster, answer=answer.value)
    if verdict.checked_at is not None:
        samples.put(FAILOVER_CHECKED_AT, verdict.checked_at, cluster=cluster)
    for service in verdict.services:
        labels = {"cluster": cluster, "resource": service.service}
        for answer in FailoverAnswer:
            samples.put(RESOURCE_FAILOVER_ANSWER, service.answer is answer, **labels, answer=answer.value)
        samples.put(RESOURCE_MAY_RUN_TWICE, service.may_run_twice, **labels)
        if service.outage_ms is not None and service.answer is not FailoverAnswer.NOT_READY:
            samples.put(RESOURCE_FAILOVER_ESTIMATE, service.outage_ms / 1000, **labels)


def _add_incident_samples(samples: MetricSamples, reply: StatusReply) -> None:
    """Add what the incident record says. A node without a record has no samples, since zero would mean health."""
    if reply.incidents is None:
        return
    incidents = [incident for incident in reply.incidents if not (incident.is_planned or incident.is_harmless)]
    samples.put(INCIDENTS_OPEN, sum(incident.is_ongoing for incident in incidents), cluster=reply.cluster)
    down_since: dict[str, int] = {}
    last_downtimes: dict[str, int] = {}
    for incident in incidents:
        for service in dict.fromkeys(outage.service or outage.resource for outage in incident.interruptions):
            outages = tuple(
                outage for outage in incident.interruptions if (outage.service or outage.resource) == service
            )
            part = replace(incident, interruptions=outages)
            if not part.open_interruptions:
                _, last_downtimes[service] = part.downtime_ns(incident.last_activity_at)
            elif incident.is_ongoing:
                down_since.setdefault(service, min(outage.detected_at for outage in part.open_interruptions))
    for family, values in ((RESOURCE_DOWN_SINCE, down_since), (RESOURCE_LAST_DOWNTIME, last_downtimes)):
        for service, ns in values.items():
            samples.put(family, round(ns / SECOND, 3), cluster=reply.cluster, resource=service)


def _add_usage_samples(samples: MetricSamples, reply: StatusReply) -> None:
    """Add the measured memory and CPU usage of nodes and services."""
    for usage in reply.usage:
        labels = {"cluster": reply.cluster, "node": usage.node}
        samples.put(NODE_MEMORY, usage.total_mib * MIB, **labels)
        samples.put(
            NODE_MEMORY_NEEDED,
            (usage.non_service_mib + sum(service.memory_mib for service in usage.services)) * MIB,
            **labels,
        )
        for service in usage.services:
            samples.put(RESOURCE_MEMORY, service.memory_mib * MIB, **labels, resource=service.name)
            samples.put(RESOURCE_PROCESSORS, service.cpu_percent / 100, **labels, resource=service.name)


def add_resource_samples(samples: MetricSamples, cluster: str, status: ClusterStatus) -> None:
    failures, unreachable = failed_resource_ids(status.cluster), unreachable_resources(status.cluster)
    off_hours = OffHours(Cib(status.cib), status.now)
    for rsc in status.cluster.resources:
        if rsc.managed and not (rsc.maintenance or rsc.removed or is_disabled(rsc) or is_off_by_date(rsc, off_hours)):
            is_up = is_serving(rsc) and rsc.id not in unreachable and state_of(rsc, failures) != "unknown"
            samples.put(RESOURCE_UP, is_up, cluster=cluster, resource=rsc.id)
            is_in_transition = state_of(rsc, failures) in TRANSITIONAL_STATES and not any(
                primitive.history_id in failures for primitive in primitives(rsc)
            )
            samples.put(RESOURCE_IN_TRANSITION, is_in_transition, cluster=cluster, resource=rsc.id)


# A storage set is a RAID array on disks that two controllers share. It normally runs on its *home* controller. These
# metrics match `quorate storage status`. A value that is currently unknown has no sample.


def _storage_family(name: str, text: str, *labels: str) -> MetricFamily:
    return MetricFamily(name=f"quorate_storage_{name}", help_text=text, labels=("cluster", "set", *labels))


SET_AT_HOME = _storage_family(
    "at_home", "Whether the storage set runs on its home controller. A set that does not run has no sample", "node"
)
SET_NOT_DEGRADED = _storage_family(
    "whole",
    "Whether the storage set has all its disks and both copies of its write cache, and is not rebuilding a disk",
)
SET_PROBLEM = _storage_family(
    "problem",
    "1 while the storage set is degraded. `text` says what it lacks, until when, and which failure it cannot tolerate",
    "text",
)
VOLUME_UP = _storage_family("volume_up", "Whether clients reach the volume, by iSCSI or NFS", "volume")
WRITE_BACK = _storage_family("write_back", "Whether the write cache of the storage set is on")


def add_storage_samples(samples: MetricSamples, cluster_name: str, cluster: Cluster) -> None:
    for state in storage_set_states(cluster):
        labels = {"cluster": cluster_name, "set": state.storage_set.name}
        if state.location in (StorageSetLocation.HOME, StorageSetLocation.FAILED_OVER):
            samples.put(SET_AT_HOME, state.location is StorageSetLocation.HOME, **labels, node=state.node)
        if state.degraded_reason is not None:
            samples.put(SET_NOT_DEGRADED, not state.degraded_reason, **labels)
        if state.degraded_reason:
            samples.put(SET_PROBLEM, 1, **labels, text=state.degraded_reason)
        if state.cache_mode in (CacheMode.WRITE_BACK, CacheMode.WRITE_THROUGH):
            samples.put(WRITE_BACK, state.cache_mode is CacheMode.WRITE_BACK, **labels)
        for volume, is_up in _reachable_volumes(state).items():
            if volume not in state.uncertain_volumes:
                samples.put(VOLUME_UP, is_up, **labels, volume=volume)


def _reachable_volumes(state: StorageSetState) -> dict[str, bool]:
    """Return whether clients can reach each volume.

    For an iSCSI volume, only the path through the controller that runs the set counts. The other controller merely
    forwards requests.
    """
    iscsi_reachability = {volume: any(path.is_direct for path in paths) for volume, paths in state.paths.items()}
    return iscsi_reachability | {
        volume: not stopped_resources for volume, stopped_resources in state.missing_resources.items()
    }
