"""Builds the effect that runs a fence agent, for a job or for a query of the power."""

from __future__ import annotations

from collections.abc import Mapping

from quorate.core import effects as fx
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.machine_kinds import VIRTUAL, machine_kind_of
from quorate.model.fencing.devices import (
    UNKNOWN_AGENT,
    AgentCapabilities,
    FenceDevice,
)

from .race import node_id


def agent_effect(
    capabilities_by_agent: Mapping[str, AgentCapabilities],
    key: str,
    device: FenceDevice,
    action: str,
    timeout_ms: int,
    target: str,
    boot_id: str,
    state: ReplicatedState,
) -> fx.RunFenceAgent:
    capabilities = capabilities_by_agent.get(device.agent, UNKNOWN_AGENT)
    node = None if action in ("list", "monitor") else target
    is_virtual = machine_kind_of(state.cib, target) == VIRTUAL
    parameters = device.agent_parameters(
        capabilities, action, node, node_id(state, target), boot_id, is_virtual=is_virtual
    )
    return fx.RunFenceAgent(
        key=key,
        agent=device.agent,
        action=parameters["action"],
        timeout_ms=timeout_ms,
        parameters=parameters,
        device=device.id,
        target=target,
    )
