"""Allocate ports for the servers that tests start.

A port that the kernel chose could be given to another test before the server starts, or while it is down. These ports
therefore lie below the kernel's ephemeral range, and each pytest worker has its own set.
"""

from __future__ import annotations

import itertools
import os
import random
import socket

_WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
_OWN = range(12_000 + _WORKER, 32_000, max(int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")), _WORKER + 1))
_PORTS = itertools.cycle(random.SystemRandom().sample(_OWN, len(_OWN)))  # shuffled, in case of a concurrent run


def _is_free(port: int, kind: socket.SocketKind) -> bool:
    with socket.socket(socket.AF_INET, kind) as probe:
        try:
            probe.bind(("", port))
        except OSError:
            return False
    return True


def free_port() -> int:
    """Return a port that is free for both TCP and UDP on all addresses."""
    candidates = itertools.islice(_PORTS, len(_OWN))
    return next(port for port in candidates if _is_free(port, socket.SOCK_STREAM) and _is_free(port, socket.SOCK_DGRAM))
