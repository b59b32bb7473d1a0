"""The fencing state machine of one node: it requests fencing (as DC or for an operator), tracks the requests, and
executes those assigned to it.

A request is *due* until it is put into the replicated log, and then *open* until it has a result. A *void* result says
that the request became obsolete, not that it failed. A result `by_hand` is an operator's confirmation that the node is
off.

This module decides when a request is put into the log, when an open request makes a new one unnecessary, how long to
wait before a retry, and when a request whose executor is gone has an unknown outcome. The scheduler and the operator
decide which node is fenced and why. `plan` chooses the devices and steps, and `execution` runs them.

A needed fencing is never given up. Each failure doubles the backoff (1 s to 60 s), and only success, a newer boot of
the target or an operator's confirmation ends the retries.

A request names the target's boot id, so that a node that has since rebooted is not fenced because of its earlier boot.
But a command that was already sent to a device cannot be revoked, and may hit the new boot. A node that goes down
because of such a stale request (a *late command*) is given time to boot again instead of being fenced (`race`).

Source: docs/dev/rules.md, "Rules of the log", rules 4 and 8.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration import lost_node_waits as waits
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.apply import SELF_FENCING_DEVICE
from quorate.core.replication.guard import INTERNAL_CLIENT_NAME
from quorate.core.replication.outbox import NO_ROOM_CAUSES
from quorate.core.replication.refuted import distrusted_devices_for, own_fencing_report, refuted_devices, result_reason
from quorate.core.replication.state import FenceState, ReplicatedState
from quorate.model import entries
from quorate.model.cib import options_at
from quorate.model.cib.remotes import remote_names
from quorate.model.engine import group
from quorate.model.fencing.configuration import configured_agents, read_devices
from quorate.model.fencing.devices import AgentCapabilities
from quorate.model.fencing.stored_times import fence_times_xml
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.options import ClusterOptions
from quorate.model.sentences import LocalizedText, say
from quorate.model.state.fencings import NEW_BOOT_DEVICE
from quorate.model.storage.dlm import FENCE_PROGRAM as DLM_CLIENT
from quorate.model.words import in_words

from . import anchors, race
from .due_requests import (
    BACKOFF_NS_MAX,
    PendingFenceRequest,
    RequiredState,
    action_satisfies,
    backoff_ns,
    manual_confirmation,
    required_state_of,
)
from .execution import CONTROLLER_CLIENT, JOB_TIMER, FenceExecution
from .failover_report import FailoverReporter
from .former import anchors as former_anchors
from .former import delay as former_delay
from .former.turns import FenceRaceTurns
from .last_owners import SharedLoadTracker
from .metadata import MetadataLoads
from .observations import times_to_store
from .plan import FenceLevel, choose_executor, levels_for, may_self_fence, total_timeout_ms
from .power_evidence import EvidenceContext, PowerEvidence
from .race import TIMER as LINKS_TIMER
from .race import LateFenceCommands, LinkFaultTracker, busy_executors, late_command_deadline
from .race_delays import begin_turns, request_start
from .race_times import RaceTimes, read_race_times
from .wall import WallTime
from .watchdog_fencing import relies_on_self_fencing, request_device_ids, self_fence_waits

LOST_RETRY_NS = 200 * MILLISECOND  # The delay before resubmitting an entry that the log lost.
EXPIRY_MARGIN_NS = 30 * SECOND  # A request's outcome counts as unknown this long after its own timeout.
DUE_REQUESTS_MAX = 1_000
CONFIRMATION_RETRY_NS = 20 * SECOND  # An operator's confirmation that the log lost is resubmitted for this long.

DUE_TIMER = "fencing-want"
EXPIRY_TIMER = "fencing-guard"
CONFIRMATION_TIMER = "fencing-word"


def _duration_s(request: entries.FenceRequest, result: entries.FenceResult) -> int:
    """Return how long a fencing took, without its delay. Use this if another node has executed it.

    The delay is skipped if the target is already off. The log does not say when, so all the time counts.
    """
    elapsed_s, delay_s = max(0, result.at - request.at), max(0, request.delay_ms) // 1000
    is_delay_skipped = result.confirmed and not result.by_hand and elapsed_s < delay_s
    return elapsed_s if is_delay_skipped else max(0, elapsed_s - delay_s)


def _may_race(due_request: PendingFenceRequest, state: ReplicatedState) -> bool:
    """Return whether the rules of a fence race apply to the request. A remote node fences no one."""
    return not (due_request.by_operator or due_request.action == "on" or due_request.target in remote_names(state.cib))


class Fencer(ManagerPart):
    """Requests and executes fencing. Every node has one.

    The DC's controller calls `request_fencing`, `retain_cluster_requests` and `drop_cluster_requests`.
    `on_operator_request` is called on any node.

    The keys of its agent runs begin with "fence:"; it ignores the exits of other agents.
    """

    EVENTS = (
        ev.ManagerStarted,
        ev.WallClock,
        ev.ClusterSituation,
        ev.EntryApplied,
        ev.EntryCommitted,
        ev.EntryLost,
        ev.AgentExited,
        ev.MetadataLoaded,
        group.ViewChanged,
        group.LinkChanged,
        group.Diagnosis,
        group.EngineStatus,
        group.EngineDied,
    )
    TIMERS = ("fencing-",)

    _has_met_a_peer = False

    def __init__(self, node: str, *, token_ms: int = 1_000) -> None:
        self.node = node
        self.token_ms = token_ms
        # What each node ran before a split. It decides which partition wins if both try to fence each other.
        self.load_tracker = SharedLoadTracker()
        self._agent_capabilities: dict[str, AgentCapabilities] = {}  # By fence agent name.
        self._metadata_loads = MetadataLoads()
        self._wall = WallTime()
        self._execution = FenceExecution(node, self._agent_capabilities, self._wall, token_ms)
        self._situation: ev.ClusterSituation | None = None
        self._incarnation = 0
        self._request_count = 0
        # Fencings that are needed and have not been submitted to the log.
        self._due_requests: dict[RequiredState, PendingFenceRequest] = {}
        self._submitted_requests: dict[
            str, PendingFenceRequest
        ] = {}  # By request id: submitted to the log, but not applied yet.
        # Operators' requests that have no result yet. The key is the id of the logged request whose result will answer.
        self._operator_requests: dict[str, PendingFenceRequest] = {}
        self._absent_nodes: tuple[str, ...] = ()  # The absent nodes in the last synchronized situation.
        # (target, boot id, whether the action is `on`) -> (number of failures, time of the last one in ns).
        self._failures: dict[tuple[str, str, bool], tuple[int, int]] = {}
        # By request id: when this node learned of each open request, in ns.
        self._open_since: dict[str, int] = {}
        self._late_commands = LateFenceCommands(token_ms)
        self._expired_requests: set[str] = set()  # Requests for which this node has submitted an unknown outcome.
        # Operators' confirmations in flight, each with its retry deadline.
        self._confirmations: dict[str, tuple[entries.FenceResult, int]] = {}
        # (target, boot id) pairs whose postponement has been logged.
        self._reported_postponements: set[tuple[str, str]] = set()
        # Send errors on this node's links, which lengthen its fencing delay.
        self._link_faults = LinkFaultTracker(node, token_ms)
        self.failover_reporter = FailoverReporter(node)
        # Device -> a node that kept running although the device reported it as off. These have been logged already.
        self._refuted_devices: dict[str, str] = {}
        # The CIB's `configuration_changes` when the devices' agents were last read.
        self._configuration_changes = -1
        self._agents: frozenset[str] = frozenset()  # The devices' agents as of `_configuration_changes`.
        self._power_evidence = PowerEvidence()
        self._last_contacts: anchors.LastContacts = {}
        self._view_changed_at = 0
        self._late_until = 0  # A view change before this time may have been delayed by a pause of this node.
        self._effects: list[fx.Effect] = []

    def set_token_timeout(self, token_ms: int) -> None:
        self.token_ms = token_ms
        for part in (self._execution, self._late_commands, self._link_faults):
            part.set_token_timeout(token_ms)

    def unfinished_requests(self) -> tuple[str, ...]:
        """Return the ids of the requests that this node has accepted and whose result is not in the log yet."""
        return self._execution.unfinished_requests()

    def device_ids(self, state: ReplicatedState, target: str | None = None) -> tuple[str, ...]:
        """Return the ids of the enabled devices. With `target`, return those that may fence it, in the order in which
        they are tried.
        """
        if target is None:
            return tuple(device.id for device in read_devices(state.cib))
        device_ids = [device.id for level in self._levels(target, state) for device in level.devices]
        return tuple(dict.fromkeys(device_ids))

    def devices_in_use(self, target: str, state: ReplicatedState) -> tuple[str, ...]:
        """Return the devices of the open request to fence a lost node, in the order in which they are tried."""
        fence = self._find_open_fence((target, "down"), state)
        return () if fence is None else fence.request.devices

    def last_failure(self, target: str, state: ReplicatedState) -> tuple[LocalizedText, LocalizedText] | None:
        """Return (cause, reason) of the last attempt to fence the target's current boot, or None if that did not fail.

        If no node could be asked to make the attempt, only the DC knows of the failure.
        """
        boot_id = state.boot_ids.get(target, "")
        for fence in reversed(state.fences.values()):
            request, result = fence.request, fence.result
            if request.target != target or request.boot_id != boot_id or request.action == "on" or result is None:
                continue
            if result.confirmed:
                return None
            if not result.is_obsolete and not result.by_hand:
                return request.why, result_reason(result) or say("reasons.unknown-reason")
        due_request = self._due_requests.get(required_state_of(target, "reboot", False))
        if due_request is None or (target, boot_id, False) not in self._failures:
            return None
        return due_request.cause, say("reasons.nobody")

    def _options(self, state: ReplicatedState) -> ClusterOptions:
        return options_at(state.cib, self._wall.local_time)

    def _levels(self, target: str, state: ReplicatedState, action: str = "off") -> tuple[FenceLevel, ...]:
        self_fencing = self_fence_waits(self._options(state), self._situation, state.presence(target), target)
        return levels_for(
            state.cib,
            target,
            self._agent_capabilities,
            self_fencing,
            action=action,
            distrusted=distrusted_devices_for(state, target),
            wall_time=self._wall.local_time,
        )

    def is_in_progress(self, target: str, action: str, state: ReplicatedState) -> bool:
        """Return whether an operator's request will still lead to a result in the log, or to another attempt from this
        node.
        """
        required_state = required_state_of(target, action, True)
        if required_state in self._due_requests or self._find_open_fence(required_state, state) is not None:
            return True
        for key, due_request in self._operator_requests.items():
            fence = state.fences.get(key)
            if fence is not None and fence.is_open and due_request.satisfies(required_state):
                if relies_on_self_fencing(state.cib, fence.request.devices):
                    return True  # If the target has rebooted, that may be the success of this request.
        boot_id = state.boot_ids.get(target, "")
        requests = (*self._submitted_requests.values(), *self._operator_requests.values())
        return any(
            due_request.satisfies(required_state) and (due_request.action == "on" or due_request.boot_id == boot_id)
            for due_request in requests
        )

    def withdraw_operator_request(self, target: str, action: str) -> bool:
        """Withdraw an operator's request that no client waits for any more.

        Return True if it had not been submitted yet; it then never will be. The cluster's own request for the same
        target stays.
        """
        required_state = required_state_of(target, action, True)
        is_operator_request = required_state in self._due_requests and self._due_requests[required_state].by_operator
        if is_operator_request:
            del self._due_requests[required_state]
        return is_operator_request

    def is_final_result(self, result: entries.FenceResult) -> bool:
        """Return whether a failed result is final for the operator who asked. Only a request that never began is tried
        again.
        """
        return result.id not in self._operator_requests or not result.is_obsolete

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> list[fx.Effect]:
        now, state = moment.now, moment.state
        match event:
            case ev.ManagerStarted():
                self._incarnation = event.incarnation
                self._wall.set(event.wall_time, now, event.zone)
            case ev.WallClock():
                self._wall.set(event.wall_time, now, event.zone)
            case ev.ClusterSituation():
                self._on_situation(event, now, state)
            case ev.EntryApplied():
                if isinstance(event.entry, entries.FenceResult):
                    self._confirmations.pop(event.entry.id, None)
                # A rejected confirmation changes nothing.
                if not (event.rc and isinstance(event.entry, entries.FenceResult)):
                    self._on_entry_applied(event, now, state)
            case ev.EntryCommitted():
                if isinstance(event.entry, entries.FenceRequest):
                    self._on_request_committed(event.entry, now, state)
            case ev.EntryLost():
                self._on_entry_lost(event, now, state)
            case ev.AgentExited():
                self._effects += self._execution.on_agent_exited(event, now, state)
            case ev.MetadataLoaded():
                self._on_metadata_loaded(event, now, state)
            case ev.TimerFired():
                self._on_timer(event.name, now, state)
            case group.ViewChanged():
                self._last_contacts = anchors.contacts_at_loss(self._last_contacts, event)
                self._view_changed_at = now
            case group.LinkChanged():
                self.failover_reporter.on_link_changed(moment.name_of(event.peer), event.link, event.up, now)
                if event.up:
                    self._link_faults.on_link_up(event.link)
                self._effects += self._link_faults.publish_faults(self._situation, now, state)
            case group.Diagnosis():
                if event.code == "send-error" and event.link is not None:
                    self._link_faults.on_send_error(event.link, now)
                elif event.code == "paused":
                    self._late_until = now + waits.loss_notice_ns(self.token_ms)
                self._effects += self._link_faults.publish_faults(self._situation, now, state)
            case _:
                pass
        if self._power_evidence.is_active or type(event) is group.EngineStatus:
            context = EvidenceContext(moment, self._situation, self._execution, self._agent_capabilities, self._wall)
            # These effects come first, so that a query is killed before a fence agent starts.
            self._effects[:0] = self._power_evidence.handle(event, context)
        self._effects += self.failover_reporter.handle(event, now, state)
        effects, self._effects = self._effects, []
        return effects

    def _on_situation(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> None:
        self._situation = situation
        if situation.online[1:]:
            self._has_met_a_peer = True
        self._incarnation = situation.incarnation
        self._effects += self._execution.on_situation(situation, now, state)
        if not situation.synced:
            return
        boot_ids = dict(situation.boot_ids)
        # The fencing of a node that has just been lost starts over without backoff, and with the first turn of a race.
        returned_nodes = {*self._absent_nodes} & {*situation.online}
        changed_nodes = returned_nodes | ({*situation.absent} - {*self._absent_nodes})
        self._absent_nodes = situation.absent
        for failure_key in [
            key for key in self._failures if key[0] in changed_nodes or boot_ids.get(key[0], key[1]) != key[1]
        ]:
            del self._failures[failure_key]
        if returned_nodes:  # One of them may be able to run a device that the others cannot.
            self._end_backoff(now)
        self._reported_postponements = {
            boot for boot in self._reported_postponements if boot[0] in situation.postponed_nodes
        }
        self._load_agent_metadata(now, state)
        self._report_refuted_devices(state)
        self._retry_operator_requests(now, state)
        self._expired_requests.clear()
        open_ids = [fence.request.id for fence in state.fences.values() if fence.is_open]
        self._open_since = {key: self._open_since.get(key, now) for key in open_ids}
        self._expire_open_requests(now, state)
        self._effects += self._link_faults.publish_faults(situation, now, state)
        self._submit_due(now, state)
        self._store_fence_times(now, state)

    def _store_fence_times(self, now: int, state: ReplicatedState) -> None:
        """Store the power-off times that this node has observed, if two partitions could fence each other.

        A write that the log loses is repeated in the next view.
        """
        situation, observed_times = self._situation, self._execution.observed_times
        if situation is None or not situation.synced or not observed_times:
            return
        times = times_to_store(observed_times, state.cib) if self.load_tracker.shares_fence_times else {}
        if not times:
            observed_times.clear()
        elif situation.rights.may_write:
            self._request_count += 1
            change = entries.Change(
                request_id=f"fence-times:{self._new_id()}",
                origin=self.node,
                client=INTERNAL_CLIENT_NAME,
                user="",
                kind="modify",
                section="crm_config",
                xml=fence_times_xml(state.cib, times),
                allow_create=True,
                at=self._wall.seconds(now),
            )
            self._effects.append(fx.SubmitEntry(entry=change))

    def _on_entry_applied(self, event: ev.EntryApplied, now: int, state: ReplicatedState) -> None:
        entry = event.entry
        match entry:
            case entries.Change():
                if state.cib.configuration_changes != self._configuration_changes:
                    self._end_backoff(now)
                    self._effects += self._execution.on_configuration_changed(now)
                self._load_agent_metadata(now, state)
                if self._execution.observed_times:
                    self._execution.observed_times = times_to_store(self._execution.observed_times, state.cib)
            case (
                entries.ActionResult(agent_class="stonith", operation="start", rc=0, status=0)
                | entries.HistoryCleared(fences=False)
            ):
                self._end_backoff(now)
            case entries.FenceRequest():
                self._submitted_requests.pop(entry.id, None)
                self._open_since[entry.id] = now
                self._set_expiry_timer(now, state)
            case entries.FenceResult():
                self._on_result(entry, now, state, is_repeat=event.message == say("refusals.settled"))
                self._store_fence_times(now, state)
                self._self_fence_if_declared_fenced(entry, state)
            case entries.AttributeUpdate():
                self._link_faults.on_attribute_applied(entry, now)
            case _:
                pass

    def _end_backoff(self, now: int) -> None:
        """Let each failed fencing be tried once at once, because a device may have become usable.

        The failure counts stay, so the backoff continues if that attempt fails too. In a fence race the attempt still
        waits for this partition's turn.
        """
        if not self._failures:
            return
        for required_state, due_request in self._due_requests.items():
            self._due_requests[required_state] = msgspec.structs.replace(due_request, not_before=now)
        self._failures = {key: (count, now - BACKOFF_NS_MAX) for key, (count, _) in self._failures.items()}
        if self._due_requests:
            self._effects.append(fx.SetTimer(name=DUE_TIMER, at=now))

    def _on_request_committed(self, request: entries.FenceRequest, now: int, state: ReplicatedState) -> None:
        self._effects += self._metadata_loads.request_missing(self._agents, self._agent_capabilities, now)
        is_ordered_to_reset = (
            request.target == self.node
            and request.action != "on"
            and relies_on_self_fencing(state.cib, request.devices)
        )
        if request.executor == self.node and not is_ordered_to_reset:
            deadlines = self._metadata_loads.deadlines(self._agents, now)
            self._effects += self._execution.start_job(request, now, state, deadlines)
        elif is_ordered_to_reset and not race.yields_to_earlier_request(request, state):
            # The other nodes rely on this node to self-fence.
            if request.boot_id == state.boot_ids.get(self.node, ""):
                self._report("critical", "self-fencing", cause=request.cause, by=request.executor)
                stop_mode = "off" if request.action == "off" else "reboot"
                self._effects.append(fx.StopNode(mode=stop_mode, cause=f"ordered to self-fence: {request.cause}"))

    def _self_fence_if_declared_fenced(self, result: entries.FenceResult, state: ReplicatedState) -> None:
        """Self-fence if a result says that this node has been fenced: the device, or the operator who confirmed it, was
        wrong.

        The other nodes rely on this node being down, so it goes down at once. `fence-reaction` offers no milder option,
        because merely stopping the cluster stack would leave the services running while they are started elsewhere.
        """
        if result.target != self.node or not result.confirmed or result.is_obsolete or result.action == "on":
            return
        if result.boot_id != state.boot_ids.get(self.node, "") or result.device == SELF_FENCING_DEVICE:
            # Nothing is wrong: the result concerns an earlier boot, or only says that this node's services stopped.
            return
        stop_mode = "off" if result.action == "off" and not result.by_hand else "reboot"
        self._effects.append(own_fencing_report(state.cib, result.device, result.executor))
        self._effects.append(fx.StopNode(mode=stop_mode, cause=f"fenced according to {result.device}, and still alive"))

    def _on_result(self, result: entries.FenceResult, now: int, state: ReplicatedState, *, is_repeat: bool) -> None:
        """Handle a fencing result from the replicated log: update the failure count for the backoff, and log the
        outcome.

        An operator's request that became obsolete is retried if its target has not rebooted.
        """
        device_ms = self._execution.device_ms_by_request.pop(result.id, None)
        self._effects += self._execution.on_result_applied(result, now)
        began_at = self._open_since.pop(result.id, now)
        if (
            result.confirmed
            and not result.by_hand
            and result.action != "on"
            and result.device != NEW_BOOT_DEVICE
            and result.boot_id != state.boot_ids.get(result.target, "")
        ):
            self._late_commands.on_command_succeeded(result.target, began_at, now)
        self._expired_requests.discard(result.id)
        operator_request = self._operator_requests.pop(result.id, None)
        if (
            operator_request is not None
            and result.is_obsolete
            and state.boot_ids.get(operator_request.target, "") == operator_request.boot_id
        ):
            # Nothing was done, and the target has not rebooted.
            self._schedule_retry(msgspec.structs.replace(operator_request, id=""), now)
        failure_key = (result.target, result.boot_id, result.action == "on")
        if result.confirmed:
            self._failures.pop(failure_key, None)
        elif not result.is_obsolete:
            count, _ = self._failures.get(failure_key, (0, 0))
            is_retry_due = self._has_untried_device(result, state)
            self._failures[failure_key] = (count + 1, now - BACKOFF_NS_MAX if is_retry_due else now)
        severity, code = ("notice", "fenced") if result.confirmed else ("error", "fencing-failed")
        if result.is_obsolete:
            severity, code = "notice", "fencing-void"
        fence = state.fences.get(result.id)
        if is_repeat:
            severity = "debug"  # The request already had a result, and only that one counts.
        took_s = _duration_s(fence.request, result) if fence is not None else 0
        if device_ms is not None and result.confirmed and not result.by_hand:
            took_s = round(device_ms / 1000)
        self._report(
            severity,
            code,
            target=result.target,
            action=result.action,
            executor=result.executor,
            device=result.device,
            reason=result.reason,
            by_hand=str(result.by_hand).lower(),
            took_s=str(took_s),
            request=result.id,
        )
        self._report_refuted_devices(state)
        if any(target == result.target for target, _ in self._due_requests):
            self._effects.append(fx.SetTimer(name=DUE_TIMER, at=now))

    def _has_untried_device(self, result: entries.FenceResult, state: ReplicatedState) -> bool:
        """Return whether a device has become usable for the target while the failed attempt was under way."""
        fence = state.fences.get(result.id)
        if fence is None or result.action == "on":
            return False
        return any(
            device.id not in fence.request.devices and not device.self_fence_wait_ms
            for level in self._levels(result.target, state)
            for device in level.devices
        )

    def _report_refuted_devices(self, state: ReplicatedState) -> None:
        """Log an error, once, for each device that claimed to have fenced a node that kept running.

        Every node does this, because each keeps its own record of how well fencing works.
        """
        previously_refuted, self._refuted_devices = self._refuted_devices, refuted_devices(state)
        for device, target in sorted(self._refuted_devices.items()):
            if previously_refuted.get(device) != target:
                self._report("error", "fencing-refuted", device=device, target=target)

    def _on_entry_lost(self, event: ev.EntryLost, now: int, state: ReplicatedState) -> None:
        entry = event.entry
        if isinstance(entry, entries.FenceRequest):
            due_request = self._submitted_requests.pop(entry.id, None)
            self._operator_requests.pop(
                entry.id, None
            )  # It is tracked again under the id of the request that replaces it.
            if due_request is not None and due_request.is_for_dlm:
                return  # The DLM asks again if it still needs the fencing.
            if due_request is not None and due_request.required_state not in self._due_requests:
                self._schedule_retry(due_request, now + LOST_RETRY_NS)
        elif isinstance(entry, entries.FenceResult):
            if entry.unknown:
                self._expired_requests.discard(entry.id)
                self._set_expiry_timer(now, state, at=now + LOST_RETRY_NS)
            elif entry.by_hand:
                if event.cause not in NO_ROOM_CAUSES:  # It was lost in transit, so resubmit it at once.
                    self._effects.append(fx.SubmitEntry(entry=entry))
                elif entry.id in self._confirmations:
                    self._effects.append(fx.SetTimer(name=CONFIRMATION_TIMER, at=now + LOST_RETRY_NS))
            else:
                self._effects += self._execution.on_result_lost(entry, state)

    def _on_timer(self, name: str, now: int, state: ReplicatedState) -> None:
        if name.startswith(JOB_TIMER):
            self._effects += self._execution.on_timer(name, now, state)
        elif name == DUE_TIMER:
            self._submit_due(now, state)
        elif name == EXPIRY_TIMER:
            self._expire_open_requests(now, state)
        elif name == CONFIRMATION_TIMER:
            self._resubmit_confirmations(now, state)
        elif name == LINKS_TIMER:
            self._effects += self._link_faults.publish_faults(self._situation, now, state)

    def _resubmit_confirmations(self, now: int, state: ReplicatedState) -> None:
        """Resubmit lost operator confirmations, unless their deadline has passed or the node has rebooted since."""
        for key, (entry, deadline) in sorted(self._confirmations.items()):
            if now >= deadline or state.boot_ids.get(entry.target, "") != entry.boot_id:
                del self._confirmations[key]
            elif self._situation is not None and self._situation.synced:
                self._effects.append(fx.SubmitEntry(entry=entry))
            else:
                self._effects.append(fx.SetTimer(name=CONFIRMATION_TIMER, at=now + LOST_RETRY_NS))

    def request_fencing(
        self,
        target: str,
        action: str,
        *,
        cause: LocalizedText,
        delay_ms: int,
        timeout_ms: int,
        now: int,
        state: ReplicatedState,
        is_for_dlm: bool = False,
    ) -> list[fx.Effect]:
        """Request a fencing for the DC's transition graph.

        The request is submitted at once, or after the backoff for earlier failures. It is not submitted if an open
        request brings the target into the same state. The outcome arrives as an `EntryApplied` event with a
        `FenceResult` for the target.
        """
        boot_id = state.boot_ids.get(target, "")
        count, last_failed_at = self._failures.get((target, boot_id, action == "on"), (0, 0))
        turns = self._execution.turns_against(target, boot_id) if action != "on" else None
        due_request = PendingFenceRequest(
            target=target,
            action=action,
            boot_id=boot_id,
            cause=cause,
            # Against an absent node there may be a fence race, whose rules apply to the controller's requests.
            client=DLM_CLIENT if is_for_dlm and is_present(state.presence(target)) else CONTROLLER_CLIENT,
            is_for_dlm=is_for_dlm,
            delay_ms=delay_ms,
            timeout_ms=timeout_ms,
            not_before=last_failed_at + (turns.backoff_ns(count, last_failed_at) if turns else backoff_ns(count))
            if count
            else now,
        )
        self._due_requests[due_request.required_state] = due_request
        self._submit_due(now, state)
        effects, self._effects = self._effects, []
        return effects

    def request_fencing_for_dlm(
        self, target: str, cause: LocalizedText, now: int, state: ReplicatedState
    ) -> list[fx.Effect]:
        """Request a fencing as the DC would, on any node. Call this only while no fencing of the target is in progress.

        A request that cannot be submitted now is dropped, because the DLM keeps asking for as long as it needs it.
        """
        options = self._options(state)
        if state.presence(self.node) is not Presence.ONLINE or self.node in state.nodes_being_fenced:
            return []
        effects = self.request_fencing(
            target,
            "reboot" if options.stonith_action == "reboot" else "off",
            cause=cause,
            delay_ms=0,
            timeout_ms=options.stonith_timeout_ms,
            now=now,
            state=state,
            is_for_dlm=True,
        )
        self._due_requests.pop(required_state_of(target, "reboot", False), None)
        return effects

    def retain_cluster_requests(self, targets_and_actions: Sequence[tuple[str, str]]) -> list[fx.Effect]:
        """Drop the cluster's due requests that a new transition graph does not contain. Requests that are already open
        run to completion.
        """
        retained_states = {required_state_of(target, action, False) for target, action in targets_and_actions}
        self._due_requests = {
            need: due for need, due in self._due_requests.items() if due.by_operator or need in retained_states
        }
        return []

    def drop_cluster_requests(self) -> None:
        """Drop the due requests that do not come from an operator, because this node is no longer the DC."""
        self._due_requests = {need: due for need, due in self._due_requests.items() if due.by_operator}

    def on_operator_request(
        self,
        request: protocol.FenceNodeRequest | protocol.ConfirmFencingRequest,
        user: str,
        now: int,
        state: ReplicatedState,
        wall_time: int,
    ) -> list[fx.Effect]:
        """Handle an operator's request or confirmation. The reply is the `FenceResult` for its target that reaches the
        log.
        """
        self._wall.set(wall_time, now)
        client = request.client or user or "operator"
        if isinstance(request, protocol.ConfirmFencingRequest):
            open_fence = self._find_open_fence((request.target, "down"), state)
            key = "" if open_fence is None else open_fence.request.id
            entry = manual_confirmation(request, client, self.node, self._wall.seconds(now), state, key)
            self._confirmations[entry.id] = (entry, now + CONFIRMATION_RETRY_NS)
            return [fx.SubmitEntry(entry=entry)]
        due_request = PendingFenceRequest(
            target=request.target,
            action=request.action,
            boot_id=state.boot_ids.get(request.target, ""),
            cause=say("reasons.asked", user=client),
            client=client,
            delay_ms=request.delay_ms,
            timeout_ms=self._options(state).stonith_timeout_ms,
            not_before=now,
            by_operator=True,
            id=request.request,
        )
        open_request = self._find_open_fence(due_request.required_state, state)
        if open_request is not None:
            self._operator_requests.setdefault(open_request.request.id, due_request)
        else:
            self._due_requests[due_request.required_state] = due_request
            self._submit_due(now, state)
        effects, self._effects = self._effects, []
        return effects

    def _schedule_retry(self, due_request: PendingFenceRequest, not_before: int) -> None:
        if len(self._due_requests) < DUE_REQUESTS_MAX:
            self._due_requests[due_request.required_state] = msgspec.structs.replace(due_request, not_before=not_before)
            self._effects.append(fx.SetTimer(name=DUE_TIMER, at=not_before))

    def _submit_due(self, now: int, state: ReplicatedState) -> None:
        """Submit the requests that are due to the log, and set the timer for the rest."""
        situation = self._situation
        if situation is None or not situation.synced:
            return
        retry_times: list[int] = []
        for required_state, due_request in sorted(self._due_requests.items()):
            if self._find_open_fence(required_state, state) is not None or any(
                submitted_request.satisfies(required_state) for submitted_request in self._submitted_requests.values()
            ):
                del self._due_requests[required_state]  # The other request has the same effect.
                continue
            if required_state[1] == "off" and self._find_open_fence((due_request.target, "down"), state) is not None:
                continue  # Wait for the open reboot to finish, or it would power the node on after the "off".
            if due_request.action != "on" and state.boot_ids.get(due_request.target, "") != due_request.boot_id:
                del self._due_requests[required_state]  # The target has rebooted, so no fencing is needed.
                continue
            if now < due_request.not_before:
                retry_times.append(due_request.not_before)
                continue
            if due_request.action == "on" and (deadlines := self._metadata_loads.deadlines(self._agents, now)):
                retry_times.append(max(deadlines.values()))  # The metadata decides on the devices and the executor.
                continue
            if may_self_fence(situation, due_request.target):
                self._submit(due_request, due_request.target, (), 1, now)
                continue
            if not situation.rights.may_fence and not due_request.by_operator:
                continue  # This is checked again when the situation changes.
            if waits.is_request_held_back(
                due_request.target, situation.postponed_nodes, by_operator=due_request.by_operator
            ):
                self._report_postponed(due_request)
                continue  # This is checked again when the postponement ends.
            if not due_request.by_operator and due_request.action != "on":
                postponed_until = late_command_deadline(
                    due_request.target, due_request.boot_id, state, self._open_since, now
                )
                postponed_until = postponed_until or self._late_commands.rejoin_deadline(
                    due_request.target, due_request.boot_id, now
                )
                if now < postponed_until:
                    self._report_postponed(due_request)
                    retry_times.append(postponed_until)  # It is also checked again when the late command ends.
                    continue
            self._choose_executor_and_submit(due_request, now, state, situation)
            if required_state in self._due_requests:
                retry_times.append(self._due_requests[required_state].not_before)
        if retry_times:
            self._effects.append(fx.SetTimer(name=DUE_TIMER, at=min(retry_times)))

    def _report_postponed(self, due_request: PendingFenceRequest) -> None:
        if (due_request.target, due_request.boot_id) not in self._reported_postponements:
            self._reported_postponements.add((due_request.target, due_request.boot_id))
            self._report("warning", "fencing-postponed", target=due_request.target, cause=due_request.cause)

    def _choose_executor_and_submit(
        self, due_request: PendingFenceRequest, now: int, state: ReplicatedState, situation: ev.ClusterSituation
    ) -> None:
        """Choose the node that executes a due request, and submit the request.

        Nodes that are being fenced are not chosen, and nodes that still run a stale request are avoided. If no node can
        execute the request, it is retried later. An operator's request that no online node could execute is submitted
        anyway, so that it fails with a reply.
        """
        levels = self._levels(due_request.target, state, due_request.action)
        failure_key = (due_request.target, due_request.boot_id, due_request.action == "on")
        attempt = self._failures.get(failure_key, (0, 0))[0] + 1
        submitted_targets = {
            submitted.target
            for submitted in self._submitted_requests.values()
            if submitted.action != "on" and submitted.boot_id == state.boot_ids.get(submitted.target, "")
        }
        being_fenced = submitted_targets | state.nodes_being_fenced
        candidates = [name for name in situation.online if name not in being_fenced]

        def executor_of(online: Sequence[str]) -> str | None:
            return choose_executor(
                state,
                online,
                due_request.target,
                due_request.action,
                levels,
                self._agent_capabilities,
                attempt,
                self.node,
            )

        busy_nodes = busy_executors(due_request.target, due_request.boot_id, state)
        executor = executor_of([name for name in candidates if name not in busy_nodes]) or executor_of(candidates)
        if executor is None and executor_of(situation.online) is not None:
            # The only possible executor is about to be fenced itself, so wait for that.
            self._schedule_retry(due_request, now + SECOND)
            return
        if executor is None and situation.rights.may_fence and self._must_reset_itself(due_request, levels, state):
            executor = self.node
        if executor is None and due_request.by_operator:
            # Submit it anyway. It fails on this node, so the operator gets a reply and the history gets an entry.
            executor, levels = self.node, ()
        if executor is None:
            # Each partition may get a usable device at any time, so the turns must count from the split.
            self._fencing_delay_ms(due_request, (), attempt, now, state, situation)
            self._failures[failure_key] = (attempt, now)
            self._schedule_retry(due_request, now + backoff_ns(attempt))
            context = {"target": due_request.target, "action": due_request.action, "cause": due_request.cause}
            if devices := dict.fromkeys(device.id for level in levels for device in level.devices):
                self._report("error", "fencing-devices-unusable", **context, devices=", ".join(devices))
            else:
                self._report("error", "fencing-no-executor", **context)
            return
        delay_ms = self._fencing_delay_ms(due_request, levels, attempt, now, state, situation)
        if delay_ms and delay_ms != due_request.delay_ms:
            self._report("notice", "fencing-head-start", target=due_request.target, delay_ms=str(delay_ms))
        self._submit(msgspec.structs.replace(due_request, delay_ms=delay_ms), executor, levels, attempt, now)

    def _must_reset_itself(
        self, due_request: PendingFenceRequest, levels: Sequence[FenceLevel], state: ReplicatedState
    ) -> bool:
        """Return whether this node is the target, has its watchdog as a device, and is the only member.

        Such a request is never confirmed. Any other node waits for the promise, as after a crash. The cluster
        orders it only once, because a boot forgets the failure, and another reset would stop the healthy services too.
        """
        members = [name for name, record in state.nodes.items() if record.id and is_present(record.presence)]
        return (
            due_request.action != "on"
            and (due_request.by_operator or (due_request.action == "reboot" and self._has_met_a_peer))
            and members == [due_request.target] == [self.node]
            and any(device.self_fence_wait_ms for level in levels for device in level.devices)
        )

    def race_times(self, state: ReplicatedState) -> RaceTimes:
        """Return the times of a fence race: those from before the split, if this manager has seen one."""
        return self.load_tracker.shared_race_times or read_race_times(
            state.cib, self._options(state), self.token_ms, state.nodes, is_paced=self.load_tracker.has_paced_turns
        )

    def _fencing_delay_ms(
        self,
        due_request: PendingFenceRequest,
        levels: Sequence[FenceLevel],
        attempt: int,
        now: int,
        state: ReplicatedState,
        situation: ev.ClusterSituation,
    ) -> int:
        """Return the delay of a request, and begin this partition's turns if the request opens a fence race.

        In a race this replaces the delay from the transition graph. The scheduler computes `priority-fencing-delay`
        from a different sum of priorities than `race` does, so both partitions might wait and then fence each other.
        """
        if not _may_race(due_request, state):
            return due_request.delay_ms
        target, boot_id = due_request.target, due_request.boot_id
        turns = self._execution.turns_against(target, boot_id) if attempt > 1 else None
        self._execution.turns_by_target.pop(target, None)
        partitions = race.race_partitions(
            state, situation, target, self._link_faults.faulty_count(now, state), self.load_tracker
        )
        if partitions is None:
            return due_request.delay_ms
        contact = self._last_contacts.get(race.node_id(state, target)) if self.load_tracker.shares_fence_times else None
        if isinstance(turns, FenceRaceTurns) or (turns is None and self.load_tracker.has_former_turns):
            return self._former_delay_ms(due_request, turns, partitions, contact, attempt, now, state)
        earliest, inherited_turns = now, self.load_tracker.begun_turns.get(target)
        if turns is None and inherited_turns and partitions.is_target_unseen:
            turns = msgspec.structs.replace(inherited_turns, boot_id=boot_id)
        elif turns is None:
            times = self.race_times(state)
            if times.configured_delay_ms == 0:
                return due_request.delay_ms
            turns = begin_turns(
                times,
                partitions,
                boot_id,
                now,
                contact=contact,
                token_ms=self.token_ms,
                is_first_attempt=attempt == 1,
                was_paused=self._view_changed_at < self._late_until,
            )
            self.load_tracker.on_turns_begun(target, turns)
        elif partitions.is_target_unseen or (partitions.is_faulty and not turns.schedule.is_set_by_devices):
            earliest = max(now, self._failures[target, boot_id, False][1] + turns.skipped_ns())
        self._execution.turns_by_target[target] = turns
        options = self._options(state)
        starts_at = request_start(turns, levels, target, state.cib, options, earliest, is_first_attempt=attempt == 1)
        return -((now - starts_at) // MILLISECOND)

    def _former_delay_ms(
        self,
        due_request: PendingFenceRequest,
        turns: FenceRaceTurns | None,
        partitions: race.RacePartitions,
        contact: tuple[int, int] | None,
        attempt: int,
        now: int,
        state: ReplicatedState,
    ) -> int:
        """Do the same as `_fencing_delay_ms` by the rules of a peer that has not been upgraded."""
        options = self._options(state)
        position = former_delay.race_position(state, partitions, options, self.token_ms, self.load_tracker)
        if position is not None and contact is not None and former_anchors.can_anchor_turns(state, options):
            position = former_anchors.anchor_position(position, contact, self.token_ms)
        if turns is not None:
            delay_ms = turns.retry_delay_ms(now, is_faulty=(position or partitions).is_faulty)
        elif position is not None:
            turns, delay_ms = former_anchors.first_turns(
                position, due_request.boot_id, self.token_ms, now, is_first_attempt=attempt == 1
            )
        else:
            return due_request.delay_ms
        self._execution.turns_by_target[due_request.target] = turns
        return delay_ms

    def _submit(
        self, due_request: PendingFenceRequest, executor: str, levels: Sequence[FenceLevel], attempt: int, now: int
    ) -> None:
        """Submit a due request to the replicated log, with its executor, its devices and a timeout for all levels."""
        del self._due_requests[due_request.required_state]
        self._request_count += 1
        turns = (
            self._execution.turns_against(due_request.target, due_request.boot_id)
            if due_request.action != "on" and not due_request.by_operator
            else None
        )
        # Each device may have to wait for a turn.
        turns_ms = turns.longest_wait_ms * sum(len(level.devices) for level in levels) if turns else 0
        request_id = due_request.id or self._new_id()  # It decides the devices' random delays.
        request = entries.FenceRequest(
            id=request_id,
            target=due_request.target,
            boot_id=due_request.boot_id,
            action=due_request.action,
            origin=self.node,
            client=due_request.client,
            executor=executor,
            devices=request_device_ids([device for level in levels for device in level.devices]),
            timeout_ms=total_timeout_ms(
                levels,
                due_request.action,
                due_request.target,
                request_id,
                due_request.timeout_ms,
                self._agent_capabilities,
            )
            + turns_ms,
            delay_ms=due_request.delay_ms,
            cause=in_words(due_request.cause),
            at=self._wall.seconds(now),
            attempt=attempt,
            localized_reason=entries.localized_field(due_request.cause),  # `cause` as a localized message.
        )
        self._submitted_requests[request.id] = due_request
        if due_request.by_operator:
            self._operator_requests[request.id] = due_request
        self._report(
            "notice",
            "fencing-requested",
            target=due_request.target,
            action=due_request.action,
            executor=executor,
            cause=due_request.cause,
            attempt=str(attempt),
            request=request.id,
        )
        self._effects.append(fx.SubmitEntry(entry=request))

    def _new_id(self) -> str:
        digest = hashlib.sha256(f"fence:{self.node}:{self._incarnation}:{self._request_count}".encode()).hexdigest()
        return f"{digest[:8]}-{digest[8:12]}-{digest[12:16]}-{digest[16:20]}-{digest[20:32]}"

    @staticmethod
    def _find_open_fence(required_state: RequiredState, state: ReplicatedState) -> FenceState | None:
        """Return an open request that brings its target into the required state, or None."""
        for fence in state.fences.values():
            request = fence.request
            if not fence.is_open or not action_satisfies(request.target, request.action, required_state):
                continue
            if required_state[1] == "on" or state.boot_ids.get(request.target, "") == request.boot_id:
                return fence
        return None

    def _retry_operator_requests(self, now: int, state: ReplicatedState) -> None:
        """Retry the operators' requests that a membership change voided before they began."""
        for key, due_request in sorted(self._operator_requests.items()):
            fence = state.fences.get(key)
            if key in self._submitted_requests or (fence is not None and fence.result is None):
                continue  # It is still in flight.
            del self._operator_requests[key]
            if fence is None or fence.result is None:
                # It was lost in a merge with another partition. Its outcome is unknown, so it is not repeated.
                continue
            if fence.result.is_obsolete and state.boot_ids.get(due_request.target, "") == due_request.boot_id:
                self._schedule_retry(msgspec.structs.replace(due_request, id=""), now)

    def _expire_open_requests(self, now: int, state: ReplicatedState) -> None:
        """On the DC, submit an unknown outcome for each request whose executor is gone or whose deadline has passed.

        Such a request must not be relied on, and the fencing is still needed.
        """
        situation = self._situation
        if situation is None or not situation.synced or situation.dc != self.node:
            return
        for fence in list(state.fences.values()):
            request = fence.request
            if not fence.is_open or request.id in self._expired_requests:
                continue
            reason: LocalizedText = ""
            if state.presence(request.executor) not in (Presence.ONLINE, Presence.JOINING):
                reason = say("reasons.executor-gone", node=request.executor)
            elif now >= self._deadline(request, now):
                reason = say("reasons.executor-silent", node=request.executor)
            if reason:
                self._expired_requests.add(request.id)
                self._effects.append(fx.SubmitEntry(entry=self._unknown_result(request, reason, now)))
        self._set_expiry_timer(now, state)

    def _deadline(self, request: entries.FenceRequest, now: int) -> int:
        since = self._open_since.setdefault(request.id, now)
        return since + (request.timeout_ms + max(0, request.delay_ms)) * MILLISECOND + EXPIRY_MARGIN_NS

    def _set_expiry_timer(self, now: int, state: ReplicatedState, at: int | None = None) -> None:
        times = [
            self._deadline(fence.request, now)
            for fence in state.fences.values()
            if fence.is_open and fence.request.id not in self._expired_requests
        ]
        if at is not None:
            times.append(at)
        if times:
            self._effects.append(fx.SetTimer(name=EXPIRY_TIMER, at=min(times)))

    def _unknown_result(self, request: entries.FenceRequest, reason: LocalizedText, now: int) -> entries.FenceResult:
        return entries.FenceResult(
            id=request.id,
            target=request.target,
            boot_id=request.boot_id,
            action=request.action,
            executor=request.executor,
            device="",
            confirmed=False,
            unknown=True,
            reason=in_words(reason),
            at=self._wall.seconds(now),
            localized_reason=entries.localized_field(reason),  # The reason as a localized message.
        )

    def _load_agent_metadata(self, now: int, state: ReplicatedState) -> None:
        """Load the metadata of the devices' agents once per configuration, long before it is needed."""
        changes = state.cib.configuration_changes
        if changes == self._configuration_changes:
            return
        self._configuration_changes = changes
        previous_agents, self._agents = self._agents, state.cib.derived(configured_agents, "resources")
        self._effects += self._metadata_loads.request_missing(
            self._agents - previous_agents, self._agent_capabilities, now
        )

    def _on_metadata_loaded(self, event: ev.MetadataLoaded, now: int, state: ReplicatedState) -> None:
        if not event.agent.startswith("stonith:"):
            return
        self._effects += self._metadata_loads.on_loaded(event, self._agent_capabilities, now, state.cib)
        self._effects += self._execution.on_metadata_loaded(event.agent.removeprefix("stonith:"), now, state)
        if any(due_request.action == "on" for due_request in self._due_requests.values()):
            self._submit_due(now, state)

    def _report(self, severity: str, code: str, **fields: LocalizedText) -> None:
        texts = {name: in_words(field) for name, field in fields.items()}
        self._effects.append(fx.Report(severity=severity, code=code, fields=texts))
