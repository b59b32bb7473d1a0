"""Says which devices a node checks while all is well, and publishes the checks that have failed.

A node checks the devices with which it would fence a member, so that its first login is not the one of a failover. A
trusted device is asked for the member's `status`. Any other gets the `monitor` that only its hosting node would run.
`power_evidence` runs the checks.

Source: docs/decisions/0770-patient-with-silence-quick-with-evidence.md.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.private import get_any_attribute
from quorate.model.encoding.untrusted import decode_attribute
from quorate.model.fencing.configuration import nodes_running_device
from quorate.model.fencing.devices import FenceDevice
from quorate.model.fencing.outcomes import is_power_device

from .device_times import is_passive
from .plan import FenceLevel

FAILED_CHECKS_ATTRIBUTE = "#fence-checks"
FAILED_CHECKS_MAX = 8  # A node publishes this many.


class FailedCheck(msgspec.Struct, frozen=True, array_like=True):
    """A check that has failed twice in a row."""

    device: str
    target: str
    reason: str  # This is "" if the device has reported the running target as off.


def checks_of(levels: Sequence[FenceLevel], cib: Cib, node: str) -> Iterator[tuple[FenceDevice, str]]:
    """Yield each device of these levels that `node` checks, with the action."""
    for level in levels:
        for device in level.devices:
            if device in level.trusted_devices:
                yield device, "status"
            elif is_power_device(device) and not is_passive(device):
                # The status already shows a device that runs nowhere.
                if (hosting_nodes := nodes_running_device(cib, device.id)) and node not in hosting_nodes:
                    yield device, "monitor"


def failed_checks_of(cib: Cib, node: str) -> tuple[FailedCheck, ...]:
    """Return what a node has published."""
    text = get_any_attribute(cib, node, FAILED_CHECKS_ATTRIBUTE)
    return (decode_attribute(text, tuple[FailedCheck, ...]) or ())[:FAILED_CHECKS_MAX] if text else ()


def failed_checks_update(
    checks: Sequence[FailedCheck], node: str, serial: int, state: ReplicatedState
) -> entries.AttributeUpdate | None:
    """Return the entry that publishes this node's failed checks, or None if the state has them already."""
    text = msgspec.json.encode(checks[:FAILED_CHECKS_MAX]).decode() if checks else None
    if text == get_any_attribute(state.cib, node, FAILED_CHECKS_ATTRIBUTE):
        return None
    request_id = f"fence-checks:{node}:{state.record(node).incarnation}:{serial}"
    return entries.AttributeUpdate(
        request_id=request_id, node=node, name=FAILED_CHECKS_ATTRIBUTE, value=text, private=True
    )
