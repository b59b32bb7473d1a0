"""The time line of one run, as people tell it: what was reported, what agents did, whose power was taken."""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.model.ids import MILLISECOND
from quorate.model.words.reports import sentence
from quorate.simulation.observers import Observer

from .proved_cluster import ProvedCluster

LINES_MAX = 200
_QUIET = ("debug", "info")
_LATER = {"start": "runs", "stop": "is stopped", "promote": "is promoted", "demote": "is demoted"}


class StoryLine(msgspec.Struct, frozen=True, kw_only=True):
    """One line of a time line. `ms`: since the fault began. `who`: a node, or a fence device."""

    ms: int
    who: str
    text: str


class Story(Observer):
    """Collects the time line of a run in `lines`, from the beginning of the fault on. What a node says again and again is told once."""

    def __init__(self, cluster: ProvedCluster) -> None:
        self._cluster = cluster
        self.lines: list[StoryLine] = []
        self._said: set[tuple[str, str]] = set()

    def _tell(self, who: str, text: str, *, again: bool = True) -> None:
        began = self._cluster.watch.began
        if began is None or len(self.lines) >= LINES_MAX or (not again and (who, text) in self._said):
            return
        self._said.add((who, text))
        self.lines.append(StoryLine(ms=(self._cluster.world.now - began) // MILLISECOND, who=who, text=text))

    def reported(self, node: str, report: fx.Report) -> None:
        if report.severity not in _QUIET:
            self._tell(node, sentence(report.code, report.fields, whole=False), again=False)

    def begins(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation in _LATER:
            self._tell(node, f"{effect.resource}: {effect.operation} begins")

    def ended(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        if effect.operation in _LATER and not rc:
            self._tell(node, f"{effect.resource} {_LATER[effect.operation]}")

    def fences(self, by: str, effect: fx.RunFenceAgent, target: str) -> None:
        self._tell(by, f"{effect.device} is told: {effect.action} {target}")

    def lost_power(self, node: str) -> None:
        self._tell(node, "has no power any more")
