"""The manager's look at the nodes that are not in the cluster: whether anything shows that they are alive, such as an echo or a refused
heartbeat.

While a node is away, its addresses are asked for an echo every two seconds; what the engine says of its packets and links is noted. All
members are told (`core/manager/signs`). Nothing is decided here.
"""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Awaitable, Callable, Collection, Iterator
from ipaddress import ip_address

from quorate.core import events
from quorate.core.manager.engine_restarts import REFUSED
from quorate.core.manager.signs import ATTRIBUTE, Sign, kind_of, written
from quorate.host import clock
from quorate.host.probes import ProbeError, echo, only_icmp6
from quorate.model.engine import group
from quorate.model.ids import SECOND, NodeId
from quorate.model.settings import NetworkLink, SerialLink, Settings

from .own_attributes import OwnWord

LOOK_SECONDS = 1.0
PAUSE_SECONDS = 1.5
REFUSED_NS = 3 * SECOND  # a kernel may refuse one packet in a second only
STEADY_NS = SECOND  # a group that has just changed may still lose what is said
AGAIN_NS = 20 * SECOND
PACKETS_NS = 12 * SECOND  # the engine tells of them every ten seconds
_OF_THE_NETWORK = (  # no sign of a peer's life
    "send-error",
    "not-open",
    "one-way",
    "large-lost",
    "small-mtu",
    group.MTU_RESTORED,
    "proving",
    "paused",
    "replay",
    "duplicate-id",
)

Ask = Callable[[Collection[str]], Awaitable[set[str]]]


async def answering(addresses: Collection[str]) -> set[str]:
    """The addresses that answer an echo."""
    try:
        seen = await echo.ask(list(addresses), LOOK_SECONDS)
    except ProbeError:
        return set()
    return {address for address, one in seen.items() if one.answered_us is not None}


class LifeLook:
    """Looks whether the machines of absent nodes still answer on the network. `on_event` is given what the engine says; lives in the
    manager's loop."""

    def __init__(
        self,
        settings: Settings,
        post: Callable[[events.Event], None],
        ask: Ask = answering,
        now: Callable[[], int] = clock.now,
    ) -> None:
        self._settings = settings
        self._links: dict[str, NetworkLink] = {
            link.name: link for link in settings.links if not isinstance(link, SerialLink)
        }
        self._word = OwnWord(ATTRIBUTE, post, private=True)
        self._ask = ask
        self._now = now
        self._members: tuple[int, ...] | None = None  # None: no view yet
        self._changed_at = self._said_at = 0
        self._up: set[tuple[str, str]] = set()
        self._told: dict[tuple[str, str], tuple[int, Sign]] = {}  # by node and kind: until when it counts
        self._task: asyncio.Task[None] | None = None

    def begin(self, former: LifeLook | None = None) -> None:
        """Begin to watch. `former`: the one for the settings before."""
        if former is not None:
            self._members, self._up, self._word = former._members, former._up, former._word
            self._word.forget()
        self._task = asyncio.get_running_loop().create_task(self._watch())

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    def on_event(self, event: group.EngineEvent) -> None:
        match event:
            case group.ViewChanged():
                self._members, self._changed_at = event.view.members, self._now()
                self._word.forget()
            case group.EngineGone():
                self._up.clear()
            case group.LinkChanged() if (name := self._settings.name_of(event.peer)) is not None:
                (self._up.add if event.up else self._up.discard)((name, event.link))
            case group.Diagnosis() if event.code not in _OF_THE_NETWORK:
                self._diagnosed(event)

    def _diagnosed(self, event: group.Diagnosis) -> None:
        link = self._links.get(event.link or "")
        name = None if event.peer is None else self._settings.name_of(event.peer)
        source = event.fields.get("source", "")
        if name is None and link is not None:
            name = next((node for node, address in link.addresses.items() if address == source), None)
        if name is None or name == self._settings.node or event.link is None:
            return
        address = source or (link.addresses[name] if link is not None else event.link)
        kind, lasts = ("refuses", REFUSED_NS) if event.code == REFUSED else (kind_of(event.code), PACKETS_NS)
        self._told[name, kind] = self._now() + lasts, Sign(kind=kind, node=name, link=event.link, address=address)

    async def _watch(self) -> None:
        while True:
            await self.look()
            await asyncio.sleep(PAUSE_SECONDS)

    async def look(self) -> None:
        members = self._members
        if members is None or self._now() < self._changed_at + STEADY_NS:
            return
        away = [node.name for node in self._settings.nodes if node.id not in members]
        signs = list(await self._seen(away)) if away else []
        if members != self._members:
            return
        if signs and self._now() >= self._said_at + AGAIN_NS:
            self._said_at = self._now()
            self._word.forget()
        self._word.say(written(signs))

    async def _seen(self, away: Collection[str]) -> Iterator[Sign]:
        places = {link.addresses[name]: (name, link.name) for link in self._links.values() for name in away}
        answers = await self._ask(places) if places else set()
        now = self._now()
        found = [Sign(kind="answers", node=places[each][0], link=places[each][1], address=each) for each in answers]
        found += [Sign(kind="heard", node=name, link=link) for name, link in self._up if name in away]
        found += [sign for until, sign in self._told.values() if sign.node in away and now < until]
        own: set[str] = set()  # what this machine does itself shows nobody else's life
        for address in {each.address for each in found if each.address and each.link in self._links}:
            if await asyncio.to_thread(echo.is_own, address):
                own.add(address)
        return iter([each for each in found if each.address not in own])


# Hears that a peer's kernel refuses heartbeats: its machine is alive, and no engine runs there.
# A kernel answers what is sent to a port without a process by an ICMP error (port unreachable), a machine without power by nothing, and
# one whose engine hangs by nothing either. Heartbeats go on to a lost peer, so there is such an error at least once a second. It is read
# from a raw socket, because it belongs to the engine's or Corosync's own sockets. Where there is none (no root, a firewall that drops
# them, a multicast or serial link) nothing is told, and such a peer is taken for dead a little sooner.
# What counts: an error from the peer's own address about a packet from this node's address of that link to the port of that link.


GAP_NS = SECOND // 2  # one word in so long for each peer
_UNREACHABLE, _PORT = 3, 3  # RFC 792
_UNREACHABLE6, _PORT6 = 1, 4  # RFC 4443
_ICMP_FILTER, _ICMP6_FILTER, _SOL_RAW = 1, 1, 255  # linux/icmp.h, linux/icmpv6.h
_UDP = 17
_PACKETS_PER_TURN = 64
_PACKET_MAX = 2048

Place = tuple[str, str, int]  # own address, the peer's, port


class Refusals:
    """Listens for the ICMP errors by which a peer's kernel refuses heartbeats. Lives in the manager's loop. `post` is given a Diagnosis
    with the peer."""

    def __init__(
        self, settings: Settings, post: Callable[[group.Diagnosis], None], now: Callable[[], int] = clock.now
    ) -> None:
        self._post = post
        self._now = now
        self._told: dict[int, int] = {}
        self._sockets: list[socket.socket] = []
        self._places: dict[Place, tuple[int, str]] = {}
        for link in settings.links:
            if isinstance(link, SerialLink):
                continue
            own = _plain(link.addresses[settings.node])
            for node in settings.nodes:
                if node.name != settings.node:
                    self._places[own, _plain(link.addresses[node.name]), link.port] = (node.id, link.name)

    def begin(self) -> str:
        """Why nothing can be heard, or nothing."""
        for version in sorted({ip_address(own).version for own, _, _ in self._places}):
            try:
                made = _open(version)
            except OSError as error:
                return str(error.strerror)
            self._sockets.append(made)
            asyncio.get_running_loop().add_reader(made.fileno(), self._readable, made, version)
        return ""

    def close(self) -> None:
        for made in self._sockets:
            asyncio.get_running_loop().remove_reader(made.fileno())
            made.close()
        self._sockets.clear()

    def _readable(self, made: socket.socket, version: int) -> None:
        for _ in range(_PACKETS_PER_TURN):
            try:
                data, sender = made.recvfrom(_PACKET_MAX)
            except OSError:
                return  # nothing more
            place = refused(data) if version == 4 else refused6(data)
            if place is not None and place[1] == _plain(str(sender[0])):
                self._hear(place)

    def _hear(self, place: Place) -> None:
        found = self._places.get(place)
        if found is None:
            return
        peer, link = found
        now = self._now()
        if now - self._told.get(peer, -GAP_NS) >= GAP_NS:
            self._told[peer] = now
            self._post(group.Diagnosis(code=REFUSED, peer=NodeId(peer), link=link, fields={}))


def refused(packet: bytes) -> Place | None:
    """Read an IPv4 packet with an ICMP error: who sent what was refused, to whom, to which port."""
    if len(packet) < 20:
        return None
    inner = packet[(packet[0] & 15) * 4 :]
    if len(inner) < 8 + 20 or inner[0] != _UNREACHABLE or inner[1] != _PORT:
        return None
    quoted = inner[8:]
    udp = quoted[(quoted[0] & 15) * 4 :]
    if quoted[9] != _UDP or len(udp) < 4:
        return None
    return socket.inet_ntoa(quoted[12:16]), socket.inet_ntoa(quoted[16:20]), struct.unpack("!H", udp[2:4])[0]


def refused6(packet: bytes) -> Place | None:
    """The same of an ICMPv6 message, which comes without its header."""
    if len(packet) < 8 + 40 + 4 or packet[0] != _UNREACHABLE6 or packet[1] != _PORT6:
        return None
    quoted = packet[8:]
    if quoted[6] != _UDP:
        return None
    own, peer = (socket.inet_ntop(socket.AF_INET6, quoted[at : at + 16]) for at in (8, 24))
    return own, peer, struct.unpack("!H", quoted[42:44])[0]


def _plain(address: str) -> str:
    return str(ip_address(address.partition("%")[0]))


def _open(version: int) -> socket.socket:
    family, protocol = (
        (socket.AF_INET, socket.IPPROTO_ICMP) if version == 4 else (socket.AF_INET6, socket.IPPROTO_ICMPV6)
    )
    made = socket.socket(family, socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, protocol)
    if version == 4:
        made.setsockopt(_SOL_RAW, _ICMP_FILTER, struct.pack("=I", 0xFFFFFFFF & ~(1 << _UNREACHABLE)))
    else:
        made.setsockopt(socket.IPPROTO_ICMPV6, _ICMP6_FILTER, only_icmp6(_UNREACHABLE6))
    return made
