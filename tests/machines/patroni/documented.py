"""Bring up the cluster of docs/recipes/patroni.md in a lab, for other tests to use."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from quorate.lab import Laboratory

from . import programs
from .nodes import plan
from .rounds import Databases


@contextlib.contextmanager
def documented_cluster() -> Iterator[tuple[Laboratory, Databases]]:
    """Yield the lab and its databases once Debian's Patroni has a primary with the virtual IP, and a standby.

    A writer on each node commits whenever its server accepts writes: see `Databases.commits`. Raise
    `programs.Missing`, `LaboratoryError`, `StackError`, `WaitTimeout` or `Trouble` if the cluster does not come up.
    """
    with Laboratory(plan(programs.install("debian", with_etcd=False))) as lab:
        databases = Databases(lab, synchronous=True, with_etcd=False)
        databases.start()
        yield lab, databases
