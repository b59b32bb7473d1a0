"""What takes its time is worked out in processes of its own, so that the heavy work of one person holds up nobody else.

Decided here: how much is worked out at once, whose turn it is, and when work is given up. Each process ends with its work, with its time,
or with the console.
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
WAITING_MAX = 20  # of one person
ACT_SECONDS, DOCUMENT_SECONDS = 300, 30
MEMORY_BYTES_MAX = 2 * 1024**3  # of a process, and so of a frame to or from it
_HUMBLE, _WORST = (
    10,
    1000,
)  # a process that works on a document is the last at the processor, and the first to end when memory runs out


class Turns:
    """Turns at some work: at most `at_once`, and one of each person. So nobody waits for more than one piece of work of another's."""

    def __init__(self, at_once: int) -> None:
        self._places = asyncio.Semaphore(at_once)
        self._persons: dict[str, asyncio.Lock] = {}
        self._waiting: Counter[str] = Counter()

    def waiting(self, person: str) -> int:
        """How much of it waits or is being done."""
        return self._waiting[person]

    @contextlib.asynccontextmanager
    async def of(self, person: str) -> AsyncIterator[None]:
        """Wait for a person's turn, and hold it. Raises Refused for one who has too much waiting."""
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
    """A kind of work: `seconds` for each piece. `is_humble`: others come first at the processor."""

    def __init__(self, at_once: int, seconds: int, *, is_humble: bool = False) -> None:
        self.turns = Turns(at_once)
        self.seconds = seconds
        self.is_humble = is_humble


class Workers:
    """The processes that work out acts, in three pools. `words`: to the manager, such as to fence a node. `acts`: changes of the cluster,
    which cost no more than the cluster is large. `documents`: what a person has written."""

    def __init__(self) -> None:
        self.words = Bench(1, ACT_SECONDS)
        self.acts = Bench(2, ACT_SECONDS)
        self.documents = Bench(PROCESSES_MAX - 3, DOCUMENT_SECONDS, is_humble=True)
        self._pool: WorkerPool | None = None

    def begin(self) -> None:
        """Start the process that forks the workers. Call it while this process has no thread, and no right that the work should not have.
        Without it, all is worked out in threads."""
        self._pool = WorkerPool.begin(_serve)

    def close(self) -> None:
        """What is still being worked out comes to its end."""
        if self._pool is not None:
            self._pool.close()

    async def do(self, bench: Bench, person: str, work: Callable[..., T], *given: object) -> T:
        """`work(*given)`: a function of a module. Raises Refused, and CommandFailed as `work` does."""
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
    """Send work to a worker process, and return its result. Raises Refused and CommandFailed. The process ends with this, also in the
    middle of its work."""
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
    """Do one piece of work under limits, in a process that ends afterwards."""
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
    except Exception as error:  # a mistake of ours: the console's log tells it
        outcome = "failed", f"{type(error).__name__}: {error}"
    connection.sendall(frames.frame(pickle.dumps(outcome)))


# The proofs that this console has computed, and those that are under way.
# Decided here: one at a time, for `PROOF_SECONDS_MAX` at most, one of each person, and `PROOFS_MAX` results. The manager has no part in it.


PROOF_SECONDS_MAX = 900.0
PROOFS_MAX = 16
PROOF_WORKER = tuple(python.module("quorate.console.proving.worker"))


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
        if (
            person in self._tasks
            or len(self._tasks) >= PROOFS_MAX
            or (before is not None and before.state == "running")
        ):
            raise Refused(409, "busy", say("reasons.proof-busy"), rc=11)
        self._kept.pop(change, None)  # the new one takes its place behind the others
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
    """Compute a proof in a process of its own. Raises OSError, MsgspecError. The process and those that it has forked end with this."""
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
            pass  # all have ended
        await process.wait()
