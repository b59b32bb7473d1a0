"""A sample volume and a helper that executes export steps, shared by test_operations.py and other test files."""

from __future__ import annotations

from quorate.storage.core import interface
from quorate.storage.volume_export.operations import LinuxKernelOperations
from quorate.storage.volume_export.requests import Volume

LIO = "/sys/kernel/config/target"
VOLUME = Volume(
    raid_set="md11",
    volume="lun",
    serial="5e711000",
    peer_portals={"c1": "10.1.0.1:3261", "c2": "10.1.0.2:3261"},
    portals={"c1": ("10.0.0.1:3260",), "c2": ("10.0.0.2:3260",)},
)


def take(operations: LinuxKernelOperations, *steps: interface.ExportStep) -> None:
    for step in steps:
        assert operations.execute(step, lambda: False)
