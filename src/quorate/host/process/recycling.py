"""Replaces a worker process with a fresh fork once it has worked and has then been idle for a while.

A Python process changes reference counts in all code that it runs, and so gets private copies of the memory pages that
it shared with its parent. Only its exit returns them. So the process that the supervisor starts only opens the sockets,
and a fork of it, the *worker*, serves them. The sockets stay open during a replacement, so clients notice nothing.

The successor is forked at once, and not at the next request. Nothing is read from the disk for it. To the supervisor
the two processes are one: the worker is killed when its parent dies, and the parent exits the way that the worker did.
"""

from __future__ import annotations

import os
import signal
import socket
import sys
import traceback
from collections.abc import Callable
from typing import NoReturn

import msgspec

from quorate.model.return_codes import EXIT_INTERNAL

from . import memory, realtime

IDLE_SECONDS = 60.0
_NUMBER_BYTES = 8


class WorkerState(msgspec.Struct, frozen=True):
    """What an idle worker passes to its successor."""

    sequence_number: int = 0  # a counter that the successor continues
    connection: socket.socket | None = None  # a client's connection, between two requests


# A worker gets its predecessor's state and the idle time in seconds after which it is replaced (None: never). It
# returns its state to be replaced, or None to exit.
Worker = Callable[[WorkerState, float | None], WorkerState | None]


def run_workers(worker: Worker, state: WorkerState) -> int:
    """Run one worker after another, until one exits without asking for a successor. Return its exit code.

    This process must have no threads. Workers inherit its signal handlers, and a SIGHUP is passed on to them. If the
    system refuses a fork, this process serves the requests itself from then on.
    """
    predecessor_pid = 0
    while True:
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGHUP})  # until it can be passed on to the new worker
        try:
            pid, channel = _fork_worker(worker, state)
        except OSError:
            break
        finally:
            if predecessor_pid:  # reaped only now, so that the successor does not wait for its memory to be freed
                os.waitpid(predecessor_pid, 0)
        if state.connection is not None:
            state.connection.close()
        with channel:
            next_state = _wait_for_state(channel, pid)
        if next_state is None:
            return _exit_like(pid)
        state, predecessor_pid = next_state, pid
    _serve(worker, state, None)
    return 0


def _fork_worker(worker: Worker, state: WorkerState) -> tuple[int, socket.socket]:
    """Return the new worker's PID, and the socket on which it will send its state. Raises OSError."""
    parent_pid = os.getpid()
    parent_end, worker_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with worker_end:
        try:
            pid = os.fork()
        except OSError:
            parent_end.close()
            raise
        if pid == 0:
            parent_end.close()
            _run_in_fork(worker, state, worker_end, parent_pid)
    return pid, parent_end


def _run_in_fork(worker: Worker, state: WorkerState, channel: socket.socket, parent_pid: int) -> NoReturn:
    code = EXIT_INTERNAL
    try:
        realtime.end_with_parent(parent_pid)
        if (last_state := _serve(worker, state, IDLE_SECONDS)) is not None:
            descriptors = [] if last_state.connection is None else [last_state.connection.fileno()]
            socket.send_fds(channel, [last_state.sequence_number.to_bytes(_NUMBER_BYTES, signed=True)], descriptors)
        code = 0
    except BaseException:  # The fork must exit here in every case, and never return into its parent's code.
        traceback.print_exc()
        sys.stderr.flush()
    finally:
        os._exit(code)


def _serve(worker: Worker, state: WorkerState, idle_seconds: float | None) -> WorkerState | None:
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGHUP})
    memory.keep_small()
    return worker(state, idle_seconds)


def _wait_for_state(channel: socket.socket, pid: int) -> WorkerState | None:
    """Wait until the worker asks for a successor, and return its state. Return None if it has exited instead."""
    handler = signal.getsignal(signal.SIGHUP)

    def on_hangup(number: int, _frame: object) -> None:
        if callable(handler):
            handler(number, None)  # here too, because later workers inherit the open log file
        os.kill(pid, number)

    signal.signal(signal.SIGHUP, on_hangup)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGHUP})
    data, descriptors, _, _ = socket.recv_fds(channel, _NUMBER_BYTES, 1)
    signal.signal(signal.SIGHUP, handler)
    if not data:
        return None
    return WorkerState(int.from_bytes(data, signed=True), socket.socket(fileno=descriptors[0]) if descriptors else None)


def _exit_like(pid: int) -> int:
    """Return the worker's exit code. If a signal has killed the worker, die of the same signal."""
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    if code < 0:
        if -code != signal.SIGKILL:
            signal.signal(-code, signal.SIG_DFL)
        signal.raise_signal(-code)
        return EXIT_INTERNAL
    return code
