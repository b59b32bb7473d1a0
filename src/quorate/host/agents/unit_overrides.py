"""Writes and removes the drop-ins of the units that the cluster runs. The callers reload systemd.

systemd must not restart such a unit on its own, and at a shutdown it must leave the unit's stop to the cluster.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Callable
from pathlib import Path

from quorate.model.agents.programs import OVERRIDE_NAME, PACEMAKER_OVERRIDE_NAME, SERVICE_SUFFIX

from .systemd_bus import SystemdBus, SystemdError
from .unit_queries import SystemdUnit, UnitState

RESTART_WINDOW_S = 10.0  # A failed unit's start is expected within this time after its stop.
# The cluster's own unit on a cluster member and on a remote node, respectively.
CLUSTER_UNITS = ("quorate.service", "quorate-remote.service")
OVERRIDE_TEMPLATE = """\
# While the cluster runs this unit: only the cluster stops and restarts it. At shutdown, systemd waits for the cluster.
[Unit]
Description=Cluster Controlled {agent}
Before=quorate.service quorate-remote.service
"""
_SERVICE_SECTION = """
[Service]
Restart=no
"""
_ORDER_ONLY = """\
# The cluster has found this unit running. At shutdown, systemd waits for the cluster.
[Unit]
Before=quorate.service quorate-remote.service
"""


class UnitOverrides:
    """The drop-ins below `directory`."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._unwritten_texts: dict[str, str] = {}  # by the started unit whose drop-in could not be written
        self._later_units: set[str] = set()  # These were found running, but start after the cluster.
        self._scheduled_removals: dict[str, asyncio.TimerHandle] = {}

    def exists(self, unit: str) -> bool:
        return os.path.exists(self._path(unit))

    def is_in_use(self, unit: str) -> bool:
        """Return whether the unit has a drop-in, and the cluster has not stopped it since."""
        return self.exists(unit) and unit not in self._scheduled_removals

    def write_for_start(self, unit: str, agent: str) -> bool:
        """Write the drop-in of a unit that the cluster starts. Return False if it exists already or cannot be written."""
        # systemd would complain about a [Service] section in a timer.
        text = OVERRIDE_TEMPLATE.format(agent=agent) + (_SERVICE_SECTION if unit.endswith(SERVICE_SUFFIX) else "")
        with contextlib.suppress(OSError):
            if self._path(unit).read_bytes() == text.encode():
                return False
        return self._write(unit, text)

    async def write_for_running_unit(self, unit: SystemdUnit, state: UnitState, is_managed: Callable[[], bool]) -> bool:
        """Write the drop-in that a running unit lacks, and return whether there is a new one.

        A unit that the cluster has not started keeps its `Restart=`, as under Pacemaker. One that starts after the
        cluster gets no order, because systemd would break that cycle by dropping a job, perhaps the cluster's own stop.
        """
        name = unit.unit
        if name in self._unwritten_texts:
            return self._write(name, self._unwritten_texts[name])
        if name in self._later_units or self.exists(name):
            return False
        earlier_units = set(state.earlier_units)
        if os.path.exists(self._path(name, PACEMAKER_OVERRIDE_NAME)):  # noqa: ASYNC240 - /run is in memory
            earlier_units -= {*CLUSTER_UNITS}  # That is Patroni's order, which a drop-in of the same name replaces.
        elif not is_managed():
            return False
        if not earlier_units.isdisjoint(await _query_cluster_and_later_units(unit.bus)):
            self._later_units.add(name)
            return False
        return self._write(name, _ORDER_ONLY)

    def remove(self, unit: str, on_removal: Callable[[], None], *, expects_start: bool) -> None:
        """Remove the drop-ins of a stopped unit, and call `on_removal` if there were any.

        After a crash, the cluster usually starts the unit again at once. `expects_start` spares that start the reload.
        """
        self._unwritten_texts.pop(unit, None)
        self._later_units.discard(unit)
        self.cancel_removal(unit)
        if expects_start:
            self._scheduled_removals[unit] = asyncio.get_running_loop().call_later(
                RESTART_WINDOW_S, lambda: self.remove(unit, on_removal, expects_start=False)
            )
        elif self.delete(unit):
            on_removal()

    def delete(self, unit: str) -> bool:
        """Delete our drop-in, and the one that Pacemaker has left at a migration. Return False if there was none."""
        has_deleted = False
        for name in (OVERRIDE_NAME, PACEMAKER_OVERRIDE_NAME):
            with contextlib.suppress(OSError):
                self._path(unit, name).unlink()
                has_deleted = True
        if has_deleted:
            with contextlib.suppress(OSError):  # The directory has other files.
                self._path(unit).parent.rmdir()
        return has_deleted

    def cancel_removal(self, unit: str) -> None:
        if (removal := self._scheduled_removals.pop(unit, None)) is not None:
            removal.cancel()

    def close(self) -> None:
        for unit in list(self._scheduled_removals):
            self.cancel_removal(unit)
            self.delete(unit)

    def _path(self, unit: str, name: str = OVERRIDE_NAME) -> Path:
        return self._directory / f"{unit}.d" / name

    def _write(self, unit: str, text: str) -> bool:
        try:
            self._path(unit).parent.mkdir(mode=0o755, parents=True, exist_ok=True)
            self._path(unit).write_bytes(text.encode())
        except OSError:  # The unit runs without it, and each monitor tries again.
            self._unwritten_texts[unit] = text
            return False
        self._unwritten_texts.pop(unit, None)
        return True


async def _query_cluster_and_later_units(bus: SystemdBus) -> set[str]:
    units: set[str] = set()
    pending_units = [*CLUSTER_UNITS, "pacemaker.service"]
    while pending_units:
        if (unit := pending_units.pop()) in units:
            continue
        units.add(unit)
        try:
            pending_units += (await SystemdUnit(bus, unit).query_state()).later_units
        except SystemdError as error:
            if not error.name.endswith(".NoSuchUnit"):
                raise
    return units
