"""A client of the service, for as long as a drill lasts: how long it gets no answer.

It connects to the service's addresses, as a client does. A port that refuses has answered: the address is there. Whoever wants to know more
gives a program that asks the service itself. How long that usually takes is no outage; but it may wait by itself until the service is back,
and that is one.
"""

from __future__ import annotations

import shlex
import socket
import subprocess
import threading
import time
from collections.abc import Sequence

INTERVAL_SECONDS = 0.1
ANSWER_SECONDS = 1.0
PROGRAM_SECONDS = 10.0
_CLOSED_PORT = 9  # "discard", which nobody serves: its refusal says that the address is there


def _now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Client:
    """A client that keeps asking a service, to measure how long it is away. It takes `addresses` with `ports`, or `program` alone, which
    ends with 0 when the service answers."""

    def __init__(self, addresses: Sequence[str], ports: Sequence[int], program: str = "") -> None:
        self._program = shlex.split(program)
        self._addresses = [] if program else list(addresses)
        self._targets: list[tuple[str, int]] = []
        self._ports = ports
        self._needs_port = True
        self._lock = threading.Lock()
        self._end = threading.Event()
        self._answered = 0.0  # when the last answer had come
        self._is_served = False  # the last question was answered
        self._asked_at: float | None = None  # of the question that is open
        self._usual = 0.0  # seconds for an answer
        self._longest = 0.0
        self._thread = threading.Thread(target=self._ask_always, daemon=True, name="client")

    @property
    def name(self) -> str:
        """What is asked."""
        if self._program:
            return shlex.join(self._program)
        return " ".join(f"{address}:{port}" if self._needs_port else address for address, port in self._targets)

    def begin(self) -> bool:
        """Begin to ask the service. False: there is nothing to ask, or it does not answer even now."""
        self._targets = [(address, port) for address in self._addresses for port in self._ports if self._connects(address, port)]
        if not self._targets:
            self._needs_port = False
            self._targets = [(address, _CLOSED_PORT) for address in self._addresses]
        began = _now()
        if not (self._program or self._targets) or not self._is_answered():
            return False
        self._answered, self._is_served = _now(), True
        self._usual = self._answered - began
        self._thread.start()
        return True

    def mark(self) -> None:
        """What is measured from here on is another step."""
        with self._lock:
            self._longest = 0.0

    def longest_ms(self) -> int:
        """The longest time without an answer, since the mark; also if that is not over."""
        with self._lock:
            longest = max(self._longest, self._silence(_now()))
        return 0 if longest <= 2 * INTERVAL_SECONDS else int(longest * 1000)

    def is_served(self, since: float = 0.0) -> bool:
        """Whether the service answers. `since`: only by an answer that has come later."""
        with self._lock:
            is_late = self._asked_at is not None and _now() - self._asked_at > self._usual + ANSWER_SECONDS
            return self._is_served and self._answered >= since and not is_late

    def close(self) -> None:
        self._end.set()
        if self._thread.is_alive():
            self._thread.join(PROGRAM_SECONDS + ANSWER_SECONDS)

    def _ask_always(self) -> None:
        while not self._end.wait(INTERVAL_SECONDS):
            with self._lock:
                self._asked_at = _now()
            is_served = self._is_answered()
            with self._lock:
                now = _now()
                if is_served:
                    self._longest = max(self._longest, self._silence(now))
                    self._answered = now
                self._is_served, self._asked_at = is_served, None

    def _silence(self, now: float) -> float:
        """Seconds since the last answer, without what a question takes anyway."""
        asked_at = now if self._asked_at is None else self._asked_at
        return max(asked_at - self._answered, now - self._answered - self._usual)

    def _is_answered(self) -> bool:
        if self._program:
            try:
                done = subprocess.run(
                    self._program, capture_output=True, check=False, timeout=PROGRAM_SECONDS, stdin=subprocess.DEVNULL
                )
            except (OSError, subprocess.TimeoutExpired):
                return False
            return done.returncode == 0
        return all(self._connects(address, port) for address, port in self._targets)

    def _connects(self, address: str, port: int) -> bool:
        try:
            with socket.create_connection((address, port), timeout=ANSWER_SECONDS):
                return True
        except ConnectionRefusedError:
            return not self._needs_port
        except OSError:
            return False
