"""The `quorate_*` metrics, which ha_cluster_exporter does not have.

Every sample has a `cluster` label, so that alert rules can join the samples of different nodes.
"""

from __future__ import annotations

from quorate.core.doctor import UNDER_WAY, serves, state_of, verdict, with_failures
from quorate.core.scheduler import WorkingSet
from quorate.core.scheduler.outcome import primitives
from quorate.model.arbiters import Verdict
from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import Sentence
from quorate.model.words import in_words
from quorate.tools.monitor.resources import is_disabled
from quorate.tools.monitor.status import ClusterStatus
from quorate.tools.monitor.storage_sets import Cache, SetState, Whereabouts, states
from quorate.tools.overview import RIGHTS

from .sheet import Family, Sheet

SILENT = Verdict.SILENT.value
FENCING_STATES = ("pending", "success", "failed")


def _of(name: str, text: str, *labels: str) -> Family:
    return Family(name=f"quorate_{name}", text=text, labels=("cluster", *labels))


UP = _of("up", "Whether quorate runs on this node", "node")
INFO = _of("info", "What runs on this node. Always 1", "node", "engine", "version")
RIGHT = _of(
    "right", "What this node may do: keep services, fence, write the configuration, take over services", "right"
)
SYNCED = _of("configuration_synced", "Whether this node has the current state of the cluster")
WARNINGS = _of("warnings", "How many warnings `crm_mon` shows at the top")
WAITING = _of("waiting", "1 while the cluster waits for something. Otherwise there is no row", "code")
STORE_CLOSED = _of(
    "store_closed",
    "1 while the store of a node accepts no changes until somebody does something. Otherwise there is no row",
    "node",
    "reason",
)
STORE_KEYS = _of(
    "store_keys_won",
    "Keys that programs of the node have won in the store, as a primary does. Without any there is no row",
    "node",
)
LINK_UP = _of("link_up", "Whether heartbeats of the peer arrive over the link", "peer", "link", "kind")
ARBITER_GRANTED = _of("arbiter_granted", "Whether the arbiter decides for this side at present", "arbiter", "kind")
ARBITER_SILENT = _of("arbiter_silent", "Whether the arbiter does not answer", "arbiter", "kind")
QUESTION_OPEN = _of(
    "question_open", "1 while a question waits for a person's decision. Otherwise there is no row", "question", "node"
)
FENCING = _of("fencing", "Whether the last fencing of the node is in this state", "target", "state")
FENCED_AT = _of("fencing_last_time_seconds", "When the last fencing of the node began, in Unix time", "target")
RESOURCE_UP = _of(
    "resource_up", "Whether the service is available. Services that are disabled or unmanaged have no row", "resource"
)


VERDICT = _of(
    "verdict",
    "What there is to say of the cluster, as `quorate explain` says it. The value is the place: 1 is the most important",
    "code",
    "level",
    "text",
)
RESOURCE_UNDER_WAY = _of(
    "resource_under_way",
    "Whether the cluster starts, stops or moves the service, and nothing has failed yet. Services that are disabled or unmanaged have no "
    "row",
    "resource",
)


NODE_MEMORY = _of("node_memory_bytes", "Memory of the node", "node")
NODE_NEEDED = _of("node_memory_needed_bytes", "Memory of the node that cannot be freed without swapping", "node")
RESOURCE_MEMORY = _of(
    "resource_memory_bytes",
    "Memory of the service on the node that cannot be freed without swapping",
    "node",
    "resource",
)
RESOURCE_PROCESSORS = _of(
    "resource_processors", "Processors that the service keeps busy on the node, over some minutes", "node", "resource"
)
MIB = 1024 * 1024


def fill(sheet: Sheet, reply: StatusReply, status: ClusterStatus | None) -> None:
    """Add the metrics that come from the manager's status reply. `status` is None if the configuration cannot be read."""
    cluster = reply.cluster
    sheet.put(INFO, 1, cluster=cluster, node=reply.node, engine=reply.engine, version=reply.version)
    for right in RIGHTS:
        sheet.put(RIGHT, right in reply.rights, cluster=cluster, right=right)
    sheet.put(SYNCED, reply.configuration_synced, cluster=cluster)
    points = () if status is None else verdict(Cib(status.cib), status.now, reply)
    for place, point in enumerate(points, 1):
        sheet.put(VERDICT, place, cluster=cluster, code=point.code, level=point.level, text=in_words(point.said))
    warnings = reply.banners if status is None else status.first_lines
    sheet.put(WARNINGS, len(warnings), cluster=cluster)
    for reason in reply.waiting:
        sheet.put(WAITING, 1, cluster=cluster, code=reason.code)
    for said in reply.sentences:
        if said.code == "manager.store-closed" and isinstance(why := said.fields["why"], Sentence):
            sheet.put(
                STORE_CLOSED, 1, cluster=cluster, node=str(said.fields["node"]), reason=why.code.partition(".")[2]
            )
    for name, won in reply.won:
        if won.keys:
            sheet.put(STORE_KEYS, won.keys, cluster=cluster, node=name)
    for link in reply.links:
        sheet.put(LINK_UP, link.up, cluster=cluster, peer=link.peer, link=link.link, kind=link.kind)
    for arbiter in reply.arbiters:
        sheet.put(ARBITER_GRANTED, arbiter.granted, cluster=cluster, arbiter=arbiter.name, kind=arbiter.kind)
        sheet.put(ARBITER_SILENT, arbiter.last == SILENT, cluster=cluster, arbiter=arbiter.name, kind=arbiter.kind)
    for question in reply.questions:
        sheet.put(QUESTION_OPEN, 1, cluster=cluster, question=question.id.partition(":")[0], node=question.node)
    _fill_usage(sheet, reply)
    # The records are in log order, so the last one wins.
    last = {record.target: record for record in reply.fences}
    for target, record in last.items():
        for state in FENCING_STATES:
            sheet.put(FENCING, record.state == state, cluster=cluster, target=target, state=state)
        sheet.put(FENCED_AT, record.began_at, cluster=cluster, target=target)


def _fill_usage(sheet: Sheet, reply: StatusReply) -> None:
    """Add the measured memory and CPU usage of nodes and services."""
    for told in reply.usage:
        place = {"cluster": reply.cluster, "node": told.node}
        sheet.put(NODE_MEMORY, told.total_mib * MIB, **place)
        sheet.put(NODE_NEEDED, (told.others_mib + sum(each.memory_mib for each in told.services)) * MIB, **place)
        for each in told.services:
            sheet.put(RESOURCE_MEMORY, each.memory_mib * MIB, **place, resource=each.name)
            sheet.put(RESOURCE_PROCESSORS, each.cpu_percent / 100, **place, resource=each.name)


def fill_resources(sheet: Sheet, cluster: str, status: ClusterStatus) -> None:
    failures = with_failures(status.ws)
    for rsc in status.ws.resources:
        if rsc.managed and not (rsc.maintenance or rsc.removed or is_disabled(rsc)):
            sheet.put(RESOURCE_UP, serves(rsc), cluster=cluster, resource=rsc.id)
            is_first = state_of(rsc, failures) in UNDER_WAY and not any(
                part.history_id in failures for part in primitives(rsc)
            )
            sheet.put(RESOURCE_UNDER_WAY, is_first, cluster=cluster, resource=rsc.id)


# Metrics of storage sets, as `quorate storage status` reports them. A value that is currently unknown has no sample.


def _of_set(name: str, text: str, *labels: str) -> Family:
    return Family(name=f"quorate_storage_{name}", text=text, labels=("cluster", "set", *labels))


AT_HOME = _of_set(
    "at_home", "Whether the storage set runs on its home controller. A set that does not run has no row", "node"
)
WHOLE = _of_set(
    "whole", "Whether the storage set has all its disks and both copies of its write cache, and copies no disk"
)
PROBLEM = _of_set(
    "problem",
    "1 while the storage set is not whole. `text` says what it lacks, until when, and what it cannot bear",
    "text",
)
VOLUME_UP = _of_set("volume_up", "Whether clients reach the volume, by iSCSI or NFS", "volume")
WRITE_BACK = _of_set("write_back", "Whether the write cache of the storage set is on")


def fill_storage(sheet: Sheet, cluster: str, ws: WorkingSet) -> None:
    for state in states(ws):
        place = {"cluster": cluster, "set": state.each.name}
        if state.whereabouts in (Whereabouts.HOME, Whereabouts.AWAY):
            sheet.put(AT_HOME, state.whereabouts is Whereabouts.HOME, **place, node=state.node)
        if state.worry is not None:
            sheet.put(WHOLE, not state.worry, **place)
        if state.worry:
            sheet.put(PROBLEM, 1, **place, text=state.worry)
        if state.cache in (Cache.WRITE_BACK, Cache.WRITE_THROUGH):
            sheet.put(WRITE_BACK, state.cache is Cache.WRITE_BACK, **place)
        for volume, is_up in _reached(state).items():
            if volume not in state.unsure:
                sheet.put(VOLUME_UP, is_up, **place, volume=volume)


def _reached(state: SetState) -> dict[str, bool]:
    """Return whether clients can reach each volume. Only the best path counts, because the other controller merely
    forwards to it.
    """
    disks = {volume: any(path.is_best for path in paths) for volume, paths in state.paths.items()}
    return disks | {volume: not missing for volume, missing in state.unserved.items()}
