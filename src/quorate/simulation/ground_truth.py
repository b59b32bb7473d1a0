"""The ground truth: machines with their power, disks, processes and services, whatever the cluster believes.

Agents start and stop services, and a loss of power ends them. The checkers read this, not the CIB, to see whether a service runs twice.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.model import alerts as alert_model
from quorate.model.entries import Position
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.agreed import Agreed

DISK_DELAY_NS = (200_000, 4_000_000)


class SimulatedDisk(msgspec.Struct):
    """What survives a loss of power: durable writes only. A write under way is lost or kept whole (the real storage
    cuts a torn tail; that is its own test's business)."""

    promised: int = 0
    position: Position = msgspec.field(default_factory=lambda: Position(0, 0))
    lineage: int = 0
    dirty: bool = False
    forked: str = ""
    cib: bytes | None = None
    journal: list[tuple[Position, bytes]] = msgspec.field(default_factory=list)
    promises: bytes = b""
    counter: int = 0
    forks: dict[str, bytes] = msgspec.field(default_factory=dict)
    alerts: list[alert_model.Record] = msgspec.field(default_factory=list)
    settings: Agreed | None = None  # as the engine finds them at its next start
    between: tuple[str, ...] = ()  # engines, while a change of it is open
    is_full: bool = False  # and its reserve is used up
    needs_reserve: bool = False  # full, but the reserve still takes the writes
    delay_ns: tuple[int, int] = DISK_DELAY_NS
    busy_until: int = 0


class RunningAction(msgspec.Struct):
    """One agent's action in progress on a machine."""

    key: str
    resource: str
    operation: str
    began_at: int
    manager_run: int


class RunningService(msgspec.Struct):
    """A service that runs on one machine. `follows`: the node that a replica was told to follow."""

    since: int
    agent: str
    parameters: dict[str, str]
    is_promoted: bool = False
    follows: str = ""
    is_whole: bool = True  # False while its start, or its end, is under way


class SimulatedMachine(msgspec.Struct):
    """One computer. `boot` counts its boots; `services` has what runs in this boot, by resource instance."""

    name: str
    id: int
    boot: int = 0
    is_on: bool = False
    disk: SimulatedDisk = msgspec.field(default_factory=SimulatedDisk)
    services: dict[str, RunningService] = msgspec.field(default_factory=dict)
    agents: dict[str, RunningAction] = msgspec.field(default_factory=dict)
    facts: bytes = b""
    is_run_full: bool = False  # its run directory has no room, so the facts stay as they were
    powered_off_at: int = -1
    knows_all: bool = (
        False  # since it was started: a view with every node, or a person's word that who is missing is off
    )
    lied_about: bool = False  # a device said this boot is off, and it is not
    paused_until: int = 0
    clock_lag: int = 0  # by how much its BOOTTIME is behind the world's time, once the last pause is over
    clock_stopped_until: int = 0

    def clock(self, now: int) -> int:
        """Return the machine's BOOTTIME at this time of the world."""
        return max(now, self.clock_stopped_until) - self.clock_lag

    @property
    def boot_id(self) -> str:
        return f"{self.name}-boot{self.boot}"

    def power_off(self, now: int) -> None:
        self.is_on = False
        self.services.clear()
        self.agents.clear()
        self.facts = b""
        self.powered_off_at = now
        self.paused_until = self.clock_lag = self.clock_stopped_until = 0

    def power_on(self) -> None:
        self.boot += 1
        self.is_on = True
        self.knows_all = False
        self.lied_about = False


# as the supervisor has it: a process that ends is started again, at once the first time, then with growing pauses
PAUSES_NS = tuple(ms * MILLISECOND for ms in (0, 100, 250, 500, 1000, 2000, 5000))
STEADY_NS = 30 * SECOND
MANAGER_FAILURES_MAX = 5
MANAGER_FAILURES_NS = 60 * SECOND
START_NS = 200 * MILLISECOND


class SimulatedProcess(msgspec.Struct):
    """A process of the node: `run` counts its starts (events for an older run are dropped), `stopped_until` is
    SIGSTOP."""

    run: int = 0
    alive: bool = False
    stopped_until: int = 0
    backlog: list[Callable[[], None]] = msgspec.field(default_factory=list)
    timers: dict[str, int] = msgspec.field(default_factory=dict)
    started_at: int = 0
    failures: int = 0
    failed_at: list[int] = msgspec.field(default_factory=list)

    def end(self) -> None:
        """Ends this run of the process, with its timers and all that waited for it."""
        self.alive = False
        self.run += 1
        self.backlog.clear()
        self.timers.clear()
        self.stopped_until = 0

    def failed(self, now: int) -> int:
        """Counts a crash or a kill of the process. Returns the time until it runs again."""
        if now - self.started_at > STEADY_NS:
            self.failures = 0
        pause = PAUSES_NS[min(self.failures, len(PAUSES_NS) - 1)]
        self.failures += 1
        self.failed_at = [at for at in self.failed_at if now - at < MANAGER_FAILURES_NS] + [now]
        return pause + START_NS

    def forget_failures(self) -> None:
        self.failures = 0
        self.failed_at.clear()
