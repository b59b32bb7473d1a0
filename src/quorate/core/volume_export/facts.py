"""What the kernel has of a front, and the state that follows from it."""

from __future__ import annotations

import enum

import msgspec


class Table(enum.Enum):
    """What is behind the device that clients have."""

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
