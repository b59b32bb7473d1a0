"""The two kinds of job that can run under a claim: a command with its descendants, and a `with` block with the
processes that it started.

A claim is a named lock in the two-node key-value store, which at most one node holds. The guardian is a helper process
that keeps the claim while the job runs. It uses these classes to start, watch and kill the job. The caller is the
process that started the guardian. A worker is any process of the job that is not a session daemon, such as gpg-agent.
"""

from __future__ import annotations

import contextlib
import errno
import os
import select
import shutil
import signal
import socket
import time
from typing import NoReturn

from quorate.model.store.requests import JOB_PROCESSES_MAX, PROCESS_NAME_LENGTH_MAX, ClaimJob, JobProcess

from . import processes
from .channel import JobSpec, socket_pair
from .session_daemons import session_daemon_pids


def marker_variable(holder: str) -> str:
    """Return the name of the environment variable that the processes of a block inherit."""
    return f"QUORATE_CLAIM_{holder}"


def _describe_job(pids: list[int], *, has_ended: bool) -> ClaimJob:
    names = {pid: processes.read_proc_file(pid, "comm").strip() or b"?" for pid in pids[:JOB_PROCESSES_MAX]}
    return ClaimJob(
        processes=tuple(
            JobProcess(pid, name[:PROCESS_NAME_LENGTH_MAX].decode(errors="replace")) for pid, name in names.items()
        ),
        process_count=len(pids),
        has_command_exited=has_ended,
    )


def _worker_pids(job_processes: list[processes.Process]) -> list[int]:
    """Return the PIDs of the workers, oldest first."""
    by_age = sorted(job_processes, key=lambda process: process.start_ticks)
    daemon_pids = session_daemon_pids(job_processes)
    return [process.pid for process in by_age if process.pid not in daemon_pids]


class CommandJob:
    """A job that is a command. The guardian is a subreaper, so every process of the job remains its descendant, even if
    it daemonizes.

    The main process is forked at once and waits for `start`. It therefore keeps the caller's process group, terminal,
    descriptors and working directory, as under flock(1), while the guardian gives all of these up.
    """

    departure_grace_seconds = 0.0

    def __init__(self, job_spec: JobSpec, channel: socket.socket) -> None:
        processes.set_subreaper(True)
        self.returncode = 0
        self._worker_pids: list[int] = []  # known only after the main process has exited
        self.has_ended = False  # whether the main process has exited
        # a byte on this socket tells the main process to execute the command
        self._trigger, other_end = socket_pair()
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # if it is ignored, the kernel discards exit codes
        self.main_pid = os.fork()
        if self.main_pid == 0:
            self._trigger.close()
            channel.close()
            _exec_when_triggered(job_spec, other_end.fileno())
        other_end.close()
        self.kept_descriptors = [self._trigger.fileno()]  # the guardian must keep these open

    def start(self) -> int:
        """Run the command. Return 0, or the errno if it cannot be started."""
        with (
            self._trigger,
            contextlib.suppress(ConnectionError),
        ):  # the error means that a signal has killed the main process; `is_running` will notice
            self._trigger.sendall(b"!")
            return int(self._trigger.recv(16) or 0)
        return 0

    def cancel(self) -> None:
        """Reap the main process of a command that was not started."""
        self._trigger.close()
        os.kill(self.main_pid, signal.SIGKILL)  # Ctrl-Z may have stopped it
        os.waitpid(self.main_pid, 0)

    def is_running(self) -> bool:
        """Reap the processes that have exited, and return whether a worker may be left."""
        try:
            while (wait_result := os.waitpid(-1, os.WNOHANG))[0]:
                if wait_result[0] == self.main_pid and not self.has_ended:
                    self.returncode, self.has_ended = os.waitstatus_to_exitcode(wait_result[1]), True
        except ChildProcessError:
            return False
        return not self.has_ended or self._scan_workers()

    def _scan_workers(self) -> bool:
        """Remember the workers, and return False only if all remaining processes are known as session daemons."""
        all_processes = processes.all_processes()
        children = [process for process in all_processes if process.parent_pid == os.getpid()]
        unseen_pids = processes.own_child_pids() - {child.pid for child in children}
        self._worker_pids = [*_worker_pids(processes.with_descendants(children, all_processes)), *sorted(unseen_pids)]
        # The scan can miss a worker whose parent forks and exits meanwhile. That leaves a child to be reaped.
        has_zombie = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None
        return bool(self._worker_pids) or has_zombie or not children

    def describe(self) -> ClaimJob:
        return _describe_job(self._worker_pids if self.has_ended else [self.main_pid], has_ended=self.has_ended)

    def on_caller_done(self) -> None:
        """Do nothing: the command keeps running if its caller is killed."""

    def stop(self) -> None:
        processes.terminate(lambda: processes.descendants(os.getpid()))


def _exec_when_triggered(job_spec: JobSpec, trigger: int) -> NoReturn:
    """In the forked main process, wait for a byte on `trigger`, and then execute the command. On failure, write the
    errno back.
    """
    try:
        if signal.getsignal(signal.SIGINT) is not signal.SIG_IGN:
            signal.signal(signal.SIGINT, signal.SIG_DFL)
        for signum in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them
            signal.signal(signum, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGINT})
        if os.read(trigger, 1):
            _exec(job_spec.command, job_spec.environment)
    except OSError as error:
        os.write(trigger, b"%d" % (error.errno or errno.EINVAL))
    finally:
        os._exit(127)


def _exec(command: tuple[bytes, ...], environment: dict[bytes, bytes]) -> NoReturn:
    """Do what execvp(3) does: a file without `#!` is a shell script."""
    try:
        os.execvpe(command[0], command, environment)
    except OSError as error:
        if error.errno != errno.ENOEXEC or (script := shutil.which(command[0])) is None:
            raise
        os.execve("/bin/sh", [b"/bin/sh", script, *command[1:]], environment)


class BlockJob:
    """A job that is a `with` block in another program, the caller.

    The job's processes are not descendants of the guardian, so they are recognized in three ways:
    - A fork of the caller holds the write end of `fork_pipe` open.
    - A program that the block executed has the `marker_variable` in its environment.
    - A process is remembered once it was seen as a descendant of the caller or of another process of the job.
    """

    main_pid = 0
    returncode = 0
    # When the node leaves, the block gets this long to end by itself, because stopping it kills the whole program.
    departure_grace_seconds = 15.0

    def __init__(self, job_spec: JobSpec, fork_pipe: int, channel: socket.socket) -> None:
        self.has_ended = False  # whether the block has ended
        self.kept_descriptors = [fork_pipe]
        self._caller_pid = job_spec.caller_pid
        self._marker = f"{marker_variable(job_spec.holder)}=".encode()
        self._fork_pipe_poller = select.poll()
        self._fork_pipe_poller.register(fork_pipe, select.POLLIN)
        self._channel_poller = select.poll()  # the channel becomes readable only when the block is left
        self._channel_poller.register(channel, select.POLLIN)
        self._known_processes: set[tuple[int, int]] = set()
        self._worker_pids: list[int] = []
        self._start_ticks = int(time.clock_gettime(time.CLOCK_BOOTTIME) * os.sysconf("SC_CLK_TCK"))

    def start(self) -> int:
        return 0

    def cancel(self) -> None:
        """Do nothing: a block has nothing to clean up before it starts."""

    def is_running(self) -> bool:
        if not self.has_ended:
            self._scan_processes()
            return True
        # One scan can miss a process whose parent forks and exits meanwhile.
        has_forks = not self._fork_pipe_poller.poll(0)
        return self._scan_processes() or has_forks or self._scan_processes()

    def describe(self) -> ClaimJob:
        return _describe_job(self._worker_pids if self.has_ended else [self._caller_pid], has_ended=self.has_ended)

    def on_caller_done(self) -> None:
        if not self.has_ended:
            self._scan_processes()
            self.has_ended = True

    def stop(self) -> None:
        """Kill the processes of the block. Also kill the calling program if it is still inside the block."""
        processes.terminate(self._running_processes)

    def _running_processes(self) -> list[processes.Process]:
        self._scan_processes()
        is_in_block = not self.has_ended and not self._channel_poller.poll(0)
        return [
            process
            for process in processes.all_processes()
            if process.identity in self._known_processes
            or (is_in_block and process.pid == self._caller_pid and process.start_ticks <= self._start_ticks)
        ]

    def _scan_processes(self) -> bool:
        """Remember the processes of the job, and return whether a worker is among them."""
        recent_processes = [
            process for process in processes.all_processes() if process.start_ticks >= self._start_ticks
        ]
        job_processes = processes.with_descendants(filter(self._is_job_process, recent_processes), recent_processes)
        job_processes = [process for process in job_processes if not self._is_helper_process(process)]
        self._known_processes = {process.identity for process in job_processes}
        self._worker_pids = _worker_pids(job_processes)
        return bool(self._worker_pids)

    def _is_job_process(self, process: processes.Process) -> bool:
        if process.identity in self._known_processes or (process.parent_pid == self._caller_pid and not self.has_ended):
            return True
        return self._marker in processes.read_proc_file(process.pid, "environ")

    def _is_helper_process(self, process: processes.Process) -> bool:
        """Return whether this is another guardian, or one of the servers that `multiprocessing` keeps until the program
        exits.
        """
        if process.parent_pid == self._caller_pid:
            cmdline = processes.read_proc_file(process.pid, "cmdline")
            if b"from multiprocessing.resource_tracker " in cmdline or b"from multiprocessing.forkserver " in cmdline:
                return True
        return processes.is_guardian(process)
