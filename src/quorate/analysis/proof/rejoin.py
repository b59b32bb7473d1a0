"""Fenced nodes come back to a cluster that is at rest. The same follows from the same, so that it is played once and not after each fault.

A `Rest` names all that decides what follows. Where anything but the absence of nodes is unusual, it has no name, and the run is played to
its end.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping

import msgspec

from quorate.model.cib.document import Element

from .configured import Manner
from .proved_cluster import ProvedCluster

Where = dict[str, tuple[str, ...]]
Known = Mapping[str, Where]
"""Rests after which the return has interrupted no service -> where each serves then."""

_HAS_RUN = ("0", "7", "8")  # exit codes that are no failure
_WHEN = "last-failure-"


class Rest(msgspec.Struct, frozen=True, kw_only=True):
    """An idle cluster that waits for fenced nodes to come back.

    `digest`: of the run until then. `times`, `away`: of each service, how often and how long it has been away.
    """

    name: str
    digest: int
    times: dict[str, int]
    away: dict[str, int]

    @classmethod
    def of(cls, cluster: ProvedCluster) -> Rest:
        watch = cluster.watch
        return cls(
            name=_name(cluster), digest=cluster.world.digest, times=dict(watch.times_away),
            away={name: watch.away_ns(name) for name in cluster.services},
        )  # fmt: skip

    def is_kept(self, cluster: ProvedCluster) -> bool:
        """Whether no service has been away since."""
        watch = cluster.watch
        return self.times == watch.times_away and all(watch.away_ns(name) == ns for name, ns in self.away.items())


def awaits_return(cluster: ProvedCluster) -> bool:
    """Nodes are off and will boot, and all others can act."""
    absent = [node for node in cluster.places.values() if not node.machine.is_on]
    return bool(absent) and not any(node.unplugged for node in absent) and len(cluster.awake()) + len(absent) == len(cluster.places)


def _name(cluster: ProvedCluster) -> str:
    """A digest of the cluster's state. It is "" if something else has failed, and may fail yet."""
    is_odd = cluster.remotes or cluster.network.has_cuts() or cluster.dark or cluster.silent or cluster.broken or cluster.broken_arbiters
    nodes = cluster.nodes.values()
    judge = next((node.manager for node in cluster.awake() if node.manager is not None and node.manager.situation.synced), None)
    if is_odd or judge is None or any(node.ahead_s or node.machine.disk.is_full for node in nodes):
        return ""
    cib = judge.state.cib
    lives = [(node.name, sorted((name, life.is_promoted) for name, life in node.machine.services.items())) for node in nodes]
    everywhere = {name for name, service in cluster.services.items() if service.manner is not Manner.ONE}
    troubles = sorted(key for key in cluster.doings.troubles if key[1] in everywhere)  # these start again on a node that comes back
    disks = [node.machine.disk.delay_ns for node in nodes]
    told = repr((cib.config_digest(), lives, troubles, disks, sorted(_remembered(cib.status.iterchildren("node_state")))))
    return hashlib.sha256(told.encode()).hexdigest()


def _remembered(states: Iterator[Element]) -> Iterator[tuple[str, ...]]:
    """Attributes and failures of each node, without their times."""
    for state in states:
        node = state.get("uname") or ""
        for pair in state.iterfind("transient_attributes/instance_attributes/nvpair"):
            if not (pair.get("name") or "").startswith(_WHEN):
                yield node, pair.get("name") or "", pair.get("value") or ""
        for record in state.iter("lrm_rsc_op"):
            if record.get("rc-code") not in _HAS_RUN:
                yield node, record.get("id") or "", record.get("rc-code") or "", record.get("op-status") or ""
