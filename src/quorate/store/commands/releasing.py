"""The retry policy with which a guardian releases a claim after its job has finished.

A claim is a named lock in the two-node key-value store. The guardian is the helper process that keeps the claim while a
job (a command or a `with` block) runs under it.

A claim survives a restart of the store. If the guardian gives up, the claim stays held until the node is off or an
operator releases it. So the guardian keeps trying while the store may yet accept the release. However, it must not
linger forever or delay a shutdown.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable

from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.store.client import StoreConnection, StoreUnreachable

from . import holding

RETRY_SECONDS_MAX = 5.0
STORE_ABSENT_SECONDS_MAX = 24 * 3600.0  # longer than any restart of quorate, or a day's maintenance


def release_with_retries(
    connection: StoreConnection,
    name: str,
    holder: str,
    *,
    keep_until: float = 0.0,
    should_exit_soon: Callable[[], bool],
) -> None:
    """Release the holder's claim, or let it expire at `keep_until`. Raises the last CommandFailed when it gives up.

    How long it retries depends on `should_exit_soon`, which returns true after SIGTERM, for example:
    - If the store answers but is unavailable, it retries forever, or for `RELEASE_TIMEOUT_SECONDS` when exiting.
    - If the store does not answer, it retries for `STORE_ABSENT_SECONDS_MAX`, or `BRIEF_OUTAGE_SECONDS` when exiting.
    """
    # when the store last answered, and when `should_exit_soon` was last seen to be false
    answered_at = last_unhurried_at = holding.boottime_now()
    pause_seconds = holding.RETRY_PAUSE_SECONDS
    while True:
        is_release_due = holding.boottime_now() >= keep_until
        try:
            holding.release(connection, name, holder=holder, keep_until=keep_until, is_single_try=True)
        except CommandFailed as error:
            if not should_exit_soon():
                last_unhurried_at = holding.boottime_now()
            if isinstance(error, StoreUnreachable):
                is_run_dir_removed = not os.path.isdir(os.path.dirname(connection.path))
                should_give_up = is_run_dir_removed or holding.boottime_now() - answered_at >= (
                    holding.BRIEF_OUTAGE_SECONDS if should_exit_soon() else STORE_ABSENT_SECONDS_MAX
                )
            else:
                answered_at = holding.boottime_now()
                # Before `keep_until`, the request sets an expiry, which needs a lease. A full store may refuse that
                # lease and still accept the plain release later. So a refusal is final only once the release is due.
                should_give_up = error.code != Exit.TEMPFAIL and is_release_due
            if should_give_up or holding.boottime_now() - last_unhurried_at >= holding.RELEASE_TIMEOUT_SECONDS:
                raise
        else:
            return
        time.sleep(pause_seconds)
        pause_seconds = min(2 * pause_seconds, RETRY_SECONDS_MAX)
