"""Runs the web console's slow computations in separate processes, so that one user's heavy request delays nobody else.

The jobs are plans of actions, checks of uploaded configurations, and *proofs* (simulations of every single fault). This
module decides how many jobs run at once, in which order, and when a job is abandoned. A worker process exits when its
job is done, when its time is up, or when the console exits.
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

from quorate.base import frames, pidfds
from quorate.console.proving.task import ProofResult, Task, failed_result
from quorate.host.process import realtime
from quorate.model import python
from quorate.model.encoding.untrusted import decode_json
from quorate.model.sentences import say
from quorate.model.words import error_message
from quorate.tools.failure import CommandFailed
from quorate.tools.server.workers import WORKERS_MAX, WorkerPool

from ..cluster import CommandRefused, RequestRefused
from ..values import Proof

T = TypeVar("T")
QUEUED_JOBS_MAX = 20  # Per user.
ACTION_TIMEOUT_SECONDS, DOCUMENT_TIMEOUT_SECONDS = 300, 30
MEMORY_BYTES_MAX = 2 * 1024**3  # The limit for a worker process, and for each message to or from it.
# A process that works on an uploaded document gets the CPU last, and is killed first when memory runs out.
_LOW_PRIORITY_NICE, _LOW_PRIORITY_OOM_SCORE = 10, 1000


class FairQueue:
    """Admits at most `concurrency` jobs at a time, and one per user. No user waits for more than one job of each other
    user.
    """

    def __init__(self, concurrency: int) -> None:
        self._slots = asyncio.Semaphore(concurrency)
        self._user_locks: dict[str, asyncio.Lock] = {}
        self._job_counts: Counter[str] = Counter()

    def job_count(self, user: str) -> int:
        """Return how many jobs of this user are waiting or running."""
        return self._job_counts[user]

    @contextlib.asynccontextmanager
    async def slot(self, user: str) -> AsyncIterator[None]:
        """Wait for a slot for this user, and hold it. Raises RequestRefused if the user has too many jobs waiting."""
        if self._job_counts[user] >= QUEUED_JOBS_MAX:
            raise RequestRefused(503, "busy", say("reasons.questions"), rc=11)
        self._job_counts[user] += 1
        try:
            async with self._user_locks.setdefault(user, asyncio.Lock()), self._slots:
                yield
        finally:
            self._job_counts[user] -= 1
            if not self._job_counts[user]:
                del self._job_counts[user], self._user_locks[user]


class WorkQueue:
    """The queue and limits for one kind of job. `timeout_s` is the time limit of each job."""

    def __init__(self, concurrency: int, timeout_s: int, *, is_low_priority: bool = False) -> None:
        self.fair_queue = FairQueue(concurrency)
        self.timeout_s = timeout_s
        self.is_low_priority = is_low_priority


class Workers:
    """The worker processes that plan actions and changes, with a queue for each of three kinds of job."""

    def __init__(self) -> None:
        # Operator decisions that do not change the configuration, such as fencing a node.
        self.decision_queue = WorkQueue(1, ACTION_TIMEOUT_SECONDS)
        # Changes to the cluster, whose cost depends only on the size of the cluster.
        self.action_queue = WorkQueue(2, ACTION_TIMEOUT_SECONDS)
        # Configurations that a user has uploaded. This queue gets the processes that the two other queues do not use.
        self.upload_queue = WorkQueue(WORKERS_MAX - 3, DOCUMENT_TIMEOUT_SECONDS, is_low_priority=True)
        self._pool: WorkerPool | None = None

    def start(self) -> None:
        """Start the process that forks the workers. Without it, all jobs run in threads.

        The workers inherit this process's state, so call this after dropping privileges and before starting threads.
        """
        self._pool = WorkerPool.start(_run_job_in_worker)

    def close(self) -> None:
        """Close the pool. Jobs that are still running run to completion."""
        if self._pool is not None:
            self._pool.close()

    async def run_job(self, queue: WorkQueue, user: str, work: Callable[..., T], *args: object) -> T:
        """Run `work(*args)` in a worker process. `work` must be a module-level function.

        Raises RequestRefused, and CommandFailed if `work` does.
        """
        async with queue.fair_queue.slot(user):
            parent_socket, worker_socket = socket.socketpair()
            with worker_socket:
                is_accepted = self._pool is not None and self._pool.submit_call(
                    worker_socket, b"%d %d" % (queue.timeout_s, queue.is_low_priority)
                )
            if not is_accepted:
                parent_socket.close()
                return await asyncio.to_thread(work, *args)
            return cast(T, await _run_job(parent_socket, queue.timeout_s, pickle.dumps((work, args))))


async def _run_job(connection: socket.socket, timeout_s: int, job: bytes) -> object:
    """Send a job to a worker process, and return its result. Raises RequestRefused and CommandFailed.

    The process is killed when this function returns or is cancelled, even in the middle of the job.
    """
    pidfd = -1
    reader, writer = await asyncio.open_unix_connection(sock=connection)
    try:
        async with asyncio.timeout(timeout_s):
            pidfd = pidfds.open_process(int(await frames.read(reader, MEMORY_BYTES_MAX)))
            writer.write(frames.frame(job))
            outcome, result = pickle.loads(await frames.read(reader, MEMORY_BYTES_MAX))
    except (TimeoutError, OSError, asyncio.IncompleteReadError):
        raise RequestRefused(
            503, "too-heavy", say("reasons.too-heavy", seconds=timeout_s), remedy=say("reasons.change-less"), rc=124
        ) from None
    finally:
        writer.transport.abort()
        if pidfd >= 0:
            with contextlib.suppress(ProcessLookupError):
                pidfds.send_signal(pidfd, signal.SIGKILL)
            os.close(pidfd)
    if outcome == "refused":
        raise CommandRefused(*result)
    if outcome == "failed":
        raise RuntimeError(result)
    return result


def _run_job_in_worker(connection: socket.socket, limits: bytes) -> None:
    """Run one job under resource limits, in a worker process that exits afterwards."""
    connection.sendall(frames.frame(b"%d" % os.getpid()))
    seconds, is_low_priority = map(int, limits.split())
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    resource.setrlimit(resource.RLIMIT_CPU, (seconds, seconds))
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES_MAX, MEMORY_BYTES_MAX))
    if is_low_priority:
        os.nice(_LOW_PRIORITY_NICE)
        realtime.set_oom_score(_LOW_PRIORITY_OOM_SCORE)
    work, args = pickle.loads(frames.receive(connection, MEMORY_BYTES_MAX))
    outcome: tuple[str, object]
    try:
        outcome = "done", work(*args)
    except CommandFailed as failure:
        outcome = "refused", (failure.code, error_message(failure))
    except MemoryError:
        return
    except Exception as error:  # A bug. It appears in the console's log.
        outcome = "failed", f"{type(error).__name__}: {error}"
    connection.sendall(frames.frame(pickle.dumps(outcome)))


# Proofs (simulations of every single fault) that this console has computed or is computing. They run one at a time, for
# at most `PROOF_SECONDS_MAX` each. A user may have one pending, and `PROOFS_MAX` results are kept.


PROOF_SECONDS_MAX = 900.0
PROOFS_MAX = 16
PROOF_WORKER = tuple(python.module("quorate.console.proving.worker"))


class ProofRunner:
    """The running and finished proofs. `now` returns wall-clock seconds."""

    def __init__(self, now: Callable[[], int]) -> None:
        self._now = now
        self._proofs_by_change: dict[str, Proof] = {}
        self._queue = FairQueue(1)
        self._tasks: dict[str, asyncio.Task[None]] = {}  # By user.

    def all_proofs(self) -> tuple[Proof, ...]:
        """Return the proofs, newest first."""
        return tuple(reversed(self._proofs_by_change.values()))

    def start_proof(self, task: Task, change_id: str, version: str, user: str) -> Proof:
        """Start a proof, which waits its turn behind those of other users. Raises RequestRefused.

        `change_id` is the id of the staged change to prove, or "" for the current configuration.
        """
        previous_proof = self._proofs_by_change.get(change_id)
        if (
            user in self._tasks
            or len(self._tasks) >= PROOFS_MAX
            or (previous_proof is not None and previous_proof.state == "running")
        ):
            raise RequestRefused(409, "busy", say("reasons.proof-busy"), rc=11)
        self._proofs_by_change.pop(change_id, None)  # The new proof goes to the end of the order.
        proof = self._proofs_by_change[change_id] = Proof(
            change=change_id, version=version, state="running", began_at=self._now()
        )
        while len(self._proofs_by_change) > PROOFS_MAX:
            del self._proofs_by_change[
                next(
                    stored_change_id
                    for stored_change_id, stored_proof in self._proofs_by_change.items()
                    if stored_proof.state != "running"
                )
            ]
        self._tasks[user] = asyncio.create_task(self._run(task, proof, user))
        self._tasks[user].add_done_callback(lambda _: self._tasks.pop(user))
        return proof

    async def close(self) -> None:
        tasks = list(self._tasks.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _run(self, task: Task, proof: Proof, user: str) -> None:
        try:
            async with self._queue.slot(user):
                result = await asyncio.wait_for(_compute_proof(task), PROOF_SECONDS_MAX)
        except TimeoutError:
            result = failed_result(say("reasons.proof-late", minutes=int(PROOF_SECONDS_MAX // 60)))
        except (OSError, msgspec.MsgspecError) as error:
            result = failed_result(say("reasons.proof-failed", why=str(error)))
        self._proofs_by_change[proof.change] = msgspec.structs.replace(
            proof,
            state="failed" if result.problem else "done",
            ended_at=self._now(),
            problem=result.problem,
            localized_problem=result.localized_problem,
            faults=result.faults,
            not_simulated=result.not_simulated,
            fencing_problems=result.fencing_problems,
            is_maintained=result.is_maintained,
        )


async def _compute_proof(task: Task) -> ProofResult:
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
        output, _ = await process.communicate(pickle.dumps(task))
        if process.returncode:
            raise OSError(f"the process exited with {process.returncode}")
        return decode_json(output, ProofResult)
    finally:
        try:
            os.killpg(process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass  # All of them have already exited.
        await process.wait()
