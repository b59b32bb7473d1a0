"""The grid's events, and the faults that processes and clients show after each."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from tests.machines.grids.systemd_site import Site
from tests.machines.storage.machines import CONTROLLERS

from .services import START_TIMEOUT_SECONDS, Service

LEFT_RUNNING = "left-running"  # A process has outlived its disk, so the other node can start a second one.
_SLOW_START_SECONDS = 35  # This is longer than the monitor's timeout and interval together.
_MONITOR_SECONDS = 12
_QUIET_SECONDS = 45  # A service that has not come up after so long without any progress is down.
_START_UNRELATED_STOP = "systemctl start unrelated; systemctl --no-block stop unrelated"


@dataclass(frozen=True, kw_only=True)
class Event:
    """`act` returns when both nodes run again, and the services have had the time to recover."""

    act: Callable[[Site, Sequence[Service]], None]
    applies_to: Callable[[Service], object] = lambda _: True
    moves: bool = True
    harmless_notes: tuple[str, ...] = ("client-stopped",)


def _wait_until_served(site: Site, node: str, services: Sequence[Service]) -> None:
    site.wait_until_served(node, [service.name for service in services], _QUIET_SECONDS)
    site.settle(node)


def _move(site: Site, services: Sequence[Service]) -> None:
    site.run(site.active, _START_UNRELATED_STOP)
    site.set_standby(site.active, True)
    _wait_until_served(site, site.passive, services)
    site.set_standby(site.active, False)


def _crash(site: Site, services: Sequence[Service], *, moves: bool) -> None:
    site.run(site.active, f"crm_attribute -t rsc_defaults -n migration-threshold -v {1 if moves else 'INFINITY'}")
    site.settle(site.active)
    site.run(site.active, "\n".join(service.crash for service in services))
    time.sleep(_MONITOR_SECONDS)
    _wait_until_served(site, site.passive if moves else site.active, services)
    site.run(site.active, "crm_attribute -t rsc_defaults -n migration-threshold --delete")


def _restart_by_hand(site: Site, services: Sequence[Service], start_seconds: str, quiet_seconds: int) -> None:
    delays = "".join(f"echo {start_seconds} >/run/grid/{service.name}.delay\n" for service in services)
    site.run(site.active, f"{delays}systemctl --no-block restart {' '.join(service.unit for service in services)}")
    time.sleep(_MONITOR_SECONDS)
    site.wait_until_served(site.active, [service.name for service in services], quiet_seconds)
    time.sleep(_MONITOR_SECONDS)


def _stop_cluster(site: Site, services: Sequence[Service], command: str) -> None:
    site.machines.ask(site.active, f"{_START_UNRELATED_STOP}; systemctl {command}")  # The node may be fenced meanwhile.
    _wait_until_served(site, site.passive, services)
    site.wait(site.active, f"systemctl start corosync {site.unit}")


def _reboot(site: Site, services: Sequence[Service]) -> None:
    preparations = "\n".join(service.before_reboot for service in services)
    site.run(site.active, f"{preparations}\nsystemctl start unrelated; sleep 2")
    site.reboot(site.active)
    _wait_until_served(site, site.passive, services)


def _cut_power(site: Site, services: Sequence[Service]) -> None:
    site.run(site.active, "sync")
    site.machines.order("off", site.active)
    _wait_until_served(site, site.passive, services)
    site.machines.order("on", site.active)


_AFTER_FAILURE = ("client-stopped", "stopped-under-client", "failure-counted")
# The first event meets what a migration has left.
EVENTS = {
    "first-reboot": Event(act=_reboot),
    "stop-corosync": Event(act=lambda site, services: _stop_cluster(site, services, "stop corosync")),
    "restart-corosync": Event(act=lambda site, services: _stop_cluster(site, services, "restart corosync")),
    "stop-cluster": Event(act=lambda site, services: _stop_cluster(site, services, f"stop {site.unit}")),
    "stop-old-name": Event(act=lambda site, services: _stop_cluster(site, services, "stop pacemaker")),
    "move": Event(act=_move),
    "crash": Event(
        act=lambda site, services: _crash(site, services, moves=False),
        applies_to=lambda service: service.crash,
        moves=False,
        harmless_notes=_AFTER_FAILURE,
    ),
    "last-crash": Event(
        act=lambda site, services: _crash(site, services, moves=True),
        applies_to=lambda service: service.crash,
        harmless_notes=_AFTER_FAILURE,
    ),
    "slow-restart": Event(
        act=lambda site, services: _restart_by_hand(site, services, str(_SLOW_START_SECONDS), _QUIET_SECONDS),
        applies_to=lambda service: service.unit,
        moves=False,
        harmless_notes=(),
    ),
    "reboot": Event(act=_reboot),
    "power-cut": Event(act=_cut_power, harmless_notes=("fenced",)),
    # This comes last, because Pacemaker 2 never recovers from it.
    "endless-restart": Event(
        act=lambda site, services: _restart_by_hand(site, services, "infinity", START_TIMEOUT_SECONDS + _QUIET_SECONDS),
        applies_to=lambda service: service.unit,
        moves=False,
        harmless_notes=_AFTER_FAILURE,
    ),
}


def find_faults(site: Site, services: Sequence[Service], harmless_notes: Sequence[str]) -> dict[str, list[str]]:
    """Return the faults of each service since the notes were last taken."""
    site.wait_until_online()
    states = {node: site.survey(node) for node in CONTROLLERS}
    status, notes = site.read_status(site.active), site.take_notes()
    notes |= {(failure.get("op_key", "").partition(".")[0], "failure-counted") for failure in status.iter("failure")}
    faults_by_service = {}
    for service in services:
        faults = {word for name, word in notes if name in (service.name, "*")}
        nodes = [node for node in CONTROLLERS if service.name in states[node]]
        reported_nodes = status.findall(f"resources//resource[@id='{service.name}.server']/node")
        if len(nodes) > 1:
            faults.add(LEFT_RUNNING)
        elif not nodes or states[nodes[0]][service.name] != "ready":
            faults.add("down")
        elif [node.get("name") for node in reported_nodes] != nodes:
            faults.add("wrong-status")
        faults_by_service[service.name] = sorted(faults.difference(harmless_notes))
    return faults_by_service
