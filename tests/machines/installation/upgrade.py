"""Upgrade clusters from the Debian packages of earlier releases to the one in dist/, under a client."""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.machines.storage.machines import Trouble, make_ready, say
from tests.releases import LAST_RELEASE, REFUSED_RELEASE

from . import packages
from .containers import Containers
from .pair import Pair
from .releases import build_release_package
from .upgrade_address import AddressUpgrade, MaintenanceUpgrade, MixedPairFaults
from .upgrade_case import LAST_PACKAGE, LOGS, OLDER_RELEASES, UpgradeCase
from .upgrade_fenced import MixedPairSplits, RemoteNodeUpgrade, StoreUpgrade, UncopiedUpgrade
from .upgrade_refused import RefusedBoot, StoppedUpgrade, UpgradeInTwoSteps

# Each case has the release at which it starts.
CASES: dict[str, tuple[str, type[UpgradeCase]]] = {
    "store": (LAST_RELEASE, StoreUpgrade),
    "uncopied": (LAST_RELEASE, UncopiedUpgrade),
    "remote": (LAST_RELEASE, RemoteNodeUpgrade),
    "splits": (LAST_RELEASE, MixedPairSplits),
    "address": (LAST_RELEASE, AddressUpgrade),
    "maintenance": (LAST_RELEASE, MaintenanceUpgrade),
    "mixed": (LAST_RELEASE, MixedPairFaults),
    "two-steps": (REFUSED_RELEASE, UpgradeInTwoSteps),
    "refused-boot": (REFUSED_RELEASE, RefusedBoot),
    **{f"stopped-{version}": (commit, StoppedUpgrade) for commit, version in OLDER_RELEASES.items()},
}


def run_case(case: str, new_package: Path) -> bool:
    """Upgrade a cluster of one release, print the result, and return whether it passed."""
    commit, steps = CASES[case]
    (LOGS / f"{case}.commands").unlink(missing_ok=True)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # holds the machines' disks
        shared = Path(directory) / "packages"
        for name, package in (
            (packages.FIRST, build_release_package(commit)),
            (LAST_PACKAGE, build_release_package(LAST_RELEASE)),
            (packages.NEXT, new_package),
        ):
            (shared / name).mkdir(parents=True)
            shutil.copy(package, shared / name)
        machines = Containers(f"upgrade-{os.getpid()}-{case}", shared, Path(directory))
        pair = Pair(machines, lambda text: say(f"{case}: {text}"))
        try:
            pair.say(f"passed: {steps(case, commit, pair).run()}")
        except (Trouble, ValueError, subprocess.SubprocessError) as error:
            pair.say(f"FAILED: {error}\nThe logs are in {LOGS}")
            return False
        finally:
            try:
                for node in steps.machines:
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
        LOGS.mkdir(parents=True, exist_ok=True)
        # The cases run in turn, because one pair's installations could stall another beyond its token timeout.
        results = [run_case(case, package) for case in cases]
        return 0 if all(results) else 1
    except Trouble as error:
        print(f"upgrade: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
