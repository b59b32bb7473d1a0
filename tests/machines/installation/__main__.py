"""Install the package from dist/ on two machines as docs/start/tutorial.md describes, until they serve a virtual IP.

A client then measures how long the address is unreachable when quorate is reloaded or upgraded, and when the active
node reboots, loses power or freezes. Faults with a remote node follow. The result is printed as a table.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.machines.storage.machines import Trouble, make_ready, say

from . import remote
from .containers import Containers
from .packages import prepare
from .pair import Pair, until
from .rounds import Rounds, format_table, require_one_owner


def run() -> str:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # holds the machines' disks
        packages = Path(directory) / "packages"
        packages.mkdir()
        prepare(packages)
        pair = Pair(Containers(f"install-{os.getpid()}", packages, Path(directory)), say)
        try:
            pair.start()
            say("both machines are up")
            pair.follow()
            rounds, results = Rounds(pair), []
            for name, event in rounds.all():
                results.append(rounds.measured(name, event))
                say(str(results[-1]))
            remote.add(pair)
            for name, event in rounds.all_remote():
                results.append(rounds.measured_remote(name, event))
                say(str(results[-1]))
            until("the remote node is back", lambda: remote.is_online(pair))
            require_one_owner(results)
            return format_table(results)
        finally:
            pair.machines.order("down")


def main() -> int:
    try:
        make_ready()
        print(run())
    except (Trouble, ValueError, subprocess.SubprocessError) as error:
        print(f"installation: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
