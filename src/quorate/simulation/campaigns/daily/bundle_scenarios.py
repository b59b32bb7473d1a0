"""Daily-campaign scenarios for a bundle that contains a database.

A day has such a bundle if one of these scenarios is requested, possibly along with others. Each scenario returns a
description of what it did, or "" if it could not run.
"""

from __future__ import annotations

from lxml import etree

from quorate.core import effects as fx
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation import idle
from quorate.simulation.containers import ContainerNode
from quorate.simulation.faults.nodes import ActionsFail, KillRemoteDaemon, ServiceDies
from quorate.simulation.faults.surroundings import RemoteCut
from quorate.simulation.observers import Observer

from . import scenarios
from .configuration import INSIDE
from .run import Day
from .scenarios import Act

BACK_S = 90  # Time to notice the loss, restart the container, and start and promote the database.


def _one(day: Day) -> ContainerNode | None:
    """Return a random running container, preferring the one with the promoted instance."""
    found = [each for each in day.cluster.remotes.values() if isinstance(each, ContainerNode) and each.machine.is_on]
    promoted = [each for each in found if any(life.is_promoted for life in each.machine.services.values())]
    return day.luck.choice(found + promoted) if found else None


def _must_serve_again(day: Day, what: str) -> None:
    """Check that the bundle recovers by itself. `FencingChecker` ensures that no host is fenced meanwhile."""
    end = day.world.now + BACK_S * SECOND
    day.wait(1_000, 1_000)
    while why := idle.missing(day.cluster):
        if day.world.now >= end:
            day.must(what, f"after {BACK_S} s {why}", "bundle-stays-down")
        day.wait(500, 500)


def bundle_container_dies(day: Day) -> str:
    is_well = day.luck.random() < 0.7 and day.is_well()
    if (guest := _one(day)) is None:
        return ""
    KillRemoteDaemon(node=guest.name).inject(day.cluster)
    if is_well:
        _must_serve_again(day, f"{guest.container} has died")
    return f"{guest.container} dies"


def bundle_container_hangs(day: Day) -> str:
    """Make a container's daemon stop answering while its database keeps running. Only stopping the container resolves
    that.
    """
    is_well = day.luck.random() < 0.7 and day.is_well()
    if (guest := _one(day)) is None:
        return ""
    boot = guest.machine.boot
    RemoteCut(node=guest.name).inject(day.cluster)
    if is_well:
        day.wait(BACK_S * 500, BACK_S * 500)
        if guest.machine.is_on and guest.machine.boot == boot:
            day.must(
                f"{guest.name} has not answered for {BACK_S // 2} s",
                "its container was not stopped",
                "bundle-stays-down",
            )
        _must_serve_again(day, f"{guest.name} has hung")
    return f"{guest.name} hangs"


def bundle_stop_fails(day: Day) -> str:
    """Crash the database and make its stop fail. The container must be killed for that, but not its host."""
    if not day.is_well() or (guest := _one(day)) is None:
        return ""
    boot, trouble = guest.machine.boot, ActionsFail(node=guest.name, resource=INSIDE, operations=("stop",))
    trouble.inject(day.cluster)
    ServiceDies(node=guest.name, resource=INSIDE).inject(day.cluster)
    end = day.world.now + BACK_S * SECOND
    while guest.machine.is_on and guest.machine.boot == boot and day.world.now < end:
        day.wait(100, 100)
    trouble.mend(day.cluster)
    _must_serve_again(day, f"the stop of {INSIDE} has failed in {guest.name}")
    return f"{INSIDE} cannot be stopped in {guest.name}"


def bundle_looked_for(day: Day) -> str:
    """Clear the history of a part of a replica, as a cleanup or refresh does. Nothing may be restarted because of it."""
    if not day.is_well() or (guest := _one(day)) is None:
        return ""
    (host,) = day.cluster.owners(guest.container)
    resource, node = day.luck.choice(
        ((guest.name, None), (guest.container, None), (None, host), (INSIDE, None), (None, None))
    )
    lives = {each.name: dict(each.machine.services) for each in day.cluster.remotes.values()}
    was_promoted = any(life.is_promoted for life in guest.machine.services.values())
    serial, request = day.cluster.new_request("refresh")
    day.cluster.ask(host, protocol.ClearHistory(serial=serial, request=request, node=node, resource=resource))
    day.wait(1_000, 1_000)
    day.rests()
    told = f"{resource or 'all'} is looked for on {node or 'all nodes'}"
    for name, before in lives.items():
        if any(
            day.cluster.remotes[name].machine.services.get(resource) is not life for resource, life in before.items()
        ):
            day.must(told, f"the service in {name} was stopped", "stopped-in-vain")
    if was_promoted and not guest.machine.services[INSIDE].is_promoted:
        day.must(told, f"the service in {guest.name} was demoted", "stopped-in-vain")
    return told


class _Emptied(Observer):
    """Checks that a container is stopped only after the service in it."""

    def __init__(self, day: Day) -> None:
        self._day = day

    def begins(self, node: str, effect: fx.RunAgent) -> None:
        for guest in self._day.cluster.remotes.values() if effect.operation == "stop" else ():
            if isinstance(guest, ContainerNode) and guest.container == effect.resource and guest.machine.services:
                self._day.must(f"{guest.container} is stopped", f"{INSIDE} still runs in it", "container-not-emptied")


def bundle_shrinks(day: Day) -> str:
    """Remove a replica from the bundle, or delete the bundle while it runs. Then restore it."""
    configuration = scenarios.configuration_of(day) if day.is_well() else None
    if configuration is None:
        return ""
    whole = etree.tostring(configuration.find("resources/bundle")).decode()
    is_deleted = day.luck.random() < 0.5
    day.cluster.observers.append(emptied := _Emptied(day))
    if is_deleted:
        day.crm(f"configure delete --force box {INSIDE}")
    else:
        day.write("resources", whole.replace('replicas="2"', 'replicas="1"'))
    day.wait(1_000, 1_000)
    day.rests(BACK_S * SECOND)
    day.cluster.observers.remove(emptied)
    told = "box is deleted" if is_deleted else "box has one replica less"
    left = [
        each.name for each in day.cluster.remotes.values() if isinstance(each, ContainerNode) and each.machine.is_on
    ]
    if len(left) != (0 if is_deleted else 1):
        day.must(told, f"these containers run: {' '.join(left) or 'none'}", "container-not-emptied")
    day.write("resources", whole)
    _must_serve_again(day, f"{told}, then it is as before")
    return told


ACTS: dict[str, Act] = {
    run.__name__.replace("_", "-"): run
    for run in (bundle_container_dies, bundle_container_hangs, bundle_stop_fails, bundle_looked_for, bundle_shrinks)
}
