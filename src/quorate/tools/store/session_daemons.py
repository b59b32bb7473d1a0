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


def is_session_daemon(process: processes.Process) -> bool:
    arguments = processes.read_proc_file(process.pid, "cmdline").split(b"\0")
    return is_daemon_command(arguments, is_fork=process.is_fork)


def is_daemon_command(arguments: Sequence[bytes], *, is_fork: bool) -> bool:
    """Return whether a command line is that of a session daemon. `is_fork` is as in `Process`."""
    if arguments[0].startswith(b"ssh: "):  # This is the title of a ControlPersist master.
        return arguments[0].rstrip().endswith(b" [mux]")
    program = os.path.basename(arguments[0])
    if program == b"ssh":  # ProxyJump carries a master's connection with `ssh OPTIONS -W [HOST]:PORT JUMP_HOST`.
        words = [argument for argument in arguments if argument]
        return words[-3:-2] == [b"-W"] and words[-2].startswith(b"[")
    if program == b"dbus-daemon":
        return b"--session" in arguments
    if program == b"git":
        return len(arguments) > 1 and arguments[1] in _GIT_DAEMONS
    return program in _DAEMONS or (program in _LAUNCHERS and is_fork)
