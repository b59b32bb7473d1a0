"""What test_operations.py shares with other test files."""

from __future__ import annotations

from quorate.core.volume_export import interface
from quorate.host.volume_export.operations import Operations
from quorate.host.volume_export.requests import Volume

LIO = "/sys/kernel/config/target"
VOLUME = Volume(
    set="md11",
    volume="lun",
    serial="5e711000",
    inner={"c1": "10.1.0.1:3261", "c2": "10.1.0.2:3261"},
    portals={"c1": ("10.0.0.1:3260",), "c2": ("10.0.0.2:3260",)},
)


def take(operations: Operations, *steps: interface.Step) -> None:
    for step in steps:
        assert operations.execute(step, lambda: False)
