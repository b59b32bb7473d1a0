"""What the embedded engine accepts, and what it asks for. The driver carries effects out in list order."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import IntEnum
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
from quorate.model.engine import wire
from quorate.model.ids import NodeId

# What the embedded engine accepts. The driver (host or simulator) makes these; `now` comes beside each.
#
# The driver's duties:
# * A packet is given only after header check, source check, seal and `replay.Gatekeeper` have passed it; Challenge and
#   ChallengeAnswer stay below the engine, except for the answers to its MTU probes.
# * An authentic packet written in a version that this node does not speak is not decoded but told as LinkTrouble
#   "version" with the header's `version` and `oldest`. Answers to challenges are written in the version of what they answer.
# * Sockets are drained before timers are fired, so that silence is judged after what has arrived was heard.
# * Timers fire at or after their time, each once; a timer set again moves.


class Started(msgspec.Struct, frozen=True, kw_only=True):
    """First event. `incarnation`: 128 random bits of this run. `counter_floor`: the highest value that `StoreCounter`
    ever stored on this node; if there is none (a new disk), the wall clock's seconds."""

    incarnation: int
    counter_floor: int


class PacketReceived(msgspec.Struct, frozen=True, kw_only=True):
    link: str
    peer: NodeId
    incarnation: int
    packet: wire.Packet
    size: int


class LinkFault(msgspec.Struct, frozen=True, kw_only=True):
    """Sending on a link failed (no route, cable out, device gone). A report: only silence takes a peer away."""

    link: str
    cause: str


class CarrierTurned(msgspec.Struct, frozen=True, kw_only=True):
    """The card of this node's end of a link has lost its carrier, or has one. A LinkFault that says so to people comes first."""

    link: str
    has_carrier: bool


class LinkTrouble(msgspec.Struct, frozen=True, kw_only=True):
    """Something refused below the engine (bad seal, replay, foreign cluster, ...): a Diagnosis, rate limited here."""

    code: str
    peer: NodeId | None
    link: str | None
    fields: tuple[tuple[str, str], ...] = ()


class StopRequested(msgspec.Struct, frozen=True, kw_only=True):
    """Orderly end of this engine (SIGTERM): says good-bye. No event may follow; the driver exits after the effects."""

    cause: str


Event = Union[
    Started,
    PacketReceived,
    TimerFired,
    ManagerRequest,
    ManagerGone,
    ManagerBack,
    LinkFault,
    CarrierTurned,
    LinkTrouble,
    StopRequested,
]


class Priority(IntEnum):
    """Order on a slow link; lower goes first."""

    BEAT = 0
    CONTROL = 1
    NORMAL = 2
    BULK = 3


class SendPacket(msgspec.Struct, frozen=True):
    """One packet to some peers over one link: encode and seal once, send to each. Losing it is allowed. Pacing of
    slow links has been done; the driver sends at once and drops (reporting LinkFault) what the system refuses.
    `version`: in which it is to be written; all these peers speak it. `datagram_bytes`: if it is not 0, the path has a small MTU, and a
    larger packet is to be cut into parts of this size."""

    link: str
    peers: tuple[NodeId, ...]
    packet: wire.Packet
    priority: Priority
    version: int
    datagram_bytes: int = 0


class StoreCounter(msgspec.Struct, frozen=True):
    """Make this number durable: no view counter of a later run may be at or below it. The effects behind this one wait for it
    only with `is_used`: a view counts on what was asked for before. Once in about a thousand views, and after each start of a
    node, whose counter begins above all."""

    value: int
    is_used: bool = True


Local = Union[SetTimer, CancelTimer, ToManager, StoreCounter, EngineReport]
Effect = Union[SendPacket, Local]


def in_runs(wanted: Iterable[Effect]) -> Iterator[list[SendPacket] | Local]:
    """The same in order. Packets in a row that go by one link to the same peers are one list: they can be sent together."""
    run: list[SendPacket] = []
    for effect in wanted:
        if run and not (isinstance(effect, SendPacket) and _go_together(run[0], effect)):
            yield run
            run = []
        if isinstance(effect, SendPacket):
            run.append(effect)
        else:
            yield effect
    if run:
        yield run


def _go_together(one: SendPacket, other: SendPacket) -> bool:
    if isinstance(one.packet, wire.MtuProbe):
        return False  # virtual interfaces pass a run of datagrams whatever their size, which would mislead a probe
    same_way = (one.link, one.peers, one.priority, one.datagram_bytes) == (
        other.link,
        other.peers,
        other.priority,
        other.datagram_bytes,
    )
    return same_way and type(one.packet) is type(other.packet)  # a shared link takes some kinds to all of its nodes
