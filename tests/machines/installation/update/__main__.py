"""`python -m tests.machines.installation.update [ROUND...]`: the rounds, one after the other, and a line for each."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.machines.storage.machines import Trouble, make_ready, say

from .rounds import ROUNDS
from .site import Site


def run(names: list[str]) -> list[str]:
    found = []
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:  # their disks
        site = Site(f"update-{os.getpid()}", Path(folder))
        try:
            site.start()
            for name in names:
                for line in ROUNDS[name](site):
                    say(line)
                    found.append(line)
        finally:
            site.machines.order("down")
    return found


def main() -> int:
    names = sys.argv[1:] or list(ROUNDS)
    if unknown := [name for name in names if name not in ROUNDS]:
        print(f"update: there is no round {unknown[0]}; there are {', '.join(ROUNDS)}", file=sys.stderr)
        return 64
    try:
        make_ready()
        print("\n".join(run(names)))
    except (Trouble, subprocess.SubprocessError) as trouble:
        print(f"update: {trouble}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
