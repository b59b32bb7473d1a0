"""Asks a power device whether a silent node is off, so that the engine need not wait for the token.

The answer only ends that wait. The node is then lost, and is fenced like any other.

- Only the node that would execute the fencing asks, and it runs one query at a time.
- All power devices of a fencing level must say "off". After an error, the next level is asked.
- No query runs beside a fencing, or when the token is about to run out, because many devices allow only one session.
- A device that has just fenced a member has reported it as off too.

Source: docs/decisions/0770-patient-with-silence-quick-with-evidence.md.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.parts import ClusterEventContext
from quorate.core.replication.refuted import refuted_devices
from quorate.model.cib import options_at
from quorate.model.engine import group
from quorate.model.fencing.agents import is_power_device
from quorate.model.fencing.devices import CHECK_TIMEOUT_MS, UNKNOWN_AGENT, AgentCapabilities, FenceDevice
from quorate.model.ids import MILLISECOND, SECOND

from .device_times import is_passive
from .execution import STATUS_OFF, FenceExecution
from .plan import FenceLevel, choose_executor, host_check_actions, levels_for
from .wall import WallTime

TIMER = "fencing-evidence"
QUERY_KEY_PREFIX = "fence:evidence-"
REPEAT_NS_MIN = SECOND  # The pause before a device is asked again. It grows with the silence.
# After a burst of this many queries, a node runs only one in each interval.
BURST_QUERIES, QUERY_INTERVAL_NS = 12, 5 * SECOND
DEVICE_RELEASE_NS = 500 * MILLISECOND  # A query ends this long before the token runs out.
# A fenced member must be silent for this long. If it still runs, its heartbeats expose the device meanwhile.
FENCED_SILENCE_NS = SECOND


class EvidenceContext(msgspec.Struct, frozen=True):
    """What the fencer knows at the time of an event."""

    moment: ClusterEventContext
    situation: ev.ClusterSituation | None
    execution: FenceExecution
    capabilities_by_agent: Mapping[str, AgentCapabilities]
    wall: WallTime

    @property
    def is_fencing(self) -> bool:
        return bool(self.execution.jobs) or any(fence.is_open for fence in self.moment.state.fences.values())

    def capabilities_of(self, device: FenceDevice) -> AgentCapabilities:
        return self.capabilities_by_agent.get(device.agent, UNKNOWN_AGENT)


class Inquiry(msgspec.Struct):
    """The queries about one uninterrupted silence of a peer."""

    silence: group.SilentPeer
    due_at: int = 0
    failure_count: int = 0  # It selects the level.
    # The devices of the level that have not said "off" yet. The first one is being asked, or is next.
    remaining_devices: tuple[FenceDevice, ...] = ()
    agent_key: str = ""  # The key of the running query; "" if none runs.
    is_reported: bool = False

    @property
    def ends_at(self) -> int:
        return self.silence.timeout_at - DEVICE_RELEASE_NS


class PowerEvidence:
    """Turns the engine's silent peers into queries, and their answers into `PeerOffRequest`s."""

    def __init__(self) -> None:
        self.is_active = False  # While this is false, only an `EngineStatus` needs to be handled.
        self._inquiries: list[Inquiry] = []
        self._query_count = 0
        self._burst_restored_at = 0  # When a whole burst of queries is allowed again.
        self._effects: list[fx.Effect] = []

    def handle(self, event: ev.RoutedEvent, context: EvidenceContext) -> list[fx.Effect]:
        now = context.moment.now
        match event:
            case group.EngineStatus():
                self._on_silent_peers(event.silent_peers)
            case group.EngineDied():
                self._on_silent_peers(())
            case ev.AgentExited():
                self._on_agent_exited(event, now)
        for inquiry in self._inquiries:
            if now >= inquiry.ends_at or context.is_fencing:
                self._kill_query(inquiry)
            if now >= inquiry.silence.heard_at + FENCED_SILENCE_NS and _is_fenced(inquiry, context):
                self._report_off(inquiry)
        for inquiry in sorted(self._inquiries, key=lambda inquiry: inquiry.due_at):
            if self._may_query(inquiry, context):
                self._start_query(inquiry, context)
        self._set_timer(now)
        effects, self._effects = self._effects, []
        return effects

    def _on_silent_peers(self, silent_peers: tuple[group.SilentPeer, ...]) -> None:
        former_inquiries = {inquiry.silence: inquiry for inquiry in self._inquiries}
        self._inquiries = [former_inquiries.pop(silence, Inquiry(silence)) for silence in silent_peers]
        self.is_active = bool(silent_peers)
        for inquiry in former_inquiries.values():
            self._kill_query(inquiry)

    def _on_agent_exited(self, event: ev.AgentExited, now: int) -> None:
        inquiry = next((inquiry for inquiry in self._inquiries if inquiry.agent_key == event.key), None)
        if inquiry is None:
            return
        inquiry.agent_key = ""
        if event.rc == STATUS_OFF and not event.timed_out:
            inquiry.remaining_devices = inquiry.remaining_devices[1:]
            if not inquiry.remaining_devices:
                self._report_off(inquiry)
        else:
            inquiry.remaining_devices = ()
            inquiry.failure_count += event.rc != 0
            inquiry.due_at = now + max(REPEAT_NS_MIN, now - inquiry.silence.heard_at)

    @property
    def _query_allowed_at(self) -> int:
        return self._burst_restored_at - (BURST_QUERIES - 1) * QUERY_INTERVAL_NS

    def _may_query(self, inquiry: Inquiry, context: EvidenceContext) -> bool:
        is_due = max(inquiry.due_at, self._query_allowed_at) <= context.moment.now < inquiry.ends_at
        return is_due and not (
            inquiry.is_reported or context.is_fencing or any(other.agent_key for other in self._inquiries)
        )

    def _start_query(self, inquiry: Inquiry, context: EvidenceContext) -> None:
        now, target = context.moment.now, context.moment.name_of(inquiry.silence.peer)
        if not inquiry.remaining_devices:
            levels = self._own_levels(target, context)
            if not levels:
                inquiry.due_at = now + REPEAT_NS_MIN  # The node that should ask may fall silent too.
                return
            inquiry.remaining_devices = levels[inquiry.failure_count % len(levels)].devices
        device, boot_id = inquiry.remaining_devices[0], context.moment.state.boot_ids.get(target, "")
        self._burst_restored_at = max(self._burst_restored_at, now) + QUERY_INTERVAL_NS
        self._query_count += 1
        inquiry.agent_key = f"{QUERY_KEY_PREFIX}{self._query_count}"
        limit_ms = max(1, (inquiry.ends_at - now) // MILLISECOND)
        self._effects.append(
            fx.RunFenceAgent(
                key=inquiry.agent_key,
                agent=device.agent,
                action="status",
                timeout_ms=min(device.action_timeout_ms("status", CHECK_TIMEOUT_MS), limit_ms),
                parameters=device.agent_parameters(
                    context.capabilities_of(device), "status", target, inquiry.silence.peer, boot_id
                ),
                device=device.id,
                target=target,
            )
        )

    def _own_levels(self, target: str, context: EvidenceContext) -> list[FenceLevel]:
        """Return the levels that this node should ask about the target. There are none unless it is the one to ask."""
        situation, state = context.situation, context.moment.state
        if situation is None or not situation.synced or not situation.rights.may_fence:
            return []
        silent_nodes = {context.moment.name_of(inquiry.silence.peer) for inquiry in self._inquiries}
        heard_nodes = [name for name in situation.online if name not in silent_nodes]
        is_cut_off = 2 * len(heard_nodes) < len(situation.online)
        # Without fencing, a wrong answer would start the services a second time.
        if is_cut_off or not options_at(state.cib, context.wall.local_time).stonith_enabled:
            return []
        levels = _power_levels(target, context)
        asker = choose_executor(state, heard_nodes, target, "off", levels, context.capabilities_by_agent, 1, "")
        if asker != situation.node:
            return []
        return [level for level in levels if all(asker not in device.banned_nodes for device in level.devices)]

    def _kill_query(self, inquiry: Inquiry) -> None:
        if inquiry.agent_key:
            self._effects.append(fx.KillAgent(key=inquiry.agent_key))
        inquiry.agent_key, inquiry.remaining_devices = "", ()

    def _report_off(self, inquiry: Inquiry) -> None:
        if not inquiry.is_reported:
            inquiry.is_reported = True
            request = group.PeerOffRequest(peer=inquiry.silence.peer, heard_at=inquiry.silence.heard_at)
            self._effects.append(fx.ToEngine(request=request))

    def _set_timer(self, now: int) -> None:
        times = [
            at
            for inquiry in self._inquiries
            for at in (
                inquiry.ends_at if inquiry.agent_key else max(inquiry.due_at, self._query_allowed_at),
                inquiry.silence.heard_at + FENCED_SILENCE_NS,
            )
            if at > now
        ]
        if times:
            self._effects.append(fx.SetTimer(name=TIMER, at=min(times)))


def _is_fenced(inquiry: Inquiry, context: EvidenceContext) -> bool:
    """Return whether a trusted power device has fenced the peer, and the job only waits for it to leave the view."""
    target = context.moment.name_of(inquiry.silence.peer)
    return any(
        step.device.id == job.successful_device
        and _switches_power(step.device, context)
        and step.device.id not in refuted_devices(context.moment.state)
        for job in context.execution.jobs.values()
        if job.request.target == target and job.request.action != "on"
        for step in job.steps
    )


def _power_levels(target: str, context: EvidenceContext) -> list[FenceLevel]:
    """Return the power devices of each trusted level in which all of them can be asked about the target."""
    state = context.moment.state
    levels = levels_for(
        state.cib,
        target,
        context.capabilities_by_agent,
        distrusted=refuted_devices(state),
        executor=context.execution.node,
        wall_time=context.wall.local_time,
    )
    supplies = (tuple(device for device in level.devices if _switches_power(device, context)) for level in levels)
    return [
        FenceLevel(devices=devices)
        for devices in supplies
        if devices and all(_can_report_status(device, context.capabilities_of(device)) for device in devices)
    ]


def _switches_power(device: FenceDevice, context: EvidenceContext) -> bool:
    return is_power_device(device) and not is_passive(device) and not device.unfences(context.capabilities_of(device))


def _can_report_status(device: FenceDevice, capabilities: AgentCapabilities) -> bool:
    """Return whether the device has a `status` action whose answer is about the target.

    Without a host list, a device with a fixed plug may belong to another machine. A query through the witness could
    not be killed, and may share the answer to an older one.
    """
    has_fixed_plug = "port" in device.parameters or "plug" in device.parameters or not capabilities.port_parameter
    return (
        capabilities.supports("status")
        and not capabilities.metadata_error
        and device.agent != "fence_quorate_witness"
        and device.action_name("status") == "status"
        and not (has_fixed_plug and host_check_actions(device, capabilities))
    )
