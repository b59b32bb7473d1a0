"""What the Corosync engine's machine hears and what it asks for.

The driver's duties: events of the group (`TotemChanged`, `MembersChanged`, `Received`) in the order in which Corosync
gives them, `Drained` when nothing more waits; quorum's events as they come; each `Multicast` is answered at once by
`Sent`. `JoinGroup` opens a new handle (and tries again until it holds), `LeaveGroup` closes it: nothing of a closed
handle may be handed over any more. When Corosync dies: `Lost`, and nothing until it is there again, then `CorosyncFound`.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.core.engine import CancelTimer as CancelTimer
from quorate.core.engine import EngineReport as EngineReport
from quorate.core.engine import ManagerBack as ManagerBack
from quorate.core.engine import ManagerGone as ManagerGone
from quorate.core.engine import ManagerRequest as ManagerRequest
from quorate.core.engine import SetTimer as SetTimer
from quorate.core.engine import TimerFired as TimerFired
from quorate.core.engine import ToManager as ToManager


class Ring(msgspec.Struct, frozen=True, order=True):
    """Corosync's name for one membership of nodes; the sequence grows."""

    sequence: int
    node: int


class CorosyncFound(msgspec.Struct, frozen=True):
    """Corosync answers."""


class Lost(msgspec.Struct, frozen=True, kw_only=True):
    """Corosync is gone, or threw this client out."""

    cause: str


class TotemChanged(msgspec.Struct, frozen=True, kw_only=True):
    """The event that Corosync has formed a new ring. It comes in the group's stream: from here on messages belong to this ring."""

    ring: Ring
    nodes: tuple[int, ...]


class MembersChanged(msgspec.Struct, frozen=True, kw_only=True):
    """The event that the members of the group have changed. It comes in the group's stream, and names the nodes whose engine is in the
    group. A node in both `left` and `joined` has another run of its engine."""

    members: tuple[int, ...]
    left: tuple[int, ...] = ()
    joined: tuple[int, ...] = ()


class Received(msgspec.Struct, frozen=True, kw_only=True):
    """The event that a message has arrived in the group's stream. This node's own messages arrive too."""

    node: int
    data: bytes


class Drained(msgspec.Struct, frozen=True):
    """Nothing more of the group's stream waits."""


class QuorumChanged(msgspec.Struct, frozen=True, kw_only=True):
    """The event that Corosync's quorum service reports its state. It comes on a stream of its own, so it may come before or after the
    group's news of the ring."""

    ring: Ring
    nodes: tuple[int, ...]
    quorate: bool


class Sent(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to `Multicast`: queued by Corosync (not delivered yet), or "try again"."""

    accepted: bool


class Paused(msgspec.Struct, frozen=True, kw_only=True):
    """The event that this process, or Corosync under it, did not run for longer than the token."""

    gap_ms: int


Event = Union[
    CorosyncFound,
    Lost,
    TotemChanged,
    MembersChanged,
    Received,
    Drained,
    QuorumChanged,
    Sent,
    ManagerRequest,
    ManagerGone,
    ManagerBack,
    Paused,
    TimerFired,
]


class JoinGroup(msgspec.Struct, frozen=True):
    pass


class LeaveGroup(msgspec.Struct, frozen=True):
    pass


class Multicast(msgspec.Struct, frozen=True, kw_only=True):
    data: bytes


Effect = Union[JoinGroup, LeaveGroup, Multicast, ToManager, SetTimer, CancelTimer, EngineReport]
