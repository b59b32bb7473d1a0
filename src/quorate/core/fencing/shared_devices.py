"""Keeps a node that waits in a fence race from blocking a device that its rival needs.

The waiting node asks the device whether the rival is off. Many PDUs allow only one session, so a slow answer could cost
the rival its whole turn. Such a query is cut short, and repeated when the rival can no longer begin.

Source: docs/decisions/0122-how-long-the-head-start-is.md.
"""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from quorate.model.cib import Cib
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.devices import UNKNOWN_AGENT, FenceDevice, device_address
from quorate.model.ids import MILLISECOND

from .turns import Turns

RIVAL_RETRY_MS = 1_700  # The rival needs this long to retry: its backoff, a refusal, and the skew of the anchors.
QUERY_MS_MIN = 1_000


def is_shared(devices: Collection[FenceDevice], cib: Cib, node: str, rival: str) -> bool:
    """Return whether the rival may connect to one of these devices to fence the node."""
    rival_devices = (device for device in read_devices(cib, rival) if not device.excludes_node(node, UNKNOWN_AGENT))
    return not set(map(_endpoint, devices)).isdisjoint(map(_endpoint, rival_devices))


def _endpoint(device: FenceDevice) -> tuple[str, str]:
    return device_address(device.parameters) or device.id, device.parameters.get("ipport", "")


def rival_closes_at(turns: Turns, node: str, now: int) -> int:
    """Return the end of the rival's next period for sending a command against the node."""
    needed_ms = max(map(turns.schedule.power_off_ms, turns.schedule.times.first_device_times([node])))
    rival_turns = msgspec.structs.replace(turns, first_turn=turns.rival_turn, rival_turn=turns.rival_turn + 1)
    return rival_turns.command_window(needed_ms, now)[1]


def query_limit_ms(turns: Turns, node: str, now: int) -> int:
    """Return how long a query may occupy a shared device."""
    return max(QUERY_MS_MIN, (rival_closes_at(turns, node, now) - now) // MILLISECOND - RIVAL_RETRY_MS)
