"""The manager's look at the nodes that are not in the cluster: whether anything shows that they are alive.

While a node is away, its addresses are asked for an echo every two seconds; what the engine says of its packets and links is noted. All
members are told (`core/manager/signs`). Nothing is decided here.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterator

from quorate.core import events
from quorate.core.manager.returning import REFUSED
from quorate.core.manager.signs import ATTRIBUTE, Sign, kind_of, written
from quorate.host import clock
from quorate.host.probes import ProbeError, echo
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.settings import NetworkLink, SerialLink, Settings

from .own_word import OwnWord

LOOK_SECONDS = 1.0
PAUSE_SECONDS = 1.5
REFUSED_NS = 3 * SECOND  # a kernel may refuse one packet in a second only
STEADY_NS = SECOND  # a group that has just changed may still lose what is said
AGAIN_NS = 20 * SECOND
PACKETS_NS = 12 * SECOND  # the engine tells of them every ten seconds
_OF_THE_NETWORK = ("send-error", "one-way", "large-lost", "proving", "paused", "replay", "duplicate-id")  # no sign of a peer's life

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
        self, settings: Settings, post: Callable[[events.Event], None], ask: Ask = answering, now: Callable[[], int] = clock.now
    ) -> None:
        self._settings = settings
        self._links: dict[str, NetworkLink] = {link.name: link for link in settings.links if not isinstance(link, SerialLink)}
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

    # ---- looking ----------------------------------------------------------------------------------------------------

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
