"""The proofs that this console has computed, and those that are under way.

Decided here: one at a time, for `SECONDS_MAX` at most, one of each person, and `KEPT_MAX` results. The manager has no part in it.
"""

from __future__ import annotations

import asyncio
import os
import pickle
import signal
from collections.abc import Callable

import msgspec

from quorate.console.proving.task import ProofResult, Task, failed
from quorate.model import python
from quorate.model.sentences import say

from ..cluster import Refused
from ..live.workers import Turns
from ..values import Proof

SECONDS_MAX = 900.0
KEPT_MAX = 16
WORKER = tuple(python.module("quorate.console.proving.worker"))


class Proofs:
    """The proofs that run or are kept. `now` gives wall seconds."""

    def __init__(self, now: Callable[[], int]) -> None:
        self._now = now
        self._kept: dict[str, Proof] = {}
        self._turns = Turns(1)
        self._tasks: dict[str, asyncio.Task[None]] = {}  # by person

    def known(self) -> tuple[Proof, ...]:
        """The newest first."""
        return tuple(reversed(self._kept.values()))

    def begin(self, task: Task, change: str, version: str, person: str) -> Proof:
        """Begin a proof. `change`: which one is proved; "": the present configuration. It waits for those of others. Raises Refused."""
        before = self._kept.get(change)
        if person in self._tasks or len(self._tasks) >= KEPT_MAX or (before is not None and before.state == "running"):
            raise Refused(409, "busy", say("reasons.proof-busy"), rc=11)
        self._kept.pop(change, None)  # the new one takes its place behind the others
        found = self._kept[change] = Proof(change=change, version=version, state="running", began_at=self._now())
        while len(self._kept) > KEPT_MAX:
            del self._kept[next(name for name, each in self._kept.items() if each.state != "running")]
        self._tasks[person] = asyncio.create_task(self._carry_out(task, found, person))
        self._tasks[person].add_done_callback(lambda _: self._tasks.pop(person))
        return found

    async def close(self) -> None:
        tasks = list(self._tasks.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _carry_out(self, task: Task, proof: Proof, person: str) -> None:
        try:
            async with self._turns.of(person):
                result = await asyncio.wait_for(_computed(task), SECONDS_MAX)
        except TimeoutError:
            result = failed(say("reasons.proof-late", minutes=int(SECONDS_MAX // 60)))
        except (OSError, msgspec.MsgspecError) as error:
            result = failed(say("reasons.proof-failed", why=str(error)))
        self._kept[proof.change] = msgspec.structs.replace(
            proof, state="failed" if result.problem else "done", ended_at=self._now(), problem=result.problem,
            said_problem=result.said_problem, faults=result.faults, not_simulated=result.not_simulated,
            powerless=result.powerless, is_maintained=result.is_maintained,
        )  # fmt: skip


async def _computed(task: Task) -> ProofResult:
    """Compute a proof in a process of its own. Raises OSError, MsgspecError. The process and those that it has forked end with this."""
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        *WORKER, str(os.getpid()), stdin=pipe, stdout=pipe, stderr=asyncio.subprocess.DEVNULL, start_new_session=True
    )
    try:
        told, _ = await process.communicate(pickle.dumps(task))
        if process.returncode:
            raise OSError(f"the process ended with {process.returncode}")
        return msgspec.json.decode(told, type=ProofResult)
    finally:
        try:
            os.killpg(process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass  # all have ended
        await process.wait()
