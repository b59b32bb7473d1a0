"""A rig for one node's alerts. It records the agent calls and the journal, and can restart from that journal."""

from __future__ import annotations

from typing import Any

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.alerts import Alerts
from quorate.core.parts import ClusterEventContext
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import NO_RIGHTS
from quorate.core.replication.state import FenceState, ReplicatedState
from quorate.model import alerts as model
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.engine import group
from quorate.model.ids import SECOND, ViewId
from tests.rig import Rig

WALL = 1_700_000_000
STORED = ev.StoredState(promised_epoch=0, position=entries.Position(0, 0), cib=None)


def cib_with_alerts(alerts: str) -> Cib:
    made = Cib.empty(feature_set="3.16.1", cluster_name="c")
    text = made.serialize().replace(b"</configuration>", f"<alerts>{alerts}</alerts></configuration>".encode())
    return Cib.parse(text)


class AlertsRig(Rig):
    """The alerts of n1 in a cluster of n1, n2 and n3. An agent runs until the test calls `end`."""

    def __init__(
        self, alerts: str, kept: list[model.JournalRecord] | None = None, boot: str = "boot1", wall: int = WALL
    ) -> None:
        super().__init__(100 * SECOND)
        self.state = ReplicatedState(cib=cib_with_alerts(alerts))
        self.kept: list[model.JournalRecord] = list(kept or [])
        self.wall, self.boot = wall, boot
        self.view_number = 0
        self.situation = self._situation(("n1", "n2", "n3"), quorate=True)
        self.running: list[fx.RunAlert] = []
        self.alerts = Alerts("n1", (("n1", 1), ("n2", 2), ("n3", 3)))
        started = ev.ManagerStarted(
            boot_id=boot, incarnation=1, stored=STORED, wall_time=self.wall, alert_records=tuple(self.kept)
        )
        self.give(started)

    def handle(self, event: ev.RoutedEvent) -> list[fx.Effect]:
        return self.alerts.handle(event, ClusterEventContext(self.now, self.wall, self.state, str))

    def carry_out(self, effect: fx.Effect) -> None:
        match effect:
            case fx.JournalAlert():
                self.kept = [effect.record] if effect.replaces_journal else [*self.kept, effect.record]
            case fx.RunAlert():
                self.running.append(effect)

    def move_clock(self, now: int) -> None:
        self.wall += (now - self.now) // SECOND
        super().move_clock(now)

    def end(self, rc: int = 0, *, index: int = 0, timed_out: bool = False) -> fx.RunAlert:
        call = self.running.pop(index)
        self.give(ev.AlertExited(key=call.key, rc=rc, timed_out=timed_out))
        return call

    def all_told(self) -> list[fx.RunAlert]:
        calls = []
        while self.running:
            calls.append(self.end())
        return calls

    def view(self, *ids: int) -> None:
        self.view_number += 1
        seen = group.View(id=ViewId(self.view_number, 1), nodes=ids, members=ids, transitional=ids)
        self.give(group.ViewChanged(view=seen))

    def _situation(self, online: tuple[str, ...], *, quorate: bool, dc: str = "n1") -> ev.ClusterSituation:
        return ev.ClusterSituation(
            view=None,
            synced=True,
            node="n1",
            dc=dc,
            online=online,
            nodes_in_grace_period=(),
            absent=(),
            rights=msgspec.structs.replace(NO_RIGHTS, quorate=quorate),
            boot_ids=(),
            incarnation=1,
        )

    def situate(self, *online: str, quorate: bool = True, dc: str = "n1") -> None:
        self.situation = self._situation(online, quorate=quorate, dc=dc)
        self.give(self.situation)

    def report(self, code: str, **fields: str) -> None:
        report = fx.Report(severity="warning", code=code, fields=fields)
        self.take(self.alerts.on_report(report, self.situation, self.now, self.wall, self.state))

    def result(self, operation: str, rc: int = 0, **more: Any) -> list[fx.Effect]:
        result = action(operation, rc, **more)
        return self.take(self.alerts.on_result(result, self.now, self.wall, self.state))

    def fenced(self, id: str = "f1", *, target: str = "n3", confirmed: bool = True, **more: Any) -> None:
        request = entries.FenceRequest(
            id=id,
            target=target,
            boot_id="b3",
            action="reboot",
            origin="n1",
            client="pacemaker-controld.1",
            executor="n2",
            devices=("d",),
            timeout_ms=1,
            delay_ms=0,
            cause="lost",
            at=self.wall,
        )
        result = entries.FenceResult(
            id=id,
            target=target,
            boot_id="b3",
            action="reboot",
            executor="n2",
            device="d",
            confirmed=confirmed,
            at=self.wall,
            **more,
        )
        self.state.fences[id] = FenceState(request=request, result=result)
        self.give(ev.EntryApplied(entry=result, view_index=1, is_own=False))

    def lost(self, name: str) -> None:
        self.state.record(name).presence = Presence.LOST


def action(
    operation: str, rc: int = 0, *, target: int = 0, status: int = 0, interval_ms: int = 0, **more: Any
) -> entries.ActionResult:
    given: dict[str, Any] = {
        "key": f"4:2:{target}:{more.pop('uuid', 'u')}",
        "node": "n1",
        "executor": "n1",
        "resource": "web",
        "agent_class": "ocf",
        "provider": "heartbeat",
        "agent": "nginx",
        "call_id": 7,
        "reason": "",
        "execution_ms": 54,
    } | more
    return entries.ActionResult(operation=operation, rc=rc, status=status, interval_ms=interval_ms, **given)


def restarted(node: AlertsRig, alerts: str, *, boot: str = "", later: int = 0) -> AlertsRig:
    """Return the rig after a manager restart, with the same journal and the same fencing and node records."""
    after = AlertsRig(alerts, kept=node.kept, boot=boot or node.boot, wall=node.wall + later)
    after.state.fences = node.state.fences
    after.state.nodes = node.state.nodes
    return after
