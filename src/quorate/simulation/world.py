"""The core of the simulator: virtual time, seeded randomness, and computers that can be paused and crashed.

This module decides the order of all events. The seed and the code determine the whole run: all randomness comes from
named streams that are derived from the seed, ties are broken by the order of scheduling, and nothing depends on hashes
or addresses. `World.digest` is a checksum of the trace, so that one number compares two runs.
"""

from __future__ import annotations

import heapq
import random
import traceback
import zlib
from collections import deque
from collections.abc import Callable

Action = Callable[[], None]

TRACE_LINES = 4000
_NEVER = 1 << 62
BACKLOG_MAX = 400  # the number of datagrams that the socket buffers of a paused computer hold


class Violation(AssertionError):
    """A broken invariant. `code` names the rule, and `detail` says what happened.

    Some checkers pass a whole sentence as `code`, and no `detail`.
    """

    def __init__(self, code: str, detail: str = "") -> None:
        super().__init__(f"{code}: {detail}" if detail else code)
        self.code = code


def format_violation(error: Exception) -> str:
    """Format the error that has ended a run. An error that is not a `Violation` is a bug, so its source location is
    included.
    """
    if isinstance(error, Violation):
        return str(error)
    frame = traceback.extract_tb(error.__traceback__)[-1]
    return f"exception: {type(error).__name__}: {error} ({frame.filename.rsplit('/', 1)[-1]}:{frame.lineno})"


class World:
    """The virtual clock (in nanoseconds), the queue of scheduled actions, and the trace of what has happened."""

    def __init__(self, seed: int | str) -> None:
        self.seed = seed
        self.now = 0
        self.step_count = 0
        self.digest = 0
        self.trace: deque[str] = deque(maxlen=TRACE_LINES)
        # Each start of a simulated process gets a random id. This maps the id to its computer's `boot_count` at that
        # time.
        self.incarnation_boots: dict[int, int] = {}
        self._queue: list[tuple[int, int, Action]] = []
        self._sequence = 0
        self._cancelled: set[int] = set()  # the handles of cancelled actions that are still in the queue
        self._streams: list[tuple[str, random.Random]] = []
        self._fault_phase = 0  # counts the calls of `drop_fault_steps`
        self._watchers: list[tuple[int, int, Action]] = []  # (next time, interval, watcher)
        self._watch_at = _NEVER  # the earliest of these times

    def random_stream(self, name: str) -> random.Random:
        """Return a separate random generator, so that the draws of one component do not shift those of another."""
        rng = random.Random(f"{self.seed}/{name}")
        self._streams.append((name, rng))
        return rng

    def reseed(self, seed: int | str) -> None:
        """Derive all further randomness from another seed. Actions that are already scheduled stay."""
        self.seed = seed
        for name, rng in self._streams:
            rng.seed(f"{seed}/{name}")

    def at(self, due_at: int, action: Action) -> int:
        """Schedule an action, and return a handle for `cancel`."""
        self._sequence += 1
        heapq.heappush(self._queue, (max(due_at, self.now), self._sequence, action))
        return self._sequence

    def after(self, delay: int, action: Action) -> int:
        self._sequence = handle = self._sequence + 1
        heapq.heappush(self._queue, (self.now + delay if delay > 0 else self.now, handle, action))
        return handle

    def schedule_fault_step(self, delay: int, action: Action) -> None:
        """Schedule a later step of a fault that disturbs the cluster. A step that repairs something uses `after`."""
        phase = self._fault_phase
        self.after(delay, lambda: action() if self._fault_phase == phase else None)

    def drop_fault_steps(self) -> None:
        """Drop the fault steps that have not run yet, so that none of them disturbs the check of a healed cluster."""
        self._fault_phase += 1

    def watch(self, interval_ns: int, watcher: Action) -> None:
        """Call a function that only reads at regular times. It is no scheduled action, so the run stays the same."""
        self._watchers.append((self.now + interval_ns, interval_ns, watcher))
        self._watch_at = min(self._watch_at, self.now + interval_ns)

    def _call_watchers(self, before: int) -> None:
        """Call the watchers that are due before a time. They see the effects of all actions of their own instant."""
        while self._watch_at < before:
            self.now = max(self.now, self._watch_at)
            for index, (due_at, interval_ns, watcher) in enumerate(self._watchers):
                if due_at <= self.now:
                    self._watchers[index] = (self.now + interval_ns, interval_ns, watcher)
                    watcher()
            self._watch_at = min(due_at for due_at, _, _ in self._watchers)

    def cancel(self, handle: int) -> None:
        self._cancelled.add(handle)

    def step(self, until: int | None = None) -> bool:
        """Run the next scheduled action, unless it is later than `until`. Return whether one was run."""
        while self._queue:
            due_at, handle, action = self._queue[0]
            if until is not None and due_at > until:
                return False
            heapq.heappop(self._queue)
            if handle in self._cancelled:
                self._cancelled.discard(handle)
                continue
            if due_at > self._watch_at:
                self._call_watchers(due_at)
            self.now = due_at
            self.step_count += 1
            action()
            return True
        return False

    def run_until(self, end_at: int) -> None:
        queue, cancelled = self._queue, self._cancelled  # `step`, inlined: a run spends most of its time here
        while queue and queue[0][0] <= end_at:
            due_at, handle, action = heapq.heappop(queue)
            if handle in cancelled:
                cancelled.discard(handle)
                continue
            if due_at > self._watch_at:
                self._call_watchers(due_at)
            self.now = due_at
            self.step_count += 1
            action()
        self._call_watchers(end_at)
        self.now = max(self.now, end_at)

    def wait_for(self, condition: Callable[[], object], timeout_ns: int, poll_ns: int) -> bool:
        """Let time pass until the condition holds, and return whether it did so in time."""
        deadline = self.now + timeout_ns
        while not condition():
            if self.now >= deadline:
                return False
            self.run_until(self.now + poll_ns)
        return True

    def note(self, source: object, text: str) -> None:
        """Append one line to the trace."""
        line = f"{self.now / 1e6:10.3f} {source} {text}"
        self.trace.append(line)
        self.digest = zlib.crc32(line.encode(), self.digest)


class Computer:
    """A simulated machine that is on or off, and running or paused. Events reach it through `receive` and named timers.

    While it is paused, it buffers what arrives. Datagrams beyond BACKLOG_MAX are lost, as in a full socket buffer. When
    it resumes, it handles the buffered events first and then its overdue timers, all at that moment. A crash discards
    everything. `boot_count` counts the starts.
    """

    def __init__(self, world: World, name: str) -> None:
        self.world = world
        self.name = name
        self.is_on = False
        self.is_paused = False
        self.boot_count = 0
        self._timers: dict[str, int] = {}
        self._backlog: list[Action] = []
        self._overdue: list[tuple[str, Action]] = []

    def switch_on(self) -> None:
        self.is_on = True
        self.is_paused = False
        self.boot_count += 1

    def crash(self) -> None:
        self.is_on = False
        self.is_paused = False
        self._backlog.clear()
        self._overdue.clear()
        for name in list(self._timers):
            self.cancel_timer(name)

    def pause(self) -> None:
        self.is_paused = True

    def resume(self) -> None:
        if not self.is_paused:
            return
        self.is_paused = False
        backlog, self._backlog = self._backlog, []
        overdue, self._overdue = self._overdue, []
        for action in backlog:
            if self.is_on:
                action()
        for _, action in overdue:
            if self.is_on:
                action()

    def receive(self, action: Action, *, may_be_lost: bool = False) -> None:
        """Handle an event that arrives now.

        If it `may_be_lost` (a datagram), it is dropped when the buffers of a paused computer are full.
        """
        if not self.is_on:
            return
        if self.is_paused:
            if not may_be_lost or len(self._backlog) < BACKLOG_MAX:
                self._backlog.append(action)
            return
        action()

    def set_timer(self, name: str, at: int, action: Action) -> None:
        self.cancel_timer(name)
        boot_count = self.boot_count

        def fire() -> None:
            if self.boot_count != boot_count or not self.is_on:
                return
            self._timers.pop(name, None)
            if self.is_paused:
                self._overdue.append((name, action))
            else:
                action()

        self._timers[name] = self.world.at(at, fire)

    def cancel_timer(self, name: str) -> None:
        handle = self._timers.pop(name, None)
        if handle is not None:
            self.world.cancel(handle)
        self._overdue = [entry for entry in self._overdue if entry[0] != name]
