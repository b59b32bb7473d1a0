"""`python -m tests.machines.installation`: two machines by docs/install.md, from the package in dist/ to an address that is served.

Then a client measures how long the address does not answer: when quorate is reloaded and upgraded, and when the active node is rebooted,
loses its power or freezes. It ends with a table.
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
from .rounds import Rounds, require_one_owner, table


def run() -> str:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:  # their disks
        packages = Path(folder) / "packages"
        packages.mkdir()
        prepare(packages)
        pair = Pair(Containers(f"install-{os.getpid()}", packages, Path(folder)), say)
        try:
            pair.start()
            say("both machines are up")
            pair.follow()
            rounds, found = Rounds(pair), []
            for name, event in rounds.all():
                found.append(rounds.measured(name, event))
                say(str(found[-1]))
            remote.add(pair)
            for name, event in rounds.all_remote():
                found.append(rounds.measured_remote(name, event))
                say(str(found[-1]))
            until("the remote node is back", lambda: remote.is_online(pair))
            require_one_owner(found)
            return table(found)
        finally:
            pair.machines.order("down")


def main() -> int:
    try:
        make_ready()
        print(run())
    except (Trouble, ValueError, subprocess.SubprocessError) as trouble:
        print(f"installation: {trouble}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
