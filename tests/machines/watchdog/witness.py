"""Observe the machines from the host: console writes of the service, boots, resets, and replies of the virtual IP."""

from __future__ import annotations

import re
import subprocess
import threading
import time

from .cluster import ADDRESS, MARK, WatchdogCluster

_POLL_S = 0.02


class Witness:
    """Records the `time.time()` of each observation, until `close` is called."""

    def __init__(self, cluster: WatchdogCluster) -> None:
        self.writes: dict[str, list[float]] = {node: [] for node in cluster.nodes}
        self.boots: dict[str, list[float]] = {node: [] for node in cluster.nodes}
        self.resets: dict[str, list[tuple[float, str]]] = {node: [] for node in cluster.nodes}  # time and cause
        self.answers: list[float] = []
        self._cluster = cluster
        self._is_closed = False
        self._ping = subprocess.Popen(
            cluster.in_namespace("ping", "-nD", "-i", "0.1", ADDRESS), stdout=subprocess.PIPE, text=True
        )
        for work in (self._read_consoles, self._read_answers):
            threading.Thread(target=work, daemon=True).start()

    def close(self) -> None:
        self._is_closed = True
        self._ping.terminate()
        self._ping.wait()

    def active_node(self) -> str:
        """Return the one node that has written in the last second, or ""."""
        writers = [node for node, times in self.writes.items() if times and times[-1] > time.time() - 1]
        return writers[0] if len(writers) == 1 else ""

    def _read_answers(self) -> None:
        assert self._ping.stdout is not None
        for line in self._ping.stdout:
            if answer := re.match(r"\[([\d.]+)\] \d+ bytes from", line):
                self.answers.append(float(answer[1]))

    def _read_consoles(self) -> None:
        offsets = {node: self._cluster.console(node).stat().st_size for node in self._cluster.nodes}
        while not self._is_closed:
            for node, offset in offsets.items():
                with self._cluster.console(node).open("rb") as console:
                    console.seek(offset)
                    data = console.read()
                data = data[: data.rfind(b"\n") + 1]
                offsets[node] += len(data)
                self._record(node, data.decode(errors="replace"))
            time.sleep(_POLL_S)

    def _record(self, node: str, text: str) -> None:
        now = time.time()
        if MARK in text:
            self.writes[node].append(now)
        if "Linux version" in text:
            self.boots[node].append(now)
        if "softdog: Initiating system reboot" in text:
            self.resets[node].append((now, "softdog"))
        elif "sysrq: Resetting" in text:
            self.resets[node].append((now, "feeder"))
