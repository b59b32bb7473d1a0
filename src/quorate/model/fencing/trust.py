"""Decides whether a device's answer that a node is off can be believed.

A hypervisor may say "off" of a guest that runs on another host. So a device is *trusted* only if the configuration
leaves no doubt that it has the node.

Source: docs/decisions/0770-patient-with-silence-quick-with-evidence.md.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.model.cib import Cib
from quorate.model.values import boolean

from .agents import is_power_device
from .configuration import disabled_devices, fencing_levels, node_attributes, read_devices
from .devices import UNKNOWN_AGENT, AgentCapabilities, FenceDevice, HostCheck

# These say "off" of a machine that they do not have, or that is being migrated or is paused. The witness can run any
# agent, and may give one query the answer to an older one.
_UNTRUSTED_AGENTS = frozenset(f"fence_{name}" for name in "lpar nutanix_ahv quorate_witness virt xvm zvmip".split())


def is_trusted(
    device: FenceDevice, level: Collection[str], cib: Cib, node: str, capabilities: AgentCapabilities
) -> bool:
    """Return whether the device's "off" counts. `level` has the ids of the devices that must succeed together."""
    return (
        is_power_device(device)
        and not (device.self_fence_wait_ms or device.unfences(capabilities) or _has_flag(device, "network_fencing"))
        and device.host_check(capabilities) is HostCheck.STATIC
        and node in device.hosts
        and device.agent not in _UNTRUSTED_AGENTS
        and not _has_flag(device, "missing_as_off")
        and capabilities.supports("status")
        and device.action_name("status") == "status"
        and not _has_alternative(device, level, cib, node)
    )


def _has_alternative(device: FenceDevice, level: Collection[str], cib: Cib, node: str) -> bool:
    """Return whether another power device may have the node instead.

    Without a topology, that is any one that may fence it. In a topology, a BMC and a PDU both have the node, but two
    levels with the same agent are the usual way to name the hosts between which a guest moves.
    """
    has_topology = bool(fencing_levels(cib, node, node_attributes(cib, node)))
    others = [other for other in read_devices(cib) if other.agent == device.agent or not has_topology]
    others += [other for other in disabled_devices(cib) if other.agent == device.agent]
    return any(
        other.id not in level and is_power_device(other) and not other.excludes_node(node, UNKNOWN_AGENT)
        for other in others
    )


def _has_flag(device: FenceDevice, name: str) -> bool:
    """Return whether a flag of the agent may be set. Agents accept a hyphen for each underscore of a name."""
    return any(
        parameter.replace("-", "_") == name and boolean(value) is not False
        for parameter, value in device.parameters.items()
    )
