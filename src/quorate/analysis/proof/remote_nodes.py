"""Remote nodes and guests: machines that run services and are no members, and what can happen to them.

A remote node has a power switch or none, as a member has. The machine of a guest runs as long as the service that provides it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from quorate.model.cib import Cib, bundles
from quorate.model.cib.remotes import GUEST, connected_in
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.observers import Observer
from quorate.simulation.services import plain

from .configured import meta
from .watch import ServiceWatch


def remote_nodes(cib: Cib) -> tuple[str, ...]:
    """The names of the remote nodes, without guests."""
    resources = cib.section("resources")
    return tuple(connected_in(resources)) if resources is not None else ()


def containers(cib: Cib) -> dict[str, str]:
    """The container of a bundle -> the service inside it."""
    inside = ((bundle, each) for bundle in bundles.filled(cib.configuration) for each in bundle.iterchildren("primitive"))
    return {name: each.get("id", "") for bundle, each in inside for name in bundles.containers_of(bundle)}


def guests(cib: Cib) -> dict[str, str]:
    """The service that provides a guest -> the guest's name."""
    resources = cib.section("resources")
    found = {each.get("id") or "": meta(cib, each, GUEST) for each in (resources.iter("primitive") if resources is not None else ())}
    return {service: name for service, name in found.items() if name}


class Guests(Observer):
    """Switches the machines of guests on and off with their services. Those of bundles do that themselves."""

    def __init__(self, cluster: SimulatedCluster, watch: ServiceWatch, names: Mapping[str, str], inside: Mapping[str, str]) -> None:
        """Takes the `names` of the guests, by the services that provide them, and `inside` as `containers` has it."""
        self._cluster = cluster
        self._watch = watch
        self._names = names
        self._inside = inside

    def came_to_life(self, node: str, resource: str) -> None:
        if resource in self._inside:  # one replica in two containers has its service twice
            self._watch.count(self._inside[resource], self._cluster.owners(resource))
        self._look_soon(resource)

    def ended_life(self, node: str, resource: str) -> None:
        self._look_soon(resource)

    def lost_power(self, node: str) -> None:
        self._cluster.world.after(1, self._look)

    def _look_soon(self, resource: str) -> None:
        """A guest that moves alive has ended here and begun there in the same moment."""
        if plain(resource) in self._names:
            self._cluster.world.after(1, self._look)

    def _look(self) -> None:
        for service, name in self._names.items():
            machine = self._cluster.remotes[name]
            if self._cluster.owners(service):
                machine.boot()
            elif machine.machine.is_on or service in self._inside:
                machine.power_off()
                machine.is_plugged = True
                self._watch.unreachable.discard(name)  # it comes back elsewhere

    def on(self, node: str) -> Iterator[str]:
        """Guests whose machine runs there."""
        for service, name in self._names.items():
            if node in self._cluster.owners(service):
                yield name
