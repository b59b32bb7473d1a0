"""Gets the keeper of an action from the *loaded keeper*, a small process that forks one on request. The action then
does not wait for Python to start. `host/services/keeper_program.py` is the program of both.

1. The manager sends the service's cgroup, and a new connection for this action.
2. The loaded keeper forks, and answers with the PID. The new keeper is a child of the manager, like any other agent.
3. The manager gives the keeper a process group of its own, and records the PID in the ledger.
4. The manager sends the action and the pipes for its output to the new keeper.

No agent runs before the last step, and a keeper exits if its connection closes before then. So whatever fails earlier,
the action can still run in a new process, and never runs twice. The manager never blocks on the loaded keeper.
"""

from __future__ import annotations

import contextlib
import os
import socket
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from quorate.base.shortages import TryAgain
from quorate.host.event_loop.timers import Loop, Timer
from quorate.host.services.keeper_copy import KeeperInstaller
from quorate.host.services.keeper_program import MESSAGE_BYTES_MAX, STAY_LOADED_OPTION
from quorate.model import python

from .process import RunningProcess, SpawnError, kill_group, spawn

FORK_TIMEOUT_S = 1.0  # A fork takes about a millisecond. After this time, the loaded keeper counts as hung.
_FORK_SHARE_OF_TIMEOUT = 0.1  # An action spends at most this share of its own timeout on waiting for a fork.
RELOAD_DELAY_S = 2.0  # It doubles with each failure in a row, because a kernel may refuse `clone3` for good.
_RELOAD_DELAY_S_MAX = 3600.0
_REAP_INTERVAL_S = 0.1
_PID_BYTES_MAX = 32


class ForkedKeeper:
    """A keeper that waits for its action. Either `begin` succeeds, or `discard` must be called."""

    def __init__(self, loop: Loop, pid: int, connection: socket.socket, request: bytes) -> None:
        self.pid = pid
        self.pipes = (-1, -1)  # the agent's output and errors, after `begin`
        self._loop, self._connection, self._request = loop, connection, request

    def begin(self) -> bool:
        """Send the action. Return False if the keeper has not received it."""
        pipes: list[tuple[int, int]] = []
        try:
            for _ in range(2):
                pipes.append(os.pipe())
            socket.send_fds(self._connection, [self._request], [write_end for _, write_end in pipes])
        except OSError:
            for read_end, _ in pipes:
                os.close(read_end)
            return False
        finally:
            for _, write_end in pipes:
                os.close(write_end)
        self._connection.close()
        self.pipes = pipes[0][0], pipes[1][0]
        for pipe in self.pipes:
            os.set_blocking(pipe, False)
        return True

    def discard(self) -> None:
        self._connection.close()
        _kill_and_reap(self._loop, self.pid)


class ForkedKeeperRun(RunningProcess):
    """An action that a forked keeper has begun. It ends, times out and is killed like one in a new process."""

    def __init__(self, loop: Loop, keeper: ForkedKeeper, **process_options: Any) -> None:
        self._keeper = keeper
        super().__init__(loop, (), {}, directory=Path(), **process_options)

    def _spawn(self, *_: object) -> tuple[int, tuple[int, int]]:
        return self._keeper.pid, self._keeper.pipes


ForkCallback = Callable[[ForkedKeeper | None, float], None]


class _PendingFork(msgspec.Struct, frozen=True):
    request: bytes
    on_forked: ForkCallback
    requested_at: float
    timer: Timer


class LoadedKeeper:
    """The manager's side of the loaded keeper. A loaded keeper that dies or hangs is replaced."""

    def __init__(self, loop: Loop, installer: KeeperInstaller, environment: Mapping[str, str], directory: Path) -> None:
        self._loop, self._installer, self._environment, self._directory = loop, installer, environment, directory
        self.pid = 0  # 0 while none is loaded
        self._control: socket.socket | None = None
        self._pending_forks: dict[socket.socket, _PendingFork] = {}
        self._reload_delay_s = RELOAD_DELAY_S
        self._reload_timer: Timer | None = None

    def load(self) -> None:
        """Start the process as an agent is started, so that its keepers have the same limits and priorities."""
        argv = python.script_argv(str(self._installer.bytecode_path), STAY_LOADED_OPTION)
        try:
            self._control, far_end = _connect()
            with far_end:
                self.pid, pipes = spawn(argv, self._environment, self._directory, far_end.fileno())
        except (OSError, SpawnError, TryAgain):
            self._replace()  # Meanwhile, actions run in new processes, which report what is wrong.
            return
        for pipe in pipes:
            os.close(pipe)
        self._loop.add_reader(self._control.fileno(), self._replace)  # It becomes readable only when the process exits.

    def fork(
        self,
        service: str,
        service_cgroup: str,
        argv: Sequence[str],
        environment: Mapping[str, str],
        action_timeout_s: float,
        on_forked: ForkCallback,
    ) -> bool:
        """Ask for a keeper for an action. Return False if the action must run in a new process.

        Otherwise `on_forked` is called later with the keeper, or None if there is none, and the seconds that have passed.
        """
        record_path = self._installer.record_path(service)
        if self._control is None or record_path is None:
            return False
        agent, action = argv
        request = os.fsencode("\0".join((str(record_path), agent, action, *map("=".join, environment.items()))))
        if len(request) > MESSAGE_BYTES_MAX:
            return False
        try:
            connection, far_end = _connect()
        except OSError:
            return False
        try:
            with far_end:
                socket.send_fds(self._control, [os.fsencode(service_cgroup) + b"\0"], [far_end.fileno()])
        except OSError:
            connection.close()
            return False
        timeout_s = min(FORK_TIMEOUT_S, action_timeout_s * _FORK_SHARE_OF_TIMEOUT)
        timer = self._loop.call_later(timeout_s, self._on_answer, connection)
        self._pending_forks[connection] = _PendingFork(request, on_forked, _now_s(), timer)
        self._loop.add_reader(connection.fileno(), self._on_answer, connection)
        return True

    def close(self) -> None:
        """End the loaded keeper. Actions that have begun keep running, and the others never begin."""
        self._unload()

    def _on_answer(self, connection: socket.socket) -> None:
        """Handle the PID of a new keeper, or the lack of an answer when the time is up."""
        try:
            pid = int(connection.recv(_PID_BYTES_MAX))
            os.setpgid(pid, pid)
        except (OSError, ValueError):
            self._replace()
            return
        self._reload_delay_s = RELOAD_DELAY_S
        pending = self._take_pending(connection)
        pending.on_forked(ForkedKeeper(self._loop, pid, connection, pending.request), _now_s() - pending.requested_at)

    def _take_pending(self, connection: socket.socket) -> _PendingFork:
        self._loop.remove_reader(connection.fileno())
        pending = self._pending_forks.pop(connection)
        pending.timer.cancel()
        return pending

    def _replace(self) -> None:
        abandoned_forks = self._unload()
        self._reload_timer = self._loop.call_later(self._reload_delay_s, self.load)
        self._reload_delay_s = min(2 * self._reload_delay_s, _RELOAD_DELAY_S_MAX)
        for pending in abandoned_forks:
            pending.on_forked(None, _now_s() - pending.requested_at)

    def _unload(self) -> list[_PendingFork]:
        """Kill the loaded keeper with the keepers that are still in its process group. Return the unanswered requests."""
        if self._reload_timer is not None:
            self._reload_timer.cancel()
        if self._control is not None:
            self._loop.remove_reader(self._control.fileno())
            self._control.close()
        if self.pid:
            _kill_and_reap(self._loop, self.pid)
        self._control, self.pid = None, 0
        abandoned_forks = []
        for connection in list(self._pending_forks):
            abandoned_forks.append(self._take_pending(connection))
            connection.close()
        return abandoned_forks


def _connect() -> tuple[socket.socket, socket.socket]:
    """Return the manager's end of a new connection, which never blocks, and the keeper's end. Raises OSError."""
    near_end, far_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    near_end.setblocking(False)
    return near_end, far_end


def _kill_and_reap(loop: Loop, group: int) -> None:
    """Kill a process group of the manager's children, and reap them without blocking."""

    def reap() -> None:
        with contextlib.suppress(ChildProcessError):  # None is left.
            while os.waitpid(-group, os.WNOHANG)[0]:
                pass
            loop.call_later(_REAP_INTERVAL_S, reap)

    kill_group(group)
    reap()


def _now_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)
