"""Asks a lock service or a witness to forget the lineage of a cluster that no longer exists.

The server decides whether that is safe (`arbiter_servers/core/locks`). It refuses until the lock has been unused for a
time, and says how much of that time is left. If the time begins again meanwhile, another cluster uses the lock.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import msgspec

from quorate.core.arbitration.requests import IDLE_POLL_INTERVALS
from quorate.host import clock
from quorate.model.arbiters import Arbiter
from quorate.model.ids import MILLISECOND
from quorate.model.sentences import say
from quorate.model.words import LocalizedError

from . import Surroundings
from .connection_errors import format_connection_error
from .http import HttpError
from .lock import LeaseClient, LockAnswer, decode_lock_answer, error_message

RESETTABLE_KINDS = ("lock", "witness")
POLL_SECONDS = 1.0
_QUIET_POLLS = 3  # A cluster counts as gone when it has missed this many idle polls of its lock.


async def reset_arbiter(
    arbiter: Arbiter, local_node: Surroundings, lineage: int, on_wait: Callable[[int], None]
) -> bool:
    """Reset the arbiter, and return False if it has no lineage above `lineage`. Raises LocalizedError.

    If there is a wait, `on_wait` is called once with its length in milliseconds.
    """
    name = arbiter.options.get("name") or local_node.cluster
    path = f"/v1/locks/{name}/reset" if arbiter.kind == "lock" else f"/v1/clusters/{name}/reset"
    quiet_ms = _QUIET_POLLS * IDLE_POLL_INTERVALS * arbiter.interval_ms
    body = msgspec.json.encode({"owner": local_node.node, "lineage": lineage, "quiet_ms": quiet_ms})
    try:
        client = LeaseClient(arbiter, name, arbiter.kind, local_node.state_dir)
    except ValueError as error:
        detail = str(error).removeprefix(f"arbiter {arbiter.name}: ")
        raise LocalizedError(say("reset.failed", detail=detail)) from None
    try:
        unused_at = None  # the latest time at which the server's first wait ends
        while True:
            sent_at = clock.now()
            answer = await _request_reset(client, arbiter, name, path, body)
            if answer.outcome != "held":
                return answer.outcome == "released"
            if unused_at is None:
                unused_at = (
                    clock.now() + answer.wait_ms * MILLISECOND + answer.wait_ms * arbiter.drift_ppm + MILLISECOND
                )
                on_wait(answer.wait_ms)
            elif sent_at + answer.wait_ms * MILLISECOND > unused_at:
                raise LocalizedError(say("reset.in-use"))
            await asyncio.sleep(POLL_SECONDS)
    finally:
        client.http.close()


async def _request_reset(client: LeaseClient, arbiter: Arbiter, name: str, path: str, body: bytes) -> LockAnswer:
    origin = client.http.origin
    try:
        async with asyncio.timeout(arbiter.timeout_ms / 1000):
            response = await client.post(path, body)
        if response.status == 404 and arbiter.kind == "lock":
            raise LocalizedError(say("reset.old-lock-service", arbiter=arbiter.name))
        if response.status == 404:
            raise LocalizedError(say("reset.old-witness"))
        if response.status not in (200, 409):
            raise HttpError(f"{origin}: {response.status}: {error_message(response.body)}")
        answer = decode_lock_answer(response.body)
        if answer.lock == name and answer.outcome in ("released", "free", "held"):
            return answer
        detail = f"{origin}: its answer does not match the request"
    except TimeoutError:
        detail = f"{origin}: no answer in {arbiter.timeout_ms} ms"
    except (OSError, UnicodeError) as error:
        detail = format_connection_error(error, origin)
    except HttpError as error:
        detail = str(error)
    except msgspec.DecodeError:
        detail = f"{origin}: its answer does not match the request"
    raise LocalizedError(say("reset.failed", detail=detail))
