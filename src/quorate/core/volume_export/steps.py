"""Pure functions that choose the next step from a volume export's kernel state towards its goal.

The owner of a volume *lends* it by exporting it to the peer controller, whose export is then *remote* and forwards
requests. An export *holds* when it queues requests. The order of the steps keeps data safe:

* Lending stops before the export holds or becomes remote. The peer's requests therefore drain to the volume, and two
  exports never forward to each other.
* An export that closes first ends the clients' sessions, and then fails the queued requests. No client gets a false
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
    Facts,
    Find,
    Lend,
    LogIn,
    LogOut,
    OpenSessions,
    Prefer,
    Put,
    Remove,
    SetWriteBack,
    State,
    Step,
    Table,
    TakeBack,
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

    want: GoalKind
    owner: str = ""  # For REMOTE, the owner. For HOLD, the next owner, or "" if it is unknown.


class Observations(msgspec.Struct, kw_only=True):
    """What the state machine knows beyond the `KernelState`."""

    must_close: bool = False  # The queued requests must not be forwarded, or have waited too long.
    found: bool = False  # The owner was found to lend its volume.
    borrower_silent: bool = False  # As of the last poll.
    # Good journal copies at the last poll. None if the export cannot tell, and leaves the journal to the RAID set's
    # agent.
    copies: int | None = None


def next_step(me: str, goal: Goal, facts: Facts, known: Observations) -> Step | None:
    """Return the next step towards the goal, or None if the export has reached it."""
    if goal.want is GoalKind.GONE:
        return _to_remove(facts)
    if not facts.exists:
        return Create()
    if known.must_close and not facts.is_closed:
        return _to_close(facts)
    match goal.want:
        case GoalKind.CLOSED:
            return _to_close(facts) or _to_detach(facts)
        case GoalKind.HOLD:
            return _to_hold(me, goal.owner, facts, known)
        case GoalKind.REAL:
            return _to_real(me, facts, known)
        case GoalKind.REMOTE:
            return _to_remote(goal.owner, facts, known)


def _to_close(facts: Facts) -> Step | None:
    if facts.is_open:
        return CloseSessions()
    return None if facts.table is Table.FAIL else Put(table=Table.FAIL)


def _to_detach(facts: Facts) -> Step | None:
    """Return the next step that disconnects from the peer, or None."""
    if facts.lends:
        return TakeBack()
    return LogOut() if facts.session else None


def _to_remove(facts: Facts) -> Step | None:
    return _to_close(facts) or _to_detach(facts) or (Remove() if facts.exists else None)


def _to_hold(me: str, successor: str, facts: Facts, known: Observations) -> Step | None:
    if facts.lends and successor != me:
        return TakeBack()
    if facts.table in (Table.REAL, Table.REMOTE):
        return Put(table=Table.WAIT if facts.is_open else Table.FAIL)
    if successor == me:
        return Lend() if facts.is_sized and not facts.lends else None
    if not successor or (facts.session == successor and facts.session_works):
        return None
    if not known.found:
        return Find(owner=successor)
    return LogOut() if facts.session else LogIn(owner=successor)


def _to_real(me: str, facts: Facts, known: Observations) -> Step | None:
    if facts.state is not State.REAL or not facts.is_sized:
        return Put(table=Table.REAL, checked=facts.state is State.HELD)
    may_write_back = known.copies is not None and known.copies >= COPIES_FOR_WRITE_BACK
    if facts.write_back and known.copies is not None and not may_write_back:
        return SetWriteBack(on=False)
    if facts.best != me:
        return Prefer(node=me)
    if not facts.is_open:
        return OpenSessions()
    if facts.lends and known.borrower_silent:
        # The borrower may have stalled, and would forward requests that its clients have since retried.
        return TakeBack()
    if not facts.lends:
        return Lend()
    if facts.session:
        return LogOut()
    return SetWriteBack(on=True) if may_write_back and not facts.write_back else None


def _to_remote(owner: str, facts: Facts, known: Observations) -> Step | None:
    if facts.lends:
        return TakeBack()
    if facts.table is Table.REAL:
        return Put(table=Table.WAIT if facts.is_open else Table.FAIL)
    if facts.state is not State.REMOTE or facts.session != owner:
        if facts.session == owner and facts.session_works:
            return Put(table=Table.REMOTE, checked=facts.state is State.HELD)
        if not known.found:
            return Find(owner=owner)
        if facts.table is Table.REMOTE:
            # The remote device disappears with the session.
            return Put(table=Table.WAIT if facts.is_open else Table.FAIL)
        return LogOut() if facts.session else LogIn(owner=owner)
    if not facts.is_sized:
        return Put(table=Table.REMOTE)
    if facts.best != owner:
        return Prefer(node=owner)
    return None if facts.is_open else OpenSessions()


# Completion of agent actions, and monitor results. The codes are OCF exit codes.


class PendingAction(msgspec.Struct, frozen=True, kw_only=True):
    """An agent action that is waiting for its answer."""

    number: int
    action: str


def is_reached(action: str, me: str, goal: Goal, facts: Facts) -> bool:
    """Return whether the action can be reported as complete. Any remaining steps continue in the background."""
    if action == "stop":
        return not facts.exists
    if not facts.exists:
        return False
    match goal.want:
        case GoalKind.REAL:
            return facts.state is State.REAL and facts.is_open and facts.best == me and facts.lends
        case GoalKind.REMOTE:
            return facts.state is State.REMOTE and facts.session == goal.owner and facts.is_open
        case GoalKind.HOLD:
            return facts.table in (Table.WAIT, Table.FAIL) and (not facts.lends or goal.owner == me)
    return facts.is_closed


def monitor_result(facts: Facts, goal: Goal, fault: str, *, is_attached: bool) -> tuple[int, str]:
    """Return a monitor's exit code and reason. `is_attached` is False if connecting to the owner has been failing for a
    while.
    """
    if not facts.exists:
        return ExitCode.NOT_RUNNING, ""
    if fault:
        return ExitCode.FAILED_PROMOTED, fault
    if facts.state is State.REAL:
        return ExitCode.PROMOTED, ""
    if goal.want is GoalKind.REAL:
        return ExitCode.FAILED_PROMOTED, "the volume is not served"
    if goal.want is GoalKind.REMOTE and not is_attached and facts.state is not State.REMOTE:
        return (
            ExitCode.DEGRADED,
            f"there is no way to the volume on {goal.owner}: look at the network between the controllers",
        )
    return ExitCode.OK, ""
