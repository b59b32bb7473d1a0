"""Stops a systemd unit, and waits for all that the stop takes along.

The stop always reaches systemd, because only that call stops the parts of a unit that has died. It takes along the
unit's *followers* (`PartOf=`, `Requires=`, `BindsTo=` and their kin), their followers, and the units with
`StopWhenUnneeded=` that only they need.

While systemd stops the cluster itself, it holds back every job that is ordered behind that stop, and the cluster waits
for some of those jobs. Each of them is released from its order when it is the next of its service to stop.

The reasons are in docs/decisions/0973. Source: org.freedesktop.systemd1(5), systemd.unit(5).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple

from .systemd_bus import SystemdError
from .unit_overrides import CLUSTER_UNITS
from .unit_queries import ABANDONED_REASON, POLL_S_FIRST, POLL_S_MAX, SystemdUnit, UnitState

# While quorate stops, a job of the old stack's units waits for it: as its stand-in, or as its engine.
_CLUSTER_NAMES = frozenset({*CLUSTER_UNITS, "pacemaker.service", "corosync.service"})
# For this share of its timeout, a stop waits for the other units that systemd stops first. The rest is for the stop
# itself, because a timeout would get the node fenced.
PATIENCE_SHARE = 0.75
_PASSIVE_SUFFIXES = (".target", ".device")  # Such units run nothing.


class Job(NamedTuple):
    """The first fields of a job in systemd's replies."""

    id: int
    unit: str
    type: str
    state: str


class UnitStop:
    """One stop. `is_cluster_controlled` returns whether the cluster runs a unit as a resource."""

    def __init__(self, main: SystemdUnit, is_cluster_controlled: Callable[[str], bool], timeout_s: float) -> None:
        self._main = main
        self._is_cluster_controlled = is_cluster_controlled
        self._patient_until = asyncio.get_running_loop().time() + PATIENCE_SHARE * timeout_s
        self._states: dict[str, UnitState] = {}  # the main unit and what it takes along
        self._unrelated_units: set[str] = set()  # wanted units that stop for another reason
        self._unneeded_units: set[str] = set()  # Each try asks again whether they are unneeded.

    @property
    def units(self) -> Collection[str]:
        """The main unit and what the last try has found to go along with it."""
        return self._states.keys()

    async def run(self) -> bool:
        """Stop the unit, and return whether it was running. Raises SystemdError if systemd refuses.

        The stop is repeated until the unit and all that it takes along are seen stopped.
        """
        try:
            state = await self._main.query_state()
            self._main.bus.unwatch(self._main.path)
            pause_s = POLL_S_FIRST
            while not await self._stop_once(state.name):
                await asyncio.sleep(pause_s)
                pause_s = min(pause_s * 2, POLL_S_MAX)
        except SystemdError as error:
            if error.name.endswith(".NoSuchUnit"):  # systemd reports this only for a unit that is not running.
                return True
            raise
        return not state.is_stopped

    async def _stop_once(self, name: str) -> bool:
        self._states.clear()
        self._unrelated_units.clear()
        try:
            await self._main.call_manager("StopUnit", self._main.unit, "replace")
        except SystemdError:  # A refusal, as with `RefuseManualStop=`, does not matter if nothing runs.
            await self._add_with_followers(name)
            if not all(state.is_stopped and state.is_settled for state in self._states.values()):
                raise
        else:
            await self._add_with_followers(name)
        await self._wait_for_jobs(name)
        units = {other: SystemdUnit(self._main.bus, other) for other in self._list_own_units(name)}
        states = {other: await unit.query_state() for other, unit in units.items()}
        recovered_units = self._find_recovered_units(name, states)
        for other, state in states.items():
            if other not in recovered_units and not (state.is_stopped and state.is_settled):
                self._main.wait_reason = f"{other} is still {state.active_state}"
                return False
            if await units[other].has_abandoned_processes(state):
                self._main.wait_reason = ABANDONED_REASON.format(unit=other)
                return False
        return True

    def _find_recovered_units(self, name: str, states: Mapping[str, UnitState]) -> set[str]:
        """Return the followers that are resources too and have been started again since the stop, with their own parts."""
        recovered_units: set[str] = set()
        pending_units = [
            unit
            for unit, state in states.items()
            if self._is_cluster_controlled(unit)
            if state.job_id or (not state.is_stopped and state.activated_at != self._states[unit].activated_at)
        ]
        while pending_units:
            if (unit := pending_units.pop()) != name and unit in self._states and unit not in recovered_units:
                recovered_units.add(unit)
                pending_units += self._states[unit].wanted_units
        return recovered_units

    def _list_own_units(self, name: str) -> list[str]:
        return [unit for unit in self._states if unit == name or not unit.endswith(_PASSIVE_SUFFIXES)]

    async def _query(self, unit: str) -> UnitState:
        return await SystemdUnit(self._main.bus, unit).query_state()

    async def _add_with_followers(self, unit: str) -> None:
        pending_units = [unit]
        while pending_units:
            if (unit := pending_units.pop()) not in self._states:
                self._states[unit] = await self._query(unit)
                pending_units += (
                    follower for follower in self._states[unit].followers if follower not in _CLUSTER_NAMES
                )

    async def _add_unneeded(self, stopping_units: Collection[str]) -> None:
        """Add the stopping units that systemd stops because they are no longer needed."""
        while True:
            wanted_units = {unit for state in self._states.values() for unit in state.wanted_units}
            candidates = wanted_units.intersection(stopping_units) - self._states.keys() - self._unrelated_units
            if not candidates:
                return
            for unit in sorted(candidates):
                if unit not in _CLUSTER_NAMES and await self._is_unneeded(unit):
                    self._unneeded_units.add(unit)
                    await self._add_with_followers(unit)
                else:
                    self._unrelated_units.add(unit)

    async def _is_unneeded(self, unit: str) -> bool:
        state = await self._query(unit)
        if not state.stops_when_unneeded:
            return False
        other_units = [other for other in state.wanting_units if other not in self._states]
        return all([(await self._query(other)).is_stopped for other in other_units])

    async def _wait_for_jobs(self, name: str) -> None:
        """Wait until none of the units is stopping."""
        while True:
            finished_job_count = self._main.bus.finished_job_count
            jobs = [Job(*fields[:4]) for fields in await self._main.call_manager("ListJobs")]
            await self._add_unneeded({job.unit for job in jobs if job.type == "stop"} | self._unneeded_units)
            own_units = set(self._list_own_units(name))
            if own_jobs := [job for job in jobs if job.type == "stop" and job.unit in own_units]:
                job = min(own_jobs, key=lambda job: job.state != "running")
                self._main.wait_reason = f"the stop of {job.unit} is still {job.state}"
                await self._release_held_jobs(own_jobs)
            elif (state := await self._main.query_state()).active_state == "deactivating":
                self._main.wait_reason = f"{self._main.unit} is deactivating ({state.sub_state})"
            else:
                return
            await self._main.pause(finished_job_count)

    async def _release_held_jobs(self, own_jobs: Collection[Job]) -> None:
        blockers = await self._query_blockers(own_jobs)
        for job in own_jobs:
            if self._needs_release(job.unit, {job.unit for job in own_jobs}, blockers):
                try:  # This adds no job. It makes the queued one ignore its order.
                    await self._main.call_manager("StopUnit", job.unit, "ignore-dependencies")
                except SystemdError as error:
                    if not error.name.endswith(".OnlyByDependency"):
                        raise
                    self._main.wait_reason = f"the stop of {job.unit} is still waiting, and it has RefuseManualStop="

    async def _query_blockers(self, jobs: Collection[Job]) -> dict[str, list[str]]:
        """Map the units of these jobs, and of all jobs that they wait for, to the units whose jobs must finish first."""
        blockers: dict[str, list[str]] = {}
        pending_jobs = list(jobs)
        while pending_jobs:
            job = pending_jobs.pop()
            if job.unit in blockers or job.unit in _CLUSTER_NAMES or job.state != "waiting":
                continue
            try:
                earlier_jobs = [Job(*fields[:4]) for fields in await self._main.call_manager("GetJobBefore", job.id)]
            except SystemdError as error:
                if not error.name.endswith(".NoSuchJob"):
                    raise
                continue
            blockers[job.unit] = [earlier_job.unit for earlier_job in earlier_jobs]
            pending_jobs += earlier_jobs
        return blockers

    def _needs_release(self, unit: str, own_units: set[str], blockers: dict[str, list[str]]) -> bool:
        """Return whether the unit's job is the next of its service, and has nothing left that is worth waiting for."""
        if not blockers.get(unit) or not _find_awaited(unit, blockers).isdisjoint(own_units):
            return False
        if asyncio.get_running_loop().time() >= self._patient_until:
            return True
        # The cluster will release the units that only its own drop-ins hold back.
        lasting_blockers = {
            other: [name for name in names if name not in _CLUSTER_NAMES or not self._is_cluster_controlled(other)]
            for other, names in blockers.items()
        }
        return all(
            blocker in _CLUSTER_NAMES or not _find_awaited(blocker, lasting_blockers).isdisjoint(_CLUSTER_NAMES)
            for blocker in blockers[unit]
        )


def _find_awaited(unit: str, blockers: dict[str, list[str]]) -> set[str]:
    """Return the units whose jobs must finish before this one's can begin."""
    awaited_units: set[str] = set()
    pending_units = [unit]
    while pending_units:
        new_units = set(blockers.get(pending_units.pop(), ())) - awaited_units
        awaited_units |= new_units
        pending_units += new_units
    return awaited_units
