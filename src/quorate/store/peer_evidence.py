"""Decides from the manager's status whether the other node of the store is off.

"Off" means that a fence device or an operator has confirmed a power cut or a reset. A device that only takes away a
disk or a network port says nothing about the node's memory, and does not count. Neither does the expiry of a watchdog
wait.

In the manager's status, a node's `presence` is "lost" if it must still be fenced, "down" if it was fenced or confirmed
off, and "left" if it has shut down cleanly.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

from quorate.host.secrets import SecretError, SecretStore, with_secrets
from quorate.model.agents import AgentError
from quorate.model.cib import Cib
from quorate.model.fencing.agents import is_fabric_device
from quorate.model.fencing.configuration import fencing_levels, node_attributes, read_devices
from quorate.model.fencing.devices import FenceDevice, parse_agent_capabilities
from quorate.model.messages import protocol
from quorate.model.state.fencings import MANUAL_DEVICE
from quorate.store import witness
from quorate.store.core.events import ManagerReport

# Both return None if the answer cannot be read now.
QueryCib = Callable[[], Awaitable[Cib | None]]
QueryMetadata = Callable[[str], Awaitable[bytes | None]]  # takes the name of a fence agent


def peer_report(
    status: protocol.StatusReply, peer: str, *, is_power_fencing: Callable[[protocol.FenceRecord], bool]
) -> ManagerReport:
    """Return what the manager's status says about the node `peer`.

    `is_power_fencing` returns whether a fencing has cut the power or reset the machine.
    """
    node = next((node for node in status.nodes if node.name == peer), None)
    if node is None or not status.configuration_synced:
        return ManagerReport(boot=node.boot_id if node is not None else "")
    is_off = any(map(is_power_fencing, successful_fencings(status, peer)))
    return ManagerReport(
        boot=node.boot_id, is_off=is_off, has_left=node.presence == "left", may_fail_over="take-over" in status.rights
    )


def successful_fencings(status: protocol.StatusReply, peer: str) -> list[protocol.FenceRecord]:
    """Return the successful fencing operations that may have ended the newest boot of the other node."""
    down_boot_ids = {node.boot_id for node in status.nodes if node.name == peer and node.presence == "down"}
    successful_records = (
        fence
        for fence in status.fences
        if fence.target == peer and fence.boot_id in down_boot_ids and fence.state == "success"
    )
    return [fence for fence in successful_records if fence.action != "on" and fence.device]


def devices_by_fencing_level(cib: Cib, fence: protocol.FenceRecord, own_node: str) -> list[list[FenceDevice]]:
    """Return the devices of each fencing level that may have performed this fencing.

    The record names only one device, and several levels may contain it. A device that is no longer configured, or
    that leaves the node running, is left out.
    """
    devices = [device for device in read_devices(cib, own_node or None) if not is_fabric_device(device)]
    levels = [
        level
        for level in fencing_levels(cib, fence.target, node_attributes(cib, fence.target))
        if fence.device in level
    ]
    return [[device for device in devices if device.id in level] for level in levels or [(fence.device,)]]


class PeerEvidence:
    """Collects the evidence that the node `peer` is off."""

    def __init__(self, peer: str, secret_store: SecretStore | None = None, state_dir: Path | None = None) -> None:
        self._peer, self._secret_store, self._state_dir = peer, secret_store, state_dir
        self._cuts_power_by_fencing_id: dict[str, bool] = {}

    async def evaluate(
        self, status: protocol.StatusReply, query_cib: QueryCib, query_metadata: QueryMetadata
    ) -> ManagerReport:
        """Return what the manager's status says about the other node."""
        await self._classify_fencings(status, query_cib, query_metadata)
        return peer_report(
            status, self._peer, is_power_fencing=lambda fence: self._cuts_power_by_fencing_id.get(fence.id, False)
        )

    async def _classify_fencings(
        self, status: protocol.StatusReply, query_cib: QueryCib, query_metadata: QueryMetadata
    ) -> None:
        """Determine whether each new fencing of the other node has cut its power.

        The result is cached, because the device may be given another agent later.
        """
        records = successful_fencings(status, self._peer)
        cached_results = {
            fence.id: self._cuts_power_by_fencing_id[fence.id]
            for fence in records
            if fence.id in self._cuts_power_by_fencing_id
        }
        self._cuts_power_by_fencing_id = cached_results | {
            fence.id: True for fence in records if fence.device == MANUAL_DEVICE
        }
        if any(self._cuts_power_by_fencing_id.values()):
            return  # The node is off. A silent witness would only delay each report and each published key.
        unclassified = [fence for fence in records if fence.id not in self._cuts_power_by_fencing_id]
        if not unclassified or (cib := await query_cib()) is None:
            return
        answers: dict[str, bool | None] = {}
        for fence in unclassified:
            verdicts = [
                await self._any_cuts_power(query_metadata, level, answers)
                for level in devices_by_fencing_level(cib, fence, status.node)
            ]
            if False in verdicts or None not in verdicts:  # otherwise it is queried again later
                self._cuts_power_by_fencing_id[fence.id] = all(verdicts)

    async def _any_cuts_power(
        self, query_metadata: QueryMetadata, devices: list[FenceDevice], answers: dict[str, bool | None]
    ) -> bool | None:
        """Return whether any of these devices cuts the power, or None if that is not known now. The answers are cached
        in `answers`, by device.
        """
        for device in devices:
            if device.id not in answers:
                answers[device.id] = await (
                    self._witness_cuts_power(device)
                    if device.agent == witness.AGENT
                    else self._cuts_power(query_metadata, device.agent)
                )
            if answers[device.id]:
                return True
        return None if any(answers[device.id] is None for device in devices) else False

    async def _witness_cuts_power(self, device: FenceDevice) -> bool | None:
        """Return whether the witness behind this device cuts the power, or None if it cannot be asked now."""
        try:
            parameters = await asyncio.to_thread(with_secrets, self._secret_store, device.id, device.parameters)
        except SecretError:
            return None
        return await witness.cuts_power(parameters, self._peer, self._state_dir)

    async def _cuts_power(self, query_metadata: QueryMetadata, agent: str) -> bool | None:
        """Return whether a fence agent cuts the power, or None if its metadata cannot be read now."""
        if (metadata := await query_metadata(agent)) is None:
            return None
        try:
            # An agent with automatic unfencing takes away a disk or a port, not the power.
            return not parse_agent_capabilities(metadata, agent).unfences_on_join
        except AgentError:
            return None
