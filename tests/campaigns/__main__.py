"""Run the campaign that an option selects, or else the one with random faults."""

from __future__ import annotations

import gc
import sys
from collections.abc import Callable, Sequence

from tests.campaigns.shell import run_crm

from .addresses import campaign as addresses
from .crossed import campaign as crossed
from .daily import campaign as daily
from .daily.mutants import BUGS
from .disks import campaign as disks
from .life import campaign as life
from .random_faults import command as random_faults
from .storage import campaign as storage
from .store import campaign as store
from .watching import campaign as services

CAMPAIGNS: dict[str, Callable[[Sequence[str]], int]] = {
    "--addresses": addresses.main,
    "--crossed": lambda arguments: crossed.main(arguments, run_crm),
    "--daily": lambda arguments: daily.main(arguments, run_crm, BUGS),
    "--disks": lambda arguments: disks.main(arguments, run_crm),
    "--life": life.main,
    "--services": services.main,
    "--storage": storage.main,
    "--store": store.main,
}


def main(arguments: Sequence[str]) -> int:
    for option, run_campaign in CAMPAIGNS.items():
        if option in arguments:
            return run_campaign([argument for argument in arguments if argument != option])
    return random_faults.main(arguments)


if __name__ == "__main__":
    # This saves a tenth of the run time: a simulated cluster has many objects, and few of them are in reference cycles.
    gc.set_threshold(50_000, 20, 50)
    sys.exit(main(sys.argv[1:]))
