"""Compare quorate's cells with Pacemaker's."""

from __future__ import annotations

from collections.abc import Mapping

from .events import LEFT_RUNNING

Cells = dict[str, dict[str, list[str]]]  # the faults, by event and service
_REBOOTS = ("first-reboot", "reboot")


def list_failures(results: Mapping[str, Cells], peer_cells: Cells) -> list[str]:
    """Return a line for each cell that leaves a process behind, or has a fault that Pacemaker was not seen to have."""
    return [
        f"FAILED  {route:10} {event:17} {service:22} {' '.join(faults)}"
        for route, cells in results.items()
        for event, faults_by_service in cells.items()
        for service, faults in faults_by_service.items()
        if LEFT_RUNNING in faults or set(faults).difference(_list_peer_faults(peer_cells, event, service))
    ]


def _list_peer_faults(peer_cells: Cells, event: str, service: str) -> list[str]:
    """Pacemaker has no migration, so its two reboots are samples of one event. Some of their faults are races."""
    events = _REBOOTS if event in _REBOOTS else (event,)
    return [fault for name in events for fault in peer_cells.get(name, {}).get(service, ())]


def format_verdict(results: Mapping[str, Cells], peer_cells: Cells) -> str:
    lines = list_failures(results, peer_cells)
    lines.append(f"{'':10} {'cells':>6} {'with a fault':>13} {LEFT_RUNNING:>13} {'failed':>7}")
    for route, cells in (({"pacemaker": peer_cells} if peer_cells else {}) | dict(results)).items():
        all_faults = [faults for faults_by_service in cells.values() for faults in faults_by_service.values()]
        left_count = sum(LEFT_RUNNING in faults for faults in all_faults)
        failed_count = len(list_failures({route: cells}, peer_cells)) if route in results else ""
        lines.append(
            f"{route:10} {len(all_faults):6} {sum(map(bool, all_faults)):13} {left_count:13} {failed_count:>7}"
        )
    return "\n".join(lines)
