"""Reports to the manager of this node that an unexpected exception has disabled the store."""

from __future__ import annotations

import asyncio
from functools import partial
from pathlib import Path

from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.store import won
from quorate.model.words import in_words
from quorate.store.manager_follower import CLIENT_NAME, POLL_SECONDS, ManagerStatusFollower


class FaultReporter(ManagerStatusFollower):
    """Tells the local manager that the store is disabled and holds no keys, and raises one alert.

    The report is repeated whenever the manager restarts.
    """

    def __init__(self, socket: Path, node: str, peer: str, cause: str) -> None:
        super().__init__(socket, peer, lambda event: None)
        self._cause = cause
        self._alert = f"{in_words(say('store.failed', node=node, cause=cause))}: {in_words(say('store.disabled'))}"
        self.set_holdings(won.WonKeysReport(closed_reason=won.DISABLED, other_node=peer))

    async def _serve_connection(self, writer: asyncio.StreamWriter, reader_task: asyncio.Task[None]) -> None:
        self._answers = asyncio.Queue()
        while not reader_task.done():
            if await self._get_attribute(writer, won.FAULT_ATTRIBUTE) != self._cause:
                await self._set_attribute(writer, won.FAULT_ATTRIBUTE, self._cause)
            self._reported_holdings_text = await self._get_attribute(writer, won.ATTRIBUTE)
            await self._report_holdings(writer)
            self._published_keys.forget()
            await self._published_keys.publish(
                partial(self._get_attribute, writer), partial(self._set_attribute, writer)
            )
            if self._alert and await self._raise_alert(writer):
                self._alert = ""
            await asyncio.wait([reader_task], timeout=POLL_SECONDS)

    async def _raise_alert(self, writer: asyncio.StreamWriter) -> bool:
        alert = protocol.RaiseAlertRequest(
            serial=self._next_serial(),
            user="",
            client=CLIENT_NAME,
            kind="configuration",
            task="part-disabled",
            text=self._alert,
        )
        reply = await self._request(writer, alert)
        return isinstance(reply, protocol.Reply) and reply.rc == 0
