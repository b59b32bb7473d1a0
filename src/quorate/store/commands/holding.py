"""Acquires and releases claims in the two-node key-value store, with waiting and retries.

A claim is a named lock that at most one node holds. Programs on the same node also exclude each other: each identifies
itself by a token, its `holder`. A release with `holder=None` applies to any holder on this node.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable

from quorate.model.store import requests
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.store.client import StoreConnection, StoreUnreachable, reply_error

# The pause between two attempts.
RETRY_PAUSE_SECONDS = 0.5
# How long a brief outage is tolerated, such as when the store's process restarts or the nodes have just connected.
BRIEF_OUTAGE_SECONDS = 3.0
# How long the release of a job's claim is retried. This is longer than fencing or a start of quorate takes.
RELEASE_TIMEOUT_SECONDS = 120.0
# Reasons for an `UnavailableReply` that soon pass: the store is joining the other node ("meeting"), is starting,
# has too many changes at once ("too-many"), or has too many clients ("many-programs").
_TRANSIENT_CODES = ("meeting", "starting", "too-many", "many-programs")


def boottime_now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def acquire(
    connection: StoreConnection,
    name: str,
    *,
    holder: str = "",
    ttl_ms: int = 0,
    wait_seconds: float = 0.0,
    retry_seconds: float = 0.0,
) -> requests.ClaimStatus:
    """Request a claim, and return its current owner. The request is idempotent, so it is sent again if its reply was
    lost.

    If the claim is held by another owner, wait up to `wait_seconds` for it. If the store cannot decide, wait for
    `wait_seconds` or `retry_seconds`, whichever is longer, and then raise CommandFailed.
    """
    if math.isnan(wait_seconds):  # the elapsed time would never exceed NaN
        raise CommandFailed(Exit.USAGE, "The time to wait must be a number of seconds, not nan")
    start_time, retry_seconds = boottime_now(), max(retry_seconds, wait_seconds)
    while True:
        elapsed = boottime_now() - start_time
        try:
            answer = connection.send_request(requests.ClaimRequest(name, ttl_ms, holder))
        except StoreUnreachable:
            if elapsed >= max(retry_seconds, BRIEF_OUTAGE_SECONDS):
                raise
        else:
            if isinstance(answer, requests.ClaimStatus):
                if answer.is_held_by_requester or elapsed >= wait_seconds:
                    return answer
            elif not isinstance(answer, requests.UnavailableReply):
                raise reply_error(answer)
            elif elapsed >= (
                max(retry_seconds, BRIEF_OUTAGE_SECONDS)
                if answer.may_take_effect or answer.code in _TRANSIENT_CODES
                else retry_seconds
            ):
                raise reply_error(answer)
        time.sleep(RETRY_PAUSE_SECONDS)


def release(
    connection: StoreConnection,
    name: str,
    *,
    holder: str | None = None,
    keep_until: float = 0.0,
    is_single_try: bool = False,
    is_forced: bool = False,
    on_delay: Callable[[CommandFailed], None] = lambda error: None,
) -> requests.ClaimStatus:
    """Release a claim, and return its owner afterwards.

    If `keep_until` (in seconds of CLOCK_BOOTTIME) is still in the future, the holder's claim is set to expire at that
    time instead. `is_forced` also releases the claim of a node that has left the store.

    A job's claim survives a restart of the store, so it stays held if the release fails during an outage. A release
    with a `holder` is therefore retried for longer, and `on_delay` is called once if it takes a while.
    """
    start_time, is_delay_reported = boottime_now(), False
    while True:
        ttl_ms = math.ceil(1000 * (keep_until - boottime_now()))
        try:
            answer = connection.send_request(
                requests.ClaimRequest(name, ttl_ms, holder)
                if holder and ttl_ms > 0
                else requests.ReleaseClaimRequest(name, holder, is_forced)
            )
        except StoreUnreachable as error:  # the store's process is being replaced, or quorate is restarting
            last_error: CommandFailed = error
        else:
            if isinstance(answer, requests.ClaimStatus):
                return answer
            last_error = reply_error(answer)
            if not isinstance(answer, requests.UnavailableReply):
                raise last_error
        elapsed = boottime_now() - start_time
        if is_single_try or elapsed > (BRIEF_OUTAGE_SECONDS if holder is None else RELEASE_TIMEOUT_SECONDS):
            raise last_error
        if elapsed > BRIEF_OUTAGE_SECONDS and not is_delay_reported:
            is_delay_reported = True
            on_delay(last_error)
        time.sleep(RETRY_PAUSE_SECONDS)
