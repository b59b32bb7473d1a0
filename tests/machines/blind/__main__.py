"""Cause each fault on each stack, and write the sheets for the readers, and the answers for whoever marks them.

Finished runs are kept, so delete the directory to play them again. The exit code is 1 if a fault could not be played.
"""

from __future__ import annotations

import argparse
import os
import random
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from quorate.model import python
from tests.machines import ROOT
from tests.machines.nemesis.__main__ import positive

from .player import ALL_FAULTS, COMMANDS, LOG_FILE, SCREEN_FILE

_SESSION_LINE = re.compile(r"(?m)^.* pam_unix\(.*\n")  # Each call of a database agent logs several.


def play(stack: str, fault: str, root: Path) -> bool:
    """Play a fault unless its run is stored, and return whether it is stored now."""
    directory = root / stack / fault
    if not (directory / SCREEN_FILE).exists():
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        with (directory / "player.log").open("wb") as log:
            argv = python.module("tests.machines.blind.player", stack, fault, str(directory))
            subprocess.run(argv, env={**os.environ, "PYTHONPATH": ROOT}, stdout=log, stderr=log, check=False)
    is_stored = (directory / SCREEN_FILE).exists()
    print(f"{'played' if is_stored else 'FAILED'}  {directory}", flush=True)
    return is_stored


def write_sheets(stack: str, faults: list[str], root: Path) -> None:
    """Write the cases in a random order, and without their names."""
    cases = list(enumerate(random.sample(faults, len(faults)), 1))
    for name in (SCREEN_FILE, LOG_FILE):
        texts = (f"=== Case {number}\n{(root / stack / fault / name).read_text()}\n" for number, fault in cases)
        (root / f"{stack}-{name}").write_text(_SESSION_LINE.sub("", "".join(texts)))
    answers = (f"{number}. {ALL_FAULTS[fault].cause} ({fault})\n" for number, fault in cases)
    (root / f"{stack}-answers.txt").write_text("".join(answers))


def main() -> int:
    parser = argparse.ArgumentParser(prog="make soak ONLY=blind", description=__doc__)
    parser.add_argument(
        "--only", nargs="+", choices=ALL_FAULTS, default=list(ALL_FAULTS), help="cause only these faults"
    )
    parser.add_argument("--stack", nargs="+", choices=COMMANDS, default=list(COMMANDS))
    parser.add_argument("--jobs", type=positive, default=4, help="how many clusters run side by side")
    parser.add_argument("--directory", type=Path, default=Path(ROOT, "build/blind-test"))
    arguments = parser.parse_args()
    root = arguments.directory.resolve()
    with ThreadPoolExecutor(arguments.jobs) as pool:
        runs = [pool.submit(play, stack, fault, root) for stack in arguments.stack for fault in arguments.only]
    if not all(run.result() for run in runs):
        return 1
    for stack in arguments.stack:
        write_sheets(stack, arguments.only, root)
    print(f"The sheets and the answers are in {root}.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
