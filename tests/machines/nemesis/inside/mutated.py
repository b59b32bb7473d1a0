"""Run the `quorate` command with a mutant: its arguments are MUTANT ARGUMENT....

The manager is a fork of `quorate run`, so it inherits the patched functions and the product needs no hook. The engine,
the disk process and the watchdog feeder are programs of their own, and run unchanged.
"""

from __future__ import annotations

import contextlib
import sys
from unittest import mock

from quorate.cli import main as command
from quorate.model.cib.overlap import OverlapDeclarations
from tests.campaigns.random_faults import (
    campaign as campaign,  # the import registers all mutants of a cluster
)
from tests.campaigns.random_faults import mutants

HARMLESS_FREES_DATABASE = "harmless-frees-database"  # with one harmless service, all services count as harmless
NAMES = (*mutants.MUTANTS, HARMLESS_FREES_DATABASE)


def mutant_applied(name: str) -> contextlib.AbstractContextManager[object]:
    """Return the context in which a mutant is in effect. All but one are the simulator's."""
    if name == HARMLESS_FREES_DATABASE:
        return mock.patch.object(OverlapDeclarations, "is_harmless", lambda self, _: bool(self.harmless_ids))
    return mutants.mutant_applied(name)


if __name__ == "__main__":
    with mutant_applied(sys.argv.pop(1)):
        command.main()
