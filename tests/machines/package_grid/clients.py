"""Connects to each server on both nodes from the lab's network namespace, and finds outages and second owners."""

from __future__ import annotations

import socket
import threading
from collections.abc import Mapping, Sequence

from quorate.lab.kernel import setns
from tests.machines.grids import now_s
from tests.machines.installation.containers import NUMBERS
from tests.machines.storage.machines import CONTROLLERS

Sample = tuple[float, frozenset[str]]  # a time, and the nodes that accepted a connection then
_PAUSE_S, _TIMEOUT_S = 0.2, 0.3


def longest_outage(samples: Sequence[Sample]) -> float:
    """Return the longest time from a sample without a server to the next one with a server, or to the last."""
    longest, down_since = 0.0, None
    for at, nodes in samples:
        longest = longest if down_since is None else max(longest, at - down_since)
        down_since = None if nodes else at if down_since is None else down_since
    return longest


def has_two_owners(samples: Sequence[Sample]) -> bool:
    """The nodes are asked in turn, so a move can fall into one sample. It cannot fall into two in a row."""
    return any(
        len(first) > 1 and len(second) > 1 for (_, first), (_, second) in zip(samples, samples[1:], strict=False)
    )


class PortWatcher:
    """Takes samples for each service until `end` is called."""

    def __init__(self, network: str, ports: Mapping[str, int]) -> None:
        self._network, self._ports = network, ports
        self._samples: dict[str, list[Sample]] = {name: [] for name in ports}
        self._has_ended = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)
        self._thread.start()

    def end(self) -> dict[str, list[Sample]]:
        self._has_ended.set()
        self._thread.join()
        return self._samples

    def _watch(self) -> None:
        setns(f"/run/netns/{self._network}")  # affects only this thread
        while not self._has_ended.wait(_PAUSE_S):
            for name, port in self._ports.items():
                self._samples[name].append((now_s(), frozenset(node for node in CONTROLLERS if _accepts(node, port))))


def _accepts(node: str, port: int) -> bool:
    with socket.socket() as connection:
        connection.settimeout(_TIMEOUT_S)
        return connection.connect_ex((f"10.77.0.{NUMBERS[node]}", port)) == 0
