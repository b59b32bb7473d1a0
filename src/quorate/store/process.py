"""The entry point of the process that runs the replicated key-value store. If the previous process crashed with an
unexpected exception, this one runs a stand-in that serves no data.
"""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

from quorate.host import places
from quorate.host.log import Log
from quorate.model.settings import Settings

from .disabled import DisabledStoreService
from .faults import take_fault
from .service import EXIT_DISABLED, StoreService

# Earlier releases accepted transactions nested up to Python's default recursion limit of 1000. Their journals must
# still be readable, so the limit is raised.
RECURSION_LIMIT = 2000


def run(settings: Settings, config: Path) -> int:
    """Run as the supervisor's child until the process is killed."""
    sys.setrecursionlimit(max(RECURSION_LIMIT, sys.getrecursionlimit()))
    paths, log = places.places(settings), Log(settings.node, "store", settings.log_file)
    if (fault := take_fault(paths.run)) is not None:
        asyncio.run(DisabledStoreService(settings, config, paths, log).run_disabled(fault))
        return 0
    service = StoreService(settings, config, paths, log)
    try:
        asyncio.run(service.run())
    except Exception as error:
        service.disable(error)
        return EXIT_DISABLED
    return 0
