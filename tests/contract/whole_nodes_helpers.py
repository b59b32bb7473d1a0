"""A complete node with its supervisor, shared by test_whole_nodes.py and other test files."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from quorate.host.sockets.exchange import NotRunning
from quorate.host.sockets.manager_client import ask
from quorate.model.messages import protocol

from .real_engines import RealNode

STALL_MS = 10_000  # the stall timeout for real managers


class WholeNode:
    """A node's supervisor and its child processes."""

    def __init__(self, node: RealNode) -> None:
        self.node = node
        self.process: subprocess.Popen[bytes] | None = None
        text = node.config.read_text()
        node.config.write_text('self_fence_command = ["/bin/true"]\n' + text)

    def start(self) -> None:
        environment = {key: value for key, value in os.environ.items() if key != "QUORATE_RUN"}
        environment["QUORATE_BOOT_ID"] = f"boot-{self.node.number}-{os.getpid()}"
        command = [sys.executable, "-m", "quorate.cli.main", "run", "--config", str(self.node.config)]
        with open(self.node.directory / "stderr", "ab") as errors:
            self.process = subprocess.Popen(command, stderr=errors, env=environment)

    def children(self) -> dict[str, int]:
        """Return the PIDs of the supervisor's children, by the name that `ps` shows."""
        assert self.process is not None
        pids = {}
        with open(f"/proc/{self.process.pid}/task/{self.process.pid}/children") as file:
            for process in file.read().split():
                try:
                    pids[Path(f"/proc/{process}/comm").read_text().strip()] = int(process)
                except (FileNotFoundError, ProcessLookupError):
                    continue  # the process has just exited
        return pids

    def kill(self, name: str) -> int:
        process = self.children()[name]
        os.kill(process, signal.SIGKILL)
        return process

    def status(self) -> protocol.StatusReply | None:
        try:
            reply = ask(self.node.directory / "run" / "manager.sock", protocol.StatusQuery(serial=1, cib=False), 20)
        except NotRunning:
            return None
        return reply if isinstance(reply, protocol.StatusReply) else None


def logs_of(nodes: list[WholeNode]) -> Callable[[], str]:
    """Return a function that explains a timeout with the end of each node's log."""
    return lambda: "\n".join(node.node.said()[-3000:] for node in nodes)
