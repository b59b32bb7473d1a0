"""Collects signs of life from nodes that are not in the cluster, such as an echo reply or a refused heartbeat.

While a node is offline, its addresses are pinged about every two seconds, and the engine's reports about its packets
and links are recorded. The signs are published to all members as a node attribute (`core/manager/signs_of_life`). Nothing is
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
from quorate.core.manager.signs_of_life import ATTRIBUTE, Sign, encode_signs, kind_of
from quorate.host import clock
from quorate.host.probes import ProbeError, echo, only_icmp6
from quorate.model.engine import group
from quorate.model.ids import SECOND, NodeId
from quorate.model.settings import NetworkLink, SerialLink, Settings

from .own_attributes import OwnAttribute

ECHO_TIMEOUT_SECONDS = 1.0
PAUSE_SECONDS = 1.5
REFUSED_NS = 3 * SECOND  # how long a refusal counts as a sign; a kernel may send only one such error per second
STEADY_NS = SECOND  # wait this long after a membership change, when messages may still be lost
REPUBLISH_NS = 20 * SECOND
# how long a received packet counts as a sign; the engine reports them every ten seconds
PACKETS_NS = 12 * SECOND
_NETWORK_CODES = (  # diagnoses that are not a sign of life from a peer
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

Ping = Callable[[Collection[str]], Awaitable[set[str]]]


async def ping_addresses(addresses: Collection[str]) -> set[str]:
    """Ping the addresses, and return those that reply."""
    try:
        results = await echo.ask(list(addresses), ECHO_TIMEOUT_SECONDS)
    except ProbeError:
        return set()
    return {address for address, result in results.items() if result.answered_us is not None}


class AbsentNodeWatch:
    """Checks whether the machines of absent nodes still respond on the network.

    It runs in the manager's event loop. `on_event` must be called with the engine's events.
    """

    def __init__(
        self,
        settings: Settings,
        post: Callable[[events.Event], None],
        ping: Ping = ping_addresses,
        now: Callable[[], int] = clock.now,
    ) -> None:
        self._settings = settings
        self._links: dict[str, NetworkLink] = {
            link.name: link for link in settings.links if not isinstance(link, SerialLink)
        }
        self._attribute = OwnAttribute(ATTRIBUTE, post, private=True)
        self._ping = ping
        self._now = now
        self._members: tuple[int, ...] | None = None  # None before the first membership view
        self._changed_at = self._published_at = 0
        self._up: set[tuple[str, str]] = set()  # (node, link) pairs that the engine reports as up
        self._reported_signs: dict[tuple[str, str], tuple[int, Sign]] = {}  # (expiry time, sign), by node and kind
        self._task: asyncio.Task[None] | None = None

    def begin(self, previous: AbsentNodeWatch | None = None) -> None:
        """Start watching. `previous` is the instance for the previous settings, whose state is taken over."""
        if previous is not None:
            self._members, self._up, self._attribute = previous._members, previous._up, previous._attribute
            self._attribute.forget()
        self._task = asyncio.get_running_loop().create_task(self._watch())

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    def on_event(self, event: group.EngineEvent) -> None:
        match event:
            case group.ViewChanged():
                self._members, self._changed_at = event.view.members, self._now()
                self._attribute.forget()
            case group.EngineGone():
                self._up.clear()
            case group.LinkChanged() if (name := self._settings.name_of(event.peer)) is not None:
                (self._up.add if event.up else self._up.discard)((name, event.link))
            case group.Diagnosis() if event.code not in _NETWORK_CODES:
                self._on_diagnosis(event)

    def _on_diagnosis(self, event: group.Diagnosis) -> None:
        link = self._links.get(event.link or "")
        name = None if event.peer is None else self._settings.name_of(event.peer)
        source = event.fields.get("source", "")
        if name is None and link is not None:
            name = next((node for node, address in link.addresses.items() if address == source), None)
        if name is None or name == self._settings.node or event.link is None:
            return
        address = source or (link.addresses[name] if link is not None else event.link)
        kind, lifetime_ns = ("refuses", REFUSED_NS) if event.code == REFUSED else (kind_of(event.code), PACKETS_NS)
        self._reported_signs[name, kind] = (
            self._now() + lifetime_ns,
            Sign(kind=kind, node=name, link=event.link, address=address),
        )

    async def _watch(self) -> None:
        while True:
            await self.probe()
            await asyncio.sleep(PAUSE_SECONDS)

    async def probe(self) -> None:
        """Collect the signs of life of all absent nodes, and publish them."""
        members = self._members
        if members is None or self._now() < self._changed_at + STEADY_NS:
            return
        absent = [node.name for node in self._settings.nodes if node.id not in members]
        signs = list(await self._collect_signs(absent)) if absent else []
        if members != self._members:
            return
        if signs and self._now() >= self._published_at + REPUBLISH_NS:
            self._published_at = self._now()
            self._attribute.forget()
        self._attribute.publish(encode_signs(signs))

    async def _collect_signs(self, absent: Collection[str]) -> Iterator[Sign]:
        targets = {link.addresses[name]: (name, link.name) for link in self._links.values() for name in absent}
        responders = await self._ping(targets) if targets else set()
        now = self._now()
        signs = [
            Sign(kind="answers", node=targets[responder][0], link=targets[responder][1], address=responder)
            for responder in responders
        ]
        signs += [Sign(kind="heard", node=name, link=link) for name, link in self._up if name in absent]
        signs += [sign for until, sign in self._reported_signs.values() if sign.node in absent and now < until]
        own: set[str] = set()  # this machine's own addresses say nothing about another node
        for address in {
            candidate.address for candidate in signs if candidate.address and candidate.link in self._links
        }:
            if await asyncio.to_thread(echo.is_own, address):
                own.add(address)
        return iter([candidate for candidate in signs if candidate.address not in own])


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

Flow = tuple[str, str, int]  # local address, peer's address, port


class Refusals:
    """Listens for the ICMP errors with which a peer's kernel refuses heartbeats.

    It runs in the manager's event loop, and calls `post` with a Diagnosis that names the peer.
    """

    def __init__(
        self, settings: Settings, post: Callable[[group.Diagnosis], None], now: Callable[[], int] = clock.now
    ) -> None:
        self._post = post
        self._now = now
        self._reported_at: dict[int, int] = {}
        self._sockets: list[socket.socket] = []
        self._peers_by_flow: dict[Flow, tuple[int, str]] = {}
        for link in settings.links:
            if isinstance(link, SerialLink):
                continue
            own = _normalize(link.addresses[settings.node])
            for node in settings.nodes:
                if node.name != settings.node:
                    self._peers_by_flow[own, _normalize(link.addresses[node.name]), link.port] = (node.id, link.name)

    def begin(self) -> str:
        """Open the raw sockets. Return why that failed, or "" on success."""
        for version in sorted({ip_address(own).version for own, _, _ in self._peers_by_flow}):
            try:
                sock = _open(version)
            except OSError as error:
                return str(error.strerror)
            self._sockets.append(sock)
            asyncio.get_running_loop().add_reader(sock.fileno(), self._on_readable, sock, version)
        return ""

    def close(self) -> None:
        for sock in self._sockets:
            asyncio.get_running_loop().remove_reader(sock.fileno())
            sock.close()
        self._sockets.clear()

    def _on_readable(self, sock: socket.socket, version: int) -> None:
        for _ in range(_PACKETS_PER_TURN):
            try:
                data, sender = sock.recvfrom(_PACKET_MAX)
            except OSError:
                return  # no more packets
            flow = parse_refusal(data) if version == 4 else parse_refusal6(data)
            if flow is not None and flow[1] == _normalize(str(sender[0])):
                self._on_refusal(flow)

    def _on_refusal(self, flow: Flow) -> None:
        entry = self._peers_by_flow.get(flow)
        if entry is None:
            return
        peer, link = entry
        now = self._now()
        if now - self._reported_at.get(peer, -GAP_NS) >= GAP_NS:
            self._reported_at[peer] = now
            self._post(group.Diagnosis(code=REFUSED, peer=NodeId(peer), link=link, fields={}))


def parse_refusal(packet: bytes) -> Flow | None:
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


def parse_refusal6(packet: bytes) -> Flow | None:
    """Parse an ICMPv6 message as `parse_refusal` does. The message arrives without its IP header."""
    if len(packet) < 8 + 40 + 4 or packet[0] != _UNREACHABLE6 or packet[1] != _PORT6:
        return None
    quoted = packet[8:]
    if quoted[6] != _UDP:
        return None
    own, peer = (socket.inet_ntop(socket.AF_INET6, quoted[at : at + 16]) for at in (8, 24))
    return own, peer, struct.unpack("!H", quoted[42:44])[0]


def _normalize(address: str) -> str:
    return str(ip_address(address.partition("%")[0]))


def _open(version: int) -> socket.socket:
    family, protocol = (
        (socket.AF_INET, socket.IPPROTO_ICMP) if version == 4 else (socket.AF_INET6, socket.IPPROTO_ICMPV6)
    )
    sock = socket.socket(family, socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, protocol)
    if version == 4:
        sock.setsockopt(_SOL_RAW, _ICMP_FILTER, struct.pack("=I", 0xFFFFFFFF & ~(1 << _UNREACHABLE)))
    else:
        sock.setsockopt(socket.IPPROTO_ICMPV6, _ICMP6_FILTER, only_icmp6(_UNREACHABLE6))
    return sock
