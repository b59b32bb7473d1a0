"""The emulated watchdog of a node in the lab (a test cluster in Linux namespaces). It runs in the lab's supervisor
process, so nothing that happens inside the node can stop it.

The node sees it as a Unix socket and uses the protocol of `quorate.host.watchdog.device`: `T<milliseconds>` and a
newline arms it, `.` feeds it, and `V` disarms it. As with the kernel's device, it stays armed if the connection is
closed without `V`.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable

_COMMAND = re.compile(rb"T(\d+)\n|[.V]")


class Watchdog:
    """A timer that calls `on_expiry` unless it is fed in time."""

    def __init__(self, on_expiry: Callable[[], None]) -> None:
        self._on_expiry = on_expiry
        self._timeout_s = 0.0
        self._timer: asyncio.TimerHandle | None = None
        self._is_paused = False
        self._remaining_s: float | None = None  # Set while the watchdog is armed and paused.

    async def listen(self, path: str) -> None:
        self._server = await asyncio.get_running_loop().create_unix_server(lambda: _Connection(self), path)

    def arm(self, timeout_s: float) -> None:
        self._timeout_s = timeout_s
        self.feed()

    def feed(self) -> None:
        if self._timeout_s:
            self._expire_in(self._timeout_s)

    def disarm(self) -> None:
        self._cancel()
        self._timeout_s, self._remaining_s = 0.0, None

    def reset(self) -> None:
        """Return to the state after power-on."""
        self.disarm()
        self._is_paused = False

    def pause(self) -> None:
        """Stop the countdown, as the watchdog of a paused virtual machine does."""
        self._is_paused = True
        if self._timer is not None:
            self._expire_in(self._timer.when() - asyncio.get_running_loop().time())

    def resume(self) -> None:
        self._is_paused = False
        if self._remaining_s is not None:
            self._expire_in(self._remaining_s)

    def _expire_in(self, seconds: float) -> None:
        self._cancel()
        self._remaining_s = seconds if self._is_paused else None
        if not self._is_paused:
            self._timer = asyncio.get_running_loop().call_later(seconds, self._expire)

    def _expire(self) -> None:
        self.disarm()
        self._on_expiry()

    def _cancel(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


class _Connection(asyncio.Protocol):
    """A node's connection to its watchdog.

    This is a protocol rather than a stream so that, if the event loop runs late, a feed that has already arrived is
    handled before the timer that is due.
    """

    def __init__(self, watchdog: Watchdog) -> None:
        self._watchdog = watchdog
        self._buffer = b""

    def data_received(self, data: bytes) -> None:
        self._buffer += data
        while command := _COMMAND.search(self._buffer):
            self._buffer = self._buffer[command.end() :]
            if command[1]:
                self._watchdog.arm(int(command[1]) / 1000)
            elif command[0] == b"V":
                self._watchdog.disarm()
            else:
                self._watchdog.feed()
