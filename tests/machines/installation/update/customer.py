"""A client that connects to the service every 20 ms from the lab's network namespace."""

from __future__ import annotations

import socket
import threading
import time

from quorate.lab.kernel import boottime_ns, setns

PAUSE_SECONDS, CONNECT_SECONDS, ANSWER_SECONDS = 0.02, 0.2, 5.0


class Customer:
    """Polls the service in a thread until `end` is called.

    `outages` holds the seconds between two replies that had a failed request between them, so a stall of the client
    itself does not count.
    """

    def __init__(self, network: str, address: str, port: int) -> None:
        self.outages: list[float] = []
        self.answers = 0
        self.is_served = False
        self._is_stopped = False
        self._thread = threading.Thread(target=self._poll, args=(network, (address, port)), daemon=True)
        self._thread.start()

    def _poll(self, network: str, endpoint: tuple[str, int]) -> None:
        setns(f"/run/netns/{network}")  # affects only this thread
        last = boottime_ns()
        while not self._is_stopped:
            was_served, self.is_served = self.is_served, _is_answered(endpoint)
            if self.is_served:
                now = boottime_ns()
                self.outages += [(now - last) / 1e9] if self.answers and not was_served else []
                self.answers, last = self.answers + 1, now
            time.sleep(PAUSE_SECONDS)

    def end(self) -> None:
        self._is_stopped = True
        self._thread.join()


def _is_answered(endpoint: tuple[str, int]) -> bool:
    try:
        with socket.create_connection(endpoint, CONNECT_SECONDS) as connection:
            connection.settimeout(ANSWER_SECONDS)
            return bool(connection.recv(100))
    except OSError:
        return False
