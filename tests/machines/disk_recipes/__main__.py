"""Run every command block of the recipes for DRBD, NFS, GFS2 and dual controllers on virtual machines.

The machines are shut down after each recipe, unless $KEEP is set.
"""

from __future__ import annotations

import argparse
import sys
from contextlib import closing

from tests.machines.storage.machines import CONTROLLERS, Trouble
from tests.machines.vms.site import Site

from .recipes import RECIPES


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.machines.disk_recipes", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="RECIPE", help=f"{', '.join(RECIPES)}; by default all")
    parser.add_argument("--resume", type=int, metavar="BLOCK", help="continue at this block, on kept machines")
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - set(RECIPES):
        parser.error(f"there is no recipe {', '.join(sorted(unknown))}")
    try:
        for name in arguments.names or RECIPES:
            with closing(Site(f"recipe-{name}", RECIPES[name].image, CONTROLLERS)) as site:
                recipe = RECIPES[name](site)
                if arguments.resume is None:
                    recipe.prepare()
                recipe.run(arguments.resume or 0)
                site.say("all commands worked as the page says")
    except Trouble as trouble:
        print(f"Failed: {trouble}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
