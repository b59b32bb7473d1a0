"""Helpers for watchdog fencing, shared by test_watchdog_fencing.py and other test files."""

from __future__ import annotations

from quorate.model.ids import MILLISECOND
from tests.unit.core.controller.rig import ControllerRig, cib_with

WATCHDOG = {"have-watchdog": "true", "stonith-watchdog-timeout": "10s"}


def rig_with(options: dict[str, str], node: str = "n1", resources: str = "", topology: str = "") -> ControllerRig:
    rig = ControllerRig(cib_with(options, resources=resources, topology=topology), node=node)
    rig.dc = "n1"
    rig.presence(n1="online", n2="online", n3="online")
    rig.situation(has_exclusive_fencing=True, watchdog_nodes=("n1", "n2", "n3"))
    return rig


def promise_of_n3(rig: ControllerRig, wait_ms: int = 8_000) -> dict[str, object]:
    """Return the `ClusterSituation` fields for a wait for n3's self-fencing that begins now."""
    return {
        "self_fence_waits_ms": (("n3", wait_ms),),
        "self_fence_deadlines": (("n3", rig.now + wait_ms * MILLISECOND),),
        "watchdog_nodes": ("n1", "n2", "n3"),
    }
