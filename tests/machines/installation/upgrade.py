"""Upgrade a cluster from the Debian package of each earlier release to the one in dist/, under a client."""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.machines.storage.machines import Trouble, make_ready, say

from . import packages
from .containers import Containers
from .pair import Pair
from .releases import build_release_package
from .upgrade_address import AddressUpgrade, MaintenanceUpgrade, MixedPairFaults
from .upgrade_case import LOGS, UpgradeCase
from .upgrade_fenced import RefusedUpgrade, RemoteNodeUpgrade, StoreUpgrade, UncopiedUpgrade

# Each name begins with the commit of its release.
CASES: dict[str, type[UpgradeCase]] = {
    "f90bde2e": RefusedUpgrade,
    "cea87e147": RefusedUpgrade,
    "cea87e147-address": AddressUpgrade,
    "cea87e147-mixed": MixedPairFaults,
    "25be449b0-remote": RemoteNodeUpgrade,
    "25be449b0-address": AddressUpgrade,
    "25be449b0-maintenance": MaintenanceUpgrade,
    "25be449b0-mixed": MixedPairFaults,
    "c1dfdbae3-store": StoreUpgrade,
    "c1dfdbae3-uncopied": UncopiedUpgrade,
    "c1dfdbae3-remote": RemoteNodeUpgrade,
}


def run_case(case: str, new_package: Path) -> bool:
    """Upgrade a cluster of one release, print the result, and return whether it passed."""
    commit = case.partition("-")[0]
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # holds the machines' disks
        shared = Path(directory) / "packages"
        for name, package in ((packages.FIRST, build_release_package(commit)), (packages.NEXT, new_package)):
            (shared / name).mkdir(parents=True)
            shutil.copy(package, shared / name)
        machines = Containers(f"upgrade-{os.getpid()}-{case}", shared, Path(directory))
        pair = Pair(machines, lambda text: say(f"{case}: {text}"))
        try:
            pair.say(f"passed: {CASES[case](case, commit, pair).run()}")
        except (Trouble, ValueError, subprocess.SubprocessError) as error:
            pair.say(f"FAILED: {error}\nThe logs are in {LOGS}")
            return False
        finally:
            try:
                for node in CASES[case].machines:
                    (LOGS / f"{case}.{node}.journal").write_text(machines.ask(node, "journalctl")[1])
            finally:
                machines.order("down")
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", default=list(CASES))
    cases = parser.parse_args().cases
    if not CASES.keys() >= set(cases):
        parser.error(f"the cases are: {' '.join(CASES)}")
    try:
        make_ready()
        if (package := packages.built()) is None:
            raise Trouble("there is no package in dist/: run `make deb`")
        shutil.rmtree(LOGS, ignore_errors=True)
        LOGS.mkdir(parents=True)
        # The cases run in turn, because one pair's installations could stall another beyond its token timeout of 1 s.
        results = [run_case(case, package) for case in cases]
        return 0 if all(results) else 1
    except Trouble as error:
        print(f"upgrade: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
