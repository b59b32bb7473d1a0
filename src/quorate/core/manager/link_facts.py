"""Keeps the state of the cluster's network links and encryption keys, for the cluster status.

The engine, which is the membership and messaging process, reports that state.

Link changes, network problems (`Diagnosis`) and view (membership) changes are also written to this node's system log.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Protocol

from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.sentences import Sentence, say
from quorate.model.settings.agreed import agreed_settings

from .cluster import ClusterView
from .outputs import OutputCollector

# How long the status shows a sender that is not in the settings, by the code of the diagnosis. A removed node is heard
# only for a moment, because it stops when it is notified.
OUTSIDER_SHOWN_NS = {group.OUTSIDER_NOTIFIED: 600 * SECOND, "unknown-node": 3 * group.DIAGNOSIS_INTERVAL_NS}
OUTSIDERS_MAX = 8  # Beyond this number, the one that was heard longest ago is forgotten.


class LinkReportsView(Protocol):
    """What other parts may read of `EngineLinkReports`."""

    @property
    def engine_status(self) -> group.EngineStatus | None: ...
    @property
    def key_state(self) -> group.KeyState | None: ...
    @property
    def link_change_count(self) -> int: ...
    @property
    def links(self) -> Mapping[tuple[int, str], group.LinkChanged]: ...
    def outsider_banners(self, now: int) -> Iterator[Sentence]: ...


class EngineLinkReports(ManagerPart):
    """The part of the manager that keeps the engine's latest reports on links and keys."""

    EVENTS = (
        group.LinkChanged,
        group.Diagnosis,
        group.EngineStatus,
        group.KeyState,
        group.ViewChanged,
        group.EngineDied,
    )

    def __init__(self, cluster: ClusterView, outputs: OutputCollector) -> None:
        self._cluster = cluster
        self._outputs = outputs
        self.links: dict[tuple[int, str], group.LinkChanged] = {}  # the last event, by (peer id, link name)
        self.link_change_count = 0  # how often a link has gone up or down
        self.engine_status: group.EngineStatus | None = None  # None until the engine has reported it
        self.key_state: group.KeyState | None = None  # None until the engine has reported it
        self._outsiders: dict[int, tuple[group.Diagnosis, int]] = {}  # the last report and its time, by claimed ID

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        name_of, report = moment.name_of, self._outputs.report
        match event:
            case group.LinkChanged(link=group.FORWARDED_LINK):
                pass  # Its end is no fault. The diagnosis "forwarded" reports its use.
            case group.LinkChanged(peer=peer, link=link, up=is_up, cause=cause):
                self.links[(peer, link)] = event
                self.link_change_count += 1
                self._forget_outsider(event)
                report(
                    "info" if is_up else "warning",
                    "link-up" if is_up else "link-down",
                    peer=name_of(peer),
                    link=link,
                    cause=cause,
                )
            case group.Diagnosis(code=group.MTU_RESTORED) if event.peer is not None:
                report("notice", event.code, peer=name_of(event.peer), link=event.link or "", **event.fields)
            case group.Diagnosis(code=group.OUTSIDER_NOTIFIED):
                self._record_outsider(event, moment.now)
                report("notice", event.code, link=event.link or "", **event.fields)
            case group.Diagnosis():
                self._record_outsider(event, moment.now)
                peer_name = "" if event.peer is None else name_of(event.peer)
                report("warning", "wire-" + event.code, peer=peer_name, link=event.link or "", **event.fields)
            case group.EngineStatus():
                self.engine_status = event
            case group.KeyState():
                self.key_state = event
            case group.ViewChanged():
                self._report_view(event.view)
            case group.EngineDied():
                self.key_state = None
        return ()

    def outsider_banners(self, now: int) -> Iterator[Sentence]:
        """Yield a warning for each machine that has lately sent as a node, and is not in the settings."""
        agreed = agreed_settings(self._cluster.state.cib)
        for node_id, (diagnosis, heard_at) in sorted(self._outsiders.items()):
            address, age_ns = diagnosis.fields["source"], now - heard_at
            is_member = agreed is not None and address in agreed.endpoints_of(node_id)
            if is_member or age_ns >= OUTSIDER_SHOWN_NS[diagnosis.code]:
                continue
            if diagnosis.code == group.OUTSIDER_NOTIFIED:
                yield say("manager.outsider-notified", id=node_id, address=address, age_s=age_ns // SECOND)
            else:
                yield say("manager.outsider-runs", id=node_id, address=address)

    def _record_outsider(self, diagnosis: group.Diagnosis, now: int) -> None:
        if diagnosis.code not in OUTSIDER_SHOWN_NS or "claims" not in diagnosis.fields:
            return
        node_id = int(diagnosis.fields["claims"])
        self._outsiders.pop(node_id, None)
        self._outsiders[node_id] = (diagnosis, now)
        if len(self._outsiders) > OUTSIDERS_MAX:
            del self._outsiders[next(iter(self._outsiders))]

    def _forget_outsider(self, change: group.LinkChanged) -> None:
        """Forget a sender once its link works. A member that has missed a change first uses its former address."""
        record = self._outsiders.get(change.peer)
        if change.up and record is not None and record[0].link == change.link:
            del self._outsiders[change.peer]

    def _report_view(self, view: group.View) -> None:
        previous_view, name_of = self._cluster.log.view, self._cluster.configuration.name_of
        departed_ids = sorted(set(previous_view.members) - set(view.members)) if previous_view is not None else []
        self._outputs.report(
            "warning" if departed_ids else "notice",
            "view-changed",
            view=str(view.id),
            nodes=" ".join(name_of(node_id) for node_id in view.nodes),
            members=" ".join(name_of(node_id) for node_id in view.members),
            lost=" ".join(name_of(node_id) for node_id in departed_ids),
        )
