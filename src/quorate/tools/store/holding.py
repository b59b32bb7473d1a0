"""Take a name in the store, perhaps after waiting for it, and give it back."""

from __future__ import annotations

import math
import time
from collections.abc import Callable

from quorate.model.store import requests

from ..failure import CommandFailed, Exit
from .client import Absent, StoreConnection, failure

AGAIN_SECONDS = 0.5
BLINK_SECONDS = 3.0  # a process of the store is replaced, or the nodes have just met
GIVE_BACK_SECONDS = 120.0  # for a claim that ends with its command: longer than a fencing, or a start of quorate
_SHORT = ("meeting", "starting", "too-many", "many-programs")


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def take(
    connection: StoreConnection,
    name: str,
    *,
    holder: str = "",
    ttl_ms: int = 0,
    wait_seconds: float = 0.0,
    retry_seconds: float = 0.0,
) -> requests.Claimed:
    """Ask for a name, and return who has it then. The request can be repeated, so it is sent again if its answer was lost.

    A name that somebody else has is awaited for `wait_seconds`. A store that cannot decide is awaited for as long, or for `retry_seconds`
    if that is longer; then this raises CommandFailed."""
    if math.isnan(wait_seconds):  # no time would ever be longer
        raise CommandFailed(Exit.USAGE, "The time to wait must be a number of seconds, not nan")
    began, retry_seconds = now(), max(retry_seconds, wait_seconds)
    while True:
        waited = now() - began
        try:
            answer = connection.ask(requests.Claim(name, ttl_ms, holder))
        except Absent:
            if waited >= max(retry_seconds, BLINK_SECONDS):
                raise
        else:
            if isinstance(answer, requests.Claimed):
                if answer.is_mine or waited >= wait_seconds:
                    return answer
            elif not isinstance(answer, requests.Unavailable):
                raise failure(answer)
            elif waited >= (
                max(retry_seconds, BLINK_SECONDS) if answer.may_count or answer.code in _SHORT else retry_seconds
            ):
                raise failure(answer)
        time.sleep(AGAIN_SECONDS)


def give_back(
    connection: StoreConnection,
    name: str,
    *,
    holder: str | None = None,
    keep_until: float = 0.0,
    is_single_try: bool = False,
    is_late: Callable[[CommandFailed], None] = lambda why: None,
) -> requests.Claimed:
    """Release a name, and return who has it then. Before `keep_until` (by `now`), the holder's claim is set to expire at that time instead.

    The claim of a `holder` must be released even if it was lost, because a store that starts again still has it. So this is tried for
    longer, and `is_late` is called once if it takes a while."""
    began, is_told = now(), False
    while True:
        ttl_ms = math.ceil(1000 * (keep_until - now()))
        try:
            answer = connection.ask(
                requests.Claim(name, ttl_ms, holder) if holder and ttl_ms > 0 else requests.Release(name, holder)
            )
        except Absent as error:  # the store's process is replaced, or quorate starts again
            why: CommandFailed = error
        else:
            if isinstance(answer, requests.Claimed):
                return answer
            why = failure(answer)
            if not isinstance(answer, requests.Unavailable):
                raise why
        waited = now() - began
        if is_single_try or waited > (BLINK_SECONDS if holder is None else GIVE_BACK_SECONDS):
            raise why
        if waited > BLINK_SECONDS and not is_told:
            is_told = True
            is_late(why)
        time.sleep(AGAIN_SECONDS)
