"""The entry point of the new supervisor after a reload. It runs in the same process as the previous one (see
`handover`).
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from pathlib import Path

from quorate.host import builds, kept_settings, places, realtime, state_format
from quorate.host.log import Log

from . import handover, preloading, run


def main(path: str) -> Callable[[], int]:
    """Build the new supervisor from the handover file at `path`, and return its `run` method. If this raises, it can
    safely be retried.
    """
    warning = builds.pin()
    former = handover.read(Path(path))
    config = Path(former.config)
    chosen = kept_settings.node_settings(config)
    state_format.mark(places.places(chosen).state)
    preloading.load(preloading.shared_by(chosen))
    os.set_inheritable(former.lock, False)
    if former.notify:
        os.environ["NOTIFY_SOCKET"] = former.notify
    sys.argv = ["quorate", "run", "--config", former.config]
    realtime.name_process(*sys.argv)
    log = Log(chosen.node, "supervisor", chosen.log_file)
    if warning:
        log.write("warning", "settings", {"advice": warning})
    supervisor = run.supervisor_of(chosen, config, former.lock, log, former)
    Path(path).unlink()
    return supervisor.run
