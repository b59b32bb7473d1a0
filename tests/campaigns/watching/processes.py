"""The processes of the simulated server of `python -m tests.campaigns --services`: what its agent sees of them, and which of
them survive the agent's stop.
"""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from quorate.core.leftovers import ServiceProcess

MAIN_PID, CHILD_PID, HELPER_PID = 10, 11, 20
OWN_PROGRAMS = ("server",)  # the programs that belong to the service alone, unlike shells and interpreters
_PROGRAMS = {  # process layout -> the programs of the main process, its child and the helper
    "daemon": ("server", "server", "rpcbind"),
    "wrapper": ("dash", "java", "java"),  # a start script that does not `exec`
    "supervised": ("dash", "server", "dash"),  # like mysqld_safe
    "interpreter": ("python3", "python3", "python3"),
}


class ServerProcesses(msgspec.Struct, kw_only=True):
    """The server on one machine.

    It holds its port and its data while the main process or its child is alive. The helper was started with the server,
    but serves other programs too.
    """

    process_layout: str
    processes: dict[int, ServiceProcess]
    is_visible: bool = True  # the agent finds the server by its pid file
    is_recovering: bool = False
    is_unkillable: bool = False

    @classmethod
    def start(cls, process_layout: str, *, has_helper: bool) -> ServerProcesses:
        main, child, helper = _PROGRAMS[process_layout]
        processes = [
            ServiceProcess(pid=MAIN_PID, session=MAIN_PID, program=main, is_main=True, has_pid_file=True),
            ServiceProcess(pid=CHILD_PID, parent_pid=MAIN_PID, session=MAIN_PID, program=child),
        ]
        if has_helper:
            processes.append(
                ServiceProcess(
                    pid=HELPER_PID, session=HELPER_PID, program=helper, is_main=True, has_pid_file=helper != "rpcbind"
                )
            )
        return cls(process_layout=process_layout, processes={process.pid: process for process in processes})

    @property
    def is_alive(self) -> bool:
        return any(pid in self.processes and not self.processes[pid].has_exited for pid in (MAIN_PID, CHILD_PID))

    def lose_pid_file(self, *, has_crashed_child: bool = False) -> None:
        self.is_visible = False
        self.processes[MAIN_PID] = replace(
            self.processes[MAIN_PID], has_pid_file=False, has_crashed_child=has_crashed_child
        )

    def write_pid_file(self) -> None:
        self.is_visible, self.is_recovering = True, False
        self.processes[MAIN_PID] = replace(self.processes[MAIN_PID], has_pid_file=True, has_crashed_child=False)

    def kill(self, *pids: int) -> None:
        """Kill these processes. A killed main process stays listed as exited, and its child becomes an orphan."""
        if CHILD_PID in pids and not self.is_unkillable:
            self.processes.pop(CHILD_PID, None)
        if HELPER_PID in pids:
            del self.processes[HELPER_PID]
        if MAIN_PID in pids:
            self.is_visible = self.is_recovering = False
            self.processes[MAIN_PID] = replace(self.processes[MAIN_PID], has_exited=True, has_pid_file=False)
            if CHILD_PID in self.processes:
                self.processes[CHILD_PID] = replace(self.processes[CHILD_PID], parent_pid=1)

    def run_stop(self) -> None:
        """Do what the agent's stop does, which always reports success."""
        if self.is_visible:
            self.kill(*((MAIN_PID,) if self.process_layout == "wrapper" else (MAIN_PID, CHILD_PID)))
