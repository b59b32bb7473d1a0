"""Tracks whether ACLs restrict the members of the group haclient. Only the manager knows that, so the key-value store
asks it.

The store asks again for each request from such a member, so a change of `enable-acl` takes effect at once. While the
manager does not answer, its last answer in this boot applies. Claims (named locks) therefore keep working while the
manager or the store restarts. A subscription to the manager's changes keeps that last answer current.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from pathlib import Path

import msgspec

from quorate.host import clock, run_reserve
from quorate.host.sockets import manager_client
from quorate.host.sockets.ipc import CallerCache
from quorate.model.access.rules import Role
from quorate.model.cib.acl import UNRESTRICTED_USERS
from quorate.model.ids import MILLISECOND
from quorate.model.messages import protocol
from quorate.model.reports import ExitCode

FILE_NAME = "store.acls"  # in the run directory
ANSWER_TIMEOUT_SECONDS = 1.0
POLL_SECONDS = 5.0  # a date-based rule can enable ACLs without any change of the CIB
RETRY_SECONDS = 0.5
DENIAL_CACHE_NS = (
    500 * MILLISECOND
)  # a denial is reused for this long, so that restricted users cannot keep the manager busy
_ON, _OFF = b"on", b"off"
# A request that only tests for ACLs. The manager refuses it exactly when ACLs restrict the user, and does not answer it
# before the node has joined the cluster.
_ACL_PROBE = protocol.FenceDevices(serial=1, user="quorate-store", client="store")
_NO_ANSWER_ERRORS = (OSError, EOFError, ValueError, msgspec.MsgspecError)


class AclState:
    """Tracks `enable-acl`. `is_enabled` is None until a manager has answered in this boot."""

    def __init__(self, manager_socket: Path, run_dir: Path) -> None:
        self._manager_socket, self._file = manager_socket, run_dir / FILE_NAME
        self._caller_cache = CallerCache(asyncio.get_running_loop())
        self._lock = asyncio.Lock()
        self._enabled_event = asyncio.Event()
        self._last_query_at = 0
        self.is_enabled: bool | None = None
        with contextlib.suppress(OSError):
            self.is_enabled = {_ON: True, _OFF: False}.get(self._file.read_bytes())

    async def role_of_member(self, uid: int) -> Role | None:
        """Return the role of a member of haclient, or None if it is not known."""
        if not (self.is_enabled and clock.now() - self._last_query_at < DENIAL_CACHE_NS):
            await self._refresh()
        if self.is_enabled is False or await self._user_name(uid) in UNRESTRICTED_USERS:
            return Role.MEMBER
        return None if self.is_enabled is None else Role.RESTRICTED

    async def run(self, on_enabled: Callable[[], Awaitable[None]]) -> None:
        """Keep the state current until cancelled. `on_enabled` is called each time that ACLs have been switched on."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._notify_when_enabled(on_enabled))
            tasks.create_task(self._follow_changes())
            while True:
                await self._refresh()
                await asyncio.sleep(RETRY_SECONDS if self.is_enabled is None else POLL_SECONDS)

    async def _notify_when_enabled(self, on_enabled: Callable[[], Awaitable[None]]) -> None:
        while True:
            await self._enabled_event.wait()
            self._enabled_event.clear()
            await on_enabled()

    async def _follow_changes(self) -> None:
        while True:
            with contextlib.suppress(*_NO_ANSWER_ERRORS):  # the manager is being restarted
                async with manager_client.answers_to(
                    self._manager_socket, protocol.SubscribeRequest(serial=1, user="", client="store")
                ) as reader:
                    last_version = None
                    while True:
                        notice = await manager_client.next_answer(reader)
                        if isinstance(notice, protocol.ChangeNotification) and notice.version[:2] != last_version:
                            last_version = notice.version[:2]  # the admin_epoch and the epoch of the CIB
                            await self._refresh()
            await asyncio.sleep(RETRY_SECONDS)

    async def _refresh(self) -> None:
        """Ask the manager whether ACLs are enabled. Concurrent callers share one query if it began after their call."""
        called_at = clock.now()
        async with self._lock:
            if self._last_query_at > called_at:
                return
            self._last_query_at = clock.now()
            try:
                async with asyncio.timeout(ANSWER_TIMEOUT_SECONDS):
                    reply = await manager_client.ask_async(self._manager_socket, _ACL_PROBE)
            except _NO_ANSWER_ERRORS:
                return
            if isinstance(reply, protocol.Reply) and reply.rc in (0, ExitCode.INSUFFICIENT_PRIV):
                self._save_state(is_enabled=reply.rc != 0)

    def _save_state(self, *, is_enabled: bool) -> None:
        if is_enabled == self.is_enabled:
            return
        self.is_enabled = is_enabled
        if is_enabled:
            self._enabled_event.set()
        # without the file, the next process denies access until the manager has answered
        with contextlib.suppress(OSError):
            self._file.unlink(missing_ok=True)
            run_reserve.write(self._file, _ON if is_enabled else _OFF, 0o600)

    async def _user_name(self, uid: int) -> str:
        """Return a user's name, or "" if the directory service does not answer in time."""
        names: asyncio.Queue[str] = asyncio.Queue()
        self._caller_cache.resolve_names(uid, frozenset(), lambda caller: names.put_nowait(caller.user))
        try:
            async with asyncio.timeout(ANSWER_TIMEOUT_SECONDS):
                return await names.get()
        except TimeoutError:
            return ""
