"""Tests of how the manager records the durations of agent actions."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host.manager.agent_times import AgentDurationRecorder
from quorate.model.state.durations import FILE_NAME, action_key, parse_durations
from tests import build


class Turns:
    def call_later(self, delay: float, callback: Callable[..., Any], *args: Any) -> None:
        pass


class Runner:
    def __init__(self) -> None:
        self.done: list[object] = []

    def perform(self, effect: object) -> None:
        self.done.append(effect)

    def close(self) -> None:
        self.done.append("closed")


def run(name: str, operation: str, interval_ms: int = 0) -> fx.RunAgent:
    return fx.RunAgent(
        key=name,
        resource="db:1",
        agent_class="ocf",
        provider="x",
        agent="y",
        operation=operation,
        interval_ms=interval_ms,
        timeout_ms=20_000,
        parameters={},
        meta={},
    )


def test_only_durations_that_matter_for_timeouts_are_recorded(tmp_path: Path) -> None:
    runner, delivered = Runner(), list[ev.Event]()
    times = AgentDurationRecorder(Turns(), tmp_path, delivered.append).wrap(runner)
    actions = [run("a", "start"), run("b", "start"), run("c", "monitor", 10_000), run("d", "stop"), run("e", "stop")]
    for effect in actions:
        times.perform(effect)
    ended = [
        ev.AgentExited(key="a", rc=0, execution_ms=700),
        ev.AgentExited(key="b", rc=1, execution_ms=9000),  # the duration of a failed start means nothing
        ev.AgentExited(key="c", rc=8, execution_ms=30),
        ev.AgentExited(key="d", rc=1, timed_out=True, execution_ms=20_001),
        ev.AgentExited(key="e", rc=0, killed=True, execution_ms=5000),
        ev.AgentExited(key="unknown", rc=0, execution_ms=5000),
    ]
    for event in ended:
        times.on_event(event)
    times.close()
    assert runner.done == [*actions, "closed"] and delivered == ended
    durations = parse_durations((tmp_path / FILE_NAME).read_bytes())
    summary = {
        name: (stats.runs, stats.longest_ms, stats.timeouts, stats.longest_timeout_ms)
        for name, stats in durations.items()
    }
    assert summary == {
        action_key("db", "start"): (1, 700, 0, 0),
        action_key("db", "monitor", 10_000): (1, 30, 0, 0),
        action_key("db", "stop"): (0, 0, 1, 20_000),
    }
    again = AgentDurationRecorder(Turns(), tmp_path, delivered.append).wrap(runner)
    again.perform(run("f", "start"))
    again.on_event(ev.AgentExited(key="f", rc=0, execution_ms=800))
    again.close()
    assert parse_durations((tmp_path / FILE_NAME).read_bytes())[action_key("db", "start")].runs == 2


def test_the_durations_of_deleted_resources_are_forgotten(tmp_path: Path) -> None:
    cib = build.cib(build.primitive("db"))
    recorder = AgentDurationRecorder(Turns(), tmp_path, lambda event: None, lambda: cib).wrap(Runner())
    for resource in ("db:1", *(f"r{number}" for number in range(1_000))):
        recorder.perform(msgspec.structs.replace(run("k", "start"), resource=resource))
        recorder.on_event(ev.AgentExited(key="k", rc=0))
    assert action_key("db", "start") in recorder._durations and len(recorder._durations) < 300
