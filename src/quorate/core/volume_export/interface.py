"""The interface of a front's machine: what the kernel has of the front, the events that the machine takes, and the effects that it asks
for."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Union

import msgspec


class Table(enum.Enum):
    """The device-mapper table of a front: what is behind the device that clients have."""

    FAIL = "fail"  # nothing: every request fails
    WAIT = "wait"  # nothing: requests wait in the kernel
    REAL = "real"  # our own volume
    REMOTE = "remote"  # the volume of the other controller, lent by its front


class State(enum.Enum):
    HELD = "held"
    REAL = "real"
    REMOTE = "remote"
    CLOSED = "closed"


class Facts(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a front in the kernel. `flows`: the path behind the table works; else requests wait, whatever the table says. `is_open`:
    clients may log in. `lends`: the peer may use our volume through this front. `session`: the node at whose lending we are logged in, ""
    none; `session_works`: it can be used. `best`: the node that clients are told to prefer. `write_back`: the set's journal
    answers before the data is on the disks. `is_sized`: the device has the size of its volume; else this node has not seen that yet, or it
    has changed."""

    exists: bool = False
    table: Table = Table.FAIL
    flows: bool = True
    is_open: bool = False
    lends: bool = False
    session: str = ""
    session_works: bool = False
    best: str = ""
    write_back: bool = False
    is_sized: bool = False

    @property
    def state(self) -> State:
        if self.table is Table.REAL and self.flows:
            return State.REAL
        if self.table is Table.REMOTE and self.flows:
            return State.REMOTE
        return State.CLOSED if self.table is Table.FAIL or not self.is_open else State.HELD

    @property
    def may_wait(self) -> bool:
        """Whether requests may wait in it, also of clients whose sessions were closed."""
        return self.exists and (self.table is Table.WAIT or not self.flows)

    @property
    def is_closed(self) -> bool:
        return self.table is Table.FAIL and not self.is_open


# What the keeper of a node tells a front's machine. Each comes with `now` (BOOTTIME ns) as the second argument of `handle`.
# The keeper looks once a second at least, also while a step is under way: a longer silence means that this node stood still.


class Asked(msgspec.Struct, frozen=True, kw_only=True):
    """The event that an agent passes its action on. It waits for `AgentAnswer` with this number. `owner`: the other node that is promoted,
    "" none. `successor`: the node that is to be promoted next, "" none."""

    number: int
    action: str
    owner: str = ""
    successor: str = ""
    notice: Notice | None = None


class Looked(msgspec.Struct, frozen=True, kw_only=True):
    """The event that the keeper has looked at the front. `flows` is as in `Facts`, or None if a step was changing the table. `client_lost`:
    since requests were last seen to flow, a client's connection has ended or is silent, so that the client may have sent its requests by
    another path. `borrower_silent`: the controller to which we lend is silent. `copies`: good copies of the write-back journal, None
    without a journal."""

    flows: bool | None = None
    client_lost: bool = False
    borrower_silent: bool = False
    copies: int | None = None


class Done(msgspec.Struct, frozen=True, kw_only=True):
    """The event that the step is over, and the kernel has `facts`. `why`: what went wrong, "" nothing. `client_lost`: the step was not
    taken because of it (`Put.checked`)."""

    facts: Facts
    why: str = ""
    client_lost: bool = False


class Resized(msgspec.Struct, frozen=True):
    """The event that the volume behind the device has another size than the device."""


class TimerFired(msgspec.Struct, frozen=True, kw_only=True):
    name: str


Event = Union[Asked, Looked, Done, Resized, TimerFired]


# Of the steps one is under way at a time; its end is told as `Done`.


class Create(msgspec.Struct, frozen=True):
    """The step that makes the device and its export, closed."""


class Remove(msgspec.Struct, frozen=True):
    """The step that removes the device and its export. Nothing uses them."""


class Put(msgspec.Struct, frozen=True, kw_only=True):
    """The step that changes what is behind the device. What waits is sent on to it. `checked`: only if no client was lost since requests
    last flowed, looked at as the last thing before."""

    table: Table
    checked: bool = False


class OpenSessions(msgspec.Struct, frozen=True):
    """The step that lets clients log in."""


class CloseSessions(msgspec.Struct, frozen=True):
    """The step that closes the clients' sessions: none hears or sends anything any more. Their requests may still wait:
    `Put(table=FAIL)` comes next."""


class Lend(msgspec.Struct, frozen=True):
    """The step that lets the peer use this front, under a name that is never used again."""


class TakeBack(msgspec.Struct, frozen=True):
    """The step that ends the lending. What the peer has sent already is carried out first."""


class Find(msgspec.Struct, frozen=True, kw_only=True):
    """The step that asks whether `owner` lends. The answer comes in half a second, also where the owner is dead."""

    owner: str


class LogIn(msgspec.Struct, frozen=True, kw_only=True):
    """The step that logs in to the volume that `owner` lends, after it was found."""

    owner: str


class LogOut(msgspec.Struct, frozen=True):
    pass


class Prefer(msgspec.Struct, frozen=True, kw_only=True):
    """The step that tells the clients (ALUA) whose path is the best."""

    node: str


class SetWriteBack(msgspec.Struct, frozen=True, kw_only=True):
    on: bool


Step = Union[
    Create, Remove, Put, OpenSessions, CloseSessions, Lend, TakeBack, Find, LogIn, LogOut, Prefer, SetWriteBack
]


class AgentAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to the agent that waits. `code` is one of OCF; `reason`: one sentence, "" none."""

    number: int
    code: int
    reason: str = ""


class SetTimer(msgspec.Struct, frozen=True, kw_only=True):
    """The effect that sets a timer. A later one of the same name replaces it; one that comes late is harmless."""

    name: str
    at: int


class LogLine(msgspec.Struct, frozen=True, kw_only=True):
    """The effect that writes a line to the log of the node."""

    severity: str
    text: str


Effect = Union[Step, AgentAnswer, SetTimer, LogLine]


# What a promotable clone's environment says of its instances (`notify=true`). Source: Pacemaker's CRM_meta_notify_*.

_PREFIX = "OCF_RESKEY_CRM_meta_"
_OLD_NAMES = {"promoted_uname": "master_uname"}  # before Pacemaker 2.1


class Notice(msgspec.Struct, frozen=True, kw_only=True):
    """A notification of a clone: `operation` will be or was done on `nodes`."""

    is_before: bool
    operation: str
    nodes: tuple[str, ...] = ()


def notice_in(environment: Mapping[str, str]) -> Notice | None:
    """The notification that an agent's environment describes, or None where the action is no notification."""
    kind, operation = (environment.get(f"{_PREFIX}notify_{name}", "").strip() for name in ("type", "operation"))
    if kind not in ("pre", "post") or not operation:
        return None
    return Notice(is_before=kind == "pre", operation=operation, nodes=nodes_in(environment, f"{operation}_uname"))


def nodes_in(environment: Mapping[str, str], name: str) -> tuple[str, ...]:
    """The nodes of a list in the environment, such as `promoted_uname`."""
    given = environment.get(f"{_PREFIX}notify_{name}")
    if given is None:
        given = environment.get(f"{_PREFIX}notify_{_OLD_NAMES.get(name, name)}", "")
    return tuple(given.split())


def successor_in(environment: Mapping[str, str]) -> str:
    """The node that is to be promoted next, "" if there is none."""
    return next(iter(nodes_in(environment, "promote_uname")), "")


def owner_in(environment: Mapping[str, str], me: str) -> str:
    """The other node that is promoted and stays so, "" if there is none, or nobody has told."""
    leaving = nodes_in(environment, "demote_uname") + nodes_in(environment, "stop_uname")
    return next((node for node in nodes_in(environment, "promoted_uname") if node != me and node not in leaving), "")
