"""One node's executor with services that end. Some are started again by a supervisor, and news of their ends are lost, doubled, late and
false.

`python -m tests.simulation.service_news --seeds 10000` runs many seeds, and ends with 1 if a rule is broken. The rules:

| Code | What happened |
|---|---|
| `failed-without-agent` | A service counts as failed, and no agent has found it so |
| `supervised-failed` | A monitor that an event began made a failure of a service that was started again within two seconds |
| `late` | A dead service was noticed later than its news and one monitor allow |
| `later-than-polling` | A dead service was noticed later than by the ordinary monitors alone |
| `storm` | Events began more than one monitor a second, or more than ten a minute |
| `began-in-action` | An event began a monitor just after a start |
| `failed-at-shutdown` | A monitor that an event began made a failure of what ended while the machine stops |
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

NODE = "a"
LENGTH_NS = 600 * SECOND
MONITOR_NS = 300 * MILLISECOND  # a monitor takes no longer
NEWS_NS = 60 * MILLISECOND  # news that is not late needs no longer
SETTLES_NS = 3 * SECOND
SUPERVISED_NS = 2 * SECOND
NOT_RUNNING = 7


class Broken(Exception):
    """A rule is broken: its code, and when."""


class Service(msgspec.Struct):
    """What is true of it. `died`: since when it is dead; `is_told`: news of that came in time and nothing held it up. `due`: when its next
    ordinary monitor begins at the latest. `restarts`: when its supervisor has started it again."""

    name: str
    interval: int
    is_supervised: bool
    lives: bool = False
    died: int = 0
    is_told: bool = False
    is_watched: bool = False  # by a monitor of the cluster
    started: int = -LENGTH_NS
    due: int = 0
    deaths: list[int] = []
    restarts: list[int] = []
    early: list[int] = []  # when monitors began before their time
    events: list[int] = []
    is_early: bool = False  # of the monitor that runs
    found_dead: bool = False  # by an agent


class Run:
    """One seed."""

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
        """Plays the seed. Raises Broken if a rule is broken."""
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
        """Whether it comes in time."""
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
        """News of nothing, now and then a storm of them."""
        self._after(self._random.randrange(5, 100) * SECOND, lambda: self._lies(service))
        for _ in range(200 if self._random.random() < 0.1 else 1):
            self._after(self._random.randrange(0, 3 * SECOND), lambda: self._hear(service))

    def _hear(self, service: Service) -> None:
        service.events.append(self._now)
        self._give(ev.ServiceStopHint(subject_kind="service", name=service.name, is_supervised=service.is_supervised))

    def _stops(self) -> None:
        """The machine shuts down, and what is not the cluster's to stop ends first."""
        self._is_stopping = True
        for service in self._services.values():
            self._after(self._random.randrange(0, 5 * SECOND), lambda each=service: self._dies(each))  # type: ignore[misc]

    def _ask(self, service: Service, operation: str, interval: int = 0) -> None:
        self._number += 1
        request = ActionRequest(
            key=f"{self._number}:1:0:u",
            node=NODE,
            executor=NODE,
            resource=service.name,
            agent_class="lsb",
            provider=None,
            agent="x",
            operation=operation,
            interval_ms=interval // MILLISECOND,
            timeout_ms=20_000,
            target_rc=0,
            parameters={},
            meta={},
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
        lately = [at for at in service.deaths if self._now - at < 5 * SECOND]
        if (
            service.is_early
            and service.is_supervised
            and len(lately) == 1
            and any(at >= lately[0] for at in service.restarts)
        ):
            self._break("supervised-failed", service)

    def _judge_early(self, service: Service) -> None:
        if self._now - service.started < SETTLES_NS:
            self._break("began-in-action", service)
        if service.is_supervised:
            return  # it is asked again after a bad answer
        lately = [at for at in service.early if self._now - at < 59 * SECOND]
        if (
            len(lately) > 10 or len(lately) > 1 and lately[-1] - lately[-2] < SECOND - 2 * MONITOR_NS
        ):  # the first had to wait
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
    """The first broken rule, with its seed; "" if all hold."""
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
    chosen = parser.parse_args()
    found = broken(range(chosen.first, chosen.first + chosen.seeds))
    print(found or f"{chosen.seeds} seeds, no rule broken")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
