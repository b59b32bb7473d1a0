"""The workloads, by the names that `PART=` takes."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path

from . import machines, namespaces, replicated, shared_disk, storage
from .site import Site

STACKS = ("quorate", "pacemaker")
# It takes the stack, and a directory in which it leaves the nodes' logs.
SiteOpener = Callable[[str, Path], AbstractContextManager[Site]]

# The longest runs come first.
IN_NAMESPACES: dict[str, SiteOpener] = {
    "galera": partial(namespaces.open_site, replicated.GALERA),
    "mariadb": partial(namespaces.open_site, replicated.MARIADB),
    "rabbitmq": partial(namespaces.open_site, replicated.RABBITMQ),
    "postgresql": partial(namespaces.open_site, replicated.POSTGRESQL),
    "redis": partial(namespaces.open_site, replicated.REDIS),
    "samba": partial(namespaces.open_site, shared_disk.SAMBA),
    "systemd": partial(namespaces.open_site, shared_disk.SYSTEMD_UNIT),
    "podman": partial(namespaces.open_site, shared_disk.PODMAN),
}

# These are played only if `PART=` names them.
ON_MACHINES: dict[str, SiteOpener] = {
    "drbd": partial(machines.open_site, storage.DRBD),
    "nfs": partial(machines.open_site, storage.NFS),
    "lvm": partial(machines.open_site, storage.LVM),
}

WORKLOADS = IN_NAMESPACES | ON_MACHINES
