"""Replace the last release's files under two running nodes, kill some of their processes, and reload the nodes."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
from pathlib import Path

import pytest

from tests.releases import LAST_RELEASE
from tests.waiting import until

from .live import retrying
from .mixed_versions_helpers import TOP, unpack_release
from .settling import wait_until_idle
from .store_upgraded_helpers import NODES, Pair

pytestmark = pytest.mark.namespaces


def kill(pair: Pair, name: str) -> None:
    """Kill a child of n2's supervisor, and wait for its replacement."""
    former = set(pair.lab.pids("n2", name))
    assert former, name
    for process in former:
        with contextlib.suppress(ProcessLookupError):  # its forks may have exited with it
            os.kill(process, signal.SIGKILL)
    until(lambda: set(pair.lab.pids("n2", name)) - former, f"another {name}")


def test_nodes_of_the_last_release_work_on_the_new_files_and_are_reloaded(tmp_path: Path) -> None:
    unpack_release(LAST_RELEASE, tmp_path)
    pair = Pair(tmp_path)
    serving = pair.on("address")
    shutil.copytree(TOP / "src", tmp_path / "new", ignore=shutil.ignore_patterns("__pycache__"))
    (tmp_path / "src").rename(tmp_path / "former")
    (tmp_path / "new").rename(tmp_path / "src")
    for name in ("quorate-courier", "quorate-scheduler", "quorated"):
        kill(pair, name)
    wait_until_idle(pair.stack, pair.lab)
    pair.crm("-w", "configure", "primitive", "late", "ocf:heartbeat:Dummy")
    until(retrying(lambda: pair.on("late")), "the new service")
    for node in NODES:
        result = pair.lab.run(node, ["quorate", "reload"], check=False, timeout=900)
        assert result.returncode == 0, result
        wait_until_idle(pair.stack, pair.lab)
    assert pair.on("address") == pair.holders() == serving
    assert pair.fenced() == []
    for node in NODES:
        log = pair.run("cat", "/var/log/boot-0.log", node=node)
        assert "ImportError" not in log and "ModuleNotFoundError" not in log, log
