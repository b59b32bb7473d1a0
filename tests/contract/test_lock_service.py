"""Test that the lock service's history stays linearizable under kills and clock steps, and test the checker itself."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from .lock_history import Call, Restart, double_belief, first_impossible, owners_of_tokens
from .lock_service_helpers import LOCKS, OUTCOMES, Recorder, outcomes_of, record

MS = 1_000_000


FORGETFUL = """
import sys
from quorate.arbiter_servers.core.locks import LockTable
whole = LockTable.__init__
def forgetful(self, **fields):
    whole(self, **{**fields, "locks": (), "settle_ms": 0})
LockTable.__init__ = forgetful
from quorate.cli.quorate_arbiter import main
main(sys.argv[1:])
"""


def examine(recorders: list[Recorder], restarts: list[Restart]) -> None:
    tokens: dict[int, set[str]] = {}
    for lock in LOCKS:
        calls = [call for recorder in recorders for call in recorder.calls[lock]]
        grants = [call for call in calls if call.outcome == "granted"]
        assert len({call.client for call in grants}) >= 2, "the history shows nothing"
        for token, owners in owners_of_tokens(calls).items():
            tokens.setdefault(token, set()).update((owner, lock) for owner in owners)
        assert double_belief(calls, usable=0.99) is None
        impossible = first_impossible(calls, restarts)
        assert impossible is None, (impossible, restarts)
    shared = {token: owners for token, owners in tokens.items() if len(owners) > 1}
    assert shared == {}


def test_the_history_of_eight_clients_is_linearizable_under_kills_and_clock_steps(tmp_path: Path):
    recorders, restarts = record(tmp_path, rounds=2, seconds=3.0, seed=1)
    assert len(restarts) == 2
    examine(recorders, restarts)
    assert outcomes_of(recorders) >= OUTCOMES


@pytest.mark.soak
@pytest.mark.parametrize("seed", range(2, 12))
def test_long_histories_are_linearizable(tmp_path: Path, seed: int):
    recorders, restarts = record(tmp_path, rounds=10, seconds=3.0, seed=seed)
    examine(recorders, restarts)
    assert len(restarts) == 10


@pytest.mark.soak
def test_a_service_that_forgets_its_locks_at_a_restart_is_detected(tmp_path: Path):
    """The leases outlast a restart even on a busy machine, so the first client to ask gets a lock that is
    still held.
    """
    leases = {"web": 30_000, "db": 30_000}
    recorders, restarts = record(
        tmp_path, rounds=3, seconds=2.0, seed=1, program=FORGETFUL, top="ttl_max_ms = 30000", leases=leases
    )
    histories = [[call for recorder in recorders for call in recorder.calls[lock]] for lock in leases]
    assert any(double_belief(calls, usable=0.99) for calls in histories)
    assert any(first_impossible(calls, restarts) for calls in histories)


def call(client: str, operation: str, called: int, returned: int, outcome: str, **fields: object) -> Call:
    return Call(
        client=client,
        operation=operation,
        called=called * MS,
        returned=returned * MS,
        outcome=outcome,
        **{"ttl_ms": 100, **fields},  # type: ignore[arg-type]
    )


GOOD = (
    call("a", "acquire", 0, 2, "granted", told=1),
    call("b", "acquire", 1, 3, "held", told=1, holder="a"),
    call("a", "renew", 50, 52, "granted", token=1, told=1),
    call("b", "acquire", 149, 153, "granted", told=2),
    call("a", "renew", 154, 155, "lost", token=1),
    call("b", "release", 160, 161, "released", token=2),
    call("a", "acquire", 162, 163, "none"),
    call("c", "acquire", 170, 171, "held", told=3, holder="a"),
)


def test_the_checker_accepts_what_is_right():
    assert first_impossible(GOOD) is None
    assert double_belief(GOOD, 0.99) is None


@pytest.mark.parametrize(
    ("number", "wrong"),
    [
        (1, {"outcome": "granted", "told": 2}),  # two holders at once
        (3, {"called": 120 * MS, "returned": 130 * MS}),  # before the renewed lease has expired
        (3, {"told": 1}),  # a token is reused
        (4, {"outcome": "granted", "told": 1}),  # renewed after it was lost
        (2, {"outcome": "lost"}),  # lost while the client still held it
        (5, {"outcome": "free"}),
        (7, {"told": 2}),  # held by a token that was released
    ],
)
def test_the_checker_refuses_what_is_wrong(number: int, wrong: dict[str, object]):
    history = [*GOOD]
    history[number] = msgspec.structs.replace(history[number], **wrong)  # type: ignore[arg-type]
    assert first_impossible(history) is not None


def test_two_simultaneous_holders_are_detected():
    history = [call("a", "acquire", 0, 2, "granted", told=1), call("b", "acquire", 90, 95, "granted", told=2)]
    overlap = double_belief(history, 0.99)
    assert overlap is not None
    assert [grant.client for grant in overlap] == ["a", "b"]
