"""Decides from the manager's status whether the other node of the store is off.

"Off" is defined in `model/fencing/outcomes`. The node that executes a fencing records its outcome. Where there is
none, because the device is a witness or an earlier release recorded the fencing, it is derived from the configuration.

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
from quorate.model.fencing.agents import WITNESS_AGENT
from quorate.model.fencing.configuration import possible_levels
from quorate.model.fencing.devices import UNKNOWN_AGENT, AgentCapabilities, FenceDevice, parse_agent_capabilities
from quorate.model.fencing.outcomes import (
    FenceOutcome,
    agent_outcome,
    combine_outcomes,
    device_outcome,
    step_action,
)
from quorate.model.messages import protocol
from quorate.model.state.fencings import MANUAL_DEVICE
from quorate.store import witness
from quorate.store.core.events import ManagerReport

# Both return None if the answer cannot be read now.
QueryCib = Callable[[], Awaitable[Cib | None]]
QueryMetadata = Callable[[str], Awaitable[bytes | None]]  # takes the name of a fence agent
_Answers = dict[tuple[str, bool], FenceOutcome]  # by device, and by whether it is alone on its level


def peer_report(
    status: protocol.StatusReply, peer: str, *, is_power_fencing: Callable[[protocol.FenceRecord], bool]
) -> ManagerReport:
    """Return what the manager's status says about the node `peer`.

    `is_power_fencing` returns whether a fencing proves that the node is off.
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


class PeerEvidence:
    """Collects the evidence that the node `peer` is off."""

    def __init__(self, peer: str, secret_store: SecretStore | None = None, state_dir: Path | None = None) -> None:
        self._peer, self._secret_store, self._state_dir = peer, secret_store, state_dir
        self._is_off_by_fencing_id: dict[str, bool] = {}

    async def evaluate(
        self, status: protocol.StatusReply, query_cib: QueryCib, query_metadata: QueryMetadata
    ) -> ManagerReport:
        """Return what the manager's status says about the other node."""
        await self._classify_fencings(status, query_cib, query_metadata)
        return peer_report(
            status, self._peer, is_power_fencing=lambda fence: self._is_off_by_fencing_id.get(fence.id, False)
        )

    async def _classify_fencings(
        self, status: protocol.StatusReply, query_cib: QueryCib, query_metadata: QueryMetadata
    ) -> None:
        """Determine whether each new fencing of the other node proves that it is off.

        The result is cached, because the devices and levels may be changed later.
        """
        records = successful_fencings(status, self._peer)
        self._is_off_by_fencing_id = {
            fence.id: is_off
            for fence in records
            if (is_off := self._is_off_by_fencing_id.get(fence.id, _is_recorded_as_off(fence))) is not None
        }
        if any(self._is_off_by_fencing_id.values()):
            return  # The node is off. A silent witness would only delay each report and each published key.
        unclassified = [fence for fence in records if fence.id not in self._is_off_by_fencing_id]
        if not unclassified or (cib := await query_cib()) is None:
            return
        answers: _Answers = {}
        for fence in unclassified:
            outcomes = {
                await self._find_level_outcome(level, fence.action, query_metadata, answers)
                for level in possible_levels(cib, fence.target, fence.device, status.node)
            }
            if outcomes - {FenceOutcome.OFF} != {FenceOutcome.UNKNOWN}:  # otherwise it is queried again later
                self._is_off_by_fencing_id[fence.id] = outcomes == {FenceOutcome.OFF}

    async def _find_level_outcome(
        self, level: list[FenceDevice | None], action: str, query_metadata: QueryMetadata, answers: _Answers
    ) -> FenceOutcome:
        """Return the outcome of a level. No further device is queried once one proves that the node is off."""
        outcomes: list[FenceOutcome] = []
        for device in filter(None, level):
            key = device.id, len(level) == 1
            if key not in answers:
                answers[key] = await self._find_device_outcome(device, action, len(level), query_metadata)
            outcomes.append(answers[key])
            if answers[key] is FenceOutcome.OFF:
                break
        return combine_outcomes(outcomes)

    async def _find_device_outcome(
        self, device: FenceDevice, action: str, level_size: int, query_metadata: QueryMetadata
    ) -> FenceOutcome:
        needs_metadata = agent_outcome(device.agent) is FenceOutcome.OFF
        capabilities = await _query_capabilities(query_metadata, device.agent) if needs_metadata else None
        step = step_action(device, action, level_size, capabilities or UNKNOWN_AGENT)
        outcome = device_outcome(device, step, capabilities)
        if outcome is FenceOutcome.UNKNOWN and device.agent == WITNESS_AGENT:
            return await self._ask_witness(device)
        return outcome

    async def _ask_witness(self, device: FenceDevice) -> FenceOutcome:
        """Return the outcome of the witness behind this device, which is unknown while it cannot be asked."""
        try:
            parameters = await asyncio.to_thread(with_secrets, self._secret_store, device.id, device.parameters)
        except SecretError:
            return FenceOutcome.UNKNOWN
        cuts_power = await witness.cuts_power(parameters, self._peer, self._state_dir)
        return FenceOutcome.UNKNOWN if cuts_power is None else FenceOutcome.OFF if cuts_power else FenceOutcome.CUT_OFF


def _is_recorded_as_off(fence: protocol.FenceRecord) -> bool | None:
    """Return whether the record itself says that the fencing left the node off, or None if it does not tell."""
    if not fence.outcome:
        return True if fence.device == MANUAL_DEVICE else None
    return None if fence.outcome == FenceOutcome.UNKNOWN.value else fence.outcome == FenceOutcome.OFF.value


async def _query_capabilities(query_metadata: QueryMetadata, agent: str) -> AgentCapabilities | None:
    """Return the capabilities of a fence agent, or None if its metadata cannot be read now."""
    if (metadata := await query_metadata(agent)) is None:
        return None
    try:
        return parse_agent_capabilities(metadata, agent)
    except AgentError:
        return None
