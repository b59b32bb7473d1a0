"""The next step from what the kernel has to what a front should be, as a pure function.

The order of the steps is what keeps data safe:
* What is lent is taken back before the front waits or is remote: so what the peer has sent drains through the volume, and two fronts
  are never remote at each other.
* A front that closes first takes the clients' sessions away and then fails what waits: no client hears an answer that is not true, and
  nothing that a client may have repeated by its other path is ever sent on.
* A session with a dead peer is ended last: nobody waits for it.
* While the set goes from one controller to the other, both hold, and the next owner lends already: so the former one is logged in when
  requests may flow again.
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


class Want(enum.Enum):
    GONE = "gone"
    CLOSED = "closed"
    HOLD = "hold"
    REAL = "real"
    REMOTE = "remote"


class Goal(msgspec.Struct, frozen=True):
    """The state that a front should reach. `owner` is the owner for REMOTE; for HOLD it is the next one, or "" if that is not known."""

    want: Want
    owner: str = ""


class Known(msgspec.Struct, kw_only=True):
    """What the facts do not say. `must_close`: what waits must not be sent on, or has waited too long. `found`: the owner lends.
    `borrower_silent`, `copies`: as last seen; None: the front cannot tell, and leaves the journal to the set's agent."""

    must_close: bool = False
    found: bool = False
    borrower_silent: bool = False
    copies: int | None = None


def next_step(me: str, goal: Goal, facts: Facts, known: Known) -> Step | None:
    """The next step towards the goal, or None if the front is as it should be."""
    if goal.want is Want.GONE:
        return _to_end(facts)
    if not facts.exists:
        return Create()
    if known.must_close and not facts.is_closed:
        return _to_close(facts)
    match goal.want:
        case Want.CLOSED:
            return _to_close(facts) or _to_part(facts)
        case Want.HOLD:
            return _to_hold(me, goal.owner, facts, known)
        case Want.REAL:
            return _to_real(me, facts, known)
        case Want.REMOTE:
            return _to_remote(goal.owner, facts, known)


def _to_close(facts: Facts) -> Step | None:
    if facts.is_open:
        return CloseSessions()
    return None if facts.table is Table.FAIL else Put(table=Table.FAIL)


def _to_part(facts: Facts) -> Step | None:
    """The next step to part from the peer, or None."""
    if facts.lends:
        return TakeBack()
    return LogOut() if facts.session else None


def _to_end(facts: Facts) -> Step | None:
    return _to_close(facts) or _to_part(facts) or (Remove() if facts.exists else None)


def _to_hold(me: str, successor: str, facts: Facts, known: Known) -> Step | None:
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


def _to_real(me: str, facts: Facts, known: Known) -> Step | None:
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
        return TakeBack()  # it may have stood still, and would send on what its clients have repeated by now
    if not facts.lends:
        return Lend()
    if facts.session:
        return LogOut()
    return SetWriteBack(on=True) if may_write_back and not facts.write_back else None


def _to_remote(owner: str, facts: Facts, known: Known) -> Step | None:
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
            return Put(table=Table.WAIT if facts.is_open else Table.FAIL)  # its device goes with the session
        return LogOut() if facts.session else LogIn(owner=owner)
    if not facts.is_sized:
        return Put(table=Table.REMOTE)
    if facts.best != owner:
        return Prefer(node=owner)
    return None if facts.is_open else OpenSessions()


# When an action is done, and what a monitor says. Codes are those of OCF.


class Waiting(msgspec.Struct, frozen=True, kw_only=True):
    """An agent that waits for its answer."""

    number: int
    action: str


def is_reached(action: str, me: str, goal: Goal, facts: Facts) -> bool:
    """Whether the front is so far that the cluster may go on. What else there is to do goes on behind it."""
    if action == "stop":
        return not facts.exists
    if not facts.exists:
        return False
    match goal.want:
        case Want.REAL:
            return facts.state is State.REAL and facts.is_open and facts.best == me and facts.lends
        case Want.REMOTE:
            return facts.state is State.REMOTE and facts.session == goal.owner and facts.is_open
        case Want.HOLD:
            return facts.table in (Table.WAIT, Table.FAIL) and (not facts.lends or goal.owner == me)
    return facts.is_closed


def monitored(facts: Facts, goal: Goal, fault: str, *, is_attached: bool) -> tuple[int, str]:
    """The code and the reason of a monitor. `is_attached` False: the way to the owner could not be made for a while."""
    if not facts.exists:
        return ExitCode.NOT_RUNNING, ""
    if fault:
        return ExitCode.FAILED_PROMOTED, fault
    if facts.state is State.REAL:
        return ExitCode.PROMOTED, ""
    if goal.want is Want.REAL:
        return ExitCode.FAILED_PROMOTED, "the volume is not served"
    if goal.want is Want.REMOTE and not is_attached and facts.state is not State.REMOTE:
        return (
            ExitCode.DEGRADED,
            f"there is no way to the volume on {goal.owner}: look at the network between the controllers",
        )
    return ExitCode.OK, ""
