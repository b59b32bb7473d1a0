"""Records the timeline of a failover, from the last heartbeat to the gratuitous ARP, and reports it when the failover
is over.

This module decides which resources belong to the failover of a lost node (those that ran only there, or were promoted
there), when the failover is complete, and the text of the report. Every node records the times, and the node that is DC
at the end reports them. No cluster decision depends on them.

The steps are: heartbeats lost on every path; reset sent; power is off; no access by the old node; resources start;
gratuitous ARP. They follow scenario S2 of docs/scenarios.md.
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence, settled_by
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.fencing.devices import started_resources
from quorate.model.ids import SECOND

FAILOVER_TIMER = "fencing-takeover:"
# Counted from power-off. After it, the report is sent and lists the resources that are missing.
REPORT_TIMEOUT_NS = 120 * SECOND
# These agents send a gratuitous ARP at the end of their start.
ADDRESS_AGENTS = frozenset({"IPaddr", "IPaddr2", "IPv6addr", "SharedAddress"})
OPEN_MAX = 64  # The most failovers that are tracked at once.


class FailoverTimeline(msgspec.Struct):
    """The timeline of one failover. Times are BOOTTIME ns, and 0 for a step that has not happened."""

    node: str
    boot_id: str
    lost_at: int
    paths: tuple[str, ...]  # The heartbeat links, in the order in which they failed.
    unstarted: dict[str, bool] = msgspec.field(
        name="left"
    )  # The resources that have yet to be started, and whether each was promoted.
    is_member: bool = False  # The node was not lost: it is a member that is fenced because of a failure.
    requested_at: int = msgspec.field(default=0, name="asked_at")
    request: entries.FenceRequest | None = msgspec.field(default=None, name="asked")  # The last fencing request.
    attempts: int = 0
    off_at: int = 0
    result: entries.FenceResult | None = msgspec.field(
        default=None, name="off"
    )  # The result that confirmed the fencing.
    # (resource, node, time) for each start or promotion.
    started: list[tuple[str, str, int]] = msgspec.field(default_factory=list)
    # (resource, time) for each virtual IP that was announced.
    announced: list[tuple[str, int]] = msgspec.field(default_factory=list)


class FailoverReporter:
    """Tracks the failovers in progress. `handle` receives the fencer's events after the state has changed. Only the DC
    emits reports.
    """

    def __init__(self, node: str) -> None:
        self.node = node
        self.timelines: dict[str, FailoverTimeline] = {}
        self._is_dc = False
        self._left_at = 0  # When this node last lost synchronization.
        self._was_synced = False
        self._online: tuple[str, ...] = ()
        self._link_down_at: dict[str, dict[str, int]] = {}  # Peer -> link -> when it went down, in ns.
        self._effects: list[fx.Effect] = []

    def on_link_changed(self, peer: str, link: str, up: bool, now: int) -> None:
        down_at_by_link = self._link_down_at.setdefault(peer, {})
        if up:
            down_at_by_link.pop(link, None)
        else:
            down_at_by_link[link] = now

    def handle(self, event: ev.Routed, now: int, state: ReplicatedState) -> list[fx.Effect]:
        match event:
            case ev.Situation():
                self._on_situation(event, now, state)
            case ev.Committed(entry=entries.FenceRequest() as request):
                self._on_fence_request(request, now, state)
            case ev.Applied(entry=entries.FenceResult() as result, rc=0):
                self._on_fence_result(result, now, state)
            case ev.Applied(entry=entries.ActionResult() as action):
                self._on_action_result(action, now)
            case ev.TimerFired(name=name) if name.startswith(FAILOVER_TIMER):
                self._finish(name.removeprefix(FAILOVER_TIMER), now, only_if_complete=False)
            case _:
                pass
        effects, self._effects = self._effects, []
        return effects

    def _on_situation(self, situation: ev.Situation, now: int, state: ReplicatedState) -> None:
        if not situation.synced:
            if self._was_synced:
                self._left_at, self._was_synced = now, False
            return
        self._is_dc = situation.dc == self.node
        self._online = situation.online
        lost_at = now if self._was_synced else (self._left_at or now)
        self._was_synced = True
        for name in [name for name in self.timelines if name not in situation.absent]:
            timeline = self.timelines[name]
            # The node has rejoined without being fenced, so there was no failover.
            if not timeline.off_at and not timeline.is_member:
                del self.timelines[name]
        for name in situation.absent:
            if name not in self.timelines and state.presence(name) is Presence.LOST and len(self.timelines) < OPEN_MAX:
                self.timelines[name] = self._new_timeline(name, lost_at, state)

    def _new_timeline(self, name: str, at: int, state: ReplicatedState) -> FailoverTimeline:
        other_nodes = (other for other in self._online if other != name)
        running_elsewhere = {resource for other in other_nodes for resource, _ in started_resources(state.cib, other)}
        to_start = {
            resource: is_promoted
            for resource, is_promoted in started_resources(state.cib, name)
            if resource not in running_elsewhere or is_promoted
        }
        paths = self._link_down_at.get(name, {})
        ordered_links = tuple(link for link, _ in sorted(paths.items(), key=lambda item: (item[1], item[0])))
        return FailoverTimeline(
            node=name, boot_id=state.boot_ids.get(name, ""), lost_at=at, paths=ordered_links, unstarted=to_start
        )

    def _on_fence_request(self, request: entries.FenceRequest, now: int, state: ReplicatedState) -> None:
        timeline = self.timelines.get(request.target)
        if (
            timeline is None
            and request.target in self._online
            and len(self.timelines) < OPEN_MAX
            and request.action != "on"
        ):
            timeline = self.timelines[request.target] = self._new_timeline(request.target, now, state)
            timeline.is_member, timeline.paths = True, ()
        if timeline is None or request.action == "on" or timeline.off_at:
            return
        timeline.attempts += 1
        timeline.request, timeline.requested_at = request, now

    def _on_fence_result(self, result: entries.FenceResult, now: int, state: ReplicatedState) -> None:
        timeline = self.timelines.get(result.target)
        if timeline is None or result.action == "on" or timeline.off_at:
            return
        if not result.confirmed:
            if timeline.is_member and timeline.request is not None and timeline.request.id == result.id:
                del self.timelines[result.target]  # The member stays up. Another attempt gets a new timeline.
            return
        # `settled_by` is None unless the node is known to be stopped.
        if settled_by(state.presence(result.target)) is None or result.boot_id != timeline.boot_id:
            return
        timeline.result, timeline.off_at = result, now
        if timeline.unstarted:
            self._effects.append(fx.SetTimer(name=FAILOVER_TIMER + timeline.node, at=now + REPORT_TIMEOUT_NS))
        self._finish(timeline.node, now, only_if_complete=True)

    def _on_action_result(self, action: entries.ActionResult, now: int) -> None:
        if action.operation not in ("start", "promote") or action.rc != 0 or action.status != status.COMPLETE:
            return
        for timeline in list(self.timelines.values()):
            if not timeline.off_at or action.resource not in timeline.unstarted:
                continue
            timeline.started.append((f"{action.resource} ({action.operation})", action.node, now))
            if action.agent in ADDRESS_AGENTS:
                timeline.announced.append((action.resource, now))
            if action.operation == "promote" or not timeline.unstarted[action.resource]:
                del timeline.unstarted[action.resource]
            self._finish(timeline.node, now, only_if_complete=True)

    def _finish(self, name: str, now: int, *, only_if_complete: bool) -> None:
        timeline = self.timelines.get(name)
        if timeline is None or (only_if_complete and timeline.unstarted):
            return
        del self.timelines[name]
        if timeline.started:
            self._effects.append(fx.CancelTimer(name=FAILOVER_TIMER + name))
        if self._is_dc:
            self._effects.append(fx.Report(severity="notice", code="takeover", fields=format_report(timeline)))


def format_report(timeline: FailoverTimeline) -> dict[str, str]:
    """Return the fields of the report: each step with the seconds since the loss."""

    def format_offset(at: int) -> str:
        return f"+{max(0, at - timeline.lost_at) / SECOND:.3f} s"

    assert timeline.result is not None
    fields = {
        "node": timeline.node,
        "lost": "heartbeats lost on every path" + (f" ({', '.join(timeline.paths)})" if timeline.paths else ""),
        "sent": "no device was asked",
        "off": f"{format_offset(timeline.off_at)} the power is off (device {timeline.result.device})",
        "started": ", ".join(f"{format_offset(at)} {operation} on {node}" for operation, node, at in timeline.started)
        or "nothing ran there alone",
        "announced": ", ".join(f"{format_offset(at)} {address}" for address, at in timeline.announced) or "no address",
    }
    if timeline.is_member:
        fields["lost"] = "a member that must be fenced"
    if timeline.result.by_hand:
        fields["off"] = f"{format_offset(timeline.off_at)} a person says that it is off ({timeline.result.reason})"
    if timeline.request is not None:
        attempt_note = f", attempt {timeline.attempts}" if timeline.attempts > 1 else ""
        fields["sent"] = (
            f"{format_offset(timeline.requested_at)} {timeline.request.action} by "
            f"{timeline.request.executor}{attempt_note}: {timeline.request.cause}"
        )
    if timeline.unstarted:
        fields["missing"] = " ".join(sorted(timeline.unstarted))
    return fields
