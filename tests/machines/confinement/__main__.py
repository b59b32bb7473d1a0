"""Test the packages in dist/ under SELinux and AppArmor, and print the progress of both machines.

Their Debian system is installed once, in $CONFINEMENT_LAB (default /var/tmp/confinement-lab). Their full console logs
are kept there too.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

from tests.machines.installation.packages import DIST
from tests.machines.storage.machines import say

from .machines import HERE, MODULES, Machines

_MARK = "@ "  # the prefix of the progress lines that inside/steps.py prints


def follow(machines: Machines) -> bool:
    """Print the machines' progress until both have passed or one has failed. Return whether both passed."""
    shown = dict.fromkeys(MODULES, 0)
    while True:
        results = []
        for machine in MODULES:
            lines = [
                line
                for line in machines.console(machine).read_text(errors="replace").split("\n")[:-1]
                if line.startswith(_MARK)
            ]
            for line in lines[shown[machine] :]:
                say(line.removeprefix(_MARK))
            shown[machine] = len(lines)
            results += [line.strip().partition(": ")[2] for line in lines]
        if results.count("has done its work") == len(MODULES):
            (machines.shared / "worked").touch()
        if "has failed" in results or machines.has_any_exited():
            return False
        if results.count("has passed") == len(MODULES):
            return True
        time.sleep(2)


def main() -> int:
    if os.geteuid() != 0:
        sys.exit("confinement: this needs root, for the disk and the network of the machines")
    directory = Path(os.environ.get("CONFINEMENT_LAB", "/var/tmp/confinement-lab")).absolute()
    if subprocess.run(
        ["sh", HERE / "image.sh", directory, *DIST.glob("quorate_*.deb"), *DIST.glob("quorate-arbiter_*.deb")],
        check=False,
    ).returncode:
        sys.exit("confinement: the machines' disk image could not be built: see above")
    scratch = directory / "run"
    shutil.rmtree(scratch, ignore_errors=True)
    scratch.mkdir()
    machines = Machines(f"confinement-{os.getpid()}", directory, scratch)
    try:
        machines.up()
        has_passed = follow(machines)
    finally:
        machines.down()
    say(
        "All steps have passed."
        if has_passed
        else f"A step has failed: see {' and '.join(str(machines.console(n)) for n in MODULES)}"
    )
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main())
