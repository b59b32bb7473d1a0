"""Simulates one node's executor with monitors that time out, and samples that are lost, late, duplicated or stale.

`python -m tests.simulation.slow_services --seeds 10000` runs many seeds and exits with 1 if a rule is violated:

| Code | Violation |
|---|---|
| `failure-hidden` | A timeout was tolerated although the setting, the clients or the disk's state forbid that |
| `slow-failed` | A timeout that should be tolerated counted as a failure, although the last sample was only slow |
| `told-for-ever` | Timeouts were tolerated for more than an hour |
| `unexplained` | The operation history does not say what the last sample showed |
"""

from __future__ import annotations

import argparse
import random
import sys
from collections.abc import Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.executor import Executor
from quorate.core.parts import EventContext
from quorate.model.agents.waits import BlockDevice, FileSystem, ProcessSample, Socket, WaitSample
from quorate.model.entries import ActionResult
from quorate.model.ids import SECOND
from tests.entries import make_request

from .service_news import NODE, NOTHING, RIGHTS, Broken

MONITORS = 300
INTERVAL_S, LIMIT_S = 60, 20
HOUR_NS = 3600 * SECOND
DEGRADED = 190
_DISK = FileSystem(mount_point="/srv", type="ext4", source="/dev/sda1", device="8:1")
_WORDS = {
    "processor": "of a processor",
    "disk": "waited for the disk",
    "stopped-disk": "completed no request",
    "silent": "waited for an answer",
}


class Truth(msgspec.Struct, frozen=True):
    """The true state of the service.

    `kind` is what the monitor waits for. `answers` is whether the service answers its clients. `is_stopped` is whether
    the service's disk has stalled, regardless of what the monitor does.
    """

    kind: str
    answers: bool
    is_stopped: bool

    @property
    def is_only_slow(self) -> bool:
        return self.kind in ("processor", "disk") and self.answers and not self.is_stopped

    def look(self) -> WaitSample:
        disk = {"file": "/srv/x", "file_system": _DISK}
        match self.kind:
            case "processor":
                monitor = ProcessSample(pid=9, parent=1, name="sh", states="RRRR", cpu_ms=20, runqueue_wait_ms=900)
            case "silent":
                monitor = ProcessSample(
                    pid=9,
                    parent=1,
                    name="curl",
                    states="SSSS",
                    call="poll",
                    sockets=(Socket(kind="tcp", state="open", peer="10.0.0.1:80"),),
                )
            case _:
                monitor = ProcessSample(pid=9, parent=1, name="cat", states="DDDD", call="read", **disk)  # type: ignore[arg-type]
        service = ProcessSample(pid=5, parent=1, name="db", states="DDDD", belongs_to="service", call="fsync", **disk)  # type: ignore[arg-type]
        is_silent = self.is_stopped or self.kind == "stopped-disk"
        return WaitSample(
            main_pid=9,
            window_ms=1000,
            processes=(monitor, service) if self.is_stopped else (monitor,),
            devices={"8:1": BlockDevice(name="/dev/sda1", completed_requests=0 if is_silent else 40)},
            last_reply_age_ms=200 if self.answers else -1,
        )


class Run:
    """The simulation of one seed."""

    def __init__(self, seed: int) -> None:
        self._random = random.Random(seed)
        self._now = 1_000 * SECOND
        self._tells = self._random.random() < 0.8
        self._executor = Executor(NODE, lambda resource: 20_000, tolerates_timeout=lambda resource: self._tells)
        self._timer = ""
        self._old: list[str] = []  # keys of finished monitors
        self._told_since = 0
        self._recorded: ActionResult | None = None
        self._is_steady = self._random.random() < 0.2  # always slow, for hours

    def play(self) -> None:
        """Run the simulation. Raises Broken if a rule is violated."""
        self._give(ev.ManagerStarted(boot_id="b", incarnation=1, stored=NOTHING, wall_time=5_000))
        self._give(RIGHTS)
        request = make_request(
            node=NODE,
            resource="db",
            agent_class="lsb",
            provider=None,
            agent="x",
            operation="monitor",
            interval_ms=INTERVAL_S * 1000,
            timeout_ms=LIMIT_S * 1000,
        )
        run = self._give(ev.EntryCommitted(entry=request, view_index=1, is_own=False))
        for number in range(MONITORS):
            assert run is not None
            if number and (self._is_steady or self._random.random() < 0.6):
                self._is_late(run)
            else:
                self._now += SECOND
                self._give(ev.AgentExited(key=run.key, rc=0, started_at=1))
                self._told_since = 0
            self._old.append(run.key)
            self._now += INTERVAL_S * SECOND
            run = self._give(ev.TimerFired(name=self._timer))

    def _is_late(self, run: fx.RunAgent) -> None:
        chance, last = self._random.random, None
        for _ in range(2):
            self._now += LIMIT_S * SECOND // 2
            truth = Truth("processor", answers=True, is_stopped=False) if self._is_steady else self._truth()
            if chance() < 0.8 or self._is_steady:
                for _ in range(1 + (chance() < 0.2)):
                    self._give(ev.AgentSlow(key=run.key, sample=truth.look()))
                last = truth
            if self._old and chance() < 0.3:
                self._give(ev.AgentSlow(key=self._random.choice(self._old), sample=self._truth().look()))
        before = self._recorded
        self._give(ev.AgentExited(key=run.key, rc=1, timed_out=True, started_at=1, execution_ms=LIMIT_S * 1000))
        self._judge(last, is_new=self._recorded is not before)

    def _truth(self) -> Truth:
        chance = self._random.random
        return Truth(self._random.choice(sorted(_WORDS)), answers=chance() < 0.7, is_stopped=chance() < 0.2)

    def _judge(self, last: Truth | None, *, is_new: bool) -> None:
        assert self._recorded is not None
        was_tolerated = self._recorded.rc == DEGRADED
        is_slow = self._tells and last is not None and last.is_only_slow
        if was_tolerated and not is_slow:
            self._break("failure-hidden")
        if was_tolerated:
            self._told_since = self._told_since or self._now
            if self._now - self._told_since > HOUR_NS:
                self._break("told-for-ever")
        elif is_slow and not self._has_failed_before and self._now - (self._told_since or self._now) <= HOUR_NS:
            self._break("slow-failed")
        else:
            self._told_since = 0
        self._has_failed_before = not was_tolerated
        if is_new and last is not None and _WORDS[last.kind] not in self._recorded.reason:
            self._break("unexplained")

    _has_failed_before = False  # after a failure, a timeout is no longer tolerated

    def _break(self, code: str) -> None:
        raise Broken(f"{code} at {self._now / SECOND:.0f} s")

    def _give(self, event: ev.Event | ev.InternalEvent) -> fx.RunAgent | None:
        """Feed the executor an event, and return the agent run that it starts, if any."""
        run = None
        for effect in self._executor.handle(event, EventContext(self._now)):
            match effect:
                case fx.RunAgent():
                    run = effect
                case fx.SetTimer(name=name):
                    self._timer = name
                case fx.SubmitEntry(entry=ActionResult() as result):
                    self._recorded = result
                    self._give(ev.EntryApplied(entry=result, view_index=1, is_own=True))
        if isinstance(event, ev.AgentExited) and not event.timed_out:
            self._has_failed_before = False
        return run


def broken(seeds: Sequence[int]) -> str:
    """Return the first violation with its seed, or "" if there is none."""
    for seed in seeds:
        try:
            Run(seed).play()
        except Broken as rule:
            return f"seed {seed}: {rule}"
    return ""


def main() -> None:
    parser = argparse.ArgumentParser(description="Try slow services on one node's executor")
    parser.add_argument("--seeds", type=int, default=1000)
    parser.add_argument("--first", type=int, default=0)
    arguments = parser.parse_args()
    violation = broken(range(arguments.first, arguments.first + arguments.seeds))
    print(violation or f"{arguments.seeds} seeds, no rule broken")
    sys.exit(1 if violation else 0)


if __name__ == "__main__":
    main()
