"""Run the `quorate` command with a mutant of the simulator: `mutated.py MUTANT ARGUMENT...`.

The manager is a fork of `quorate run`, so it inherits the patched functions and the product needs no hook. The engine,
the disk process and the watchdog feeder are programs of their own, and run unchanged.
"""

from __future__ import annotations

import sys

from quorate.cli import main as command
from quorate.simulation.campaigns.random_faults import (
    campaign as campaign,  # the import registers all mutants of a cluster
)
from quorate.simulation.campaigns.random_faults import mutants

NAMES = tuple(mutants.MUTANTS)

if __name__ == "__main__":
    with mutants.mutant_applied(sys.argv.pop(1)):
        command.main()
