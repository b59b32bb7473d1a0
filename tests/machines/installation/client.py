"""Ping the virtual IP every 10 ms. The client runs in the lab's network namespace, so it uses no machine's CPU time."""

from __future__ import annotations

import re
import signal
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

INTERVAL_SECONDS = 0.01

_ANSWER = re.compile(r"^\[(\d+\.\d+)\] \d+ bytes from .* icmp_seq=(\d+) .*$", re.MULTILINE)
_SEQUENCE_MODULUS = 1 << 16  # ping's sequence numbers wrap around here


@dataclass(frozen=True, slots=True, kw_only=True)
class Gap:
    """The outage that a client saw.

    `seconds` is the longest time between two replies with an unanswered request between them, so a stall of the client
    itself does not count. `unanswered` is the total of unanswered requests. `doubled` counts the requests that two
    machines answered.
    """

    seconds: float
    unanswered: int
    doubled: int


def longest(output: str) -> Gap:
    """Return the longest gap in the output of `ping -D`. Raise `ValueError` if it has fewer than two replies."""
    answers = [
        (float(match[1]), int(match[2])) for match in _ANSWER.finditer(output) if not match[0].endswith("(DUP!)")
    ]
    if len(answers) < 2:
        raise ValueError("the address has not answered")
    lost = [
        (later - earlier, missing)
        for (earlier, before), (later, after) in zip(answers, answers[1:], strict=False)
        if (missing := (after - before - 1) % _SEQUENCE_MODULUS)
    ]
    return Gap(
        seconds=max((pause for pause, _ in lost), default=0.0),
        unanswered=sum(missing for _, missing in lost),
        doubled=output.count("(DUP!)"),
    )


class Client:
    def __init__(self, network: str, address: str) -> None:
        """Start pinging `address` from the network namespace `network`."""
        self._output = tempfile.NamedTemporaryFile("w")
        self._ping = subprocess.Popen(
            ["ip", "netns", "exec", network, "ping", "-D", "-n", "-i", f"{INTERVAL_SECONDS}", address],
            stdin=subprocess.DEVNULL,
            stdout=self._output,
            stderr=subprocess.DEVNULL,
        )

    def answers(self) -> int:
        """Return the number of replies so far."""
        return self._read().count(" bytes from ")

    def _read(self) -> str:
        return Path(self._output.name).read_text()

    def end(self) -> Gap:
        """Stop pinging and return the gap. Raise `ValueError` if there were fewer than two replies."""
        self._ping.send_signal(signal.SIGINT)
        self._ping.wait()
        with self._output:
            return longest(self._read())
