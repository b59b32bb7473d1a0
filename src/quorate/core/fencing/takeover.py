"""Records the timeline of a failover, from the last heartbeat to the gratuitous ARP, and reports it when the failover
is over.

This module decides which resources belong to the failover of a lost node (those that ran only there, or were promoted
there), when the failover is complete, and the text of the report. Every node records the times, and the node that is DC
at the end reports them. No cluster decision depends on them.

Source: the project's scenario S2 (heartbeats lost on every path; reset sent; power is off; no access by the old node;
resources start; gratuitous ARP).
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

TAKEOVER_TIMER = "fencing-takeover:"
# Counted from power-off. After it, the report is sent and lists the resources that are missing.
PATIENCE_NS = 120 * SECOND
# These agents send a gratuitous ARP at the end of their start.
ADDRESS_AGENTS = frozenset({"IPaddr", "IPaddr2", "IPv6addr", "SharedAddress"})
OPEN_MAX = 64  # The most failovers that are tracked at once.


class TakeoverStory(msgspec.Struct):
    """The timeline of one failover. Times are BOOTTIME ns, and 0 for a step that has not happened."""

    node: str
    boot_id: str
    lost_at: int
    paths: tuple[str, ...]  # The heartbeat links, in the order in which they failed.
    left: dict[str, bool]  # The resources that have yet to be started, and whether each was promoted.
    is_member: bool = False  # The node was not lost: it is a member that is fenced because of a failure.
    asked_at: int = 0
    asked: entries.FenceRequest | None = None  # The last fencing request.
    attempts: int = 0
    off_at: int = 0
    off: entries.FenceResult | None = None  # The result that confirmed the fencing.
    # (resource, node, time) for each start or promotion.
    started: list[tuple[str, str, int]] = msgspec.field(default_factory=list)
    # (resource, time) for each virtual IP that was announced.
    announced: list[tuple[str, int]] = msgspec.field(default_factory=list)


class Takeovers:
    """Tracks the failovers in progress. `handle` receives the fencer's events after the state has changed. Only the DC
    emits reports.
    """

    def __init__(self, node: str) -> None:
        self.node = node
        self.stories: dict[str, TakeoverStory] = {}
        self._is_dc = False
        self._left_at = 0  # When this node last lost synchronization.
        self._was_synced = False
        self._online: tuple[str, ...] = ()
        self._downs: dict[str, dict[str, int]] = {}  # Peer -> link -> when it went down, in ns.
        self._effects: list[fx.Effect] = []

    def link(self, peer: str, link: str, up: bool, now: int) -> None:
        downs = self._downs.setdefault(peer, {})
        if up:
            downs.pop(link, None)
        else:
            downs[link] = now

    def handle(self, event: ev.Routed, now: int, state: ReplicatedState) -> list[fx.Effect]:
        match event:
            case ev.Situation():
                self._situation(event, now, state)
            case ev.Committed(entry=entries.FenceRequest() as request):
                self._requested(request, now, state)
            case ev.Applied(entry=entries.FenceResult() as result, rc=0):
                self._result(result, now, state)
            case ev.Applied(entry=entries.ActionResult() as action):
                self._action(action, now)
            case ev.TimerFired(name=name) if name.startswith(TAKEOVER_TIMER):
                self._end(name.removeprefix(TAKEOVER_TIMER), now, patient=False)
            case _:
                pass
        effects, self._effects = self._effects, []
        return effects

    def _situation(self, situation: ev.Situation, now: int, state: ReplicatedState) -> None:
        if not situation.synced:
            if self._was_synced:
                self._left_at, self._was_synced = now, False
            return
        self._is_dc = situation.dc == self.node
        self._online = situation.online
        began = now if self._was_synced else (self._left_at or now)
        self._was_synced = True
        for name in [name for name in self.stories if name not in situation.absent]:
            story = self.stories[name]
            # The node has rejoined without being fenced, so there was no failover.
            if not story.off_at and not story.is_member:
                del self.stories[name]
        for name in situation.absent:
            if name not in self.stories and state.presence(name) is Presence.LOST and len(self.stories) < OPEN_MAX:
                self.stories[name] = self._begin(name, began, state)

    def _begin(self, name: str, at: int, state: ReplicatedState) -> TakeoverStory:
        others = (other for other in self._online if other != name)
        elsewhere = {resource for other in others for resource, _ in started_resources(state.cib, other)}
        left = {
            resource: is_promoted
            for resource, is_promoted in started_resources(state.cib, name)
            if resource not in elsewhere or is_promoted
        }
        paths = self._downs.get(name, {})
        ordered = tuple(link for link, _ in sorted(paths.items(), key=lambda each: (each[1], each[0])))
        return TakeoverStory(node=name, boot_id=state.boot_ids.get(name, ""), lost_at=at, paths=ordered, left=left)

    def _requested(self, request: entries.FenceRequest, now: int, state: ReplicatedState) -> None:
        story = self.stories.get(request.target)
        if story is None and request.target in self._online and len(self.stories) < OPEN_MAX and request.action != "on":
            story = self.stories[request.target] = self._begin(request.target, now, state)
            story.is_member, story.paths = True, ()
        if story is None or request.action == "on" or story.off_at:
            return
        story.attempts += 1
        story.asked, story.asked_at = request, now

    def _result(self, result: entries.FenceResult, now: int, state: ReplicatedState) -> None:
        story = self.stories.get(result.target)
        if story is None or result.action == "on" or story.off_at:
            return
        if not result.confirmed:
            if story.is_member and story.asked is not None and story.asked.id == result.id:
                del self.stories[result.target]  # The member stays up. Another attempt gets a new timeline.
            return
        if settled_by(state.presence(result.target)) is None or result.boot_id != story.boot_id:
            return
        story.off, story.off_at = result, now
        if story.left:
            self._effects.append(fx.SetTimer(name=TAKEOVER_TIMER + story.node, at=now + PATIENCE_NS))
        self._end(story.node, now, patient=True)

    def _action(self, action: entries.ActionResult, now: int) -> None:
        if action.operation not in ("start", "promote") or action.rc != 0 or action.status != status.COMPLETE:
            return
        for story in list(self.stories.values()):
            if not story.off_at or action.resource not in story.left:
                continue
            story.started.append((f"{action.resource} ({action.operation})", action.node, now))
            if action.agent in ADDRESS_AGENTS:
                story.announced.append((action.resource, now))
            if action.operation == "promote" or not story.left[action.resource]:
                del story.left[action.resource]
            self._end(story.node, now, patient=True)

    def _end(self, name: str, now: int, *, patient: bool) -> None:
        story = self.stories.get(name)
        if story is None or (patient and story.left):
            return
        del self.stories[name]
        if story.started:
            self._effects.append(fx.CancelTimer(name=TAKEOVER_TIMER + name))
        if self._is_dc:
            self._effects.append(fx.Report(severity="notice", code="takeover", fields=told(story)))


def told(story: TakeoverStory) -> dict[str, str]:
    """Return the fields of the report: each step with the seconds since the loss."""

    def after(at: int) -> str:
        return f"+{max(0, at - story.lost_at) / SECOND:.3f} s"

    assert story.off is not None
    fields = {
        "node": story.node,
        "lost": "heartbeats lost on every path" + (f" ({', '.join(story.paths)})" if story.paths else ""),
        "sent": "no device was asked",
        "off": f"{after(story.off_at)} the power is off (device {story.off.device})",
        "started": ", ".join(f"{after(at)} {what} on {node}" for what, node, at in story.started)
        or "nothing ran there alone",
        "announced": ", ".join(f"{after(at)} {address}" for address, at in story.announced) or "no address",
    }
    if story.is_member:
        fields["lost"] = "a member that must be fenced"
    if story.off.by_hand:
        fields["off"] = f"{after(story.off_at)} a person says that it is off ({story.off.reason})"
    if story.asked is not None:
        tries = f", attempt {story.attempts}" if story.attempts > 1 else ""
        fields["sent"] = (
            f"{after(story.asked_at)} {story.asked.action} by {story.asked.executor}{tries}: {story.asked.cause}"
        )
    if story.left:
        fields["missing"] = " ".join(sorted(story.left))
    return fields
