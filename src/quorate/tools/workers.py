"""Calls that compute for long, in processes of their own: beside the tool server instead of in one of its threads.

`WorkerPool.begin` forks, while the server has no thread yet, a process that has everything imported. It is handed the connection of
a caller with what was asked, forks once more and answers there, so that seconds of scheduling hold nobody up and end when
the caller goes away. It ends with the server.
"""

from __future__ import annotations

import gc
import os
import select
import signal
import socket
import threading
import traceback
from collections.abc import Callable

PROCESSES_MAX = 4  # at once; more wait
_BODY_BYTES_MAX = 64 * 1024  # what is asked for has to fit into one message
_POLLRDHUP = 0x2000


class WorkerPool:
    """The server's end. One message is one call: its body, with the connection's descriptor."""

    def __init__(self, end: socket.socket, process: int) -> None:
        self._end = end
        self.process = process
        self._lock = threading.Lock()

    @classmethod
    def begin(cls, serve: Callable[[socket.socket, bytes], None]) -> WorkerPool:
        """`serve` answers one call on its connection, in a process that ends afterwards."""
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        process = os.fork()
        if process == 0:
            code = 1
            try:
                ours.close()
                code = _mother(theirs, serve)
            except BaseException:  # whatever it is, this process ends here and not in the server's code
                traceback.print_exc()
            finally:
                os._exit(code)
        theirs.close()
        return cls(ours, process)

    def hand_over(self, connection: socket.socket, body: bytes) -> bool:
        """Hand a call over to the worker process. False: it cannot be taken (too long, or the process is gone); the caller is to run it."""
        if len(body) > _BODY_BYTES_MAX:
            return False
        try:
            with self._lock:
                socket.send_fds(self._end, [body], [connection.fileno()])
        except OSError:
            return False
        return True

    def close(self) -> None:
        self._end.close()


def _mother(end: socket.socket, serve: Callable[[socket.socket, bytes], None]) -> int:
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    gc.freeze()
    running = 0
    while True:
        body, descriptors, _, _ = socket.recv_fds(end, _BODY_BYTES_MAX, 1)
        if not descriptors:
            return 0  # the server has ended
        while running:
            ended, _ = os.waitpid(-1, 0 if running >= PROCESSES_MAX else os.WNOHANG)
            if not ended:
                break
            running -= 1
        if os.fork() == 0:
            end.close()
            _answer(socket.socket(fileno=descriptors[0]), body, serve)
        running += 1
        os.close(descriptors[0])


def _answer(connection: socket.socket, body: bytes, serve: Callable[[socket.socket, bytes], None]) -> None:
    """Serve one call in a forked process, and end the process. Never returns."""
    code = 1
    try:
        gc.disable()  # the process ends with the call
        threading.Thread(target=_end_with_caller, args=(connection.fileno(),), daemon=True).start()
        with connection:
            serve(connection, body)
        code = 0
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)


def _end_with_caller(descriptor: int) -> None:
    watch = select.poll()
    watch.register(descriptor, _POLLRDHUP)
    watch.poll()
    os._exit(0)
