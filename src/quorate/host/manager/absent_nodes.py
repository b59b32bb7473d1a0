"""Looks for signs that a node is still alive although it is not in the cluster. It runs in the manager.

Examples are a reply to a ping, or an ICMP error with which the absent node's kernel refuses a heartbeat. Such signs
hint at what keeps that node from joining. They also let the cluster check an operator's claim that it is powered off.

The addresses of an absent node are pinged about every two seconds. The engine (the membership and messaging process)
also reports any packets that it receives from that node. All signs are published to the members as a node attribute
(`core/manager/signs_of_life`), and nothing is decided here.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Collection, Iterator

from quorate.core import events
from quorate.core.lost_nodes.engine_restarts import HEARTBEAT_REFUSED_CODE
from quorate.core.manager.signs_of_life import (
    SIGNS_OF_LIFE_ATTRIBUTE,
    SignOfLife,
    encode_signs,
    sign_kind_for_diagnosis,
)
from quorate.host import clock
from quorate.host.probes import ProbeError, echo
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.settings import NetworkLink, SerialLink, Settings

from .own_attributes import AttributePublisher

ECHO_TIMEOUT_SECONDS = 1.0  # how long to wait for a ping reply
PROBE_INTERVAL_SECONDS = 1.5
# How long an ICMP refusal counts as a sign. A kernel may send only one such error per second.
REFUSAL_LIFETIME_NS = 3 * SECOND
SETTLE_DELAY_NS = SECOND  # wait this long after a membership change, when messages may still be lost
REPUBLISH_INTERVAL_NS = 20 * SECOND
# how long a received packet counts as a sign; the engine reports them every ten seconds
PACKET_LIFETIME_NS = 12 * SECOND
_IGNORED_DIAGNOSIS_CODES = (  # diagnoses that are not a sign of life from a peer
    "send-error",
    "not-open",
    "one-way",
    "forwarded",
    "large-lost",
    "small-mtu",
    group.MTU_RESTORED,
    group.OUTSIDER_NOTIFIED,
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

    It runs in the manager's event loop. `on_event` must be called with the engine's events. `post` receives the updates
    of the node attribute.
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
        self._attribute = AttributePublisher(SIGNS_OF_LIFE_ATTRIBUTE, post, private=True)
        self._ping = ping
        self._now = now
        self._members: tuple[int, ...] | None = None  # None before the first membership view
        self._membership_changed_at = self._published_at = 0
        self._links_up: set[tuple[str, str]] = set()  # (node, link) pairs that the engine reports as up
        # (node, kind of sign) -> (expiry time, sign)
        self._reported_signs: dict[tuple[str, str], tuple[int, SignOfLife]] = {}
        self._task: asyncio.Task[None] | None = None

    def start(self, previous_watch: AbsentNodeWatch | None = None) -> None:
        """Start watching. `previous_watch` is the instance for the previous settings, whose state is taken over."""
        if previous_watch is not None:
            self._members, self._links_up, self._attribute = (
                previous_watch._members,
                previous_watch._links_up,
                previous_watch._attribute,
            )
            # make the attribute be published again, even if its value is unchanged
            self._attribute.forget()
        self._task = asyncio.get_running_loop().create_task(self._watch())

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    def on_event(self, event: group.EngineEvent) -> None:
        match event:
            case group.ViewChanged():
                self._members, self._membership_changed_at = event.view.members, self._now()
                self._attribute.forget()
            case group.EngineDied():
                self._links_up.clear()
            case group.LinkChanged() if (name := self._settings.name_of(event.peer)) is not None:
                (self._links_up.add if event.up else self._links_up.discard)((name, event.link))
            case group.Diagnosis() if event.code not in _IGNORED_DIAGNOSIS_CODES:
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
        kind, lifetime_ns = (
            ("refuses", REFUSAL_LIFETIME_NS)
            if event.code == HEARTBEAT_REFUSED_CODE
            else (sign_kind_for_diagnosis(event.code), PACKET_LIFETIME_NS)
        )
        self._reported_signs[name, kind] = (
            self._now() + lifetime_ns,
            SignOfLife(kind=kind, node=name, link=event.link, address=address),
        )

    async def _watch(self) -> None:
        while True:
            await self.probe()
            await asyncio.sleep(PROBE_INTERVAL_SECONDS)

    async def probe(self) -> None:
        """Collect the signs of life of all absent nodes, and publish them."""
        members = self._members
        if members is None or self._now() < self._membership_changed_at + SETTLE_DELAY_NS:
            return
        absent_nodes = [node.name for node in self._settings.nodes if node.id not in members]
        signs = list(await self._collect_signs(absent_nodes)) if absent_nodes else []
        if members != self._members:
            return
        if signs and self._now() >= self._published_at + REPUBLISH_INTERVAL_NS:
            self._published_at = self._now()
            self._attribute.forget()  # publish the signs again, even if they are unchanged
        self._attribute.publish(encode_signs(signs))

    async def _collect_signs(self, absent_nodes: Collection[str]) -> Iterator[SignOfLife]:
        targets = {link.addresses[name]: (name, link.name) for link in self._links.values() for name in absent_nodes}
        responders = await self._ping(targets) if targets else set()
        now = self._now()
        signs = [
            SignOfLife(kind="answers", node=targets[responder][0], link=targets[responder][1], address=responder)
            for responder in responders
        ]
        signs += [
            SignOfLife(kind="heard", node=name, link=link) for name, link in self._links_up if name in absent_nodes
        ]
        signs += [
            sign for expires_at, sign in self._reported_signs.values() if sign.node in absent_nodes and now < expires_at
        ]
        local_addresses: set[str] = set()  # this machine's own addresses say nothing about another node
        for address in {
            collected_sign.address
            for collected_sign in signs
            if collected_sign.address and collected_sign.link in self._links
        }:
            with contextlib.suppress(ProbeError):  # In doubt the sign counts, which is the safe side.
                if await asyncio.to_thread(echo.is_own, address):
                    local_addresses.add(address)
        return iter([collected_sign for collected_sign in signs if collected_sign.address not in local_addresses])
