# Derived from Pacemaker (st_client.c): parse_hosts.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Remembers which nodes each fence device has listed, and chooses the action that asks a device about a node."""

from __future__ import annotations

import re
from collections.abc import Mapping

from quorate.model.bounded import put_bounded
from quorate.model.fencing.devices import UNKNOWN_AGENT, AgentCapabilities, FenceDevice
from quorate.model.ids import SECOND

from .plan import host_check_actions

LIST_VALID_NS = 60 * SECOND  # How long a device's host list is cached, as in Pacemaker.
CACHED_DEVICES_MAX = 1024  # the devices whose answer to `list` is remembered


class HostLists:
    """The devices' answers to `list`. An answer counts only for the configuration that the device had then."""

    def __init__(self) -> None:
        # Device id -> (time of the read, hosts, the device's configuration at that time).
        self._host_lists: dict[str, tuple[int, frozenset[str], FenceDevice]] = {}
        # Devices that never returned a host list in their current configuration. They are asked for the target's status
        # instead.
        self._without_host_list: dict[str, FenceDevice] = {}

    def check_action(self, device: FenceDevice, capabilities: Mapping[str, AgentCapabilities]) -> str:
        """Return the agent action that finds out whether the device can fence a node, or "" if none is needed."""
        actions = host_check_actions(device, capabilities.get(device.agent, UNKNOWN_AGENT))
        return actions[-1 if self._without_host_list.get(device.id) == device else 0] if actions else ""

    def is_fresh(self, device: FenceDevice, now: int) -> bool:
        """Return whether the device's last list is so recent that it need not be asked again."""
        return self.has_list(device) and now - self._host_lists[device.id][0] < LIST_VALID_NS

    def has_list(self, device: FenceDevice) -> bool:
        return device.id in self._host_lists and self._host_lists[device.id][2] == device

    def is_listed(self, device: FenceDevice, node: str) -> bool:
        """Return whether the node is in the last list of a device that has one."""
        return device.node_alias(node).lower() in self._host_lists[device.id][1]

    def store(self, device: FenceDevice, output: str, now: int) -> None:
        put_bounded(self._host_lists, device.id, (now, parse_hosts(output), device), CACHED_DEVICES_MAX)

    def fall_back_to_status(self, device: FenceDevice) -> None:
        put_bounded(self._without_host_list, device.id, device, CACHED_DEVICES_MAX)


def parse_hosts(output: str) -> frozenset[str]:
    """Parse the output of an agent's `list` action into a set of lowercase names and aliases.

    Most agents print name,alias on each line, where either may contain spaces. As in Pacemaker, each word counts too.
    """
    hosts: set[str] = set()
    for line in set(output.lower().splitlines()):
        fields = [part.strip() for part in line.strip().replace("\t", ",").split(",", 2)]
        hosts.update(part for part in fields[:2] if part)
        if "invalid" not in line and "variable" not in line:  # Such a line complains about a parameter.
            hosts.update(set(re.split(r"[\s,;]|\\n", line)) - {"", "on", "off"})
    return frozenset(hosts)
