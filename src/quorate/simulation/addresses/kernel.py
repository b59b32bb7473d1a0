"""Simulates the IP addresses in a machine's kernel. For the checkers, each one is a service that runs on the machine."""

from __future__ import annotations

from collections.abc import Callable

from quorate.simulation.ground_truth import RunningService, SimulatedMachine
from quorate.simulation.observers import Observer
from quorate.simulation.world import World


class SimulatedKernel:
    """Adds and removes addresses. They are stored in the machine, so they outlive its manager."""

    def __init__(
        self, machine: SimulatedMachine, world: World, notify: Callable[[Callable[[Observer], None]], None]
    ) -> None:
        self._machine, self._world, self._notify = machine, world, notify

    def add_address(self, ip: str, resource: str) -> None:
        machine, world = self._machine, self._world
        if ip not in machine.addresses:
            machine.addresses[ip] = resource
            world.note(machine.name, f"adds {ip}")
            machine.services[resource] = RunningService(started_at=world.now, agent="address", parameters={"ip": ip})
            self._notify(lambda observer: observer.on_service_started(machine.name, resource))

    def remove_address(self, ip: str) -> None:
        machine = self._machine
        resource = machine.addresses.pop(ip, None)
        if resource is None:
            return
        self._world.note(machine.name, f"removes {ip}")
        service = machine.services.get(resource)
        if service is not None and service.parameters.get("ip") == ip:
            del machine.services[resource]
            self._notify(lambda observer: observer.on_service_stopped(machine.name, resource))
