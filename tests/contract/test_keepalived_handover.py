"""A real keepalived is ended and started again by the import's means, and its address stays served."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ELECTION_SECONDS = 1.5  # The gap that an ordinary start of the test's keepalived would cause.


@pytest.mark.namespaces
@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("keepalived"), reason="this needs root and keepalived")
@pytest.mark.parametrize("address", ["10.99.1.100/24", "fd99::100"])
def test_the_address_is_served_while_keepalived_ends_and_starts(tmp_path: Path, address: str) -> None:
    namespaces = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc"]
    isolated = ["sh", "-c", 'mount -t tmpfs run /run && "$@"; exit $?', "sh"]  # It hides systemd, and reaps orphans.
    program = [sys.executable, "-m", "tests.contract.keepalived_handover", str(tmp_path), address]
    result = subprocess.run(
        [*namespaces, *isolated, *program], capture_output=True, text=True, timeout=120, check=False
    )
    assert result.returncode == 0, result.stderr
    assert float(result.stdout) < ELECTION_SECONDS
