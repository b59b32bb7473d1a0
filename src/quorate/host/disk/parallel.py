"""Runs a job on each of several quorum disks at the same time, so that a disk that hangs delays no other.

Each job gets a process. A thread that hangs in disk I/O would keep the command from exiting.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Generator, Iterable, Sequence
from multiprocessing.connection import Connection, Pipe, wait
from typing import NoReturn, TypeVar

Report = TypeVar("Report")
_POLL_SECONDS = 0.4


def follow_jobs(
    jobs: Sequence[Iterable[Report]], report_failure: Callable[[int, str], Report]
) -> Generator[dict[int, Report], None, None]:
    """Yield the latest report of each job that has made one, by index, until the generator is closed.

    The jobs are generators that have not started. If one fails, `report_failure` gets its index and the cause.
    """
    pids: list[int] = []
    readers: dict[int, Connection] = {}
    reports: dict[int, Report] = {}
    try:
        for index, job in enumerate(jobs):
            readers[index], writer = Pipe(duplex=False)
            with writer:
                pids.append(os.fork() or _run_job(job, writer))
        while True:
            wait(list(readers.values()), _POLL_SECONDS)
            for index in list(readers):
                while index in readers and readers[index].poll():
                    try:
                        report, failure = readers[index].recv()
                    except EOFError:
                        report, failure = None, "the process that used it was killed"
                    if report is None:
                        readers.pop(index).close()
                    if report is not None or failure:
                        reports[index] = report_failure(index, failure) if failure else report
            yield reports
    finally:
        for reader in readers.values():
            reader.close()
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, os.WNOHANG)  # One that hangs in disk I/O is left to init.


def _run_job(job: Iterable[object], writer: Connection) -> NoReturn:
    """Send (report, "") for each report, and at the end (None, the cause of a failure)."""
    try:
        # Whoever started the command waits until its output is closed.
        null = os.open(os.devnull, os.O_RDWR)
        for descriptor in (0, 1, 2):
            os.dup2(null, descriptor)
        os.closerange(3, writer.fileno())
        for report in job:
            writer.send((report, ""))
        writer.send((None, ""))
    except Exception as error:
        writer.send((None, str(error) or repr(error)))
    finally:
        os._exit(0)
