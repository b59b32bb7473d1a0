"""The HTTP client that measures outages in a lab (a test cluster in Linux namespaces).

It requests a web page repeatedly, and records when it got an answer and from which node.

The lab's supervisor starts it as `requester.py FILE ADDRESS PORT PATH EVERY_MS`, and connects its network namespace
between the lines "built" and "go" (see `main`). A new attempt starts every EVERY_MS regardless of earlier ones, so the
end of an outage is noticed within that interval. An attempt times out after 300 ms. Each writes the line `BEGAN_NS
ENDED_NS ok|BODY` or `BEGAN_NS ENDED_NS
-|CAUSE`, with times from CLOCK_BOOTTIME.
"""

from __future__ import annotations

import errno
import os
import select
import socket
import sys
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from quorate.lab import kernel
    from quorate.lab.observer import use_realtime_priority
else:  # Import the modules without their package, which takes a third of the time.
    sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
    import kernel
    from observer import use_realtime_priority

ATTEMPT_TIMEOUT_NS = 300_000_000  # The timeout of one attempt.
ATTEMPTS_MAX = 512  # More than time out together at one attempt a millisecond, so that an outage delays none.


class Attempt:
    """One HTTP request in flight."""

    __slots__ = ("began", "socket", "sent", "data")

    def __init__(self, address: tuple[str, int], began: int) -> None:
        self.began = began
        self.sent = False
        self.data = b""
        self.socket = socket.socket()
        self.socket.setblocking(False)
        self.socket.connect_ex(address)


def is_body_complete(head: bytes, body: bytes) -> bool:
    """Return whether the whole body has arrived. Without a Content-Length header, any non-empty body counts."""
    for line in head.split(b"\r\n"):
        name, _, value = line.partition(b":")
        if name.lower() == b"content-length":
            return len(body) == int(value)
    return bool(body)


class Requester:
    """Starts an HTTP request every `every_ns`, and appends each outcome to the file at `path`."""

    def __init__(self, path: str, address: tuple[str, int], url: str, every_ns: int) -> None:
        self._file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
        self._address = address
        self._request = f"GET {url} HTTP/1.0\r\nHost: {address[0]}\r\n\r\n".encode()
        self._every_ns = every_ns
        self._poll = select.epoll()
        self._attempts: dict[int, Attempt] = {}

    def run(self) -> None:
        next_at = kernel.boottime_ns()
        while True:
            now = kernel.boottime_ns()
            if now >= next_at:
                next_at = max(next_at + self._every_ns, now)
                if len(self._attempts) < ATTEMPTS_MAX:
                    self._start_attempt(now)
            for fd, _ in self._poll.poll(max(0.0, (next_at - kernel.boottime_ns()) / 1e9)):
                self._advance(self._attempts[fd])
            now = kernel.boottime_ns()
            for attempt in [pending for pending in self._attempts.values() if now - pending.began > ATTEMPT_TIMEOUT_NS]:
                self._finish_attempt(attempt, "-", "timeout")

    def _start_attempt(self, now: int) -> None:
        attempt = Attempt(self._address, now)
        self._attempts[attempt.socket.fileno()] = attempt
        self._poll.register(attempt.socket, select.EPOLLOUT)

    def _advance(self, attempt: Attempt) -> None:
        try:
            if not attempt.sent:
                if error_number := attempt.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                    self._finish_attempt(attempt, "-", errno.errorcode.get(error_number, str(error_number)))
                    return
                attempt.socket.send(self._request)
                attempt.sent = True
                self._poll.modify(attempt.socket, select.EPOLLIN)
                return
            data = attempt.socket.recv(65536)
        except BlockingIOError:
            return
        except OSError as error:
            self._finish_attempt(attempt, "-", errno.errorcode.get(error.errno or 0, str(error)))
            return
        if data:
            attempt.data += data
            return
        head, _, body = attempt.data.partition(b"\r\n\r\n")
        if head.startswith((b"HTTP/1.1 200", b"HTTP/1.0 200")) and is_body_complete(head, body):
            self._finish_attempt(attempt, "ok", body.decode(errors="replace").strip())
        else:
            self._finish_attempt(attempt, "-", head.split(b"\r\n")[0].decode(errors="replace") or "cut short")

    def _finish_attempt(self, attempt: Attempt, status: str, text: str) -> None:
        del self._attempts[attempt.socket.fileno()]
        attempt.socket.close()
        os.write(self._file, f"{attempt.began} {kernel.boottime_ns()} {status}|{text}\n".encode())


def main() -> int:
    path, host, port, url, every_ms = sys.argv[1:]
    kernel.die_with_parent()
    kernel.unshare(kernel.CLONE_NEWNET)
    print(f"child {os.getpid()}", flush=True)
    print(f"built {os.readlink('/proc/self')}", flush=True)
    if sys.stdin.readline().strip() != "go":
        return 1
    print("ready", flush=True)
    use_realtime_priority()
    Requester(path, (host, int(port)), url, int(float(every_ms) * 1e6)).run()
    return 0


if __name__ == "__main__":
    sys.exit(main())
