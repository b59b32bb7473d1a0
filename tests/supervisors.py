"""Ends the nodes that tests have started. Killing only the supervisor would leave the other processes running."""

from __future__ import annotations

import os
import signal
import subprocess

from quorate.host.services.processes import children, read_process
from tests.waiting import until


def kill_node(supervisor: subprocess.Popen[bytes]) -> None:
    """Kill a supervisor together with its children."""
    if supervisor.poll() is not None:
        return
    os.kill(supervisor.pid, signal.SIGSTOP)
    os.waitid(os.P_PID, supervisor.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
    processes = [entry[0] for pid in children(supervisor.pid) if (entry := read_process(pid)) is not None]
    for process in processes:
        process.send_signal(signal.SIGKILL)
    supervisor.kill()
    supervisor.wait()
    until(lambda: not any(process.is_alive() for process in processes))
