"""The state machine of one volume export. It derives a goal from the resource agent's actions, and works towards it one
step at a time. A supervisor process feeds it events and executes its steps; `interface` defines both.

A volume export is the device-mapper device between a storage volume and its multipath clients. Each of the two storage
controllers (nodes) has one. The controller that has the volume's disks is the owner, and its export is local: it serves
the volume itself. The owner also lends (re-exports) the volume to the other controller. That controller attaches: it
finds the lender and logs in to it. Its export is then remote: it forwards requests to the owner. During a hold, an
export queues requests.

Invariants (`python -m tests.campaigns --storage` checks them against ground truth):
* Two exports are never local at once. Only a promoted one opens the volume, and the volume exists only on the owner of
  the disks. A demoted export never reopens the volume by itself: the RAID set below it is being stopped, and a stop
  that finds the set in use leads to fencing.
* Two exports never forward to each other, because a remote export lends nothing.
* A hold ends within `hold_limit_ns`. The export then closes its clients' sessions and fails the queued requests, and
  the clients use their other path.
* There are no ghost writes, that is, old requests that reach the volume after the client has retried them over its
  other path. If a client was lost while its requests were queued, or this node was stalled, no queued request is
  forwarded.
* The RAID set's journal is in write-back mode only while it has two good copies.

If a switchover is cancelled, the agent gets no clone notification. So a remote export that has been holding for
`OWNER_RECHECK_DELAY_NS` polls the old owner once per second. If that node still lends the volume, forwarding resumes.

A failed step is retried, after one second at first and ten seconds at most. An action that waits for the failed step is
answered at once, except that a stop or demote fails only after several attempts.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

import msgspec

from quorate.model.ids import SECOND
from quorate.model.reports import ExitCode

from .interface import (
    AgentAnswer,
    AgentRequest,
    DeviceMapperTable,
    Effect,
    Event,
    ExportState,
    ExportStep,
    FindLender,
    KernelState,
    LoadTable,
    LogInToLender,
    LogLine,
    LogOutOfLender,
    PollResult,
    SetTimer,
    StepFinished,
    StopLending,
    TimerFired,
    VolumeResized,
)
from .steps import Goal, GoalKind, Observations, PendingAction, is_action_complete, monitor_result, next_step

HOLD_LIMIT_NS = 20 * SECOND
STALL_NS = 3 * SECOND  # This long without an event means that this node was stalled, and others may have acted.
# The window after a stall in which the kernel may still be handling requests that arrived during the stall.
POST_STALL_WINDOW_NS = 6 * SECOND
RETRY_NS, RETRY_NS_MAX = SECOND, 10 * SECOND
QUICK_RETRY_NS = SECOND // 4  # Used while the next owner starts to lend.
# How long a hold lasts before the export checks whether the old owner has kept the volume. If a switchover is
# proceeding, the old owner has stopped lending by then.
OWNER_RECHECK_DELAY_NS = 4 * SECOND
OWNER_RECHECK_TIMER, HOLD_LIMIT_TIMER, RETRY_TIMER = "return", "limit", "again"
_ATTACH_STEPS = (FindLender, LogInToLender)
_RETRIED_ACTIONS = ("stop", "demote")  # These do not fail at once, because a failed stop leads to fencing.


class VolumeExport:
    """The state machine of one volume export. `handle` takes an event and returns the effects to execute.

    `kernel_state` is the kernel state when the supervisor process starts. Requests that are queued at that time have an
    unknown history, so they are failed.
    """

    def __init__(
        self,
        own_node: str,
        peers: Sequence[str],
        kernel_state: KernelState,
        now: int,
        *,
        hold_limit_ns: int = HOLD_LIMIT_NS,
    ) -> None:
        self.own_node = own_node
        self._peers = deque(peers)  # The first one is asked next.
        self.kernel_state = kernel_state
        self.goal = _recover_goal(own_node, kernel_state)
        self.observations = Observations(must_close=kernel_state.may_have_queued_requests)
        self.fault = ""  # The error that keeps a promoted export from serving, or "".
        self.step_in_flight: ExportStep | None = None
        self._hold_limit_ns = hold_limit_ns
        self._last_event_at = now
        self._held_since: int | None = None
        self._post_stall_window_ends_at = now
        self._previous_goal: Goal | None = None  # The goal to restore if the switchover is cancelled.
        self._pending_action: PendingAction | None = None
        self._retry_at = 0
        self._retry_delay_ns = RETRY_NS
        self._is_session_broken = False  # The session's device has failed, so a new session is needed.
        self._effects: list[Effect] = []
        if not kernel_state.is_flowing:
            self._on_path_lost()

    @property
    def state(self) -> ExportState:
        return self.kernel_state.state

    @property
    def _is_retrying(self) -> bool:
        """Whether a step has failed since the goal was set, or since the export last attached."""
        return self._retry_delay_ns > RETRY_NS

    def handle(self, event: Event, now: int) -> list[Effect]:
        if now - self._last_event_at > STALL_NS:
            self._on_stall(now - self._last_event_at, now)
        self._last_event_at = now
        match event:
            case AgentRequest():
                self._on_agent_request(event)
            case PollResult():
                self._on_poll(event)
            case StepFinished():
                self._on_step_done(event, now)
            case VolumeResized():
                if self.step_in_flight is None and self.state in (ExportState.LOCAL, ExportState.REMOTE):
                    self.kernel_state = msgspec.structs.replace(self.kernel_state, is_sized=False)
            case TimerFired():
                pass  # Nothing to do here: `_limit_hold` and `_advance` read the clock.
        self._advance(now, is_flow_confirmed=isinstance(event, PollResult) and event.is_flowing is True)
        effects, self._effects = self._effects, []
        return effects

    def _on_agent_request(self, event: AgentRequest) -> None:
        if event.action == "monitor":
            code, reason = monitor_result(self.kernel_state, self.goal, self.fault, is_retrying=self._is_retrying)
            self._effects.append(AgentAnswer(request_number=event.request_number, code=code, reason=reason))
            return
        goal = self._goal_after(event)
        if goal is None:
            self._effects.append(AgentAnswer(request_number=event.request_number, code=ExitCode.OK))
            return
        if self._pending_action is not None:
            self._answer_agent(ExitCode.ERROR, f"a later action came: {event.action}")
        self._pending_action = PendingAction(request_number=event.request_number, action=event.action)
        if self.state is not ExportState.HELD:
            self._held_since = None
        self._set_goal(goal)

    def _goal_after(self, event: AgentRequest) -> Goal | None:
        """Return the goal after an agent's action, or None if the action changes nothing on this node."""
        match event.action:
            case "start":
                if (
                    self.kernel_state.exists
                    and (self.goal.kind is GoalKind.LOCAL or not event.owner)
                    and self.goal.kind is not GoalKind.REMOVED
                ):
                    return self.goal  # It is already running.
                return Goal(GoalKind.REMOTE, event.owner) if event.owner else Goal(GoalKind.CLOSED)
            case "stop":
                return Goal(GoalKind.REMOVED)
            case "promote":
                return Goal(GoalKind.LOCAL)
            case "demote":
                if self.goal.kind is GoalKind.REMOTE:  # It has no local volume to give up.
                    self._previous_goal = self.goal
                return Goal(GoalKind.HOLD, event.successor if event.successor != self.own_node else "")
        notice = event.notice
        if notice is None or not notice.nodes or self.own_node in notice.nodes or self.goal.kind is GoalKind.REMOVED:
            return None
        if notice.operation == "promote" and not notice.is_before:
            return Goal(GoalKind.REMOTE, notice.nodes[0])
        if notice.operation == "demote" and notice.is_before and self.goal == Goal(GoalKind.REMOTE, notice.nodes[0]):
            self._previous_goal = self.goal
            return Goal(GoalKind.HOLD, self.own_node if event.successor == self.own_node else "")
        return None

    def _set_goal(self, goal: Goal) -> None:
        if goal.kind is not GoalKind.HOLD:
            self._previous_goal = None
        if goal != self.goal:
            self.observations.is_lender_found = False
        self.goal, self.fault = goal, ""
        self._retry_at, self._retry_delay_ns = 0, RETRY_NS

    def _answer_agent(self, code: int, reason: str = "") -> None:
        if self._pending_action is not None:
            self._effects.append(
                AgentAnswer(request_number=self._pending_action.request_number, code=code, reason=reason)
            )
            self._pending_action = None

    def _on_stall(self, stalled_ns: int, now: int) -> None:
        """Recover after this node was stalled.

        Meanwhile another node may have taken the disks, and clients may have retried their requests over the other
        path. Requests that are queued here are therefore stale. So are requests that the kernel is still forwarding,
        which the owner will refuse.
        """
        self._post_stall_window_ends_at = now + POST_STALL_WINDOW_NS
        self._previous_goal = None
        if self.goal.kind is GoalKind.LOCAL and self.state is not ExportState.LOCAL:
            self._answer_agent(ExitCode.ERROR, "this node stood still, and its disks may be another's by now")
            self.goal = Goal(GoalKind.HOLD)
        if self.state is ExportState.HELD:
            self._request_close(f"this node stood still for {stalled_ns / SECOND:.0f} s")

    def _on_poll(self, event: PollResult) -> None:
        self.observations.journal_copies, self.observations.borrower_silent = (
            event.journal_copies,
            event.borrower_silent,
        )
        if (
            event.is_flowing is not None
            and not isinstance(self.step_in_flight, LoadTable)
            and event.is_flowing is not self.kernel_state.is_flowing
        ):
            self.kernel_state = msgspec.structs.replace(self.kernel_state, is_flowing=event.is_flowing)
            if not event.is_flowing:
                self._on_path_lost()
        if event.client_lost and self.state is ExportState.HELD:
            self._request_close("a client was lost, and has perhaps sent its requests by its other path")

    def _on_path_lost(self) -> None:
        if self.kernel_state.table is DeviceMapperTable.REMOTE:
            self._is_session_broken, self.observations.is_lender_found = True, False
            self.kernel_state = msgspec.structs.replace(self.kernel_state, session_works=False)
            self._effects.append(
                LogLine(
                    severity="warning",
                    text=f"the way to the volume on {self.kernel_state.session_node or 'the peer'} is lost",
                )
            )
        elif self.kernel_state.table is DeviceMapperTable.LOCAL:
            self.fault = "the volume gives errors: look at its RAID set, and at who has the right to its disks"
            self._effects.append(LogLine(severity="error", text=self.fault))
            self.goal = Goal(GoalKind.CLOSED)
            self._answer_agent(ExitCode.ERROR, self.fault)

    def _on_step_done(self, event: StepFinished, now: int) -> None:
        step, self.step_in_flight = self.step_in_flight, None
        previous_kernel_state, self.kernel_state = self.kernel_state, event.kernel_state
        if isinstance(step, LogOutOfLender | LogInToLender) and not event.error:
            self._is_session_broken = False
        elif isinstance(step, StopLending):
            self.observations.borrower_silent = False  # There is no borrower any more.
        if previous_kernel_state.is_flowing and not self.kernel_state.is_flowing:
            self._on_path_lost()
        if self._is_session_broken:
            self.kernel_state = msgspec.structs.replace(self.kernel_state, session_works=False)
        if event.client_lost:
            self._request_close("a client was lost while its requests waited")
        elif event.error:
            self._on_step_failed(step, event.error, now)
        elif event.kernel_state == previous_kernel_state and not isinstance(step, FindLender):
            self._on_step_failed(
                step, f"the step {step} has changed nothing", now
            )  # Count it as a failure, or it would be repeated in a busy loop.
        elif isinstance(step, FindLender):
            if self._previous_goal is not None and self._previous_goal.owner == step.owner:
                self._effects.append(
                    LogLine(severity="warning", text=f"{step.owner} has kept the volume: requests go there again")
                )
                self._set_goal(self._previous_goal)
            elif self.goal.kind in (GoalKind.CLOSED, GoalKind.HOLD) and self.kernel_state.is_closed and not self.fault:
                self._set_goal(Goal(GoalKind.REMOTE, step.owner))
            self.observations.is_lender_found = self.goal in (
                Goal(GoalKind.REMOTE, step.owner),
                Goal(GoalKind.HOLD, step.owner),
            )
        elif self.kernel_state.state is ExportState.REMOTE:
            self._retry_delay_ns = RETRY_NS

    def _on_step_failed(self, step: ExportStep | None, reason: str, now: int) -> None:
        """Schedule a retry with backoff, and answer the waiting agent unless its action is still being retried."""
        # True if the step only searched for an owner (`_find_owner_step`), so its failure is normal.
        is_owner_search = (
            isinstance(step, FindLender)
            and self.goal.kind in (GoalKind.CLOSED, GoalKind.HOLD)
            and step.owner != self.goal.owner
        )
        if is_owner_search and self._previous_goal is not None:
            self._retry_delay_ns = RETRY_NS  # The owner may be back at any moment.
        if not is_owner_search and step != next_step(self.own_node, self.goal, self.kernel_state, self.observations):
            return  # The goal has changed in the meantime.
        if self.goal.kind is GoalKind.HOLD and isinstance(step, _ATTACH_STEPS) and not is_owner_search:
            self.observations.is_lender_found = False
            self._retry_at = now + QUICK_RETRY_NS
            self._effects.append(SetTimer(name=RETRY_TIMER, fires_at=self._retry_at))
            return
        is_attaching = isinstance(step, _ATTACH_STEPS) or (
            isinstance(step, LoadTable) and step.table is DeviceMapperTable.REMOTE
        )
        if is_attaching:
            self.observations.is_lender_found = False
            if (
                isinstance(step, LoadTable) and self.kernel_state.table is not DeviceMapperTable.REMOTE
            ):  # The session provided no disk.
                self._is_session_broken, self.kernel_state = (
                    True,
                    msgspec.structs.replace(self.kernel_state, session_works=False),
                )
        elif isinstance(step, LoadTable) and step.table is DeviceMapperTable.LOCAL:
            is_forwarding = self.state is ExportState.REMOTE
            self.goal, self._previous_goal = (
                Goal(GoalKind.REMOTE, self.kernel_state.session_node) if is_forwarding else Goal(GoalKind.HOLD),
                None,
            )
        if not self._is_retrying and not is_owner_search:
            self._effects.append(LogLine(severity="warning", text=reason))
        keeps_agent_waiting = (
            self._pending_action is not None
            and self._pending_action.action in _RETRIED_ACTIONS
            and self._retry_delay_ns < RETRY_NS_MAX
        )
        if self._pending_action is not None and not is_owner_search and not keeps_agent_waiting:
            # Attaching is retried until it succeeds.
            can_attach_later = is_attaching and self._pending_action.action in ("start", "notify")
            self._answer_agent(ExitCode.OK if can_attach_later else ExitCode.ERROR, reason)
        self._retry_at = now + self._retry_delay_ns
        self._retry_delay_ns = min(2 * self._retry_delay_ns, RETRY_NS_MAX)
        self._effects.append(SetTimer(name=RETRY_TIMER, fires_at=self._retry_at))

    def _request_close(self, reason: str) -> None:
        """Have the next steps close the clients' sessions and fail the queued requests."""
        if not self.observations.must_close:
            self.observations.must_close = True
            self._effects.append(
                LogLine(severity="warning", text=f"the clients' sessions are closed, and what waits fails: {reason}")
            )
        self._retry_at = 0

    def _advance(self, now: int, *, is_flow_confirmed: bool) -> None:
        """Answer the agent if the goal is reached, and start the next step. This runs after every event."""
        self._limit_hold(now, is_flow_confirmed=is_flow_confirmed)
        if self.kernel_state.is_closed or self.state in (ExportState.LOCAL, ExportState.REMOTE):
            self.observations.must_close = False
        if self._pending_action is not None and is_action_complete(
            self._pending_action.action, self.own_node, self.goal, self.kernel_state
        ):
            self._answer_agent(ExitCode.OK)
        if self.step_in_flight is None and now >= self._retry_at:
            self.step_in_flight = next_step(
                self.own_node, self.goal, self.kernel_state, self.observations
            ) or self._find_owner_step(now)
            if self.step_in_flight is not None:
                self._effects.append(self.step_in_flight)

    def _find_owner_step(self, now: int) -> ExportStep | None:
        """Return the step that searches for the volume's owner, which is whichever peer lends it, or None.

        The search is needed if no notification named the owner, or if this supervisor process was not running to
        receive it.
        """
        if self._previous_goal is not None and self._held_since is not None and self._pending_action is None:
            return (
                FindLender(owner=self._previous_goal.owner)
                if now - self._held_since >= OWNER_RECHECK_DELAY_NS
                else None
            )
        if (
            not self.kernel_state.is_closed
            or self.fault
            or self.goal.kind not in (GoalKind.CLOSED, GoalKind.HOLD)
            or not self._peers
        ):
            return None
        self._peers.rotate(-1)
        return FindLender(owner=self._peers[-1])

    def _limit_hold(self, now: int, *, is_flow_confirmed: bool) -> None:
        """Enforce the time limit of a hold.

        A hold ends when the export is closed, or when a poll confirms that I/O flows. A new table is not enough,
        because a path may fail on the first request.
        """
        if self.state is not ExportState.HELD:
            if self.state is ExportState.CLOSED or is_flow_confirmed:
                self._held_since = None
            return
        if self._held_since is None:
            self._held_since = now
            if now < self._post_stall_window_ends_at:
                self._request_close("this node stood still a moment ago")
            self._effects.append(SetTimer(name=OWNER_RECHECK_TIMER, fires_at=now + OWNER_RECHECK_DELAY_NS))
            self._effects.append(SetTimer(name=HOLD_LIMIT_TIMER, fires_at=now + self._hold_limit_ns))
        held_ns = now - self._held_since
        if held_ns >= self._hold_limit_ns:
            self._request_close(f"requests have waited for {held_ns / SECOND:.0f} s")


def _recover_goal(own_node: str, kernel_state: KernelState) -> Goal:
    """Recover an export's goal from the kernel state. The node that clients were asked to prefer is the owner."""
    if not kernel_state.exists:
        return Goal(GoalKind.REMOVED)
    if kernel_state.table is DeviceMapperTable.LOCAL:
        return Goal(GoalKind.LOCAL)
    if kernel_state.preferred_node and kernel_state.preferred_node != own_node:
        return Goal(GoalKind.REMOTE, kernel_state.preferred_node)
    return Goal(GoalKind.HOLD if kernel_state.table is DeviceMapperTable.QUEUE else GoalKind.CLOSED)
