"""Record histories of random lock requests while the service is killed. Shared with test_lock_service.py."""

from __future__ import annotations

import asyncio
import json
import random
import shutil
import subprocess
from pathlib import Path

from quorate.host import clock
from quorate.host.arbiters import tls
from quorate.host.arbiters.http import HttpClient, HttpError
from quorate.model.ids import SECOND
from tests.waiting import PATIENCE_SECONDS

from .lock_history import Call, Restart
from .lock_service import LockServiceProcess

CLIENTS = tuple(f"c{number}" for number in range(8))
LOCKS = {"web": 1_500, "db": 500}  # name -> lease in ms


class Recorder:
    """A client that sends random requests and records the replies. It acts only on what those replies told it."""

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
        outcome, reply_token, holder = "none", 0, ""
        try:
            async with asyncio.timeout(PATIENCE_SECONDS):  # An abandoned request could still take effect.
                answer = await self.http.ask("POST", f"/v1/locks/{lock}", self.headers, json.dumps(body).encode())
            if answer.status in (200, 409):
                reply = json.loads(answer.body)
                outcome, reply_token, holder = reply["outcome"], reply["token"], reply["owner"]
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
                told=reply_token,
                holder=holder,
            )
        )
        if outcome == "granted":
            self.tokens[lock] = reply_token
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
    """Repeatedly kill the service and restart it, with a shifted boot clock where that is possible."""
    steps, rng = (0, 86_400, 3, 1_000_000, 60), random.Random(seed)
    restarts = []
    for number in range(rounds):
        await asyncio.sleep(seconds * rng.uniform(0.6, 1.4))
        service.kill()
        ended = clock.now()
        offset = steps[number % len(steps)]
        prefix = (
            ("unshare", "--time", "--boottime", str(offset), "--fork", "--kill-child") if _may_step() and offset else ()
        )
        await asyncio.to_thread(service.start, *prefix)
        restarts.append(Restart(ended=ended, began=clock.now()))
    return restarts


def _may_step() -> bool:
    """Return whether a process can be given a different boot clock here, using a time namespace."""
    if shutil.which("unshare") is None:
        return False
    probe = ["unshare", "--time", "--boottime", "60", "--fork", "true"]
    return subprocess.run(probe, capture_output=True, check=False).returncode == 0


OUTCOMES = {"granted", "held", "released"}  # a history without these outcomes proves little
PATIENCE_NS = 60 * SECOND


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
    """Run the clients from before the first kill until some time after the last restart, and return their records."""

    async def all_of_it(service: LockServiceProcess) -> tuple[list[Recorder], list[Restart]]:
        recorders = [Recorder(service, name, seed, leases) for name in CLIENTS]
        over = asyncio.Event()
        tasks = [asyncio.create_task(each.work(over)) for each in recorders]
        restarts = await trouble(service, rounds, seconds, seed)
        await asyncio.sleep(seconds)
        end = clock.now() + PATIENCE_NS
        while not _shows_enough(recorders) and clock.now() < end:  # noqa: ASYNC110 - the clients need time, and send no event
            await asyncio.sleep(seconds)
        over.set()
        await asyncio.gather(*tasks)
        return recorders, restarts

    with LockServiceProcess(directory, CLIENTS, top=top) as service:
        service.program = program
        service.start()
        return asyncio.run(all_of_it(service))


def _shows_enough(recorders: list[Recorder]) -> bool:
    """Return whether the history has all outcomes, and each lock was granted three times and to several clients."""
    holders_by_lock = [
        [call.client for recorder in recorders for call in recorder.calls[lock] if call.outcome == "granted"]
        for lock in recorders[0].leases
    ]
    return OUTCOMES <= outcomes_of(recorders) and all(
        len(holders) >= 3 and len(set(holders)) > 1 for holders in holders_by_lock
    )


def outcomes_of(recorders: list[Recorder]) -> set[str]:
    return {call.outcome for each in recorders for calls in each.calls.values() for call in calls}
