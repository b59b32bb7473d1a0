"""Test Corosync's links as quorate configures them: none goes down without a fault, and one of two may fail safely."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator

import pytest

from tests.cluster.steadiness_helpers import MINUTES, busy_cores  # noqa: F401 - a fixture
from tests.waiting import make_punctual, until

from . import real_corosync
from .real_corosync import CorosyncChanges, run

_MISSING = real_corosync.missing()
pytestmark = pytest.mark.skipif(bool(_MISSING), reason=_MISSING or "-")
_QUIET_SECONDS = (
    # Too short a ping timeout kills a link every few seconds; for its first 9 s a link is slower to be declared down.
    12
)
_FAILED_SECONDS = 4
_LOSS = "add table inet t; add chain inet t i { type filter hook input priority 0; }; add rule inet t i iifname eth0 "

Start = Callable[[int, int], CorosyncChanges]


@pytest.fixture
def start() -> Iterator[Start]:
    """Yield a function that starts two nodes with a token timeout and a number of links, and waits until they meet."""
    drivers: list[CorosyncChanges] = []

    def begin(token_ms: int, links: int) -> CorosyncChanges:
        driver = CorosyncChanges(2)
        drivers.append(driver)
        driver.configure(driver.settings((1, 2), tuple(range(links)), token_ms))
        for number in (1, 2):
            driver.node(number).start_corosync()
        until(lambda: all("Sync members[2]" in log for log in logs(driver)), "the nodes do not meet")
        return driver

    yield begin
    for driver in drivers:
        driver.close()


def logs(driver: CorosyncChanges) -> list[str]:
    files = [node.directory / "corosync.log" for node in driver.cluster.nodes]
    return [file.read_text() if file.exists() else "" for file in files]


def count(driver: CorosyncChanges, words: str) -> list[int]:
    return [log.count(words) for log in logs(driver)]


@pytest.mark.parametrize("token_ms", [200, 500])
def test_no_link_dies_without_a_fault(start: Start, token_ms: int) -> None:
    driver = start(token_ms, 1)
    for number in (1, 2):  # The ring has formed, so Corosync can have the priority that it has when it is installed.
        for thread in os.listdir(f"/proc/{driver.node(number).corosync.pid}/task"):
            make_punctual(int(thread))
    time.sleep(_QUIET_SECONDS)
    assert count(driver, " is down") == [0, 0]


@pytest.mark.soak
def test_lost_packets_and_busy_cores_cost_no_member(start: Start, busy_cores: None) -> None:  # noqa: F811
    """One cluster per token timeout runs in parallel."""
    drivers = {token_ms: start(token_ms, 1) for token_ms in (500, 1000, 3000)}
    for driver in drivers.values():
        for number in (1, 2):
            run("ip", "netns", "exec", driver.node(number).namespace, "nft", f"{_LOSS} numgen random mod 100 < 1 drop")
    before = {token_ms: ([0, 0], count(driver, "A new membership")) for token_ms, driver in drivers.items()}
    time.sleep(MINUTES * 60)
    assert {
        token_ms: (count(driver, " is down"), count(driver, "A new membership")) for token_ms, driver in drivers.items()
    } == before


@pytest.mark.parametrize(("fault", "token_ms"), [("cut", 1000), ("without its address", 2000)])
def test_one_of_two_links_fails_without_the_loss_of_a_member(start: Start, fault: str, token_ms: int) -> None:
    driver = start(token_ms, 2)
    time.sleep(_QUIET_SECONDS)
    first = driver.node(1).namespace
    if fault == "cut":
        run("ip", "netns", "exec", first, "nft", f"{_LOSS} udp dport 5405 drop")
    else:
        run("ip", "-n", first, "addr", "del", "10.10.0.1/24", "dev", "eth0")
    time.sleep(_FAILED_SECONDS)
    until(lambda: min(count(driver, " link: 0 is down")) >= 1)
    assert count(driver, " left: ") == [0, 0]
