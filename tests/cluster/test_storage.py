"""Test scenarios D2 to D5 on real kernels, with storage controllers and a client as virtual machines.

Each machine needs a CPU core for some minutes, so the tests run only if QUORATE_STORAGE_LAB is set and the image is
built.
"""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from tests.machines.storage import cases
from tests.machines.storage.machines import Machines, needs
from tests.machines.storage.rounds import Rounds
from tests.machines.storage.stack import Stack

pytestmark = pytest.mark.namespaces


@pytest.fixture(scope="module")
def rounds() -> Iterator[Rounds]:
    unnamed = "" if os.environ.get("QUORATE_STORAGE_LAB") else "QUORATE_STORAGE_LAB is not set"
    if missing := unnamed or needs():
        pytest.skip(f"rounds of storage takeovers are not run: {missing}")
    machines = Machines(f"test-{os.getpid()}")
    try:
        stack = Stack(machines)
        stack.make(print)
        yield Rounds(stack, print)
    finally:
        machines.order("down")


def test_no_write_is_lost_and_none_fails(rounds: Rounds) -> None:
    cases.demonstration(rounds)
    assert {outcome.name for outcome in rounds.found if outcome.is_good} >= {"port", "give back", "power"}


def test_a_controller_dies_when_the_write_cache_has_one_copy(rounds: Rounds) -> None:
    cases.cached(rounds, 1, ["power of c1"])
    assert "mirror lost, then power of c1" in {outcome.name for outcome in rounds.found if outcome.is_good}
