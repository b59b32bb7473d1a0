"""Collects signs of life from nodes that are not in the cluster, such as an echo reply or a refused heartbeat.

While a node is offline, its addresses are pinged about every two seconds, and the engine's reports about its packets
and links are recorded. The signs are published to all members as a node attribute (`core/manager/signs`). Nothing is
decided here.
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
REFUSED_NS = 3 * SECOND  # how long a refusal counts as a sign; a kernel may send only one such error per second
STEADY_NS = SECOND  # wait this long after a membership change, when messages may still be lost
AGAIN_NS = 20 * SECOND
# how long a received packet counts as a sign; the engine reports them every ten seconds
PACKETS_NS = 12 * SECOND
_OF_THE_NETWORK = (  # diagnoses that are not a sign of life from a peer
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
    """Ping the addresses, and return those that reply."""
    try:
        seen = await echo.ask(list(addresses), LOOK_SECONDS)
    except ProbeError:
        return set()
    return {address for address, one in seen.items() if one.answered_us is not None}


class LifeLook:
    """Checks whether the machines of absent nodes still respond on the network.

    It runs in the manager's event loop. `on_event` must be called with the engine's events.
    """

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
        self._members: tuple[int, ...] | None = None  # None before the first membership view
        self._changed_at = self._said_at = 0
        self._up: set[tuple[str, str]] = set()  # (node, link) pairs that the engine reports as up
        self._told: dict[tuple[str, str], tuple[int, Sign]] = {}  # (expiry time, sign), by node and kind
        self._task: asyncio.Task[None] | None = None

    def begin(self, former: LifeLook | None = None) -> None:
        """Start watching. `previous` is the instance for the previous settings, whose state is taken over."""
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
        """Collect the signs of life of all absent nodes, and publish them."""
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
        own: set[str] = set()  # this machine's own addresses say nothing about another node
        for address in {each.address for each in found if each.address and each.link in self._links}:
            if await asyncio.to_thread(echo.is_own, address):
                own.add(address)
        return iter([each for each in found if each.address not in own])


# Detecting that a peer's kernel refuses heartbeats, which means that its machine is alive but runs no engine. A kernel
# answers a packet to a closed port with an ICMP error (port unreachable). A machine without power sends nothing, and
# neither does one whose engine hangs. Heartbeats to a lost peer continue, so such an error arrives at least once a
# second. It is read from a raw socket, because it is addressed to the sockets of the engine or of Corosync. If no error
# can be seen (no root, a firewall drops it, a multicast or serial link), nothing is reported, and the peer is
# considered dead a little sooner. An error counts only if it comes from the peer's own address, and concerns a packet
# from this node's address on that link to the link's port.


GAP_NS = SECOND // 2  # minimum time between reports for one peer
_UNREACHABLE, _PORT = 3, 3  # RFC 792
_UNREACHABLE6, _PORT6 = 1, 4  # RFC 4443
_ICMP_FILTER, _ICMP6_FILTER, _SOL_RAW = 1, 1, 255  # linux/icmp.h, linux/icmpv6.h
_UDP = 17
_PACKETS_PER_TURN = 64
_PACKET_MAX = 2048

Place = tuple[str, str, int]  # local address, peer's address, port


class Refusals:
    """Listens for the ICMP errors with which a peer's kernel refuses heartbeats.

    It runs in the manager's event loop, and calls `post` with a Diagnosis that names the peer.
    """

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
        """Open the raw sockets. Return why that failed, or "" on success."""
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
                return  # no more packets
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
    """Parse an IPv4 packet with an ICMP port-unreachable error. Return the refused packet's source, destination and
    port, or None.
    """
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
    """Parse an ICMPv6 message as `parse_refusal` does. The message arrives without its IP header."""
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
