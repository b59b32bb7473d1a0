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
owner is therefore logged in by the time that I/O may resume.
"""

from __future__ import annotations

import enum

import msgspec

from quorate.model.reports import ExitCode

from .interface import (
    CloseSessions,
    Create,
    FindLender,
    KernelState,
    Lend,
    LoadTable,
    LogIn,
    LogOut,
    OpenSessions,
    PreferPath,
    Remove,
    SetWriteBack,
    State,
    Step,
    StopLending,
    Table,
)

COPIES_FOR_WRITE_BACK = 2


class GoalKind(enum.Enum):
    """What an export should become: removed, closed to clients, holding, serving the local volume, or forwarding to the
    peer.
    """

    GONE = "gone"
    CLOSED = "closed"
    HOLD = "hold"
    REAL = "real"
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
    # Good journal copies at the last poll. None if the export cannot tell, and leaves the journal to the RAID set's
    # agent.
    journal_copies: int | None = None


def next_step(me: str, goal: Goal, facts: KernelState, observations: Observations) -> Step | None:
    """Return the next step towards the goal, or None if the export has reached it."""
    if goal.kind is GoalKind.GONE:
        return _removal_step(facts)
    if not facts.exists:
        return Create()
    if observations.must_close and not facts.is_closed:
        return _closing_step(facts)
    match goal.kind:
        case GoalKind.CLOSED:
            return _closing_step(facts) or _detaching_step(facts)
        case GoalKind.HOLD:
            return _step_towards_hold(me, goal.owner, facts, observations)
        case GoalKind.REAL:
            return _step_towards_real(me, facts, observations)
        case GoalKind.REMOTE:
            return _step_towards_remote(goal.owner, facts, observations)


def _closing_step(facts: KernelState) -> Step | None:
    if facts.is_open:
        return CloseSessions()
    return None if facts.table is Table.FAIL else LoadTable(table=Table.FAIL)


def _detaching_step(facts: KernelState) -> Step | None:
    """Return the next step that disconnects from the peer, or None."""
    if facts.is_lending:
        return StopLending()
    return LogOut() if facts.session_node else None


def _removal_step(facts: KernelState) -> Step | None:
    return _closing_step(facts) or _detaching_step(facts) or (Remove() if facts.exists else None)


def _step_towards_hold(me: str, successor: str, facts: KernelState, observations: Observations) -> Step | None:
    if facts.is_lending and successor != me:
        return StopLending()
    if facts.table in (Table.REAL, Table.REMOTE):
        return LoadTable(table=Table.WAIT if facts.is_open else Table.FAIL)
    if successor == me:
        return Lend() if facts.is_sized and not facts.is_lending else None
    if not successor or (facts.session_node == successor and facts.session_works):
        return None
    if not observations.is_lender_found:
        return FindLender(owner=successor)
    return LogOut() if facts.session_node else LogIn(owner=successor)


def _step_towards_real(me: str, facts: KernelState, observations: Observations) -> Step | None:
    if facts.state is not State.REAL or not facts.is_sized:
        return LoadTable(table=Table.REAL, checked=facts.state is State.HELD)
    may_write_back = observations.journal_copies is not None and observations.journal_copies >= COPIES_FOR_WRITE_BACK
    if facts.write_back and observations.journal_copies is not None and not may_write_back:
        return SetWriteBack(on=False)
    if facts.preferred_node != me:
        return PreferPath(node=me)
    if not facts.is_open:
        return OpenSessions()
    if facts.is_lending and observations.borrower_silent:
        # The borrower may have stalled, and would forward requests that its clients have since retried.
        return StopLending()
    if not facts.is_lending:
        return Lend()
    if facts.session_node:
        return LogOut()
    return SetWriteBack(on=True) if may_write_back and not facts.write_back else None


def _step_towards_remote(owner: str, facts: KernelState, observations: Observations) -> Step | None:
    if facts.is_lending:
        return StopLending()
    if facts.table is Table.REAL:
        return LoadTable(table=Table.WAIT if facts.is_open else Table.FAIL)
    if facts.state is not State.REMOTE or facts.session_node != owner:
        if facts.session_node == owner and facts.session_works:
            return LoadTable(table=Table.REMOTE, checked=facts.state is State.HELD)
        if not observations.is_lender_found:
            return FindLender(owner=owner)
        if facts.table is Table.REMOTE:
            # The remote device disappears with the session.
            return LoadTable(table=Table.WAIT if facts.is_open else Table.FAIL)
        return LogOut() if facts.session_node else LogIn(owner=owner)
    if not facts.is_sized:
        return LoadTable(table=Table.REMOTE)
    if facts.preferred_node != owner:
        return PreferPath(node=owner)
    return None if facts.is_open else OpenSessions()


# Completion of agent actions, and monitor results. The codes are OCF exit codes.


class PendingAction(msgspec.Struct, frozen=True, kw_only=True):
    """An agent action that is waiting for its answer."""

    number: int
    action: str


def is_action_complete(action: str, me: str, goal: Goal, facts: KernelState) -> bool:
    """Return whether the action can be reported as complete. Any remaining steps continue in the background."""
    if action == "stop":
        return not facts.exists
    if not facts.exists:
        return False
    match goal.kind:
        case GoalKind.REAL:
            return facts.state is State.REAL and facts.is_open and facts.preferred_node == me and facts.is_lending
        case GoalKind.REMOTE:
            return facts.state is State.REMOTE and facts.session_node == goal.owner and facts.is_open
        case GoalKind.HOLD:
            return facts.table in (Table.WAIT, Table.FAIL) and (not facts.is_lending or goal.owner == me)
    return facts.is_closed


def monitor_result(facts: KernelState, goal: Goal, fault: str, *, is_attached: bool) -> tuple[int, str]:
    """Return a monitor's exit code and reason. `is_attached` is False if connecting to the owner has been failing for a
    while.
    """
    if not facts.exists:
        return ExitCode.NOT_RUNNING, ""
    if fault:
        return ExitCode.FAILED_PROMOTED, fault
    if facts.state is State.REAL:
        return ExitCode.PROMOTED, ""
    if goal.kind is GoalKind.REAL:
        return ExitCode.FAILED_PROMOTED, "the volume is not served"
    if goal.kind is GoalKind.REMOTE and not is_attached and facts.state is not State.REMOTE:
        return (
            ExitCode.DEGRADED,
            f"there is no way to the volume on {goal.owner}: look at the network between the controllers",
        )
    return ExitCode.OK, ""
