"""Corrections that the DC makes to the configuration on its own, whenever the configuration or the membership has
changed.

This module has the base class. The corrections are in `node_elements` and `safety`.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.core.replication.guard import CLIENT
from quorate.model import entries

from .cluster import KnownCluster


class Upkeep(ManagerPart):
    """The base class of manager parts that keep something in the configuration correct.

    On the DC, `_corrections` is called when the manager has nothing else to do and something has changed.
    """

    EVENTS = (ev.Drained,)
    name = ""  # the prefix of the part's request ids

    def __init__(self, cluster: KnownCluster) -> None:
        self._cluster = cluster
        self._last_inputs: tuple[object, ...] = ()  # the inputs of the last check
        self._number = 0  # counts the logged changes, to make their request ids unique

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        cluster, situation = self._cluster, self._cluster.situation
        if situation.dc != cluster.configuration.node or not situation.rights.write:
            return []
        inputs = (*cluster.policy_key(), situation.view, situation.online)
        if inputs == self._last_inputs:
            return []
        self._last_inputs = inputs
        return self._corrections()

    def _corrections(self) -> list[Output]:
        """Return the effects that log the changes that are needed now."""
        return []

    def _change(self, kind: str, section: str, xml: bytes) -> fx.Log:
        """Return the effect that logs a CIB change in the name of the cluster itself."""
        cluster, node = self._cluster, self._cluster.node
        self._number += 1
        return fx.Log(
            entry=entries.Change(
                request=f"{self.name}:{node}:{cluster.situation.incarnation}:{self._number}",
                origin=node,
                client=CLIENT,
                user="",
                kind=kind,
                section=section,
                xml=xml,
                allow_create=True,
                at=cluster.wall,
            )
        )
