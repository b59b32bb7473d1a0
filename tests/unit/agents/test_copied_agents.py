"""The agents that were released as one file still run when a user copies that file alone."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from tests import REPO_ROOT


def run_copy(name: str, directory: Path, action: str) -> subprocess.CompletedProcess[str]:
    copy = shutil.copy(REPO_ROOT / "agents/resource/quorate" / name, directory)
    variables = {"PATH": "/usr/bin:/bin", "HA_RSCTMP": str(directory), "OCF_RESKEY_url": "https://127.0.0.1:1"}
    return subprocess.run([copy, action], env=variables, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("name", ["lock", "NetworkPort", "NfsClients", "SharedAddress"])
def test_a_copy_prints_its_metadata(name: str, tmp_path: Path) -> None:
    assert f'<resource-agent name="{name}"' in run_copy(name, tmp_path, "meta-data").stdout


def test_a_copied_lock_is_probed_and_stopped(tmp_path: Path) -> None:
    assert [run_copy("lock", tmp_path, action).returncode for action in ("monitor", "stop")] == [7, 0]
