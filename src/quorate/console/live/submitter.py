"""Submits the web console's requests to the manager, which executes each of them at most once.

A request's id is derived from the user and the idempotency key. If a reply is lost, the console asks the manager for
the outcome, and resends the request only if the manager has never seen it.
"""

from __future__ import annotations

import asyncio
from typing import Any

import msgspec

from quorate.model.messages import protocol
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.words import error_message

from ..cluster import RequestRefused
from .connection import (
    CLIENT,
    CONSOLE_USER,
    ManagerConnection,
    ManagerUnavailable,
    refusal_for_answer,
    refusal_for_code,
)
from .visible_status import (
    VisibleStatus,
)

CHANGE_TIMEOUT_SECONDS = 40.0  # The manager itself answers sooner than this.
FENCING_TIMEOUT_SECONDS = 150.0
RECONNECT_SECONDS = 10.0  # How long to wait for a manager that has exited to come back.
COMMAND_LENGTH_MAX = 1_000


class RequestSubmitter:
    """Submits requests to the manager, and finds out their outcome if a reply is lost."""

    def __init__(self, connection: ManagerConnection) -> None:
        self._connection = connection

    async def apply_patch(self, request_id: str, patch: bytes, command_line: str, view: VisibleStatus) -> None:
        """Apply a patch to the configuration atomically. Raises RequestRefused."""
        await self.send(
            request_id,
            protocol.CibChange(
                serial=0, request=request_id, kind="patch", xml=patch, command=command_line[:COMMAND_LENGTH_MAX]
            ),
            view,
        )

    async def send(self, request_id: str, request: protocol.Request, view: VisibleStatus) -> None:
        request = msgspec.structs.replace(
            request, request=request_id, user=view.user, groups=view.groups, client=CLIENT
        )
        timeout_s = (
            FENCING_TIMEOUT_SECONDS if isinstance(request, protocol.FenceNodeRequest) else CHANGE_TIMEOUT_SECONDS
        )
        deadline = asyncio.get_running_loop().time() + RECONNECT_SECONDS
        while True:
            try:
                answer = await self._connection.ask(request, timeout_s, view.credential)
                break
            except ManagerUnavailable as error:
                if await self.was_executed(request_id, view.credential, deadline):
                    return
                if asyncio.get_running_loop().time() > deadline:
                    raise _outcome_unknown_error(error) from None
        if not isinstance(answer, protocol.Reply) or answer.rc:
            raise refusal_for_answer(answer)

    async def was_executed(self, request_id: str, credential: str, deadline: float = 0.0) -> bool:
        """Ask the manager whether it has executed the request with this id.

        Raises RequestRefused if the request was refused, or if the manager does not answer by `deadline`.
        """
        while True:
            try:
                answer = await self._connection.ask(
                    # `Fate` asks for the outcome of an earlier request
                    protocol.Fate(serial=0, request=request_id, user=CONSOLE_USER, client=CLIENT),
                    CHANGE_TIMEOUT_SECONDS,
                    credential,
                )
            except ManagerUnavailable as error:
                if asyncio.get_running_loop().time() > deadline:
                    raise _outcome_unknown_error(error) from None
                await asyncio.sleep(0.2)
                continue
            outcome: dict[str, Any] = (
                answer.data if isinstance(answer, protocol.Reply) and isinstance(answer.data, dict) else {}
            )
            if outcome.get("known") and outcome.get("rc"):
                raise refusal_for_code(int(outcome["rc"]), str(outcome.get("message", "")))
            return bool(outcome.get("known"))

    async def wait_idle(self, wait_s: float, credential: str) -> bool:
        """Wait up to `wait_s` seconds for the cluster to become idle, and return whether it did."""
        try:
            wait_request = protocol.WaitIdle(serial=0, timeout_ms=int(wait_s * 1000), user=CONSOLE_USER, client=CLIENT)
            answer = await self._connection.ask(wait_request, wait_s + 5, credential)
        except ManagerUnavailable:
            return False  # The action has been executed regardless.
        return isinstance(answer, protocol.Reply) and answer.rc == 0


def _outcome_unknown_error(error: ManagerUnavailable) -> RequestRefused:
    reason = say("reasons.not-known", why=error_message(error))
    return RequestRefused(504, "indeterminate", reason, remedy=say("reasons.same-key"), rc=ExitCode.INDETERMINATE)
