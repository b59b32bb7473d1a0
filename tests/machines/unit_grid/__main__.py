"""Run the grid, print the cells that have faults, and fail if quorate leaves a process behind or is worse than Pacemaker."""

from __future__ import annotations

import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from tests.machines.installation import packages
from tests.machines.installation.containers import PACKAGES, Containers
from tests.machines.installation.releases import build_release_package
from tests.machines.storage.machines import CONTROLLERS, TOP, Machines, Trouble, say
from tests.machines.vms.site import add_package, build_base_image

from .events import EVENTS, find_faults
from .services import CONTAINER_SERVICES, CYCLIC_SERVICE, QUICK_SERVICES, SERVICES, VM_SERVICES
from .site import Site
from .verdict import Cells, format_verdict, list_failures

RESULTS = TOP / "build/unit-grid"
LAST_RELEASE = "c1dfdbae3"
_COROSYNC_EVENTS = ("first-reboot", "stop-corosync", "restart-corosync", "reboot")
_VM_EVENTS = ("first-reboot", "stop-cluster", "move", "last-crash", "reboot")


@dataclass(frozen=True, kw_only=True)
class Route:
    """A cluster that begins under Pacemaker, and the events that it then meets."""

    engine: str = ""  # the engine to which it migrates; without one, it stays with Pacemaker
    is_upgraded: bool = False  # The last release migrates it.
    returns: bool = False  # It goes back to Pacemaker with services that quorate has started.
    services: Sequence[str] = CONTAINER_SERVICES
    events: Sequence[str] = tuple(EVENTS)


ROUTES = {
    "pacemaker": Route(),
    "heartbeat": Route(engine="heartbeat"),
    "corosync": Route(engine="corosync", services=QUICK_SERVICES, events=_COROSYNC_EVENTS),
    "upgraded": Route(engine="corosync", is_upgraded=True, services=QUICK_SERVICES, events=_COROSYNC_EVENTS[:2]),
    # Elsewhere, the slow stop of `site-after` holds up the stand-in, which can hide a lost order.
    "first-shutdown": Route(engine="heartbeat", services=("simple-alone", "site-before"), events=("first-reboot",)),
    "returned": Route(engine="heartbeat", returns=True, services=("simple-alone",), events=("first-reboot",)),
    "cyclic": Route(engine="corosync", services=(CYCLIC_SERVICE.name,), events=("stop-corosync", "stop-old-name")),
    "vm-pacemaker": Route(services=VM_SERVICES, events=_VM_EVENTS),
    "vm": Route(engine="heartbeat", services=VM_SERVICES, events=_VM_EVENTS),
}
QUICK_ROUTE = Route(engine="corosync", services=QUICK_SERVICES, events=("first-reboot", "stop-corosync", "last-crash"))


@contextmanager
def open_site(name: str, route: Route, package: Path) -> Iterator[Site]:
    """Yield the route's cluster, and keep its journals at the end."""
    image, lab_name = build_base_image("units"), f"grid-{os.getpid()}"
    needs_kernel = not set(VM_SERVICES).isdisjoint(route.services)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # holds the machines' disks
        shared = Path(directory, "packages")
        shared.mkdir()
        shutil.copy(package, shared / "new.deb")
        shutil.copy(build_release_package(LAST_RELEASE) if route.is_upgraded else package, shared / "first.deb")
        machines = (
            Machines(lab_name, add_package(image, package))
            if needs_kernel
            else Containers(lab_name, shared, Path(directory), image=image)
        )
        site = Site(machines, [SERVICES[service] for service in route.services])
        try:
            site.boot()
            if not needs_kernel:
                site.install_package(f"{PACKAGES}/first.deb")
            yield site
        finally:
            try:
                for node in CONTROLLERS:
                    journal = machines.ask(node, "journalctl --merge -o short-precise")[1]
                    (RESULTS / f"{name}.{node}.journal").write_text(journal)
            finally:
                machines.order("down")


def run_route(name: str, route: Route, package: Path) -> Cells:
    cells: Cells = {}

    def record(event: str, faults: dict[str, list[str]]) -> None:
        cells[event] = faults
        (RESULTS / f"{name}.json").write_text(json.dumps(cells, indent=1))
        say(f"{name}: {event}: {sum(map(bool, faults.values()))} of {len(faults)} cells have faults")

    with open_site(name, route, package) as site:
        site.start_pacemaker()
        site.take_notes()
        if route.engine:
            site.migrate(route.engine)
            if route.is_upgraded:
                site.install_package(f"{PACKAGES}/new.deb")
                site.settle(site.active)
            record("migration", find_faults(site, site.services, ()))
        if route.returns:
            site.gather_services(site.passive)
            site.return_to_pacemaker()
        for event_name in route.events:
            event = EVENTS[event_name]
            services = list(filter(event.applies_to, site.services))
            if not services:
                continue
            event.act(site, services)
            record(event_name, find_faults(site, services, event.harmless_notes))
            if event_name != route.events[-1]:
                site.gather_services(site.passive if event.moves else site.active)
    return cells


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("routes", nargs="*", help=f"quick, or some of: {' '.join(ROUTES)}")
    parser.add_argument("--release", help="the commit to test instead of the package in dist/")
    parser.add_argument("--services", type=str.split, help="only these services")
    parser.add_argument("--events", type=str.split, help="only these events")
    options = parser.parse_args()
    routes = {**ROUTES, "quick": QUICK_ROUTE}
    for names, table in ((options.routes, routes), (options.services, SERVICES), (options.events, EVENTS)):
        if unknown := set(names or ()).difference(table):
            parser.error(f"{' '.join(sorted(unknown))} is not among: {' '.join(table)}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The machines are then removed.
    RESULTS.mkdir(parents=True, exist_ok=True)
    results: dict[str, Cells] = {}
    peer_cells: Cells = {}
    try:
        package = build_release_package(options.release) if options.release else packages.built()
        if package is None:
            raise Trouble("there is no package in dist/: run `make deb`")
        for name in options.routes or ROUTES:
            route = routes[name]
            route = replace(route, services=options.services or route.services, events=options.events or route.events)
            label = f"{name}-{options.release}" if options.release else name
            cells = run_route(label, route, package)
            if route.engine:
                results[name] = cells
            else:
                for event, faults in cells.items():
                    peer_cells.setdefault(event, {}).update(faults)
    except (Trouble, subprocess.SubprocessError) as error:
        print(f"unit grid: {error}\nThe journals are in {RESULTS}", file=sys.stderr)
        return 1
    print(format_verdict(results, peer_cells))
    return 1 if list_failures(results, peer_cells) else 0


if __name__ == "__main__":
    sys.exit(main())
