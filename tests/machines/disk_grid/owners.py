"""Watch from the host which machine's kernel has a file system on each device."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Sequence
from typing import NamedTuple

from quorate.lab.kernel import setns
from tests.machines.storage.machines import CONTROLLERS
from tests.machines.vms.lab import now
from tests.machines.vms.site import address_of

OBSERVER_PORT = 7100
_INTERVAL_SECONDS = 0.15
_TIMEOUT_SECONDS = 1
_ROUND_TRIP_SECONDS_MIN = 3  # No cluster moves a file system to the other machine and back in less time.


class Sample(NamedTuple):
    at: float
    node: str
    devices: frozenset[str]


def find_doubled_devices(samples: Sequence[Sample]) -> set[str]:
    """Return the devices that one node had just before and just after the other had them. This needs no common clock."""
    return {
        device
        for first, second, third in zip(samples, samples[1:], samples[2:], strict=False)
        if first.node == third.node != second.node and third.at - first.at < _ROUND_TRIP_SECONDS_MIN
        for device in first.devices & second.devices & third.devices
    }


class OwnerWatch:
    """Asks `guest/observer.py` on the two machines in turn, until `close` is called."""

    def __init__(self, network: str) -> None:
        self._samples: list[Sample] = []
        self._is_closed = threading.Event()
        self._thread = threading.Thread(target=self._watch, args=(network,), daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._is_closed.set()
        self._thread.join()

    def list_samples(self, since: float) -> list[Sample]:
        return [sample for sample in list(self._samples) if sample.at > since]

    def _watch(self, network: str) -> None:
        setns(f"/run/netns/{network}")  # This moves only the calling thread.
        while not self._is_closed.is_set():
            for node in CONTROLLERS:
                with contextlib.suppress(OSError):  # A machine that is off gives no sample.
                    self._samples.append(_ask(node))
                self._is_closed.wait(_INTERVAL_SECONDS)


def _ask(node: str) -> Sample:
    with socket.create_connection((address_of(node), OBSERVER_PORT), _TIMEOUT_SECONDS) as connection:
        connection.sendall(b"?")
        with connection.makefile() as replies:
            if not (line := replies.readline()):
                raise ConnectionError("the observer has not answered")
    return Sample(now(), node, frozenset(line.split()))
