"""The implementation of the console's `Cluster` interface that talks to this node's manager.

The work itself is done in the packages `live`, `reading` and `actions`.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping
from pathlib import Path

import msgspec

from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.tools.masks import Masks

from .actions.changes import StagedStore
from .cluster import ANSWERS_BY_LINK, Refused, Visitor
from .live.acts import Acts, Submitter
from .live.connection import ManagerConnection
from .live.visible_status import StatusViewer, only_its_incident, seconds
from .live.workers import Workers
from .reading import status as reading
from .reading.incidents import cases, timeline
from .reading.look import ClusterSnapshot
from .reading.resources import resources, why
from .values import Act, Change, Done, Effects, Fencing, Incident, Proof, Status, TimeLine, Why


class LiveCluster:
    """The running cluster, as the pages and the API see it.

    `socket` belongs to the peer RPC service, which forwards the requests that a user may make to the manager.

    `consoles` has the URL of each node's console.

    `settings` are this node's, and are used to run the doctor's checks on a change.

    `store` persists staged changes. Without it they are lost when the process exits.
    """

    def __init__(
        self,
        socket: Path,
        *,
        consoles: Mapping[str, str] | None = None,
        settings: Settings | None = None,
        store: StagedStore | None = None,
        workers: Workers | None = None,
    ) -> None:
        self._consoles = consoles or {}
        self._turn = asyncio.Event()
        self._turned_at = 0.0
        self._connection = ManagerConnection(socket, self._changed)
        self._viewer = StatusViewer(self._connection)
        self._acts = Acts(
            self._viewer, Submitter(self._connection), settings, store or StagedStore(), workers or Workers()
        )

    async def close(self) -> None:
        await self._acts.close()
        await self._connection.close()

    async def reply(self) -> StatusReply:
        return await self._viewer.reply()

    async def status(self, who: Visitor) -> Status:
        return await self._viewer.read(who, "status", lambda seen: reading.status(seen, self._consoles))

    async def why(self, who: Visitor, resource: str) -> Why:
        found = await self._viewer.read(who, ("why", resource), lambda seen: why(seen, resource), is_long=True)
        if found is None:
            raise Refused(404, "nosuch", say("reasons.no-resource", resource=resource), rc=105)
        return found

    async def fencing(self, who: Visitor) -> tuple[Fencing, ...]:
        return await self._viewer.read(who, "fencing", lambda seen: reading.fencing(seen.reply))

    async def incident(self, who: Visitor, name: str) -> TimeLine:
        if who.incident and name != who.incident:
            raise only_its_incident(who)
        found = (await self._viewer.read(who, "incidents", _timelines, of_incident=True)).get(name)
        if found is None:
            raise Refused(404, "nosuch", say("reasons.no-incident", incident=name), rc=105)
        return _by_link(found) if who.incident else found

    async def incidents(self) -> tuple[Incident, ...]:
        return (await self._viewer.read_all("status", lambda seen: reading.status(seen, self._consoles))).incidents

    async def configuration(self, who: Visitor) -> bytes:
        """Return the CIB as the user may see it, with secrets masked."""
        return await self._viewer.read(who, "configuration", lambda seen: Masks().xml(seen.reply.cib or b""))

    async def effects(self, who: Visitor, act: Act) -> Effects:
        return await self._acts.effects(who, act)

    async def do(self, who: Visitor, act: Act, *, etag: str = "", request: str = "", wait_s: float = 0) -> Done:
        return await self._acts.do(who, act, etag=etag, request=request, wait_s=wait_s)

    async def stage(self, who: Visitor, configuration: bytes) -> Change:
        return await self._acts.stage(who, configuration)

    async def change(self, who: Visitor, name: str) -> Change:
        return await self._acts.change(who, name)

    async def commit(self, who: Visitor, name: str, *, etag: str = "", wait_s: float = 0) -> Done:
        return await self._acts.commit(who, name, etag=etag, wait_s=wait_s)

    async def drop(self, who: Visitor, name: str) -> None:
        await self._acts.drop(who, name)

    async def proofs(self, who: Visitor) -> tuple[Proof, ...]:
        return await self._acts.proofs(who)

    async def prove(self, who: Visitor, change: str = "") -> Proof:
        return await self._acts.prove(who, change)

    def _changed(self) -> None:
        turn, self._turn, self._turned_at = self._turn, asyncio.Event(), seconds()
        turn.set()

    async def events(self, who: Visitor) -> AsyncIterator[str]:
        last: str | None = None
        while True:
            turn = self._turn  # Any change from here on wakes the loop again.
            try:
                await self._viewer.shown(who, self._turned_at)
                etag = (await self.status(who)).etag
            except Refused as refused:
                if refused.status != 503:
                    raise
                etag = ""
            if etag != last:
                last = etag
                yield etag
            if etag:
                await turn.wait()
            else:
                await asyncio.sleep(1)


def _by_link(found: TimeLine) -> TimeLine:
    """Return the timeline with only those answers that may be given through the signed link in an alert."""
    questions = (
        msgspec.structs.replace(
            each, choices=tuple(choice for choice in each.choices if choice.word in ANSWERS_BY_LINK)
        )
        for each in found.questions
    )
    return msgspec.structs.replace(found, questions=tuple(each for each in questions if each.choices))


def _timelines(seen: ClusterSnapshot) -> dict[str, TimeLine]:
    return {case.incident.id: timeline(seen, case) for case in cases(seen, tuple(resources(seen)))}
