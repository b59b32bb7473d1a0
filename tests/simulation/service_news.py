"""Simulates one node's executor with services that die and unreliable notifications of their deaths.

A supervisor restarts some of the services. Notifications may be lost, duplicated, late or false.

`python -m tests.simulation.service_news --seeds 10000` runs many seeds and exits with 1 if a rule is violated:

| Code | Violation |
|---|---|
| `failed-without-agent` | A service counts as failed although no agent found it dead |
| `supervised-failed` | An event-triggered monitor failed a service that was restarted within two seconds |
| `late` | A dead service was detected later than its notification plus one monitor allow |
| `later-than-polling` | A dead service was detected later than the recurring monitors alone would have |
| `storm` | Events triggered more than one monitor a second, or more than ten a minute |
| `began-in-action` | An event triggered a monitor just after a start |
| `failed-at-shutdown` | An event-triggered monitor failed a service that died during system shutdown |
"""

from __future__ import annotations

import argparse
import heapq
import random
import sys
from collections.abc import Callable, Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.executor import Executor
from quorate.core.parts import EventContext
from quorate.model.entries import ActionCancel, ActionRequest, ActionResult, Entry
from quorate.model.ids import MILLISECOND, SECOND
from tests.entries import make_request

NODE = "a"
LENGTH_NS = 600 * SECOND
MONITOR_NS = 300 * MILLISECOND  # the longest duration of a monitor
NEWS_NS = 60 * MILLISECOND  # the longest delay of a timely notification
SETTLES_NS = 3 * SECOND
SUPERVISED_NS = 2 * SECOND
NOT_RUNNING = 7


class Broken(Exception):
    """A rule was violated. The message gives its code and the time."""


class Service(msgspec.Struct):
    """The true state of a service.

    `died` is when it died, and `is_told` is whether the notification of that arrives on time. `due` is the latest start
    of its next recurring monitor. `restarts` lists when its supervisor restarted it.
    """

    name: str
    interval: int
    is_supervised: bool
    lives: bool = False
    died: int = 0
    is_told: bool = False
    is_watched: bool = False  # the cluster runs a recurring monitor for it
    started: int = -LENGTH_NS
    due: int = 0
    deaths: list[int] = []
    restarts: list[int] = []
    early: list[int] = []  # start times of monitors that ran early
    events: list[int] = []
    is_early: bool = False  # the current monitor started early
    found_dead: bool = False  # an agent has found it dead


class Run:
    """The simulation of one seed."""

    def __init__(self, seed: int) -> None:
        self._random = random.Random(seed)
        self._now = 1_000 * SECOND
        self._end = self._now + LENGTH_NS
        self._queue: list[tuple[int, int, Callable[[], None]]] = []
        self._number = 0
        self._timers: dict[str, int] = {}
        self._executor = Executor(NODE, lambda resource: 20_000)
        self._is_stopping = False
        chance = self._random.random
        self._lost, self._doubled, self._late = chance() * 0.4, chance() * 0.4, chance() * 0.3
        self._services = {
            name: Service(name=name, interval=self._random.choice((10, 20, 60)) * SECOND, is_supervised=chance() < 0.4)
            for name in ("r0", "r1", "r2")
        }

    def play(self) -> None:
        """Run the simulation. Raises Broken if a rule is violated."""
        self._give(ev.ManagerStarted(boot_id="b", incarnation=1, stored=NOTHING, wall_time=5_000))
        self._give(RIGHTS)
        for service in self._services.values():
            self._ask(service, "start")
            self._after(self._random.randrange(5, 120) * SECOND, lambda each=service: self._dies(each))  # type: ignore[misc]
            self._after(self._random.randrange(5, 60) * SECOND, lambda each=service: self._lies(each))  # type: ignore[misc]
        if self._random.random() < 0.3:
            self._after(self._random.randrange(100, 600) * SECOND, self._stops)
        while self._queue and self._queue[0][0] < self._end:
            self._now, _, act = heapq.heappop(self._queue)
            act()
            self._check()

    def _dies(self, service: Service) -> None:
        self._after(self._random.randrange(10, 150) * SECOND, lambda: self._dies(service))
        if not service.lives:
            return
        service.lives, service.died, service.found_dead = False, self._now, False
        service.deaths.append(self._now)
        if service.is_supervised:
            pause, died = self._random.randrange(100 * MILLISECOND, SUPERVISED_NS), self._now
            self._after(pause, lambda: self._comes_back(service, died))
        service.is_told = self._tell(service)

    def _comes_back(self, service: Service, died: int) -> None:
        if not service.lives and service.died == died and service.is_watched and not self._is_stopping:
            service.lives = True
            service.restarts.append(self._now)

    def _tell(self, service: Service) -> bool:
        """Send the notification of a death, which may be lost, late or duplicated. Return whether it is on time."""
        if self._random.random() < self._lost:
            return False
        is_late = self._random.random() < self._late
        for _ in range(1 + (self._random.random() < self._doubled)):
            delay = (
                self._random.randrange(SECOND, 30 * SECOND) if is_late else self._random.randrange(MILLISECOND, NEWS_NS)
            )
            self._after(delay, lambda: self._hear(service))
        return not is_late

    def _lies(self, service: Service) -> None:
        """Send a false notification, or occasionally a storm of them."""
        self._after(self._random.randrange(5, 100) * SECOND, lambda: self._lies(service))
        for _ in range(200 if self._random.random() < 0.1 else 1):
            self._after(self._random.randrange(0, 3 * SECOND), lambda: self._hear(service))

    def _hear(self, service: Service) -> None:
        service.events.append(self._now)
        self._give(ev.ServiceStopHint(subject_kind="service", name=service.name, is_supervised=service.is_supervised))

    def _stops(self) -> None:
        """Begin a system shutdown, in which the services die before the cluster stops them."""
        self._is_stopping = True
        for service in self._services.values():
            self._after(self._random.randrange(0, 5 * SECOND), lambda each=service: self._dies(each))  # type: ignore[misc]

    def _ask(self, service: Service, operation: str, interval: int = 0) -> None:
        self._number += 1
        request = make_request(
            key=f"{self._number}:1:0:u",
            node=NODE,
            resource=service.name,
            agent_class="lsb",
            provider=None,
            agent="x",
            operation=operation,
            interval_ms=interval // MILLISECOND,
        )
        if interval:
            service.is_watched, service.due = True, self._now
        elif operation == "stop":
            service.is_watched = False
        self._commit(request)

    def _commit(self, entry: ActionRequest | ActionCancel) -> None:
        self._give(ev.EntryCommitted(entry=entry, view_index=1, is_own=False))

    def _logged(self, entry: Entry) -> None:
        assert isinstance(entry, ActionResult)
        service = self._services[entry.resource]
        self._after(MILLISECOND, lambda: self._give(ev.EntryApplied(entry=entry, view_index=1, is_own=True)))
        pause = self._random.randrange(20, 400) * MILLISECOND
        match entry.operation:
            case "monitor" if entry.rc:
                self._judge_failure(service)
                if service.is_watched and not self._is_stopping:
                    service.is_watched = False
                    self._after(pause, lambda: self._ask(service, "stop"))
            case "stop":
                self._after(pause, lambda: self._ask(service, "start"))
            case "start":
                self._after(pause, lambda: self._ask(service, "monitor", service.interval))

    def _give(self, event: ev.Event | ev.InternalEvent) -> None:
        for effect in self._executor.handle(event, EventContext(self._now)):
            match effect:
                case fx.SetTimer(name=name, at=at):
                    self._timers[name] = at
                    self._after(max(0, at - self._now), lambda name=name, at=at: self._fire(name, at))  # type: ignore[misc]
                case fx.CancelTimer(name=name):
                    self._timers.pop(name, None)
                case fx.RunAgent():
                    self._run(effect)
                case fx.SubmitEntry(entry=entry):
                    self._logged(entry)

    def _fire(self, name: str, at: int) -> None:
        if self._timers.get(name) == at:
            del self._timers[name]
            self._give(ev.TimerFired(name=name))

    def _run(self, effect: fx.RunAgent) -> None:
        service = self._services[effect.resource]
        duration = self._random.randrange(5 * MILLISECOND, MONITOR_NS)
        if effect.operation == "monitor":
            service.is_early = self._now < service.due
            if service.is_early:
                service.early.append(self._now)
                self._judge_early(service)
            self._after(self._random.randrange(0, duration), lambda: self._looks(effect, service, duration))
            return

        def end() -> None:
            service.lives = effect.operation == "start"
            if service.lives:
                service.started = self._now
            self._exit(effect, 0)

        self._after(duration, end)

    def _looks(self, effect: fx.RunAgent, service: Service, duration: int) -> None:
        rc = 0 if service.lives else NOT_RUNNING
        service.found_dead |= rc != 0

        def end() -> None:
            if service.due <= self._now:
                service.due = self._now + service.interval
            self._exit(effect, rc)

        self._after(duration, end)

    def _exit(self, effect: fx.RunAgent, rc: int) -> None:
        self._give(ev.AgentExited(key=effect.key, rc=rc, started_at=1, is_system_shutdown=self._is_stopping))

    def _after(self, delay: int, act: Callable[[], None]) -> None:
        self._number += 1
        heapq.heappush(self._queue, (self._now + delay, self._number, act))

    def _judge_failure(self, service: Service) -> None:
        if not service.found_dead:
            self._break("failed-without-agent", service)
        if service.is_early and self._is_stopping:
            self._break("failed-at-shutdown", service)
        recent_deaths = [at for at in service.deaths if self._now - at < 5 * SECOND]
        if (
            service.is_early
            and service.is_supervised
            and len(recent_deaths) == 1
            and any(at >= recent_deaths[0] for at in service.restarts)
        ):
            self._break("supervised-failed", service)

    def _judge_early(self, service: Service) -> None:
        if self._now - service.started < SETTLES_NS:
            self._break("began-in-action", service)
        if service.is_supervised:
            return  # a supervised service is monitored again after a bad result
        recent_monitors = [at for at in service.early if self._now - at < 59 * SECOND]
        if (
            len(recent_monitors) > 10
            or len(recent_monitors) > 1
            and recent_monitors[-1] - recent_monitors[-2] < SECOND - 2 * MONITOR_NS
        ):  # the earlier of the two may have been delayed
            self._break("storm", service)

    def _check(self) -> None:
        for service in self._services.values():
            if service.lives or not service.is_watched or self._is_stopping or service.is_supervised:
                continue
            if self._now > max(service.due, service.died) + 3 * MONITOR_NS:
                self._break("later-than-polling", service)
            is_quiet = (
                sum(self._now - at < 120 * SECOND for at in service.events) < 5
                and service.died - service.started > 2 * SETTLES_NS
            )
            if service.is_told and is_quiet and self._now > service.died + NEWS_NS + SECOND + 4 * MONITOR_NS:
                self._break("late", service)

    def _break(self, code: str, service: Service) -> None:
        raise Broken(f"{code}: {service.name} at {(self._now - 1_000 * SECOND) / SECOND:.3f} s")


NOTHING = ev.StoredState(promised_epoch=0, position=None, cib=None)  # type: ignore[arg-type]
RIGHTS = ev.ClusterSituation(
    view=None,
    synced=True,
    node=NODE,
    dc=NODE,
    online=(NODE,),
    nodes_in_grace_period=(),
    absent=(),
    boot_ids=(),
    incarnation=1,
    rights=ev.PartitionRights(
        may_keep_services=True, may_fence=True, may_write=True, may_take_over=True, quorate=True, policy="stop"
    ),
)


def broken(seeds: Sequence[int]) -> str:
    """Return the first violation with its seed, or "" if there is none."""
    for seed in seeds:
        try:
            Run(seed).play()
        except Broken as error:
            return f"seed {seed}: {error}"
    return ""


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="service_news", description="Services that end, and news of it that cannot be trusted."
    )
    parser.add_argument("--seeds", type=int, default=1000, help="how many; default: 1000")
    parser.add_argument("--first", type=int, default=0, help="the first one")
    arguments = parser.parse_args()
    violation = broken(range(arguments.first, arguments.first + arguments.seeds))
    print(violation or f"{arguments.seeds} seeds, no rule broken")
    return 1 if violation else 0


if __name__ == "__main__":
    sys.exit(main())
