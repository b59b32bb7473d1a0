"""The inputs (*events*) and outputs (*effects*) of the state machine in `core/corosync/machine`.

That state machine is the *engine*: it uses a Corosync process group (CPG) to give the manager an agreed membership and
ordered messages. It does no I/O. The *driver*, which connects it to Corosync, must do the following:

* Deliver the events of the process group (`TotemChanged`, `MembersChanged`, `GroupMessageReceived`) in Corosync's
  order, and then `GroupStreamDrained` when no more are waiting.
* Deliver quorum events as they arrive.
* Answer each `SendMulticast` immediately with `MulticastResult`.
* Open a new handle on `JoinGroup`, retrying until it succeeds, and close it on `LeaveGroup`. No event of a closed
  handle may be delivered.
* Deliver `CorosyncLost` when Corosync dies, then nothing until it is back, and then `CorosyncFound`.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.core.engine import CancelTimer as CancelTimer
from quorate.core.engine import EngineReport as EngineReport
from quorate.core.engine import ManagerGone as ManagerGone
from quorate.core.engine import ManagerRequest as ManagerRequest
from quorate.core.engine import ManagerRevived as ManagerRevived
from quorate.core.engine import SetTimer as SetTimer
from quorate.core.engine import TimerFired as TimerFired
from quorate.core.engine import ToManager as ToManager


class RingId(msgspec.Struct, frozen=True, order=True):
    """Corosync's ring id, which identifies one node membership. The sequence number increases."""

    sequence: int
    node: int


class CorosyncFound(msgspec.Struct, frozen=True):
    """The event that Corosync is reachable."""


class CorosyncLost(msgspec.Struct, frozen=True, kw_only=True):
    """The event that Corosync has exited or has disconnected this client."""

    cause: str


class TotemChanged(msgspec.Struct, frozen=True, kw_only=True):
    """The event that Corosync has formed a new ring. It arrives in order with the group's messages, and all later
    messages belong to this ring.
    """

    ring: RingId
    nodes: tuple[int, ...]


class MembersChanged(msgspec.Struct, frozen=True, kw_only=True):
    """The event that the members of the process group have changed.

    It arrives in order with the group's messages, and names the nodes whose engine is in the group. A node in both
    `left` and `joined` has restarted its engine.
    """

    members: tuple[int, ...]
    left: tuple[int, ...] = ()
    joined: tuple[int, ...] = ()


class GroupMessageReceived(msgspec.Struct, frozen=True, kw_only=True):
    """The event that a message has arrived from the process group. This node's own messages arrive too."""

    node: int
    data: bytes


class GroupStreamDrained(msgspec.Struct, frozen=True):
    """The event that no more events of the process group are waiting."""


class QuorumChanged(msgspec.Struct, frozen=True, kw_only=True):
    """The event that Corosync's quorum service reports its state.

    It arrives on a separate connection, so it may come before or after the `TotemChanged` for the same ring.
    """

    ring: RingId
    nodes: tuple[int, ...]
    quorate: bool


class MulticastResult(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to `SendMulticast`. If `accepted`, Corosync has queued the message but not delivered it yet; otherwise it
    said "try again".
    """

    accepted: bool


class ProcessPaused(msgspec.Struct, frozen=True, kw_only=True):
    """The event that this process, or Corosync under it, did not run for longer than the token timeout."""

    gap_ms: int


Event = Union[
    CorosyncFound,
    CorosyncLost,
    TotemChanged,
    MembersChanged,
    GroupMessageReceived,
    GroupStreamDrained,
    QuorumChanged,
    MulticastResult,
    ManagerRequest,
    ManagerGone,
    ManagerRevived,
    ProcessPaused,
    TimerFired,
]


class JoinGroup(msgspec.Struct, frozen=True):
    """The effect that opens a new CPG handle and joins the process group."""

    pass


class LeaveGroup(msgspec.Struct, frozen=True):
    """The effect that closes the CPG handle and so leaves the process group."""

    pass


class SendMulticast(msgspec.Struct, frozen=True, kw_only=True):
    """The effect that sends a message to the process group. `MulticastResult` answers it."""

    data: bytes


class CancelWaitForAll(msgspec.Struct, frozen=True):
    """The effect that makes votequorum stop waiting for all nodes. It waits again when it lacks votes or restarts."""


Effect = Union[JoinGroup, LeaveGroup, SendMulticast, CancelWaitForAll, ToManager, SetTimer, CancelTimer, EngineReport]
