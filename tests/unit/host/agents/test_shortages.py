"""An action that cannot begin is tried again within its timeout, and only while it is still allowed."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Iterator

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host import clock
from quorate.host.agents import AgentRunner, blocked_recoveries
from quorate.host.services.lifecycle import ServiceTracker
from quorate.model.ids import MILLISECOND

from .conftest import AgentRig, agent

End = Callable[[], None]


@pytest.fixture(params=[("posix_spawn", errno.EAGAIN), ("posix_spawn", errno.ENOMEM), ("eventfd", errno.EMFILE)])
def end_shortage(request: pytest.FixtureRequest, rig: AgentRig) -> Iterator[End]:
    function, number = request.param

    def refuse(*_: object, **__: object) -> None:
        raise OSError(number, os.strerror(number))

    rig.ocf("echo ran")
    rig.fence("echo ran")
    with pytest.MonkeyPatch.context() as shortage:
        shortage.setattr(os, function, refuse)
        yield shortage.undo


def test_a_monitor_succeeds_after_the_shortage(rig: AgentRig, end_shortage: End) -> None:
    exited = rig.exited(agent(), after=lambda _: end_shortage())
    assert (exited.rc, exited.output) == (0, "ran\n")


def test_a_stop_that_never_began_times_out_with_the_cause(rig: AgentRig, end_shortage: End) -> None:
    exited = rig.exited(agent("stop", timeout_ms=150))
    assert exited.timed_out and exited.rc == 1 and "execute" in exited.reason


def test_a_killed_action_never_begins(rig: AgentRig, end_shortage: End) -> None:
    exited = rig.exited(agent(), fx.KillAgent(key="k"), after=lambda _: end_shortage())
    assert exited.killed and not exited.output


def test_a_start_does_not_begin_once_the_node_has_lost_its_right(rig: AgentRig, end_shortage: End) -> None:
    refusal = ev.AgentExited(key="k", rc=1, is_refused=True)

    def lose_right(runner: AgentRunner) -> None:
        runner._check_start = lambda _: refusal
        end_shortage()

    assert rig.exited(agent("start"), after=lose_right) == refusal


def test_a_fence_agent_does_not_begin_after_its_turn(rig: AgentRig, end_shortage: End) -> None:
    def fence(runner: AgentRunner) -> None:
        start_by = clock.now() + 50 * MILLISECOND
        runner.perform(
            fx.RunFenceAgent(
                key="k", agent="fence_x", action="off", timeout_ms=60_000, parameters={}, start_by=start_by
            )
        )
        end_shortage()

    (exited,) = rig.run(after=fence, answers=1)
    assert isinstance(exited, ev.AgentExited) and exited.is_refused and not exited.output


@pytest.mark.parametrize("has_died", [False, True])
def test_only_a_dead_service_ends_the_wait_of_its_monitor_and_of_the_stops(rig, end_shortage, monkeypatch, has_died):
    monkeypatch.setattr(blocked_recoveries, "PATIENCE_NS", 0)
    monkeypatch.setattr(ServiceTracker, "has_died", lambda _, service: has_died and service == agent().resource)
    other_actions = [
        msgspec.structs.replace(agent(operation), key=operation, resource=f"other-{operation}")
        for operation in ("stop", "monitor")
    ]
    exits = rig.run(agent(), *other_actions, after=lambda _: end_shortage(), answers=3)
    assert {event.key: event.timed_out for event in exits} == {"k": has_died, "stop": has_died, "monitor": False}
