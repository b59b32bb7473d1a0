"""What the DC sees to in the configuration by itself, whenever that, the view or the members have changed."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.parts import ClusterMoment, Part
from quorate.core.replication.guard import CLIENT
from quorate.core.replication.output import Output
from quorate.model import entries

from .cluster import Cluster


class Upkeep(Part):
    """A part that keeps something in the configuration right. When nothing else is left to do, `_look` says what is due."""

    EVENTS = (ev.Drained,)
    name = ""  # in the ids of its requests

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._seen: tuple[object, ...] = ()
        self._number = 0

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        cluster, situation = self._cluster, self._cluster.situation
        if situation.dc != cluster.node or not situation.rights.write:
            return []
        seen = (*cluster.policy_key(), situation.view, situation.online)
        if seen == self._seen:
            return []
        self._seen = seen
        return self._look()

    def _look(self) -> list[Output]:
        return []

    def _change(self, kind: str, section: str, xml: bytes) -> fx.Log:
        cluster, node = self._cluster, self._cluster.node
        self._number += 1
        return fx.Log(
            entry=entries.Change(
                request=f"{self.name}:{node}:{cluster.situation.incarnation}:{self._number}",
                origin=node, client=CLIENT, user="", kind=kind, section=section, xml=xml, allow_create=True, at=cluster.wall,
            )
        )  # fmt: skip
