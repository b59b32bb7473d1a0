"""Records the timeline of a failover, from the last heartbeat to the gratuitous ARP, and reports it when the failover
is over.

This module decides which resources belong to the failover of a lost node (those that ran only there, or were promoted
there), when the failover is complete, and the text of the report. Every node records the times, and the node that is DC
at the end reports them. No cluster decision depends on them.

The steps are: heartbeats lost on every path; fencing requested; fenced; no access by the old node; resources start;
gratuitous ARP. They follow scenario S2 of docs/dev/scenarios.md.
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence, stop_evidence
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.fencing.configuration import started_resources
from quorate.model.ids import SECOND, SELF_FENCING_DEVICE
from quorate.model.return_codes import OP_STATUS_COMPLETE
from quorate.model.state.fencings import NEW_BOOT_DEVICE

FAILOVER_TIMER = "fencing-takeover:"
# Counted from power-off. After it, the report is sent and lists the resources that are missing.
REPORT_TIMEOUT_NS = 120 * SECOND
# These agents send a gratuitous ARP at the end of their start.
ADDRESS_AGENTS = frozenset({"IPaddr", "IPaddr2", "IPv6addr", "SharedAddress", "address"})
TRACKED_FAILOVERS_MAX = 64  # The most failovers that are tracked at once.


class FailoverTimeline(msgspec.Struct):
    """The timeline of one failover. Times are BOOTTIME ns, and 0 for a step that has not happened."""

    node: str
    boot_id: str
    lost_at: int
    failed_links: tuple[str, ...] = msgspec.field(
        name="paths"
    )  # The heartbeat links, in the order in which they failed.
    unstarted_resources: dict[str, bool] = msgspec.field(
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
    starts: list[tuple[str, str, int]] = msgspec.field(name="started", default_factory=list)
    # (resource, time) for each virtual IP that was announced.
    announcements: list[tuple[str, int]] = msgspec.field(name="announced", default_factory=list)


class FailoverReporter:
    """Tracks the failovers in progress. `handle` receives each event after the replicated state has been updated for
    it. Only the DC emits reports.
    """

    def __init__(self, node: str) -> None:
        self.node = node
        self.timelines: dict[str, FailoverTimeline] = {}
        self._is_dc = False
        self._sync_lost_at = 0  # When the last membership change began, in ns.
        self._was_synced = False
        self._online_nodes: tuple[str, ...] = ()
        self._link_down_at: dict[str, dict[str, int]] = {}  # Peer -> link -> when it went down, in ns.
        self._effects: list[fx.Effect] = []

    def on_link_changed(self, peer: str, link: str, up: bool, now: int) -> None:
        down_at_by_link = self._link_down_at.setdefault(peer, {})
        if up:
            down_at_by_link.pop(link, None)
        else:
            down_at_by_link[link] = now

    def handle(self, event: ev.RoutedEvent, now: int, state: ReplicatedState) -> list[fx.Effect]:
        match event:
            case ev.ClusterSituation():
                self._on_situation(event, now, state)
            case ev.EntryCommitted(entry=entries.FenceRequest() as request):
                self._on_fence_request(request, now, state)
            case ev.EntryApplied(entry=entries.FenceResult() as result, rc=0):
                self._on_fence_result(result, now, state)
            case ev.EntryApplied(entry=entries.ActionResult() as action):
                self._on_action_result(action, now)
            case ev.TimerFired(name=name) if name.startswith(FAILOVER_TIMER):
                self._finish(name.removeprefix(FAILOVER_TIMER), now, only_if_complete=False)
            case _:
                pass
        effects, self._effects = self._effects, []
        return effects

    def _on_situation(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> None:
        if not situation.synced:
            if self._was_synced:
                self._sync_lost_at, self._was_synced = now, False
            return
        self._is_dc = situation.dc == self.node
        self._online_nodes = situation.online
        lost_at = now if self._was_synced else (self._sync_lost_at or now)
        self._was_synced = True
        for name in [name for name in self.timelines if name not in situation.absent]:
            timeline = self.timelines[name]
            # The node has rejoined without being fenced, so there was no failover.
            if not timeline.off_at and not timeline.is_member:
                del self.timelines[name]
        for name in situation.absent:
            if (
                name not in self.timelines
                and state.presence(name) is Presence.LOST
                and len(self.timelines) < TRACKED_FAILOVERS_MAX
            ):
                self.timelines[name] = self._new_timeline(name, lost_at, state)

    def _new_timeline(self, name: str, lost_at: int, state: ReplicatedState) -> FailoverTimeline:
        other_nodes = (other for other in self._online_nodes if other != name)
        running_elsewhere = {resource for other in other_nodes for resource, _ in started_resources(state.cib, other)}
        resources_to_start = {
            resource: is_promoted
            for resource, is_promoted in started_resources(state.cib, name)
            if resource not in running_elsewhere or is_promoted
        }
        down_at_by_link = self._link_down_at.get(name, {})
        ordered_links = tuple(link for link, _ in sorted(down_at_by_link.items(), key=lambda item: (item[1], item[0])))
        return FailoverTimeline(
            node=name,
            boot_id=state.boot_ids.get(name, ""),
            lost_at=lost_at,
            failed_links=ordered_links,
            unstarted_resources=resources_to_start,
        )

    def _on_fence_request(self, request: entries.FenceRequest, now: int, state: ReplicatedState) -> None:
        timeline = self.timelines.get(request.target)
        if (
            timeline is None
            and request.target in self._online_nodes
            and len(self.timelines) < TRACKED_FAILOVERS_MAX
            and request.action != "on"
        ):
            timeline = self.timelines[request.target] = self._new_timeline(request.target, now, state)
            timeline.is_member, timeline.failed_links = True, ()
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
        # `stop_evidence` is None unless the node is known to be stopped.
        if stop_evidence(state.presence(result.target)) is None or result.boot_id != timeline.boot_id:
            return
        timeline.result, timeline.off_at = result, now
        if timeline.unstarted_resources:
            self._effects.append(fx.SetTimer(name=FAILOVER_TIMER + timeline.node, at=now + REPORT_TIMEOUT_NS))
        self._finish(timeline.node, now, only_if_complete=True)

    def _on_action_result(self, action: entries.ActionResult, now: int) -> None:
        if action.operation not in ("start", "promote") or action.rc != 0 or action.status != OP_STATUS_COMPLETE:
            return
        for timeline in list(self.timelines.values()):
            if not timeline.off_at or action.resource not in timeline.unstarted_resources:
                continue
            timeline.starts.append((f"{action.resource} ({action.operation})", action.node, now))
            if action.agent in ADDRESS_AGENTS:
                timeline.announcements.append((action.resource, now))
            if action.operation == "promote" or not timeline.unstarted_resources[action.resource]:
                del timeline.unstarted_resources[action.resource]
            self._finish(timeline.node, now, only_if_complete=True)

    def _finish(self, name: str, now: int, *, only_if_complete: bool) -> None:
        timeline = self.timelines.get(name)
        if timeline is None or (only_if_complete and timeline.unstarted_resources):
            return
        del self.timelines[name]
        if timeline.starts:
            self._effects.append(fx.CancelTimer(name=FAILOVER_TIMER + name))
        if self._is_dc:
            self._effects.append(fx.Report(severity="notice", code="takeover", fields=format_report(timeline)))


def _format_confirmation(result: entries.FenceResult) -> str:
    if result.by_hand:
        return f"an operator confirmed that it is off ({result.reason})"
    if result.device == SELF_FENCING_DEVICE:
        return "its promise to self-fence has expired"
    return "it has rebooted" if result.device == NEW_BOOT_DEVICE else f"fenced by device {result.device}"


def format_report(timeline: FailoverTimeline) -> dict[str, str]:
    """Return the fields of the report: each step with the seconds since the loss."""

    def format_offset(at: int) -> str:
        return f"+{max(0, at - timeline.lost_at) / SECOND:.3f} s"

    assert timeline.result is not None
    fields = {
        "node": timeline.node,
        "lost": "heartbeats lost on every path"
        + (f" ({', '.join(timeline.failed_links)})" if timeline.failed_links else ""),
        "sent": "no device was asked",
        "off": f"{format_offset(timeline.off_at)} {_format_confirmation(timeline.result)}",
        "started": ", ".join(f"{format_offset(at)} {operation} on {node}" for operation, node, at in timeline.starts)
        or ("nothing yet" if timeline.unstarted_resources else "no service had to move"),
        "announced": ", ".join(f"{format_offset(at)} {address}" for address, at in timeline.announcements) or "none",
    }
    if timeline.is_member:
        fields["lost"] = "a member that must be fenced"
    if timeline.request is not None:
        attempt_note = f", attempt {timeline.attempts}" if timeline.attempts > 1 else ""
        fields["sent"] = (
            f"{format_offset(timeline.requested_at)} {timeline.request.action} by "
            f"{timeline.request.executor}{attempt_note}: {timeline.request.cause}"
        )
    if timeline.unstarted_resources:
        fields["missing"] = " ".join(sorted(timeline.unstarted_resources))
    return fields
