"""A fork of the supervisor closes the files that it inherited."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from tests.waiting import PATIENCE_SECONDS

PROGRAM = """
import os, sys
from quorate.host.process import unprivileged
lock = open(sys.argv[1], "r+")
unprivileged.close_inherited_files()
print(sorted({os.readlink(f"/proc/self/fd/{lock.fileno()}"), os.readlink("/proc/self/fd/1").partition(":")[0]}))
lock.close()
"""


def test_inherited_files_are_closed_and_the_standard_streams_stay(tmp_path: Path) -> None:
    (tmp_path / "lock").touch()
    argv = [sys.executable, "-c", PROGRAM, str(tmp_path / "lock")]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=PATIENCE_SECONDS, env=dict(os.environ))
    assert (done.stdout, done.stderr) == ("['/dev/null', 'pipe']\n", "")
