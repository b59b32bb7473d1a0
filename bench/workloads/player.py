"""`python -m bench.workloads.player WORKLOAD STACK DIRECTORY LAST_STEP` plays one run.

It leaves the nodes' logs, a timeline and the measurements there. Without those, its last line of output says why.
"""

from __future__ import annotations

import sys
from pathlib import Path

import msgspec

from quorate.lab import LaboratoryError
from quorate.lab.stacks import StackError
from tests.machines.parity.player import isolate_process

from .catalog import WORKLOADS
from .steps import Administrator

RUN_FILE = "run.json"


def play_run(workload: str, stack: str, directory: Path, last_step: str) -> None:
    with WORKLOADS[workload](stack, directory) as site:
        administrator = Administrator(site)
        try:
            run = administrator.play(last_step)
        finally:
            (directory / "timeline.txt").write_text(administrator.format_timeline())
    partial_file = directory / f"{RUN_FILE}.new"
    partial_file.write_bytes(msgspec.json.encode(run))
    partial_file.rename(directory / RUN_FILE)


def main() -> None:
    isolate_process()
    workload, stack, directory, last_step = sys.argv[1:]
    try:
        play_run(workload, stack, Path(directory), last_step)
    except (LaboratoryError, StackError) as error:
        sys.exit(" ".join(str(error).split()))


if __name__ == "__main__":
    main()
