"""The stand-in that runs in place of the replicated key-value store after an unexpected exception (a *fault*) has
disabled it on this node.

The stand-in serves no data. Its state machine (`store/core/disabled`) asks the other node to serve the data alone. It
makes sure that local jobs stop if they run under one of the store's locks. This module also reports the fault to the
cluster manager.

It opens none of the store's files and never exits by itself. The bug may be in code that it shares with the working
store, so each task is retried separately while the others keep running.
"""

from __future__ import annotations

import asyncio
import signal
import traceback
from collections.abc import Awaitable, Callable

from quorate.host import clock
from quorate.model.ids import SECOND
from quorate.model.sentences import say
from quorate.store.core import effects as fx
from quorate.store.core import events as ev
from quorate.store.core.disabled import DisabledStore
from quorate.store.core.machine import TICK_NS

from .acls import AclState
from .fault_reporter import FaultReporter
from .faults import StoreFault
from .programs import ClientServer
from .service import StoreService

RETRY_SECONDS = 1.0


class DisabledStoreService(StoreService):
    """The service that runs in place of a failed store."""

    async def run_disabled(self, fault: StoreFault) -> None:
        """Run in place of the failed store until cancelled."""
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, self._log.reopen)
        # Delete the marker that says that this node has missed no change. The other node may continue alone as soon as
        # it hears from this one.
        self._write_unbroken_mark(None)
        self._store = DisabledStore(self._node, self._peer, clock.boot_id(), fault.disk, fault.replica_set, clock.now())
        reporter = FaultReporter(self._paths.manager_socket, self._node, self._peer, fault.cause)
        await asyncio.gather(
            *map(_run_with_retries, (self._serve_clients, self._run_group, self._send_ticks, reporter.run))
        )

    async def _serve_clients(self) -> None:
        acls = AclState(
            self._paths.manager_socket,
            self._paths.run,
            # `acls.run` is not started. It serves to close watches when ACLs are enabled, and there are none here.
        )
        self._client_server = ClientServer(
            self._store, self._peer, self._dispatch, self._handle_locally, acls.role_of_member
        )
        self._client_server.waiting_reason = say("store.disabled")
        async with self._listening():
            await asyncio.Event().wait()

    async def _send_ticks(self) -> None:
        while True:
            self._dispatch(ev.Tick())
            await asyncio.sleep(TICK_NS / SECOND)

    def _dispatch(self, event: ev.Event) -> None:
        for effect in self._store.handle(event, clock.now()):
            if isinstance(effect, fx.SendStoreMessage):
                self._start_send(effect.message)
            elif isinstance(effect, fx.AnswerClient):
                self._client_server.send_reply(effect.request_number, effect.reply)

    def disable(self, error: BaseException) -> None:
        """Only log the error, because the store is already disabled."""
        traceback.print_exception(error)


async def _run_with_retries(task: Callable[[], Awaitable[None]]) -> None:
    """Run a task again whenever it raises. Only its first error is logged."""
    is_logged = False
    while True:
        try:
            await task()
        except Exception:
            if not is_logged:
                traceback.print_exc()
            is_logged = True
        await asyncio.sleep(RETRY_SECONDS)
