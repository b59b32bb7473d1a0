"""A fake node for the VolumeFront agent, shared by test_keeper.py and other test files."""

from __future__ import annotations

import os
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.storage.volume_export.keeper import ExportHolder, with_default_addresses
from quorate.storage.volume_export.operations import LinuxKernelOperations
from tests import REPO_ROOT

from .kernel import FakeSight, FakeSystem

AGENT = REPO_ROOT / "agents/resource/quorate/VolumeFront"
GIVEN = {"set": "md11", "volume": "lun", "serial": "5e711000", "inner": "c1:10.1.0.1;c2:10.1.0.2"}
CLONE = {"CRM_meta_promoted_max": "1", "CRM_meta_notify": "true", "CRM_meta_on_node": "c1", "CRM_meta_timeout": "60000"}


class Node:
    def __init__(self, folder: Path) -> None:
        self.system, self.run = FakeSystem(folder / "kernel"), folder / "run"
        (self.run / "fronts").mkdir(parents=True)
        self.programs = folder / "bin"
        self.programs.mkdir()
        for name in ("dmsetup", "iscsiadm", "modprobe", "quorate"):
            (self.programs / name).write_text("#!/bin/sh\nexit 1\n")
            (self.programs / name).chmod(0o755)
        self.keeper = threading.Thread()

    def start_keeper(self) -> None:
        keeper = ExportHolder(
            self.run / "fronts",
            lambda volume, node: LinuxKernelOperations(self.system, volume, node),
            FakeSight(),
            with_default_addresses,
        )  # type: ignore[arg-type]
        listener = keeper.open()
        self.keeper = threading.Thread(target=keeper.run, args=(listener,), daemon=True)
        self.keeper.start()

    def agent(self, action: str, **given: str) -> tuple[int, str]:
        """Run an action of the agent and return its exit code and exit reason."""
        named = {f"OCF_RESKEY_{name}": value for name, value in {**GIVEN, **CLONE, **given}.items() if value}
        environment = {"PATH": f"{self.programs}:{os.environ['PATH']}", "QUORATE_RUN": str(self.run), **named}
        done = subprocess.run([AGENT, action], env=environment, capture_output=True, text=True, check=False)
        return done.returncode, done.stderr.removeprefix("ocf-exit-reason:").strip()


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    yield Node(tmp_path)
