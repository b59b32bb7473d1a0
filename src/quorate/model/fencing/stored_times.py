"""Stores how long each fence device took to stop a running node.

The times are cluster properties in a set of their own, such as `fence-time-device-bmc1="1200 3f9c0a41d2e7"`. The value
has the milliseconds of the slowest power-off, and a fingerprint of the device at that time. Releases up to 0.2.0 stored
whole fencings by agent, as `fence-time-fence_ipmilan`. The times are state, and no part of an exported configuration
(`model/cib/agent_state`).
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping

import msgspec
from lxml import etree

from quorate.model.cib import Cib
from quorate.model.dates.time import INTERVAL_MS_MAX
from quorate.model.options.lookup import FENCE_TIME_PREFIX
from quorate.model.secrets import names_a_secret
from quorate.model.values import parse_digits

from .devices import FenceDevice

FENCE_TIMES_SET_ID = "quorate-fence-times"


class StoredFenceTime(msgspec.Struct, frozen=True):
    """The slowest fencing by one device or agent."""

    longest_ms: int
    fingerprint: str


def fingerprint_of(agent: str, devices: Iterable[FenceDevice]) -> str:
    """Return a text that changes when a device with this agent is added, removed or given other parameters.

    Secrets are left out, because users who may not see them can read the fingerprint.
    """
    definitions = sorted(
        sorted(pair for pair in {**device.parameters, **device.options}.items() if not names_a_secret(pair[0]))
        for device in devices
        if device.agent == agent
    )
    return hashlib.sha256(msgspec.json.encode(definitions)).hexdigest()[:12]


def stored_fence_times(cib: Cib) -> dict[str, StoredFenceTime]:
    """Return the stored times by name. A value that does not begin with a positive number is ignored."""
    property_set = cib.find_id(FENCE_TIMES_SET_ID)
    times: dict[str, StoredFenceTime] = {}
    for pair in property_set.iterchildren("nvpair") if property_set is not None else ():
        name = pair.get("name", "")
        milliseconds, _, fingerprint = pair.get("value", "").partition(" ")
        longest_ms = min(parse_digits(milliseconds), INTERVAL_MS_MAX) if milliseconds.isdecimal() else 0
        if name.startswith(FENCE_TIME_PREFIX) and longest_ms:
            times[name.removeprefix(FENCE_TIME_PREFIX)] = StoredFenceTime(longest_ms, fingerprint)
    return times


def observed_name(device: FenceDevice) -> str:
    return f"device-{device.id}"


def observed_ms(cib: Cib, device: FenceDevice) -> int:
    """Return the slowest power-off by the device as it is configured now, or 0 if none was observed."""
    time = stored_fence_times(cib).get(observed_name(device))
    return time.longest_ms if time is not None and time.fingerprint == fingerprint_of(device.agent, [device]) else 0


def longest_stored_ms(cib: Cib, device: FenceDevice) -> int:
    """Return the slowest power-off by the device, even if it has been changed since, or 0 if none is known.

    Until one is observed, the time of its agent counts, so that an upgrade does not forget that a device is slow.
    """
    times = stored_fence_times(cib)
    time = times.get(observed_name(device)) or times.get(device.agent)
    return 0 if time is None else time.longest_ms


def fence_times_xml(cib: Cib, times: Mapping[str, StoredFenceTime]) -> bytes:
    """Return the XML for a modification of `crm_config` that stores these times."""
    current_set = cib.find_id(FENCE_TIMES_SET_ID)
    ids = {pair.get("name"): pair.get("id") for pair in (current_set if current_set is not None else ())}
    section = etree.Element("crm_config")
    property_set = etree.SubElement(section, "cluster_property_set", id=FENCE_TIMES_SET_ID)
    for key, time in sorted(times.items()):
        name = FENCE_TIME_PREFIX + key
        pair_id = ids.get(name) or f"{FENCE_TIMES_SET_ID}-{name}"
        etree.SubElement(property_set, "nvpair", id=pair_id, name=name, value=f"{time.longest_ms} {time.fingerprint}")
    return etree.tostring(section)
