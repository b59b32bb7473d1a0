"""Simulation scenarios (`python -m tests.campaigns --daily`) for a bundle that contains a database.

A `SimulatedDay` is one simulated run. It gets such a bundle only if one of these scenarios is requested. Each scenario
returns a description of what it did, or "" if it could not run.
"""

from __future__ import annotations

from lxml import etree

from quorate.core import effects as fx
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation import idle
from quorate.simulation.containers import ContainerNode
from quorate.simulation.faults.nodes import ActionsFail, KillRemoteDaemon, ServiceDies
from quorate.simulation.faults.surroundings import RemoteNodeCut
from quorate.simulation.observers import Observer

from . import scenarios
from .configuration import BUNDLED_RESOURCE
from .run import SimulatedDay
from .scenarios import DailyScenario

RECOVERY_TIMEOUT_S = 90  # Time to notice the loss, restart the container, and start and promote the database.


def _pick_container(day: SimulatedDay) -> ContainerNode | None:
    """Return a random running container, preferring the one with the promoted instance."""
    containers = [
        guest for guest in day.cluster.remotes.values() if isinstance(guest, ContainerNode) and guest.machine.is_on
    ]
    promoted_containers = [
        guest for guest in containers if any(service.is_promoted for service in guest.machine.services.values())
    ]
    return day.rng.choice(containers + promoted_containers) if containers else None


def _check_bundle_recovers(day: SimulatedDay, context: str) -> None:
    """Check that the bundle recovers by itself. `FencingChecker` ensures that no host is fenced meanwhile."""
    deadline = day.world.now + RECOVERY_TIMEOUT_S * SECOND
    day.wait(1_000, 1_000)
    while reason := idle.describe_wrong_service(day.cluster):
        if day.world.now >= deadline:
            day.fail(context, f"after {RECOVERY_TIMEOUT_S} s {reason}", "bundle-stays-down")
        day.wait(500, 500)


def bundle_container_dies(day: SimulatedDay) -> str:
    was_healthy = day.rng.random() < 0.7 and day.wait_healthy()
    if (guest := _pick_container(day)) is None:
        return ""
    KillRemoteDaemon(node=guest.name).inject(day.cluster)
    if was_healthy:
        _check_bundle_recovers(day, f"{guest.container} has died")
    return f"{guest.container} dies"


def bundle_container_hangs(day: SimulatedDay) -> str:
    """Make a container's daemon stop answering while its database keeps running. Only stopping the container resolves
    that.
    """
    was_healthy = day.rng.random() < 0.7 and day.wait_healthy()
    if (guest := _pick_container(day)) is None:
        return ""
    boot = guest.machine.boot_count
    RemoteNodeCut(node=guest.name).inject(day.cluster)
    if was_healthy:
        day.wait(RECOVERY_TIMEOUT_S * 500, RECOVERY_TIMEOUT_S * 500)
        if guest.machine.is_on and guest.machine.boot_count == boot:
            day.fail(
                f"{guest.name} has not answered for {RECOVERY_TIMEOUT_S // 2} s",
                "its container was not stopped",
                "bundle-stays-down",
            )
        _check_bundle_recovers(day, f"{guest.name} has hung")
    return f"{guest.name} hangs"


def bundle_stop_fails(day: SimulatedDay) -> str:
    """Crash the database and make its stop fail. The container must be killed for that, but not its host."""
    if not day.wait_healthy() or (guest := _pick_container(day)) is None:
        return ""
    boot, fault = (
        guest.machine.boot_count,
        ActionsFail(node=guest.name, resource=BUNDLED_RESOURCE, operations=("stop",)),
    )
    fault.inject(day.cluster)
    ServiceDies(node=guest.name, resource=BUNDLED_RESOURCE).inject(day.cluster)
    deadline = day.world.now + RECOVERY_TIMEOUT_S * SECOND
    while guest.machine.is_on and guest.machine.boot_count == boot and day.world.now < deadline:
        day.wait(100, 100)
    fault.repair(day.cluster)
    _check_bundle_recovers(day, f"the stop of {BUNDLED_RESOURCE} has failed in {guest.name}")
    return f"{BUNDLED_RESOURCE} cannot be stopped in {guest.name}"


def bundle_looked_for(day: SimulatedDay) -> str:
    """Clear the operation history of a part of a replica, as a cleanup or refresh does, so that it is probed again.
    Nothing may be restarted because of it.
    """
    if not day.wait_healthy() or (guest := _pick_container(day)) is None:
        return ""
    (host,) = day.cluster.owners(guest.container)
    resource, node = day.rng.choice(
        ((guest.name, None), (guest.container, None), (None, host), (BUNDLED_RESOURCE, None), (None, None))
    )
    services_before = {remote.name: dict(remote.machine.services) for remote in day.cluster.remotes.values()}
    was_promoted = any(service.is_promoted for service in guest.machine.services.values())
    serial, request = day.cluster.new_request("refresh")
    day.cluster.ask(host, protocol.ClearHistory(serial=serial, request=request, node=node, resource=resource))
    day.wait(1_000, 1_000)
    day.wait_idle()
    description = f"{resource or 'all'} is looked for on {node or 'all nodes'}"
    for name, old_services in services_before.items():
        if any(
            day.cluster.remotes[name].machine.services.get(resource) is not service
            for resource, service in old_services.items()
        ):
            # an unnecessary stop
            day.fail(description, f"the service in {name} was stopped", "stopped-in-vain")
    if was_promoted and not guest.machine.services[BUNDLED_RESOURCE].is_promoted:
        day.fail(description, f"the service in {guest.name} was demoted", "stopped-in-vain")
    return description


class _StopOrderChecker(Observer):
    """Checks that a container is stopped only after the service in it."""

    def __init__(self, day: SimulatedDay) -> None:
        self._day = day

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        for guest in self._day.cluster.remotes.values() if effect.operation == "stop" else ():
            if isinstance(guest, ContainerNode) and guest.container == effect.resource and guest.machine.services:
                self._day.fail(
                    f"{guest.container} is stopped", f"{BUNDLED_RESOURCE} still runs in it", "container-not-emptied"
                )


def bundle_shrinks(day: SimulatedDay) -> str:
    """Remove a replica from the bundle, or delete the bundle while it runs. Then restore it."""
    configuration = scenarios.configuration_of(day) if day.wait_healthy() else None
    if configuration is None:
        return ""
    bundle_xml = etree.tostring(configuration.find("resources/bundle")).decode()
    is_deleted = day.rng.random() < 0.5
    day.cluster.observers.append(checker := _StopOrderChecker(day))
    if is_deleted:
        day.crm(f"-F configure delete --force box {BUNDLED_RESOURCE}")  # "box" is the bundle's id
    else:
        day.write_section("resources", bundle_xml.replace('replicas="2"', 'replicas="1"'))
    day.wait(1_000, 1_000)
    day.wait_idle(RECOVERY_TIMEOUT_S * SECOND)
    day.cluster.observers.remove(checker)
    description = "box is deleted" if is_deleted else "box has one replica less"
    still_running = [
        guest.name for guest in day.cluster.remotes.values() if isinstance(guest, ContainerNode) and guest.machine.is_on
    ]
    if len(still_running) != (0 if is_deleted else 1):
        day.fail(description, f"these containers run: {' '.join(still_running) or 'none'}", "container-not-emptied")
    day.write_section("resources", bundle_xml)
    _check_bundle_recovers(day, f"{description}, then it is as before")
    return description


SCENARIOS: dict[str, DailyScenario] = {
    run.__name__.replace("_", "-"): run
    for run in (bundle_container_dies, bundle_container_hangs, bundle_stop_fails, bundle_looked_for, bundle_shrinks)
}
