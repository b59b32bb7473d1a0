"""Fence devices as resources of the local executor. Starting one registers it and has its agent check the device.

Registrations are kept only in memory, so after a restart of the manager a probe finds the devices stopped. After a
planned replacement of the manager, the new process registers the devices that the previous one had.

Source: Pacemaker Explained, "Fencing": start, stop and monitor of stonith resources.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.model.entries import ActionRequest
from quorate.model.fencing.devices import parameters_for_agent, parse_attempt_count, timeout_or_default_ms

from .queue import ResourceKey


class RegisteredDevices:
    """The fence devices that are started on this node."""

    def __init__(self) -> None:
        self._registered: dict[ResourceKey, ActionRequest] = {}

    def is_registered(self, resource_key: ResourceKey) -> bool:
        return resource_key in self._registered

    def register(self, resource_key: ResourceKey, request: ActionRequest) -> None:
        self._registered[resource_key] = request

    def unregister(self, resource_key: ResourceKey) -> None:
        self._registered.pop(resource_key, None)


def monitor_timeout_ms(request: ActionRequest) -> int:
    return timeout_or_default_ms(request.parameters.get("pcmk_monitor_timeout"), request.timeout_ms)


def monitor_effect(request: ActionRequest, run_key: str) -> fx.RunFenceAgent:
    """Return the effect that has the fence agent check the device, honouring the `pcmk_monitor_*` options."""
    parameters = request.parameters
    action = parameters.get("pcmk_monitor_action") or "monitor"
    return fx.RunFenceAgent(
        key=run_key,
        agent=request.agent,
        action=action,
        timeout_ms=monitor_timeout_ms(request),
        parameters={"action": action, **parameters_for_agent(parameters)},
        monitor_tries=parse_attempt_count(parameters.get("pcmk_monitor_retries", "")),
        device=request.resource,
    )
