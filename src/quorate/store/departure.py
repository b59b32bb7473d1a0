"""Takes the key-value store out of service when its node leaves the cluster.

The other node frees no claim of a node that has left, because nothing proves that its job has ended. So the store first
makes the guardians stop their jobs, and keeps serving until they have released their claims. Then it withdraws. The
manager stays in the cluster until the other node has confirmed that (`StoreNotes.delays_departure`).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from quorate.host import clock
from quorate.model.ids import SECOND
from quorate.model.store import requests
from quorate.store.core.events import Event, LeaveRequested
from quorate.store.core.machine import Store

from .claim_jobs import ClaimJobs

# A guardian asks once a second, gives a Python block 15 s to end, and sends SIGKILL 5 s after SIGTERM.
JOBS_WAIT_NS = 25 * SECOND
CONFIRMATION_WAIT_NS = 10 * SECOND  # The other node's store may hang, and must then be restarted first.
POLL_SECONDS = 0.05


class StoreDeparture:
    """The departure of this node's store. `log` takes the code of a `store` message and the names of claims."""

    def __init__(
        self, store: Store, jobs: ClaimJobs, dispatch: Callable[[Event], None], log: Callable[[str, list[str]], None]
    ) -> None:
        self._store, self._jobs, self._dispatch, self._log = store, jobs, dispatch, log
        self.has_begun = False

    def refuses(self, request: requests.ClaimRequest) -> bool:
        """Return whether a request is answered with "leaving", which makes a guardian stop its job.

        A job that has ended may still give its claim a TTL (`quorate claim --for`).
        """
        is_release = request.ttl_ms and request.holder and request.holder == self._store.local_holder(request.name)
        return self.has_begun and not is_release

    async def run(self, jobs_known_at: int, may_peer_be_up: Callable[[], bool]) -> None:
        """Wait for the jobs, and withdraw. By the time `jobs_known_at`, every guardian has asked this process.

        `may_peer_be_up` is about the other node, whose store may be absent for a moment.
        """
        store, self.has_begun = self._store, True
        await _wait_while(lambda: True, jobs_known_at)
        if names := self._jobs.guarded_claims():
            self._log("ending-jobs", names)
        await _wait_while(lambda: self._has_jobs() and (may_peer_be_up() or store.is_open), clock.now() + JOBS_WAIT_NS)
        if names := self._jobs.guarded_claims():
            self._log("jobs-remain", names)
        self._dispatch(LeaveRequested())
        await _wait_while(lambda: store.is_needed_by_peer and may_peer_be_up(), clock.now() + CONFIRMATION_WAIT_NS)

    def _has_jobs(self) -> bool:
        """Return whether a job has a claim, or may be about to get one."""
        changes = self._store.clients.pending_changes()
        return bool(self._jobs.guarded_claims()) or any(
            isinstance(change.request, requests.ClaimRequest) and not self._store.has_withdrawn for change in changes
        )


async def _wait_while(condition: Callable[[], bool], deadline: int) -> None:
    while condition() and clock.now() < deadline:  # noqa: ASYNC110 - no event announces these conditions
        await asyncio.sleep(POLL_SECONDS)
