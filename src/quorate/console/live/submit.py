"""What was decided is given to the manager, once.

A request has an id that is made of the user and his key. When its answer is lost, the manager is asked what became of it, and only what
it does not know is sent again.
"""

from __future__ import annotations

import asyncio
from typing import Any

import msgspec

from quorate.model.messages import protocol
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.words import said_by

from ..cluster import Refused
from .connection import CLIENT, OWN, Connection, ManagerSilent
from .refusals import refused, refused_with
from .visible_status import VisibleStatus

CHANGE_SECONDS = 40.0  # the manager itself answers sooner
FENCING_SECONDS = 150.0
LOST_SECONDS = 10.0  # for so long a manager that has ended is waited for
COMMAND_MAX = 1_000


class Submitter:
    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    async def patch(self, id: str, patch: bytes, words: str, who: VisibleStatus) -> None:
        """Apply a patch to the configuration, as a whole or not at all. Raises Refused."""
        await self.send(id, protocol.CibChange(serial=0, request=id, kind="patch", xml=patch, command=words[:COMMAND_MAX]), who)

    async def send(self, id: str, request: protocol.Request, who: VisibleStatus) -> None:
        request = msgspec.structs.replace(request, request=id, user=who.user, groups=who.groups, client=CLIENT)
        seconds = FENCING_SECONDS if isinstance(request, protocol.FenceAsked) else CHANGE_SECONDS
        deadline = asyncio.get_running_loop().time() + LOST_SECONDS
        while True:
            try:
                answer = await self._connection.ask(request, seconds, who.proof)
                break
            except ManagerSilent as silence:
                if await self.fate(id, who.proof, deadline):
                    return
                if asyncio.get_running_loop().time() > deadline:
                    raise _unknown(silence) from None
        if not isinstance(answer, protocol.Reply) or answer.rc:
            raise refused(answer)

    async def fate(self, id: str, proof: str, deadline: float = 0.0) -> bool:
        """Whether it is known to be done. Raises Refused for one that was refused, or when nobody knows."""
        while True:
            try:
                answer = await self._connection.ask(protocol.Fate(serial=0, request=id, user=OWN, client=CLIENT), CHANGE_SECONDS, proof)
            except ManagerSilent as silence:
                if asyncio.get_running_loop().time() > deadline:
                    raise _unknown(silence) from None
                await asyncio.sleep(0.2)
                continue
            found: dict[str, Any] = answer.data if isinstance(answer, protocol.Reply) and isinstance(answer.data, dict) else {}
            if found.get("known") and found.get("rc"):
                raise refused_with(int(found["rc"]), str(found.get("message", "")))
            return bool(found.get("known"))

    async def idle(self, wait_s: float, proof: str) -> bool:
        """Whether the cluster has nothing left to do within that time."""
        try:
            wait = protocol.WaitIdle(serial=0, timeout_ms=int(wait_s * 1000), user=OWN, client=CLIENT)
            answer = await self._connection.ask(wait, wait_s + 5, proof)
        except ManagerSilent:
            return False  # the act is done all the same
        return isinstance(answer, protocol.Reply) and answer.rc == 0


def _unknown(silence: ManagerSilent) -> Refused:
    why = say("reasons.not-known", why=said_by(silence))
    return Refused(504, "indeterminate", why, remedy=say("reasons.same-key"), rc=ExitCode.INDETERMINATE)
