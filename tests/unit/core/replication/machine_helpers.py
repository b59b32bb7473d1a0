"""Helpers for inspecting and fencing members of a `Bus`, shared by test_machine.py and other test files."""

from __future__ import annotations

from quorate.model import entries
from quorate.model.cib import query

from .bus import Bus


def options(bus: Bus, name: str) -> set[str]:
    xml = query(bus.members[name].replica.state.cib, section="crm_config") or b""
    return {part.split('"')[1] for part in xml.decode().split("<nvpair")[1:] for part in [part.split("name=")[1]]}


def digests(bus: Bus, *names: str) -> set[str]:
    return {bus.members[name].replica.state.digest() for name in names}


def settled_down(bus: Bus, by: str, target: str, action: str = "off") -> None:
    """Log a successful fencing of `target` by the node `by`."""
    bus.submit(
        by,
        entries.FenceRequest(
            id=f"f-{target}",
            target=target,
            boot_id=f"boot-{target}-1",
            action=action,
            origin=by,
            client="dc",
            executor=by,
            devices=("d",),
            timeout_ms=1,
            delay_ms=0,
            cause="lost",
            at=1,
        ),
    )
    bus.submit(
        by,
        entries.FenceResult(
            id=f"f-{target}",
            target=target,
            boot_id=f"boot-{target}-1",
            action=action,
            executor=by,
            device="d",
            confirmed=True,
        ),
    )
    bus.run()
