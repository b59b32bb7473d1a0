"""Recognizes the daemons that programs such as gpg and ssh start on demand, and leave running for their next use.

These only serve other processes, so they do not keep a job's claim. Any process that is not recognized counts as a
worker of the job, even if such a daemon has started it.
"""

from __future__ import annotations

import os
from collections.abc import Sequence

from . import processes

_DAEMONS = (b"dirmngr", b"keyboxd", b"scdaemon", b"tpm2daemon", b"git-credential-cache--daemon")
# These fork the daemon, and may then execute a worker, as `ssh-agent COMMAND` does. So only the fork is exempt.
_LAUNCHERS = (b"gpg-agent", b"ssh-agent", b"dbus-launch")
_GIT_DAEMONS = (b"credential-cache--daemon", b"fsmonitor--daemon")


def session_daemon_pids(job_processes: Sequence[processes.Process]) -> set[int]:
    """Return the PIDs of the session daemons among these processes, and of the proxies of SSH masters."""
    daemon_pids, master_pids = set[int](), list[int]()
    for process in job_processes:
        arguments = processes.read_proc_file(process.pid, "cmdline").split(b"\0")
        if is_daemon_command(arguments, is_fork=process.is_fork):
            daemon_pids.add(process.pid)
        if _is_ssh_master(arguments):
            master_pids.append(process.pid)
    return daemon_pids | _proxy_pids(master_pids, {process.pid for process in job_processes} - daemon_pids)


def _proxy_pids(master_pids: Sequence[int], other_pids: set[int]) -> set[int]:
    """Return the processes that carry a master's connection, as ProxyCommand and ProxyJump start them.

    A proxy can be any program, and is not the master's child. It is known by a pipe from the master and a pipe back.
    """
    if not master_pids:
        return set()
    unmatched = {pid: processes.open_pipes(pid) for pid in other_pids}
    clients = [processes.open_pipes(pid) for pid in master_pids]
    for client in clients:  # The list grows, because a proxy may have a proxy of its own.
        for pid, pipes in list(unmatched.items()):
            if pipes.read_only & client.write_only and pipes.write_only & client.read_only:
                clients.append(unmatched.pop(pid))
    return other_pids - unmatched.keys()


def _is_ssh_master(arguments: Sequence[bytes]) -> bool:
    """Return whether a command line is the title of a ControlPersist master."""
    return arguments[0].startswith(b"ssh: ") and arguments[0].rstrip().endswith(b" [mux]")


def is_daemon_command(arguments: Sequence[bytes], *, is_fork: bool) -> bool:
    """Return whether a command line is that of a session daemon. `is_fork` is as in `Process`."""
    if _is_ssh_master(arguments):
        return True
    program = os.path.basename(arguments[0])
    if program == b"dbus-daemon":
        return b"--session" in arguments
    if program == b"git":
        return len(arguments) > 1 and arguments[1] in _GIT_DAEMONS
    return program in _DAEMONS or (program in _LAUNCHERS and is_fork)
