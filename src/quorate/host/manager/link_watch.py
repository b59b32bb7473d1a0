"""Diagnoses why a heartbeat path is silent: probes the network when a link goes down, and logs the cause.

It runs beside the manager and decides nothing. The first probe runs one token timeout after the link went down (a peer
that stops or restarts needs no diagnosis). It is repeated once a minute while the link is down, and only a new cause is
logged. If this node receives from a peer that does not receive from it, the engine reports that repeatedly. Each probe
then follows such a report, because nothing else shows that the fault has ended.

This node's own addresses are checked for duplicates after startup and every five minutes, because a duplicate address
can do harm for a long time before it is noticed.

Bounds: four probes at a time, one per path. Each finishes within two seconds.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping

import msgspec

from quorate.core import events
from quorate.core.membership.causes import LinkCause, LinkEvidence, cause_of
from quorate.host import clock
from quorate.host.probes import ProbeError, echo, interface, neighbour
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import Trouble
from quorate.model.settings import NetworkLink, SerialLink, Settings
from quorate.model.state import link_faults
from quorate.model.words.reports import sentence

from .own_attributes import OwnWord

# The network problems that the manager has noticed recently, for `quorate doctor`: the newest for each kind, peer and
# link. The engine repeats a diagnosis (`wire-...`) every ten seconds while its cause lasts, so an old one has ended.
# The cause of a silent link (`cause-...`) is reported once, and holds until the link is up or another cause is found.


WIRE_NS = 25 * SECOND  # a diagnosis expires after it has missed two repetitions
KEPT_MAX = 64

_Key = tuple[str, str, str]  # subject, peer, link


class Troubles:
    """The current network problems, collected from the manager's log reports."""

    def __init__(self) -> None:
        self._kept: dict[_Key, tuple[int, Trouble]] = {}
        # the faults to publish to the other nodes
        self._faults: dict[_Key, tuple[int, link_faults.KnownLinkFault]] = {}

    def heard(self, code: str, fields: Mapping[str, str], now: int, wall: int) -> None:
        """Record that a link problem has begun or ended. This is called with every report, and ignores the unrelated
        ones.
        """
        peer, link = fields.get("peer", ""), fields.get("link", "")
        if code.startswith("wire-") and (diagnosis := code.removeprefix("wire-")) in link_faults.CODES:
            self._faults[code, peer, link] = (now, link_faults.fault_of(diagnosis, link, peer, fields))
        if code == "link-up":
            self._kept.pop(("cause", peer, link), None)
            self._forget((f"wire-{link_faults.NOT_OPEN}", "", link))
        elif code == group.MTU_RESTORED:
            self._forget((f"wire-{fields['ended']}", peer, link))
        elif code == "address-single":
            self._kept.pop(("own", "", link), None)
        elif code.startswith(("wire-", "cause-")):
            about = "own" if code == "cause-own-address-twice" else "cause" if code.startswith("cause-") else code
            key = (about, "" if about == "own" else peer, link)
            self._kept.pop(key, None)
            self._kept[key] = (
                now,
                Trouble(code=code, text=sentence(code, fields, whole=False), at=wall, peer=peer, link=link),
            )
            if len(self._kept) > KEPT_MAX:
                del self._kept[next(iter(self._kept))]

    def _forget(self, key: _Key) -> None:
        self._kept.pop(key, None)
        self._faults.pop(key, None)

    def faults_to_publish(self, now: int) -> list[link_faults.KnownLinkFault]:
        """Return the current faults that the status shows on all nodes."""
        self._faults = {key: (at, fault) for key, (at, fault) in self._faults.items() if now - at <= WIRE_NS}
        return [fault for _, fault in self._faults.values()]

    def present(self, now: int) -> tuple[Trouble, ...]:
        """Return the current problems, oldest first."""
        return tuple(
            trouble
            for (about, _, _), (at, trouble) in self._kept.items()
            if about in ("own", "cause") or now - at <= WIRE_NS
        )


class LinkFaultsReport:
    """Publishes this node's link faults to the cluster. Call `check` regularly. `post` receives the event that sets the
    attribute.
    """

    def __init__(self, troubles: Troubles, post: Callable[[events.Event], None], now: int) -> None:
        self._troubles = troubles
        self._attribute = OwnWord(link_faults.ATTRIBUTE, post, private=True)
        self._silent_until = now + WIRE_NS  # A new manager knows no fault before the engine has repeated its diagnoses.

    def forget(self) -> None:
        self._attribute.forget()

    def check(self, now: int) -> None:
        faults = self._troubles.faults_to_publish(now)
        if faults or now >= self._silent_until:
            self._silent_until = 0
            self._attribute.say(link_faults.encode(faults))


LOOK_SECONDS = 1.5
AGAIN_SECONDS = 60.0
OWN_SECONDS = 300.0
AT_ONCE_MAX = 4

Tell = Callable[[str, str, dict[str, str]], None]
Sleep = Callable[[float], Awaitable[None]]


class _Path(msgspec.Struct):
    """The state of the path to one peer over one link."""

    is_up: bool = False
    one_way_at: int = 0  # when the engine last reported that the peer does not receive from this node
    told: LinkCause | None = None
    task: asyncio.Task[None] | None = None


class LinkWatch:
    """Finds the cause when a link is down. It runs in the manager's event loop. `on_event` must be called with the
    engine's events.
    """

    def __init__(
        self, settings: Settings, tell: Tell, sleep: Sleep = asyncio.sleep, now: Callable[[], int] = clock.now
    ) -> None:
        self._settings = settings
        self._tell = tell
        self._sleep = sleep
        self._now = now
        self._links: Mapping[str, NetworkLink] = {
            link.name: link for link in settings.links if not isinstance(link, SerialLink)
        }
        self._paths: dict[tuple[str, str], _Path] = {}
        self._turns = asyncio.Semaphore(AT_ONCE_MAX)
        self._own: asyncio.Task[None] | None = None
        self._twice: set[str] = set()

    def begin(self) -> None:
        self._own = asyncio.get_running_loop().create_task(self._watch_own())

    def on_event(self, event: group.EngineEvent) -> None:
        if isinstance(event, group.LinkChanged):
            path = self._path(event.peer, event.link)
            if path is not None:
                path.is_up = event.up
                self._end_look(path)
                if event.up:
                    path.told = None
                else:
                    self._begin_look(event.peer, event.link, path)
        elif isinstance(event, group.Diagnosis) and event.code == "one-way" and event.peer is not None and event.link:
            path = self._path(event.peer, event.link)
            if path is not None:
                now = self._now()
                if now - path.one_way_at > WIRE_NS:  # the previous fault has ended
                    path.told = None
                    self._end_look(path)
                path.one_way_at = now
                if path.task is None:
                    self._begin_look(event.peer, event.link, path)

    async def close(self) -> None:
        tasks = [path.task for path in self._paths.values() if path.task is not None]
        tasks += [self._own] if self._own is not None else []
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _path(self, peer: int, link: str) -> _Path | None:
        name = self._settings.name_of(peer)
        if name is None or link not in self._links:
            return None
        return self._paths.setdefault((name, link), _Path())

    def _end_look(self, path: _Path) -> None:
        if path.task is not None:
            path.task.cancel()
            path.task = None

    def _begin_look(self, peer: int, link: str, path: _Path) -> None:
        name = self._settings.name_of(peer)
        assert name is not None
        path.task = asyncio.get_running_loop().create_task(self._look(name, self._links[link], path))

    async def _look(self, peer: str, link: NetworkLink, path: _Path) -> None:
        await self._sleep(self._settings.token_ms / 1000)
        while True:
            async with self._turns:
                seen = await self._sight(peer, link, path)
            cause = cause_of(seen)
            if cause is not path.told and cause is not LinkCause.UNKNOWN:
                path.told = cause
                self._tell("warning", f"cause-{cause.value}", self._fields(peer, link, seen))
            await self._sleep(AGAIN_SECONDS)
            if path.is_up:
                path.task = None
                return

    def _fields(self, peer: str, link: NetworkLink, seen: LinkEvidence) -> dict[str, str]:
        elsewhere = sorted(
            name for (node, name), path in self._paths.items() if node == peer and path.is_up and name != link.name
        )
        macs = sorted(seen.own_macs or seen.peer_macs or ())
        return {
            "peer": peer,
            "link": link.name,
            "address": link.addresses[peer],
            "own": link.addresses[self._settings.node],
            "port": str(link.port),
            "macs": " ".join(macs),
            "elsewhere": " ".join(elsewhere),
        }

    async def _sight(self, peer: str, link: NetworkLink, path: _Path) -> LinkEvidence:
        own, address = link.addresses[self._settings.node], link.addresses[peer]
        try:
            card = await asyncio.to_thread(interface.card_of, own)
            if not card or interface.state_of(card).has_carrier is not True:
                return LinkEvidence(is_heard=path.is_up, carrier=False)
            way = await asyncio.to_thread(interface.route_to, address)
        except ProbeError:
            return LinkEvidence(is_heard=path.is_up, carrier=None)
        is_near = way.interface == card and not way.gateway
        others = [name for name in link.addresses if name not in (peer, self._settings.node)]
        asked = [address, *(link.addresses[name] for name in others)]
        echoes, claiming, peer_macs = await asyncio.gather(
            _echoes(asked), _macs(own, card, with_own=True), _macs(address, card if is_near else "")
        )
        claiming, mine = claiming or frozenset(), interface.own_macs()
        others_heard = any(self._paths[name, link.name].is_up for name in others if (name, link.name) in self._paths)
        return LinkEvidence(
            is_heard=path.is_up,
            carrier=True,
            own_macs=claiming - mine,
            peer_macs=peer_macs,
            cards=1 + len(claiming & mine),
            echo=None if echoes is None else address in echoes,
            others_answer=(others_heard or bool(echoes and echoes & set(asked[1:]))) if others else None,
        )

    async def _watch_own(self) -> None:
        """Check periodically whether another machine uses one of this node's addresses."""
        await self._sleep(self._settings.token_ms / 1000)
        while True:
            for link in self._links.values():
                own = link.addresses[self._settings.node]
                macs = await _macs(own, await asyncio.to_thread(_card_of, own))
                if macs and own not in self._twice:
                    fields = {"link": link.name, "own": own, "macs": " ".join(sorted(macs))}
                    self._tell("warning", f"cause-{LinkCause.OWN_ADDRESS_TWICE.value}", fields)
                elif own in self._twice and not macs:
                    self._tell("notice", "address-single", {"link": link.name, "own": own})
                (self._twice.add if macs else self._twice.discard)(own)
            await self._sleep(OWN_SECONDS)


async def _echoes(addresses: list[str]) -> set[str] | None:
    """Return the addresses that reply to a ping, or None if no ping could be sent."""
    try:
        seen = await echo.ask(addresses, LOOK_SECONDS)
    except ProbeError:
        return None
    return {address for address, one in seen.items() if one.answered_us is not None}


async def _macs(address: str, card: str, *, with_own: bool = False) -> frozenset[str] | None:
    if not card:
        return None
    try:
        return await neighbour.holders(address, LOOK_SECONDS, interface_name=card, with_own=with_own)
    except ProbeError:
        return None


def _card_of(own: str) -> str:
    try:
        return interface.card_of(own)
    except ProbeError:
        return ""
