"""The lock service as a process: its history under kills and clock steps, its interfaces, its bad inputs."""

from __future__ import annotations

import asyncio
import json
import random
import shutil
import subprocess
from pathlib import Path

import msgspec
import pytest

from quorate.host import clock
from quorate.host.arbiters import tls
from quorate.host.arbiters.http import HttpClient, HttpError
from quorate.model.ids import SECOND

from .lock_history import Call, Restart, double_belief, first_impossible, owners_of_tokens
from .lock_service import LockServiceProcess

MS = 1_000_000
CLIENTS = tuple(f"c{number}" for number in range(8))
LOCKS = {"web": 1_500, "db": 500}  # name -> lease in ms


class Recorder:
    """One client: asks at random as a client would, and notes what it was told. It can only go on from what it knows."""

    def __init__(self, service: LockServiceProcess, name: str, seed: int, leases: dict[str, int]) -> None:
        assert service.certificate is not None
        self.name = name
        self.random = random.Random(f"{seed} {name}")
        self.http = HttpClient(service.url, tls.client_context(str(service.certificate)))
        self.headers = {"Authorization": f"Bearer {service.tokens[name]}", "Content-Type": "application/json"}
        self.leases = leases
        self.tokens = dict.fromkeys(leases, 0)
        self.calls: dict[str, list[Call]] = {lock: [] for lock in leases}

    async def ask(self, lock: str, operation: str) -> None:
        body = {"operation": operation, "ttl_ms": self.leases[lock], "token": self.tokens[lock]}
        called = clock.now()
        outcome, told, holder = "none", 0, ""
        try:
            async with asyncio.timeout(2):
                answer = await self.http.ask("POST", f"/v1/locks/{lock}", self.headers, json.dumps(body).encode())
            if answer.status in (200, 409):
                found = json.loads(answer.body)
                outcome, told, holder = found["outcome"], found["token"], found["owner"]
            else:
                assert answer.status == 503, answer.body
        except (OSError, HttpError):
            await asyncio.sleep(0.02)
        self.calls[lock].append(
            Call(
                client=self.name,
                operation=operation,
                called=called,
                returned=clock.now(),
                outcome=outcome,
                ttl_ms=self.leases[lock],
                token=self.tokens[lock],
                told=told,
                holder=holder,
            )
        )
        if outcome == "granted":
            self.tokens[lock] = told
        elif outcome in ("lost", "released", "free"):
            self.tokens[lock] = 0

    async def work(self, over: asyncio.Event) -> None:
        while not over.is_set():
            lock = self.random.choice([*self.leases])
            if self.tokens[lock]:
                operation = self.random.choices(("renew", "release", "acquire"), (10, 4, 1))[0]
                pause = self.random.choice((0.0, 0.02, 0.1, 0.3, 1.0))
            else:
                operation, pause = "acquire", self.random.uniform(0, 0.15)
            await asyncio.sleep(pause)
            await self.ask(lock, operation)
        self.http.close()


async def trouble(service: LockServiceProcess, rounds: int, seconds: float, seed: int) -> list[Restart]:
    """kill -9 and start again, with a boot clock that has stepped."""
    steps, chance = (0, 86_400, 3, 1_000_000, 60), random.Random(seed)
    restarts = []
    for number in range(rounds):
        await asyncio.sleep(seconds * chance.uniform(0.6, 1.4))
        service.kill()
        ended = clock.now()
        offset = steps[number % len(steps)]
        before = (
            ("unshare", "--time", "--boottime", str(offset), "--fork", "--kill-child") if _may_step() and offset else ()
        )
        await asyncio.to_thread(service.start, *before)
        restarts.append(Restart(ended=ended, began=clock.now()))
    return restarts


def _may_step() -> bool:
    """Whether this machine lets us give a process another boot clock (a time namespace)."""
    if shutil.which("unshare") is None:
        return False
    probe = ["unshare", "--time", "--boottime", "60", "--fork", "true"]
    return subprocess.run(probe, capture_output=True, check=False).returncode == 0


OUTCOMES = {"granted", "held", "released"}  # without these a history shows little
PATIENCE_NS = 60 * SECOND

FORGETFUL = """
import sys
from quorate.core.locks import LockTable
whole = LockTable.__init__
def forgetful(self, **fields):
    whole(self, **{**fields, "locks": (), "settle_ms": 0})
LockTable.__init__ = forgetful
from quorate.cli.quorate_arbiter import main
main(sys.argv[1:])
"""


def record(
    directory: Path,
    *,
    rounds: int,
    seconds: float,
    seed: int,
    program: str = "",
    top: str = "ttl_max_ms = 2000",
    leases: dict[str, int] = LOCKS,
) -> tuple[list[Recorder], list[Restart]]:
    """Clients ask from before the first kill until some time after the last restart, however long a restart takes here."""

    async def all_of_it(service: LockServiceProcess) -> tuple[list[Recorder], list[Restart]]:
        recorders = [Recorder(service, name, seed, leases) for name in CLIENTS]
        over = asyncio.Event()
        working = [asyncio.create_task(each.work(over)) for each in recorders]
        restarts = await trouble(service, rounds, seconds, seed)
        await asyncio.sleep(seconds)
        end = clock.now() + PATIENCE_NS
        while not OUTCOMES <= outcomes_of(recorders) and clock.now() < end:
            await asyncio.sleep(seconds)
        over.set()
        await asyncio.gather(*working)
        return recorders, restarts

    with LockServiceProcess(directory, CLIENTS, top=top) as service:
        service.program = program
        service.start()
        return asyncio.run(all_of_it(service))


def outcomes_of(recorders: list[Recorder]) -> set[str]:
    return {call.outcome for each in recorders for calls in each.calls.values() for call in calls}


def examine(recorders: list[Recorder], restarts: list[Restart]) -> None:
    tokens: dict[int, set[str]] = {}
    for lock in LOCKS:
        calls = [call for each in recorders for call in each.calls[lock]]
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
def test_a_service_that_forgets_at_its_restart_is_found(tmp_path: Path):
    """Leases that outlast the restart of a busy machine: whoever asks first gets what another still has."""
    leases = {"web": 30_000, "db": 30_000}
    recorders, restarts = record(
        tmp_path, rounds=3, seconds=2.0, seed=1, program=FORGETFUL, top="ttl_max_ms = 30000", leases=leases
    )
    histories = [[call for each in recorders for call in each.calls[lock]] for lock in leases]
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
        (1, {"outcome": "granted", "told": 2}),  # two at once
        (3, {"called": 120 * MS, "returned": 130 * MS}),  # before the renewed lease has run out
        (3, {"told": 1}),  # a token given again
        (4, {"outcome": "granted", "told": 1}),  # renewed after it was lost
        (2, {"outcome": "lost"}),  # lost while it was his
        (5, {"outcome": "free"}),
        (7, {"told": 2}),  # held by a token that was released
    ],
)
def test_the_checker_refuses_what_is_wrong(number: int, wrong: dict[str, object]):
    history = [*GOOD]
    history[number] = msgspec.structs.replace(history[number], **wrong)  # type: ignore[arg-type]
    assert first_impossible(history) is not None


def test_two_who_believe_are_found():
    history = [call("a", "acquire", 0, 2, "granted", told=1), call("b", "acquire", 90, 95, "granted", told=2)]
    found = double_belief(history, 0.99)
    assert found is not None
    assert [each.client for each in found] == ["a", "b"]
