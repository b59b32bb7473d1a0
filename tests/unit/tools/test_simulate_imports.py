"""Test that a plain simulation does not load modules that only slow its start."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from bench import scheduler_cibs

UNNEEDED_MODULES = {"difflib", "hashlib", "ipaddress", "quorate.model.entries", "quorate.model.fencing.devices"}


def test_planning_a_first_start_loads_no_unneeded_module(tmp_path: Path) -> None:
    cib, graph = tmp_path / "cib.xml", tmp_path / "graph.xml"
    cib.write_bytes(scheduler_cibs.cold(3, 30))
    python = [sys.executable, "-X", "importtime", "-EPm", "quorate.tools.pacemaker_commands"]
    process = subprocess.run(
        [*python, "crm_simulate", "-x", cib, "-R", "-Q", "-G", graph], capture_output=True, text=True, check=True
    )
    modules = {line.rpartition("|")[2].strip() for line in process.stderr.splitlines()}
    assert "quorate.core.scheduler.pipeline" in modules and b"<synapse" in graph.read_bytes()
    assert not modules & UNNEEDED_MODULES
