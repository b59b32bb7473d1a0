"""Run the rounds in order and print their results: `python -m tests.machines.installation.update [ROUND...]`."""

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
    lines = []
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # holds the machines' disks
        site = Site(f"update-{os.getpid()}", Path(directory))
        try:
            site.start()
            for name in names:
                for line in ROUNDS[name](site):
                    say(line)
                    lines.append(line)
        finally:
            site.machines.order("down")
    return lines


def main() -> int:
    names = sys.argv[1:] or list(ROUNDS)
    if unknown := [name for name in names if name not in ROUNDS]:
        print(f"update: unknown round {unknown[0]}; choose from {', '.join(ROUNDS)}", file=sys.stderr)
        return 64
    try:
        make_ready()
        print("\n".join(run(names)))
    except (Trouble, subprocess.SubprocessError) as error:
        print(f"update: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
