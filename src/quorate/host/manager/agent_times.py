"""Measures how long this node's resource agents take, and keeps the statistics on disk (`model/state/durations`).

`AgentDurationRecorder` sits between the manager daemon and the agent runner. It writes its file periodically in a
thread, and on exit. A machine crash loses at most an hour of measurements.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

from quorate.base import atomic_file
from quorate.base.shortages import try_start_thread
from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host import clock
from quorate.host.event_loop.timers import Loop
from quorate.model.cib import Cib
from quorate.model.state import durations

# time until the first write, between writes, and allowed for the write on exit
FIRST_WRITE_DELAY_S, WRITE_INTERVAL_S, FINAL_WRITE_TIMEOUT_S = 300.0, 3600.0, 1.0
UNPRUNED_ENTRIES_MAX = 256  # how many entries may be added before those of deleted resources are dropped
SUCCESS_CODES = (0, 8)  # agent exit codes that mean success; 8 is a monitor's "running promoted"


class AgentRunnerProtocol(Protocol):
    def perform(self, effect: fx.RunAgent | fx.RunFenceAgent | fx.KillAgent | fx.LoadMetadata) -> None: ...

    def close(self) -> None: ...


class AgentDurationRecorder:
    """Measures how long agent actions take, and stores the durations in a file.

    `wrap` places it in front of the agent runner. The runner passes its events to `on_event`, which forwards them to
    `post`. `current_cib` shows which resources still exist.
    """

    def __init__(
        self,
        loop: Loop,
        state_dir: Path,
        post: Callable[[ev.Event], None],
        current_cib: Callable[[], Cib | None] = lambda: None,
    ) -> None:
        self._current_cib = current_cib
        self._pruned_size = 0
        self._file = state_dir / durations.FILE_NAME
        self._loop, self._post = loop, post
        self._runner: AgentRunnerProtocol | None = None
        self._in_flight: dict[str, fx.RunAgent] = {}
        self._durations: dict[str, durations.ActionStats] = {}
        self._has_unsaved_changes = False
        with contextlib.suppress(OSError):
            self._durations = durations.parse_durations(self._file.read_bytes())

    def wrap(self, runner: AgentRunnerProtocol) -> AgentDurationRecorder:
        """Forward agent requests to `runner` from now on, start the periodic writes, and return this object."""
        self._runner = runner
        self._loop.call_later(FIRST_WRITE_DELAY_S, self._write_periodically)
        return self

    def perform(self, effect: fx.RunAgent | fx.RunFenceAgent | fx.KillAgent | fx.LoadMetadata) -> None:
        if isinstance(effect, fx.RunAgent):
            self._in_flight[effect.key] = effect
        assert self._runner is not None
        self._runner.perform(effect)

    def on_event(self, event: ev.Event) -> None:
        if isinstance(event, ev.AgentExited) and (effect := self._in_flight.pop(event.key, None)) is not None:
            self._record_duration(effect, event)
        self._post(event)

    def _record_duration(self, effect: fx.RunAgent, event: ev.AgentExited) -> None:
        action_key = durations.action_key(effect.resource, effect.operation, effect.interval_ms)
        previous_stats = self._durations.get(action_key, durations.ActionStats())
        if event.timed_out:
            self._durations[action_key] = durations.with_timeout(previous_stats, effect.timeout_ms)
        elif event.rc in SUCCESS_CODES and not event.killed:
            self._durations[action_key] = durations.with_run(previous_stats, event.execution_ms, clock.wall())
        else:
            return
        self._has_unsaved_changes = True
        if len(self._durations) > self._pruned_size + UNPRUNED_ENTRIES_MAX and (cib := self._current_cib()) is not None:
            self._forget_deleted_resources(cib)

    def _forget_deleted_resources(self, cib: Cib) -> None:
        # The parts of a bundle appear only in the history.
        names = {element.get("id", "").partition(":")[0] for element in cib.root.iter("primitive", "lrm_resource")}
        self._durations = {key: stats for key, stats in self._durations.items() if key.partition(" ")[0] in names}
        self._pruned_size = len(self._durations)

    def close(self) -> None:
        if self._runner is not None:
            self._runner.close()
        if writer := try_start_thread("agent-times", self._write, dict(self._durations)):
            writer.join(FINAL_WRITE_TIMEOUT_S)  # a hanging disk must not delay the exit

    def _write_periodically(self) -> None:
        if self._has_unsaved_changes:
            self._has_unsaved_changes = try_start_thread("agent-times", self._write, dict(self._durations)) is None
        self._loop.call_later(WRITE_INTERVAL_S, self._write_periodically)

    def _write(self, snapshot: durations.DurationsByAction) -> None:
        # no decision depends on this file, and other code reports a full disk
        with contextlib.suppress(OSError):
            atomic_file.write(self._file, durations.encode_durations(snapshot), 0o644, durable=False)
