"""Run the tool server's CPU-heavy calls in separate processes instead of in its threads.

The tool server is a long-running process that executes commands such as `crm_mon` for clients, so that they start
quickly. Before it has any threads, `WorkerPool.start` forks a helper from it, the *fork server*, which inherits all
imported modules.

For each call, the fork server receives the request and the caller's connection, and forks a worker that replies on that
connection. A scheduler run of several seconds therefore blocks no other caller, and the work stops when the caller
disconnects. The fork server exits with the tool server.
"""

from __future__ import annotations

import gc
import os
import select
import signal
import socket
import threading
import time
import traceback
from collections.abc import Callable

from quorate.base.shortages import RETRY_SECONDS, is_shortage, try_start_thread

WORKERS_MAX = 4  # further calls wait
_BODY_BYTES_MAX = 64 * 1024  # a request must fit in one message
_POLLRDHUP = 0x2000


class WorkerPool:
    """The tool server's handle on the fork server. Each call is one message: the request body with the descriptor of
    the connection.
    """

    def __init__(self, channel: socket.socket, pid: int) -> None:
        self._channel = channel
        self.pid = pid
        self._lock = threading.Lock()

    @classmethod
    def start(cls, serve: Callable[[socket.socket, bytes], None]) -> WorkerPool:
        """Start the fork server.

        `serve` answers one call on its connection, in a worker process that exits afterwards.
        """
        parent_end, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        pid = os.fork()
        if pid == 0:
            code = 1
            try:
                parent_end.close()
                code = _run_fork_server(child_end, serve)
            # on any error, this process must exit here and not return into the server's code
            except BaseException:
                traceback.print_exc()
            finally:
                os._exit(code)
        child_end.close()
        return cls(parent_end, pid)

    def submit_call(self, connection: socket.socket, body: bytes) -> bool:
        """Pass a call to the fork server, and return whether it was accepted.

        A call is not accepted if its body is too long or the fork server is gone. The client must then run the command
        itself.
        """
        if len(body) > _BODY_BYTES_MAX:
            return False
        try:
            with self._lock:
                socket.send_fds(self._channel, [body], [connection.fileno()])
        except OSError:
            return False
        return True

    def close(self) -> None:
        self._channel.close()


def _run_fork_server(channel: socket.socket, serve: Callable[[socket.socket, bytes], None]) -> int:
    """Fork a worker for each call, at most `WORKERS_MAX` at a time. Return the exit code when the tool server closes
    the channel.
    """
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    gc.freeze()
    worker_count = 0
    while True:
        body, descriptors, _, _ = socket.recv_fds(channel, _BODY_BYTES_MAX, 1)
        if not descriptors:
            return 0  # the tool server has exited
        while worker_count:
            exited_pid, _ = os.waitpid(-1, 0 if worker_count >= WORKERS_MAX else os.WNOHANG)
            if not exited_pid:
                break
            worker_count -= 1
        while (pid := _try_fork()) is None:
            time.sleep(RETRY_SECONDS)
            if worker_count and os.waitpid(-1, os.WNOHANG)[0]:  # A zombie counts against the limit too.
                worker_count -= 1
        if pid == 0:
            channel.close()
            _run_worker(socket.socket(fileno=descriptors[0]), body, serve)
        worker_count += 1
        os.close(descriptors[0])


def _try_fork() -> int | None:
    """Fork like `os.fork`, but return None if the system has no process or memory to spare."""
    try:
        return os.fork()
    except OSError as error:
        if not is_shortage(error):
            raise
        return None


def _run_worker(connection: socket.socket, body: bytes, serve: Callable[[socket.socket, bytes], None]) -> None:
    """Serve one call in a forked process, and exit. Never returns."""
    code = 1
    try:
        gc.disable()  # the process exits after this call
        while try_start_thread("caller", _exit_on_disconnect, connection.fileno()) is None:
            time.sleep(RETRY_SECONDS)
        with connection:
            serve(connection, body)
        code = 0
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)


def _exit_on_disconnect(descriptor: int) -> None:
    poller = select.poll()
    poller.register(descriptor, _POLLRDHUP)
    poller.poll()
    os._exit(0)
