"""The inputs and outputs of the engine, quorate's own replacement for Corosync's membership and messaging.

The engine does no I/O. A *driver* (the real daemon or the simulator) passes it *events*, such as a received packet. The
engine returns *effects*, such as "send this packet", which the driver executes in list order.
"""

from __future__ import annotations

from enum import IntEnum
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
from quorate.model.engine import wire
from quorate.model.ids import NodeId

# The driver creates the events below, and passes the current time `now` with each. It has five duties:
# 1. It passes a packet on only after the header check, the source check, the seal (authenticated encryption) and
#    `replay.ReplayGuard` have accepted it. Challenge and ChallengeAnswer packets do not reach the engine, except for
#    the answers to the engine's MTU probes.
# 2. It does not decode an authentic packet in an unsupported protocol version, but reports the problem "version" with
#    the header's `version` and `oldest`. It answers a challenge in the version of that challenge.
# 3. It drains the sockets before it fires timers, so that timeouts are checked only after all received packets.
# 4. It fires each timer once, at or after its time. Setting a timer again moves it.
# 5. It seals the packets of the forwarded link for `Forwarder.wrap`. It opens an envelope for this node itself, and
#    checks the datagram in it like any other, except for the source address.


class Started(msgspec.Struct, frozen=True, kw_only=True):
    """The first event.

    `incarnation` is 128 random bits that identify this run of the engine. `counter_floor` is the highest value that
    `StoreViewCounter` has ever stored on this node or, if there is none (a new disk), the wall-clock time in seconds.
    """

    incarnation: int
    counter_floor: int
    # The driver sends `ViewCounterStored`. Otherwise each write is durable before the next effect, as in a simulation.
    confirms_writes: bool = False


class ViewCounterStored(msgspec.Struct, frozen=True, kw_only=True):
    """The value of a `StoreViewCounter` has become durable."""

    value: int


class PacketReceived(msgspec.Struct, frozen=True, kw_only=True):
    link: str
    peer: NodeId
    incarnation: int
    packet: wire.Packet
    size: int


class LinkSendFailed(msgspec.Struct, frozen=True, kw_only=True):
    """Sending on a link failed (no route, cable unplugged, device gone). The engine merely reports the error. It
    declares a peer lost only when the peer is silent.
    """

    link: str
    cause: str


class PacketRefused(msgspec.Struct, frozen=True, kw_only=True):
    """The driver has refused a packet (bad seal, replay, foreign cluster, ...). The engine reports it as a
    rate-limited `Diagnosis`.
    """

    code: str
    peer: NodeId | None
    link: str | None
    fields: tuple[tuple[str, str], ...] = ()


class StopRequested(msgspec.Struct, frozen=True, kw_only=True):
    """Stop the engine cleanly (SIGTERM), sending a good-bye to the peers. No event may follow; the driver exits after
    the effects.
    """

    cause: str


Event = Union[
    Started,
    ViewCounterStored,
    PacketReceived,
    TimerFired,
    ManagerRequest,
    ManagerGone,
    ManagerRevived,
    LinkSendFailed,
    PacketRefused,
    StopRequested,
]


class Priority(IntEnum):
    """The send priority on a slow link. Lower values go first."""

    BEAT = 0
    CONTROL = 1
    NORMAL = 2
    BULK = 3


class SendPacket(msgspec.Struct, frozen=True):
    """Send one packet to some peers over one link: encode and seal it once, and send it to each peer.

    The packet may be lost. The engine has already paced slow links, so the driver sends at once. It drops a packet that
    the system refuses, and reports a `LinkSendFailed`.
    """

    link: str
    peers: tuple[NodeId, ...]
    packet: wire.Packet
    priority: Priority
    version: int  # the protocol version to encode in; all these peers support it
    # if not 0, the path has a small MTU, and a larger packet must be split into parts of this size
    datagram_bytes: int = 0


class StoreViewCounter(msgspec.Struct, frozen=True):
    """Write `value` to disk as an upper limit for the view counter, which numbers the memberships (views).

    After a restart, the engine counts on from the stored value, so that no view number is used twice. The effect occurs
    after the start of any node, and then about once in 500 views. The driver repeats a failed write, and may skip a
    value in favour of a later one.
    """

    value: int


Effect = Union[SendPacket, SetTimer, CancelTimer, ToManager, StoreViewCounter, EngineReport]
