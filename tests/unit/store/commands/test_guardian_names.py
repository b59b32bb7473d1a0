"""A guardian is started and recognized under its own name, and under the one that programs of 0.5.0 use."""

from __future__ import annotations

import os
import socket
import subprocess

import pytest

from quorate.model import python
from quorate.store.commands import processes
from tests.waiting import PATIENCE_SECONDS, until


@pytest.mark.parametrize("module", [processes.GUARDIAN_MODULE, "quorate.tools.store.guardian"])
def test_a_guardian_is_found(module: str) -> None:
    ours, theirs = socket.socketpair()
    with ours, theirs:
        argv = python.module(module, str(theirs.fileno()), "backup")
        guardian = subprocess.Popen(argv, pass_fds=[theirs.fileno()], process_group=0)
        until(lambda: processes.read_proc_file(guardian.pid, "cmdline"))
        found = {process.pid: processes.is_guardian(process) for process in processes.all_processes()}
    assert guardian.wait(PATIENCE_SECONDS) == 0
    assert found[guardian.pid] and not found[os.getpid()]
