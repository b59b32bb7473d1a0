"""The agents for keepalived's routes and virtual servers, against the kernel and a real keepalived."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.namespaces
@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("keepalived"), reason="this needs root and keepalived")
@pytest.mark.parametrize("case", ["healing", "options", pytest.param("handover", marks=pytest.mark.soak)])
def test_in_a_network_of_its_own(tmp_path: Path, case: str) -> None:
    namespaces = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc"]
    isolated = ["sh", "-c", 'mount -t tmpfs run /run && "$@"; exit $?', "sh"]  # It hides systemd, and reaps orphans.
    program = [sys.executable, "-m", "tests.contract.keepalived_routes", case, str(tmp_path)]
    result = subprocess.run(
        [*namespaces, *isolated, *program], capture_output=True, text=True, timeout=300, check=False
    )
    assert result.returncode == 0, result.stderr
