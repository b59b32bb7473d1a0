"""Ports for the servers that tests start.

A port that the kernel has chosen can be given to another test before the server is there, or while it is down. So these lie below
the kernel's own range, and each process of a run has its own.
"""

from __future__ import annotations

import itertools
import os
import random
import socket

_WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
_OWN = range(12_000 + _WORKER, 32_000, max(int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")), _WORKER + 1))
_PORTS = itertools.cycle(random.SystemRandom().sample(_OWN, len(_OWN)))  # another run may be beside this one


def _is_free(port: int, kind: socket.SocketKind) -> bool:
    with socket.socket(socket.AF_INET, kind) as probe:
        try:
            probe.bind(("", port))
        except OSError:
            return False
    return True


def free_port() -> int:
    """Free for TCP and UDP, at every address."""
    tried = itertools.islice(_PORTS, len(_OWN))
    return next(port for port in tried if _is_free(port, socket.SOCK_STREAM) and _is_free(port, socket.SOCK_DGRAM))
