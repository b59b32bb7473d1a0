"""What `quorate claim` does while its command runs: it forwards signals, and kills the job if the guardian is killed.

The guardian is the helper process that keeps the claim (a named lock) while the command runs. The command stays in the
caller's process group, as under flock(1), so the terminal, Ctrl-C and Ctrl-Z need no special handling.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from threading import get_ident
from typing import NoReturn

from quorate.tools.store.client import StoreConnection

from . import processes
from .channel import JobFinished
from .guarding import GuardedClaim

_FORWARDED_SIGNALS = (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2)
_WAKE_UP_SIGNAL = signal.SIGURG  # has no effect if it is still pending afterwards
_SI_KERNEL = 0x80  # the `si_code` of a signal from the terminal


class GuardedCommand:
    """A command that is started once its claim is acquired. Use it as a context manager.

    After `run`, `is_interrupted` is true if Ctrl-C or SIGINT terminated the command.
    """

    def __init__(self, connection: StoreConnection, name: str, command: Sequence[str]) -> None:
        self.is_interrupted = False
        # A shell that ran `exec quorate claim` may have left children, which do not belong to the job.
        self._unrelated_processes = frozenset(process.identity for process in processes.descendants(os.getpid()))
        processes.set_subreaper(True)
        self.claim = GuardedClaim(connection, name, command, _caller_environment())

    def __enter__(self) -> GuardedCommand:
        return self

    def __exit__(self, *_: object) -> None:
        processes.set_subreaper(False)
        self.claim.close()

    def run(self) -> JobFinished | None:
        """Run the command until its main process exits. Return None if the guardian was killed; the job is then killed
        too.
        """
        forwarded_signals = {
            signum for signum in _FORWARDED_SIGNALS if signal.getsignal(signum) is not signal.SIG_IGN
        }  # ignored signals stay ignored, as under nohup
        interrupts = list[signal.struct_siginfo]()
        old_mask = signal.pthread_sigmask(signal.SIG_BLOCK, {*forwarded_signals, _WAKE_UP_SIGNAL})
        try:
            self.claim.start_job()
            with ThreadPoolExecutor(1) as pool:
                main_thread = get_ident()
                report_future = pool.submit(self.claim.wait_for_result)
                report_future.add_done_callback(lambda _: signal.pthread_kill(main_thread, _WAKE_UP_SIGNAL))
                while not report_future.done() or forwarded_signals & signal.sigpending():
                    siginfo = signal.sigwaitinfo({*forwarded_signals, _WAKE_UP_SIGNAL})
                    if siginfo.si_signo == signal.SIGINT:
                        interrupts.append(siginfo)
                    if siginfo.si_signo != _WAKE_UP_SIGNAL:
                        self._forward_signal(siginfo)
            job_result = report_future.result()
            if job_result is None:
                processes.terminate(self._job_processes)
            elif interrupts and job_result.returncode != 0:
                self.is_interrupted = job_result.returncode == -signal.SIGINT or any(map(_is_from_keyboard, interrupts))
            return job_result
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, old_mask)

    def _job_processes(self) -> list[processes.Process]:
        return processes.descendants(os.getpid(), excluded=self._unrelated_processes)

    def _forward_signal(self, siginfo: signal.struct_siginfo) -> None:
        """Forward a signal to those processes of the job that are in its main process's group.

        A signal from the keyboard is not forwarded if the terminal has already sent it to that group.
        """
        job_processes = self._job_processes()
        group_id = next(
            (process.group_id for process in job_processes if process.pid == self.claim.guardian_info.main_pid),
            os.getpgrp(),
        )
        if not (_is_from_keyboard(siginfo) and group_id == os.getpgrp()):
            processes.send_signal(
                (process for process in job_processes if process.group_id == group_id), siginfo.si_signo
            )


def exit_by_interrupt() -> NoReturn:
    """Terminate this process with SIGINT.

    After an ordinary exit, even with status 130, a shell assumes that Ctrl-C was handled and continues its script.
    """
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.raise_signal(signal.SIGINT)
    sys.exit(128 + signal.SIGINT)  # the init process of a container cannot signal itself


def _is_from_keyboard(siginfo: signal.struct_siginfo) -> bool:
    return siginfo.si_code == _SI_KERNEL and siginfo.si_signo in (signal.SIGINT, signal.SIGQUIT)


def _caller_environment() -> dict[bytes, bytes]:
    """Return the environment without the LC_CTYPE that Python sets if it starts in the C locale, as under cron (PEP
    538).
    """
    environment = {key: value for key, value in os.environb.items() if key != b"LC_CTYPE"}
    for entry in processes.read_proc_file(os.getpid(), "environ").split(b"\0"):
        if entry.startswith(b"LC_CTYPE="):
            environment[b"LC_CTYPE"] = entry.removeprefix(b"LC_CTYPE=")
    return environment
