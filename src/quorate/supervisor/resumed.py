"""The entry point of the new supervisor (the parent of a node's processes) after `quorate reload`.

The old supervisor saves its state in a handover file, and execs the newly installed version, which calls `main`.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from pathlib import Path

from quorate.host import places
from quorate.host.log import Log
from quorate.host.process import builds, realtime
from quorate.host.state import kept_settings, state_format

from . import handover, preloading, run


def main(path: str) -> Callable[[], int]:
    """Build the new supervisor from the handover file at `path`, and return its `run` method. If this raises, it can
    safely be retried.
    """
    # From now on, import from a private copy of the installed files, so that an upgrade cannot mix two versions.
    warning = builds.pin_to_copy()
    inherited = handover.read_handover(Path(path))
    config = Path(inherited.config)
    node_settings = kept_settings.node_settings(config)
    state_format.write_format(places.places(node_settings).state_dir)
    preloading.preload_modules(preloading.shared_modules(node_settings))
    os.set_inheritable(inherited.lock_fd, False)
    if inherited.notify_socket:
        os.environ["NOTIFY_SOCKET"] = inherited.notify_socket
    set_command_line(inherited.config)
    log = Log(node_settings.node, "supervisor", node_settings.log_file)
    if warning:
        log.write("warning", "settings", {"advice": warning})
    supervisor = run.build_supervisor(node_settings, config, inherited.lock_fd, log, inherited)
    Path(path).unlink()
    return supervisor.run


def set_command_line(config: str) -> None:
    """Make `ps` show `quorate run` in place of the handover's script.

    The interpreter stays in front, as after a start, because the packages' scripts recognize their own node by it.
    """
    sys.argv = ["quorate", "run", "--config", config]
    realtime.name_process(sys.executable, *sys.argv)
    realtime.name_process("quorate")
