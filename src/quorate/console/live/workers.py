"""Runs the console's slow computations in separate processes, so that one user's heavy request delays nobody else.

This module decides how many jobs run at once, in which order, and when a job is abandoned. A worker process exits when
its job is done, when its time is up, or when the console exits.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import pickle
import resource
import signal
import socket
from collections import Counter
from collections.abc import AsyncIterator, Callable
from typing import TypeVar, cast

import msgspec

from quorate.base import frames
from quorate.console.proving.task import ProofResult, Task, failed
from quorate.host import realtime
from quorate.model import python
from quorate.model.sentences import say
from quorate.model.untrusted import decode_json
from quorate.model.words import said_by
from quorate.tools.failure import CommandFailed
from quorate.tools.workers import PROCESSES_MAX, WorkerPool

from ..cluster import CommandRefused, Refused
from ..values import Proof

T = TypeVar("T")
WAITING_MAX = 20  # Per user.
ACT_SECONDS, DOCUMENT_SECONDS = 300, 30
MEMORY_BYTES_MAX = 2 * 1024**3  # Per process, and therefore also per frame to or from it.
_HUMBLE, _WORST = (
    10,
    1000,
)  # A process that works on an uploaded document gets the CPU last, and is killed first when memory runs out.


class Turns:
    """Admits at most `concurrency` jobs at a time, and one per user. No user waits for more than one job of each other
    user.
    """

    def __init__(self, at_once: int) -> None:
        self._places = asyncio.Semaphore(at_once)
        self._persons: dict[str, asyncio.Lock] = {}
        self._waiting: Counter[str] = Counter()

    def waiting(self, person: str) -> int:
        """Return how many jobs of this user are waiting or running."""
        return self._waiting[person]

    @contextlib.asynccontextmanager
    async def of(self, person: str) -> AsyncIterator[None]:
        """Wait for a slot for this user, and hold it. Raises Refused if the user has too many jobs waiting."""
        if self._waiting[person] >= WAITING_MAX:
            raise Refused(503, "busy", say("reasons.questions"), rc=11)
        self._waiting[person] += 1
        try:
            async with self._persons.setdefault(person, asyncio.Lock()), self._places:
                yield
        finally:
            self._waiting[person] -= 1
            if not self._waiting[person]:
                del self._waiting[person], self._persons[person]


class Bench:
    """The queue and limits for one kind of job. `seconds` is the time limit of each job."""

    def __init__(self, at_once: int, seconds: int, *, is_humble: bool = False) -> None:
        self.turns = Turns(at_once)
        self.seconds = seconds
        self.is_humble = is_humble


class Workers:
    """The worker processes that plan actions and changes, with a queue for each of three kinds of job."""

    def __init__(self) -> None:
        self.words = Bench(1, ACT_SECONDS)  # Direct requests to the manager, such as fencing a node.
        # Changes to the cluster, whose cost depends only on the size of the cluster.
        self.acts = Bench(2, ACT_SECONDS)
        # Configurations that a user has uploaded.
        self.documents = Bench(PROCESSES_MAX - 3, DOCUMENT_SECONDS, is_humble=True)
        self._pool: WorkerPool | None = None

    def begin(self) -> None:
        """Start the process that forks the workers. Without it, all jobs run in threads.

        Call this while the process has no threads yet, and no privilege that the jobs should not have.
        """
        self._pool = WorkerPool.begin(_serve)

    def close(self) -> None:
        """Close the pool. Jobs that are still running run to completion."""
        if self._pool is not None:
            self._pool.close()

    async def do(self, bench: Bench, person: str, work: Callable[..., T], *given: object) -> T:
        """Run `work(*args)` in a worker process. `work` must be a module-level function.

        Raises Refused, and CommandFailed if `work` does.
        """
        async with bench.turns.of(person):
            ours, theirs = socket.socketpair()
            with theirs:
                is_taken = self._pool is not None and self._pool.hand_over(
                    theirs, b"%d %d" % (bench.seconds, bench.is_humble)
                )
            if not is_taken:
                ours.close()
                return await asyncio.to_thread(work, *given)
            return cast(T, await _answered(ours, bench.seconds, pickle.dumps((work, given))))


async def _answered(connection: socket.socket, seconds: int, asked: bytes) -> object:
    """Send a job to a worker process, and return its result. Raises Refused and CommandFailed.

    The process is killed when this function returns or is cancelled, even in the middle of the job.
    """
    process = -1
    reader, writer = await asyncio.open_unix_connection(sock=connection)
    try:
        async with asyncio.timeout(seconds):
            process = os.pidfd_open(int(await frames.read(reader, MEMORY_BYTES_MAX)))
            writer.write(frames.frame(asked))
            outcome, found = pickle.loads(await frames.read(reader, MEMORY_BYTES_MAX))
    except (TimeoutError, OSError, asyncio.IncompleteReadError):
        raise Refused(
            503, "too-heavy", say("reasons.too-heavy", seconds=seconds), remedy=say("reasons.change-less"), rc=124
        ) from None
    finally:
        writer.transport.abort()
        if process >= 0:
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(process, signal.SIGKILL)
            os.close(process)
    if outcome == "refused":
        raise CommandRefused(*found)
    if outcome == "failed":
        raise RuntimeError(found)
    return found


def _serve(connection: socket.socket, limits: bytes) -> None:
    """Run one job under resource limits, in a worker process that exits afterwards."""
    connection.sendall(frames.frame(b"%d" % os.getpid()))
    seconds, is_humble = map(int, limits.split())
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    resource.setrlimit(resource.RLIMIT_CPU, (seconds, seconds))
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES_MAX, MEMORY_BYTES_MAX))
    if is_humble:
        os.nice(_HUMBLE)
        realtime.set_oom_score(_WORST)
    work, given = pickle.loads(frames.receive(connection, MEMORY_BYTES_MAX))
    outcome: tuple[str, object]
    try:
        outcome = "done", work(*given)
    except CommandFailed as failure:
        outcome = "refused", (failure.code, said_by(failure))
    except MemoryError:
        return
    except Exception as error:  # A bug. It appears in the console's log.
        outcome = "failed", f"{type(error).__name__}: {error}"
    connection.sendall(frames.frame(pickle.dumps(outcome)))


# Proofs (simulations of every single fault) that this console has computed or is computing. They run one at a time, for
# at most `PROOF_SECONDS_MAX` each. A user may have one pending, and `PROOFS_MAX` results are kept. The manager is not
# involved.


PROOF_SECONDS_MAX = 900.0
PROOFS_MAX = 16
PROOF_WORKER = tuple(python.module("quorate.console.proving.worker"))


class Proofs:
    """The running and finished proofs. `now` returns wall-clock seconds."""

    def __init__(self, now: Callable[[], int]) -> None:
        self._now = now
        self._kept: dict[str, Proof] = {}
        self._turns = Turns(1)
        self._tasks: dict[str, asyncio.Task[None]] = {}  # By user.

    def known(self) -> tuple[Proof, ...]:
        """Return the proofs, newest first."""
        return tuple(reversed(self._kept.values()))

    def begin(self, task: Task, change: str, version: str, person: str) -> Proof:
        """Start a proof, which waits its turn behind those of other users. Raises Refused.

        `change` is the id of the staged change to prove, or "" for the current configuration.
        """
        before = self._kept.get(change)
        if (
            person in self._tasks
            or len(self._tasks) >= PROOFS_MAX
            or (before is not None and before.state == "running")
        ):
            raise Refused(409, "busy", say("reasons.proof-busy"), rc=11)
        self._kept.pop(change, None)  # The new proof goes to the end of the order.
        found = self._kept[change] = Proof(change=change, version=version, state="running", began_at=self._now())
        while len(self._kept) > PROOFS_MAX:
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
                result = await asyncio.wait_for(_computed(task), PROOF_SECONDS_MAX)
        except TimeoutError:
            result = failed(say("reasons.proof-late", minutes=int(PROOF_SECONDS_MAX // 60)))
        except (OSError, msgspec.MsgspecError) as error:
            result = failed(say("reasons.proof-failed", why=str(error)))
        self._kept[proof.change] = msgspec.structs.replace(
            proof,
            state="failed" if result.problem else "done",
            ended_at=self._now(),
            problem=result.problem,
            said_problem=result.said_problem,
            faults=result.faults,
            not_simulated=result.not_simulated,
            powerless=result.powerless,
            is_maintained=result.is_maintained,
        )


async def _computed(task: Task) -> ProofResult:
    """Compute a proof in a separate process. Raises OSError or MsgspecError.

    The process and its children are killed when this function returns or is cancelled.
    """
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        *PROOF_WORKER,
        str(os.getpid()),
        stdin=pipe,
        stdout=pipe,
        stderr=asyncio.subprocess.DEVNULL,
        start_new_session=True,
    )
    try:
        told, _ = await process.communicate(pickle.dumps(task))
        if process.returncode:
            raise OSError(f"the process ended with {process.returncode}")
        return decode_json(told, ProofResult)
    finally:
        try:
            os.killpg(process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass  # All of them have already exited.
        await process.wait()
