"""A client of the address: it asks every 10 ms, from the laboratory's own network, so that it takes no processor time from the machines."""

from __future__ import annotations

import re
import signal
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

INTERVAL_SECONDS = 0.01

_ANSWER = re.compile(r"^\[(\d+\.\d+)\] \d+ bytes from .* icmp_seq=(\d+) .*$", re.MULTILINE)
_SEQUENCE = 1 << 16  # of ping's numbers


@dataclass(frozen=True, slots=True, kw_only=True)
class Gap:
    """`seconds`: the longest time between two answers with an unanswered request between them, so that a pause of the client itself does
    not count. `unanswered`: requests in all. `doubled`: requests that two machines answered."""

    seconds: float
    unanswered: int
    doubled: int


def longest(told: str) -> Gap:
    """From what `ping -D` printed. Raises ValueError with fewer than two answers."""
    answers = [(float(found[1]), int(found[2])) for found in _ANSWER.finditer(told) if not found[0].endswith("(DUP!)")]
    if len(answers) < 2:
        raise ValueError("the address has not answered")
    lost = [
        (later - earlier, missing)
        for (earlier, before), (later, after) in zip(answers, answers[1:], strict=False)
        if (missing := (after - before - 1) % _SEQUENCE)
    ]
    return Gap(
        seconds=max((pause for pause, _ in lost), default=0.0),
        unanswered=sum(missing for _, missing in lost),
        doubled=told.count("(DUP!)"),
    )


class Client:
    def __init__(self, network: str, address: str) -> None:
        """`network`: the laboratory's network namespace."""
        self._told = tempfile.NamedTemporaryFile("w")
        self._ping = subprocess.Popen(
            ["ip", "netns", "exec", network, "ping", "-D", "-n", "-i", f"{INTERVAL_SECONDS}", address],
            stdin=subprocess.DEVNULL,
            stdout=self._told,
            stderr=subprocess.DEVNULL,
        )

    def answers(self) -> int:
        """So far."""
        return self._read().count(" bytes from ")

    def _read(self) -> str:
        return Path(self._told.name).read_text()

    def end(self) -> Gap:
        """Raises ValueError when nothing has answered."""
        self._ping.send_signal(signal.SIGINT)
        self._ping.wait()
        with self._told:
            return longest(self._read())
