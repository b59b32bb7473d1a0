"""A two-node cluster that starts on an old release, shared by test_store_upgraded.py and other test files."""

from __future__ import annotations

import dataclasses
from pathlib import Path

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack

from .daily_cluster import ADDRESS, BASE, Daily
from .live import SHORT_TOKEN_MS, LiveLab, plan_cluster
from .mixed_versions_helpers import OLD_START, START

NODES = ("n1", "n2")


class Pair(Daily):
    def __init__(self, old: Path) -> None:
        self.nodes, self.viewer = NODES, "n1"
        self.stack = QuorateStack()
        self.old_start = OLD_START.format(old=old)
        plan = plan_cluster(self.stack, NODES, observe=[VIRTUAL_IP], token_ms=SHORT_TOKEN_MS)
        files = {**plan.files, START: (self.old_start, 0o644)}
        plan = dataclasses.replace(
            plan, boot=(("/bin/sh", START),), files=files, keep_paths=(*plan.keep_paths, str(old))
        )
        self.lab = LiveLab(plan)
        self.began = boottime_ns()
        self.lab.power_on()
        self.stack.wait_until_online(self.lab)
        self.crm(
            "-F",
            "-w",
            "configure",
            "load",
            "replace",
            "-",
            stdin=BASE.replace(" n3", "") + ADDRESS.partition("location")[0],
        )

    def start(self, node: str) -> None:
        self.lab.run(node, ["sh", "-c", f"setsid sh {START} </dev/null >>/var/log/boot-0.log 2>&1 &"])

    def change(self, node: str, start: str) -> None:
        """Restart a node on another release, using the start script `start`."""
        self.stop(node)
        self.lab.run(node, ["sh", "-c", f"cat > {START}"], input=start)
        self.start(node)
        self.stack.wait_until_online(self.lab)
        self.idle()

    def sh(self, command: str) -> None:
        for node in NODES:
            self.lab.run(node, ["sh", "-c", command])

    def store(self, node: str, *words: str) -> tuple[int, str]:
        done = self.lab.run(node, ["quorate", *words], check=False)
        return done.returncode, done.stdout + done.stderr
