"""Nodes whose disk services share a file as their quorum disk."""

from __future__ import annotations

import asyncio
import os
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.core.arbitration import disk_format as form
from quorate.host import places
from quorate.host.arbiters import Surroundings, open_driver
from quorate.host.disk import setup as disk_setup
from quorate.host.disk.access import DiskError, open_disk
from quorate.host.disk.service import DiskService, disk_keys
from quorate.host.log import Log
from quorate.model import settings
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Operation, Question, Verdict
from quorate.model.files import authkey
from tests.waiting import PATIENCE_SECONDS, punctual, until

DISK_BYTES = 1024 * 1024
OLD, NEW = authkey.AuthKey(epoch=1, secret=b"s" * 32), authkey.AuthKey(epoch=2, secret=b"t" * 32)
LEASE_MS = 3_000
SETTINGS = """
cluster = "{cluster}"
node = "{node}"
key_file = "{place}/authkey"
state_dir = "{place}/state-{node}"
run_dir = "{place}/run-{node}"
self_fence_command = ["{place}/end-{node}"]
[quorum]
two_node = false
[watchdog]
device = "/dev/watchdog"
timeout_ms = 15000
[[arbiters]]
name = "qd"
kind = "disk"
lease_ms = 3000
timeout_ms = 1200
interval_ms = 100
options = {{ device = "{place}/disk", beat_ms = "100" }}
[[nodes]]
name = "n1"
id = 1
[[nodes]]
name = "n2"
id = 2
[[links]]
name = "a"
kind = "udp"
addresses = {{ n1 = "127.0.0.1", n2 = "127.0.0.2" }}
"""


def question(node: str, operation: Operation, key: int = 1, **more: int) -> Question:
    fields = {"epoch": 1, "lineage": 1, "lease_ms": LEASE_MS, **more}
    return Question(arbiter="qd", key=key, operation=operation, cluster="c", holder=node, members=(node,), **fields)


class House:
    """Runs the disk processes of two nodes as threads that share one file."""

    def __init__(self, place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.place = place
        self.monkeypatch = monkeypatch
        self.write_keys(OLD)
        for node in ("n1", "n2"):
            (place / f"quorate-{node}.toml").write_text(SETTINGS.format(place=place, node=node, cluster="c"))
            (place / f"end-{node}").write_text(f'#!/bin/sh\necho "$1" >> {place}/ended-{node}\n')
            (place / f"end-{node}").chmod(0o755)
        self.keys = disk_keys(place / "authkey")
        with open(place / "disk", "wb") as file:
            file.truncate(DISK_BYTES)
        disk_setup.create_disk(place / "disk", "c", (1, 2), self.keys, sleep=lambda _: None)
        monkeypatch.setattr("quorate.host.disk.service.self_fence", self.self_fence)
        monkeypatch.setattr("quorate.host.disk.service.COMMAND_MS", 100)
        self.is_over = threading.Event()
        self.services: dict[str, DiskService] = {}
        self.threads: dict[str, threading.Thread] = {}

    def self_fence(self, how: str, command: tuple[str, ...], log: Log) -> None:
        """Run only the self-fencing command, because the fallback would reset the machine that runs the tests."""
        subprocess.run([*command, how], check=False)
        self.is_over.wait()

    def write_keys(self, *keys: authkey.AuthKey) -> None:
        scratch = self.place / "authkey.new"
        scratch.write_text(authkey.format_key_file(keys))
        scratch.chmod(0o600)
        os.replace(scratch, self.place / "authkey")

    def opens_with(self, key: authkey.AuthKey) -> bool:
        try:
            open_disk(self.place / "disk", "c", (form.derive_key(key.secret),)).file.close()
        except DiskError:
            return False
        return True

    def chosen(self, node: str) -> settings.Settings:
        return places.load_settings(self.place / f"quorate-{node}.toml")

    def make(self, node: str, boot: str = "1", arbiter: Arbiter | None = None) -> DiskService:
        chosen = self.chosen(node)
        where = places.places(chosen)
        places.make_places(where)
        self.monkeypatch.setenv("QUORATE_BOOT_ID", f"{node}-{boot}")
        return DiskService(
            chosen,
            where,
            arbiter or chosen.arbiters[0],
            disk_keys(self.place / "authkey"),
            Log(node, "disk", str(self.place / f"log-{node}")),
        )

    def start(self, node: str, boot: str = "1", arbiter: Arbiter | None = None) -> DiskService:
        service = self.make(node, boot, arbiter)
        thread = threading.Thread(target=service.run, daemon=True)
        thread.start()
        self.services[node], self.threads[node] = service, thread
        return service

    def start_both(self) -> None:
        """Start n1 and n2, and wait until both have opened the disk."""
        services = [self.start(node) for node in ("n1", "n2")]
        until(lambda: all(service.machine is not None for service in services), self.logs)

    def stop(self, node: str) -> None:
        service = self.services.pop(node)
        service.is_stop_requested = True
        self.threads.pop(node).join(PATIENCE_SECONDS)
        service.close()

    def surroundings(self, node: str) -> Surroundings:
        chosen = self.chosen(node)
        where = places.places(chosen)
        return Surroundings(
            cluster="c",
            node=node,
            node_id=chosen.node_id,
            boot_id="",
            nodes=(("n1", 1), ("n2", 2)),
            run_dir=where.run,
            state_dir=where.state_dir,
            secret=b"",
        )

    async def ask(self, node: str, operation: Operation, **more: int) -> ArbiterAnswer:
        driver = open_driver(self.chosen(node).arbiters[0], self.surroundings(node))
        try:
            return await driver.ask(question(node, operation, **more))
        finally:
            await driver.close()

    def asked(self, node: str, operation: Operation, **more: int) -> ArbiterAnswer:
        return asyncio.run(self.ask(node, operation, **more))

    def granted(self, node: str, **more: int) -> ArbiterAnswer:
        answers: list[ArbiterAnswer] = []

        def ask() -> bool:
            answers.append(self.asked(node, Operation.ACQUIRE, **more))
            return answers[-1].verdict is Verdict.GRANTED

        until(ask, lambda: answers[-1])
        return answers[-1]

    def log(self, node: str) -> str:
        return (self.place / f"log-{node}").read_text()

    def logs(self) -> list[str]:
        return [self.log(node) for node in self.services]


@pytest.fixture
def house(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[House]:
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    with punctual():
        instance = House(tmp_path, monkeypatch)
        yield instance
        for node in list(instance.services):
            instance.stop(node)
        instance.is_over.set()
