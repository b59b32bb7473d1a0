"""A guardian is started and recognized under the name that every release uses."""

from __future__ import annotations

import os
import socket
import subprocess

from quorate.model import python
from quorate.store.commands import processes
from tests.waiting import PATIENCE_SECONDS, until


def test_a_guardian_is_found() -> None:
    module = processes.GUARDIAN_MODULE
    assert module == "quorate.tools.store.guardian", "a guardian that outlives an upgrade would kill a nested one"
    ours, theirs = socket.socketpair()
    with ours, theirs:
        argv = python.module(module, str(theirs.fileno()), "backup")
        guardian = subprocess.Popen(argv, pass_fds=[theirs.fileno()], process_group=0)
        until(lambda: processes.read_proc_file(guardian.pid, "cmdline"))
        found = {process.pid: processes.is_guardian(process) for process in processes.all_processes()}
    assert guardian.wait(PATIENCE_SECONDS) == 0
    assert found[guardian.pid] and not found[os.getpid()]
