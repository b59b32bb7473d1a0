"""Pure functions that choose the next step (operation) that brings a volume export from its kernel state towards its
goal.

A volume export is the device-mapper device between a storage volume and its clients. Each of the two storage
controllers has one. The owner's export is *local*: it serves the volume itself. The owner also *lends* the volume by
exporting it to the peer controller (the borrower), whose export is then *remote* and forwards requests. An export
*holds* when it queues requests.

The order of the steps keeps data safe:
* Lending stops before the export holds or becomes remote. The peer's requests therefore drain to the volume, and two
  exports never forward to each other.
* When an export closes, it first ends the clients' sessions, and then fails the queued requests. No client gets a false
  reply, and no request that a client may have retried over its other path is forwarded.
* A session with a dead peer is ended last, so that nothing waits for it.
* While the RAID set moves from one controller to the other, both hold, and the next owner already lends. The previous
  owner can therefore log in to the next one before I/O resumes.
"""

from __future__ import annotations

import enum

import msgspec

from quorate.model.reports import ExitCode

from .interface import (
    CloseSessions,
    CreateExport,
    DeviceMapperTable,
    ExportState,
    ExportStep,
    FindLender,
    KernelState,
    LendVolume,
    LoadTable,
    LogInToLender,
    LogOutOfLender,
    OpenSessions,
    PreferPath,
    RemoveExport,
    SetWriteBack,
    StopLending,
)

COPIES_FOR_WRITE_BACK = 2


class GoalKind(enum.Enum):
    """What an export should become: removed, closed to clients, holding, serving the local volume, or forwarding to the
    peer.
    """

    REMOVED = "gone"
    CLOSED = "closed"
    HOLD = "hold"
    LOCAL = "real"
    REMOTE = "remote"


class Goal(msgspec.Struct, frozen=True):
    """The state that an export should reach."""

    kind: GoalKind
    owner: str = ""  # For REMOTE, the owner. For HOLD, the next owner, or "" if it is unknown.


class Observations(msgspec.Struct, kw_only=True):
    """What the state machine knows beyond the `KernelState`."""

    must_close: bool = False  # The queued requests must not be forwarded, or have waited too long.
    is_lender_found: bool = False  # The owner was found to lend its volume.
    borrower_silent: bool = False  # As of the last poll.
    # The number of good copies of the RAID set's write-back journal at the last poll. If it is unknown (None), the
    # export does not change the journal's mode.
    journal_copies: int | None = None


def next_step(own_node: str, goal: Goal, kernel_state: KernelState, observations: Observations) -> ExportStep | None:
    """Return the next step towards the goal, or None if the export has reached it."""
    if goal.kind is GoalKind.REMOVED:
        return _removal_step(kernel_state)
    if not kernel_state.exists:
        return CreateExport()
    if observations.must_close and not kernel_state.is_closed:
        return _closing_step(kernel_state)
    match goal.kind:
        case GoalKind.CLOSED:
            return _closing_step(kernel_state) or _detaching_step(kernel_state)
        case GoalKind.HOLD:
            return _step_towards_hold(own_node, goal.owner, kernel_state, observations)
        case GoalKind.LOCAL:
            return _step_towards_local(own_node, kernel_state, observations)
        case GoalKind.REMOTE:
            return _step_towards_remote(goal.owner, kernel_state, observations)


def _closing_step(kernel_state: KernelState) -> ExportStep | None:
    if kernel_state.is_open:
        return CloseSessions()
    return None if kernel_state.table is DeviceMapperTable.FAIL else LoadTable(table=DeviceMapperTable.FAIL)


def _detaching_step(kernel_state: KernelState) -> ExportStep | None:
    """Return the next step that disconnects from the peer, or None."""
    if kernel_state.is_lending:
        return StopLending()
    return LogOutOfLender() if kernel_state.session_node else None


def _removal_step(kernel_state: KernelState) -> ExportStep | None:
    return (
        _closing_step(kernel_state)
        or _detaching_step(kernel_state)
        or (RemoveExport() if kernel_state.exists else None)
    )


def _step_towards_hold(
    own_node: str, successor: str, kernel_state: KernelState, observations: Observations
) -> ExportStep | None:
    if kernel_state.is_lending and successor != own_node:
        return StopLending()
    if kernel_state.table in (DeviceMapperTable.LOCAL, DeviceMapperTable.REMOTE):
        return LoadTable(table=DeviceMapperTable.QUEUE if kernel_state.is_open else DeviceMapperTable.FAIL)
    if successor == own_node:
        return LendVolume() if kernel_state.is_sized and not kernel_state.is_lending else None
    if not successor or (kernel_state.session_node == successor and kernel_state.session_works):
        return None
    if not observations.is_lender_found:
        return FindLender(owner=successor)
    return LogOutOfLender() if kernel_state.session_node else LogInToLender(owner=successor)


def _step_towards_local(own_node: str, kernel_state: KernelState, observations: Observations) -> ExportStep | None:
    if kernel_state.state is not ExportState.LOCAL or not kernel_state.is_sized:
        return LoadTable(table=DeviceMapperTable.LOCAL, only_if_no_client_lost=kernel_state.state is ExportState.HELD)
    may_write_back = observations.journal_copies is not None and observations.journal_copies >= COPIES_FOR_WRITE_BACK
    if kernel_state.write_back and observations.journal_copies is not None and not may_write_back:
        return SetWriteBack(is_enabled=False)
    if kernel_state.preferred_node != own_node:
        return PreferPath(node=own_node)
    if not kernel_state.is_open:
        return OpenSessions()
    if kernel_state.is_lending and observations.borrower_silent:
        # The borrower may have stalled, and would forward requests that its clients have since retried.
        return StopLending()
    if not kernel_state.is_lending:
        return LendVolume()
    if kernel_state.session_node:
        return LogOutOfLender()
    return SetWriteBack(is_enabled=True) if may_write_back and not kernel_state.write_back else None


def _step_towards_remote(owner: str, kernel_state: KernelState, observations: Observations) -> ExportStep | None:
    if kernel_state.is_lending:
        return StopLending()
    if kernel_state.table is DeviceMapperTable.LOCAL:
        return LoadTable(table=DeviceMapperTable.QUEUE if kernel_state.is_open else DeviceMapperTable.FAIL)
    if kernel_state.state is not ExportState.REMOTE or kernel_state.session_node != owner:
        if kernel_state.session_node == owner and kernel_state.session_works:
            return LoadTable(
                table=DeviceMapperTable.REMOTE, only_if_no_client_lost=kernel_state.state is ExportState.HELD
            )
        if not observations.is_lender_found:
            return FindLender(owner=owner)
        if kernel_state.table is DeviceMapperTable.REMOTE:
            # The remote device disappears with the session.
            return LoadTable(table=DeviceMapperTable.QUEUE if kernel_state.is_open else DeviceMapperTable.FAIL)
        return LogOutOfLender() if kernel_state.session_node else LogInToLender(owner=owner)
    if not kernel_state.is_sized:
        return LoadTable(table=DeviceMapperTable.REMOTE)
    if kernel_state.preferred_node != owner:
        return PreferPath(node=owner)
    return None if kernel_state.is_open else OpenSessions()


# Completion of agent actions, and monitor results. The codes are OCF exit codes.


class PendingAction(msgspec.Struct, frozen=True, kw_only=True):
    """An agent action that is waiting for its answer."""

    request_number: int
    action: str


def is_action_complete(action: str, own_node: str, goal: Goal, kernel_state: KernelState) -> bool:
    """Return whether the action can be reported as complete. Any remaining steps continue in the background."""
    if action == "stop":
        return not kernel_state.exists
    if not kernel_state.exists:
        return False
    match goal.kind:
        case GoalKind.LOCAL:
            return (
                kernel_state.state is ExportState.LOCAL
                and kernel_state.is_open
                and kernel_state.preferred_node == own_node
                and kernel_state.is_lending
            )
        case GoalKind.REMOTE:
            return (
                kernel_state.state is ExportState.REMOTE
                and kernel_state.session_node == goal.owner
                and kernel_state.is_open
            )
        case GoalKind.HOLD:
            return kernel_state.table in (DeviceMapperTable.QUEUE, DeviceMapperTable.FAIL) and (
                not kernel_state.is_lending or goal.owner == own_node
            )
    return kernel_state.is_closed


def monitor_result(kernel_state: KernelState, goal: Goal, fault: str, *, is_retrying: bool) -> tuple[int, str]:
    """Return a monitor's exit code and reason. `is_retrying` says that a step towards the goal has failed."""
    if not kernel_state.exists:
        return ExitCode.NOT_RUNNING, ""
    if fault:
        return ExitCode.FAILED_PROMOTED, fault
    if kernel_state.state is ExportState.LOCAL:
        return ExitCode.PROMOTED, ""
    if goal.kind is GoalKind.LOCAL:
        return ExitCode.FAILED_PROMOTED, "the volume is not served"
    if goal.kind is GoalKind.REMOTE and is_retrying and kernel_state.state is not ExportState.REMOTE:
        return (
            ExitCode.DEGRADED,
            f"there is no way to the volume on {goal.owner}: look at the network between the controllers",
        )
    return ExitCode.OK, ""
