"""The web console's connection to the manager, shared by all users.

The connection goes through a local proxy process, which checks each user's credential. It carries any number of
concurrent requests, and receives a notification of each change in the cluster. It is opened on demand, and reopened
after it breaks. When it breaks, pending requests fail with `ManagerUnavailable`. The caller can then ask the manager,
by request id, whether its change was made (see `core/manager/clients/open_requests`).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import cast

import msgspec

from quorate.base import frames
from quorate.model.messages import console_logins, protocol
from quorate.model.reports import ExitCode
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import in_words

from ..cluster import RequestRefused
from ..reading.texts import mask_message

CLIENT = "console"
CONSOLE_USER = "root"  # The console's own queries run as this user. The replies still contain no secrets.
CONNECT_TIMEOUT_SECONDS = 5.0


class ManagerUnavailable(Exception):
    """The manager does not answer. `localized_message` is the reason, as one sentence for the user."""

    def __init__(self, localized_message: LocalizedText) -> None:
        super().__init__(in_words(localized_message))
        self.localized_message = localized_message


class ManagerConnection:
    """The console's connection to the manager.

    `on_change` is called after each change in the cluster, when the connection is established, and when it is lost.
    """

    def __init__(self, socket: Path, on_change: Callable[[], None]) -> None:
        self._path = socket
        self._on_change = on_change
        self._serial = 0
        self._pending: dict[int, asyncio.Future[protocol.Answer]] = {}
        self._writer: asyncio.StreamWriter | None = None
        self._reader_task: asyncio.Task[None] | None = None
        self._open_lock = asyncio.Lock()

    @property
    def is_open(self) -> bool:
        return self._writer is not None

    async def ask(self, request: console_logins.Request, timeout_s: float, credential: str = "") -> protocol.Answer:
        """Assign a serial number to a request, send it, and return the answer.

        `credential` is the credential of the user on whose behalf it is sent. Raises ManagerUnavailable.
        """
        if credential:
            # wrap the request so that it is forwarded on behalf of that user
            request = console_logins.ForwardedRequest(proof=credential, request=cast(protocol.Request, request))
        writer = await self._open()
        self._serial += 1
        serial = self._serial
        future: asyncio.Future[protocol.Answer] = asyncio.get_running_loop().create_future()
        self._pending[serial] = future
        try:
            async with asyncio.timeout(timeout_s):
                writer.write(frames.frame(console_logins.encode(msgspec.structs.replace(request, serial=serial))))
                await writer.drain()
                return await future
        except TimeoutError:
            raise ManagerUnavailable(say("reasons.no-answer", seconds=f"{timeout_s:g}")) from None
        except OSError as error:
            raise ManagerUnavailable(_connection_lost_message(error)) from None
        finally:
            self._pending.pop(serial, None)

    async def close(self) -> None:
        if self._reader_task is not None:
            self._reader_task.cancel()
            with suppress(asyncio.CancelledError):
                await self._reader_task

    async def _open(self) -> asyncio.StreamWriter:
        async with self._open_lock:
            if self._writer is not None:
                return self._writer
            try:
                async with asyncio.timeout(CONNECT_TIMEOUT_SECONDS):
                    reader, writer = await asyncio.open_unix_connection(str(self._path))
            except (OSError, TimeoutError) as error:
                reason = getattr(error, "strerror", None) or "no answer"
                raise ManagerUnavailable(say("reasons.not-here", why=reason)) from None
            self._writer = writer
            self._reader_task = asyncio.create_task(self._read_answers(reader, writer))
            self._serial += 1
            writer.write(
                frames.frame(
                    protocol.encode(protocol.SubscribeRequest(serial=self._serial, user=CONSOLE_USER, client=CLIENT))
                )
            )
            return writer

    async def _read_answers(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        cause = _connection_lost_message(None)
        try:
            while True:
                self._on_answer(protocol.decode_answer(await frames.read(reader, protocol.FRAME_BYTES_MAX)))
        except (OSError, asyncio.IncompleteReadError):
            pass  # The manager is exiting or has exited.
        except msgspec.MsgspecError as error:
            # The reply could not be decoded.
            cause = say("reasons.no-sense-so", why=str(error))
        finally:
            self._writer = None
            writer.close()
            for future in self._pending.values():
                if not future.done():
                    future.set_exception(ManagerUnavailable(cause))
            self._on_change()

    def _on_answer(self, answer: protocol.Answer) -> None:
        if isinstance(answer, protocol.ChangeNotification):
            self._on_change()
            return
        future = self._pending.get(answer.serial)
        if future is not None and not future.done():
            future.set_result(answer)
        elif (
            isinstance(answer, protocol.Reply) and answer.serial == 0
        ):  # The manager is refusing the connection, and this reply says why.
            for pending_future in self._pending.values():
                if not pending_future.done():
                    pending_future.set_exception(ManagerUnavailable(answer.message))


def _connection_lost_message(error: OSError | None) -> Sentence:
    reason = error.strerror if error is not None else ""
    return say("reasons.manager-lost-why", why=reason) if reason else say("reasons.manager-lost")


# Refusals by the manager and by commands become HTTP errors. Pacemaker's exit code determines the status code.


# Any other exit code gives 409: the request cannot be executed now.
STATUS_BY_EXIT_CODE: Mapping[int, int] = {
    ExitCode.INSUFFICIENT_PRIV: 403,
    ExitCode.NOPERM: 403,
    ExitCode.USAGE: 400,
    ExitCode.DATAERR: 422,
    ExitCode.CONFIG: 422,
    ExitCode.NOSUCH: 404,
    ExitCode.OLD: 412,
    ExitCode.DISCONNECT: 503,
    ExitCode.TEMPFAIL: 503,
    ExitCode.INDETERMINATE: 504,
    ExitCode.TIMEOUT: 504,
}


def refusal_for_code(rc: int, reason: LocalizedText, *, remedy: LocalizedText = "") -> RequestRefused:
    """Return the refusal for an exit code and a reason. The reason may quote the refused input, so secrets in it are
    masked.
    """
    try:
        code = ExitCode(rc).name.lower().replace("_", "-")
    except ValueError:
        code = "error"
    return RequestRefused(STATUS_BY_EXIT_CODE.get(rc, 409), code, mask_message(reason), remedy=remedy, rc=rc or 1)


def refusal_for_answer(answer: protocol.Answer) -> RequestRefused:
    """Return the refusal for an answer that reports an error or has an unexpected type."""
    if isinstance(answer, protocol.Reply):
        return refusal_for_code(answer.rc, answer.localized_message or answer.message or say("reasons.refused"))
    return RequestRefused(503, "protocol", say("reasons.no-sense"), rc=76)
