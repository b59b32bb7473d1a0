"""An action that cannot begin is tried again within its timeout, and only while it is still allowed."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Iterator
from types import SimpleNamespace

import msgspec
import pytest

from quorate.base.shortages import TryAgain
from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host import clock
from quorate.host.agents import AgentRunner, blocked_recoveries
from quorate.host.agents.cluster_queries import ClusterQueries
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
        runner._check_start = runner._launcher._check_start = lambda _: refusal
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


@pytest.mark.parametrize(("has_died", "can_fail_over"), [(False, True), (True, False), (True, True)])
def test_only_a_dead_service_that_can_fail_over_ends_the_wait(rig, end_shortage, monkeypatch, has_died, can_fail_over):
    rig.settings = msgspec.structs.replace(rig.settings, cluster=ClusterQueries(can_fail_over=lambda: can_fail_over))
    monkeypatch.setattr(blocked_recoveries, "PATIENCE_NS", 0)
    monkeypatch.setattr(ServiceTracker, "has_died", lambda _, service: has_died and service == agent().resource)
    other_actions = [
        agent("stop", key="stop", resource="second"),
        agent("stop", key="blocking stop", resource="third", meta={"on_fail": "block"}),
        agent("monitor", key="monitor", resource="fourth"),
    ]
    exits = rig.run(agent(), *other_actions, after=lambda _: end_shortage(), answers=4)
    assert {event.key for event in exits if event.timed_out} == ({"k", "stop"} if has_died and can_fail_over else set())


def test_a_service_that_was_left_dead_fails_no_stop_in_a_later_shortage(rig, monkeypatch):
    monkeypatch.setattr(blocked_recoveries, "PATIENCE_NS", 0)
    monkeypatch.setattr(ServiceTracker, "has_died", lambda *_: True)
    rig.settings = msgspec.structs.replace(rig.settings, cluster=ClusterQueries(can_fail_over=lambda: True))
    rig.ocf("echo ran")
    shortage = TryAgain("no process")
    shortage.__cause__ = OSError(errno.EAGAIN, "no process")

    def suffer_two_shortages(runner: AgentRunner) -> None:
        assert runner._blocked_recoveries.record_obstacle(agent(resource="unmanaged"), shortage)
        runner.perform(agent())
        assert not runner._blocked_recoveries.record_obstacle(agent("stop"), shortage)

    rig.run(after=suffer_two_shortages, answers=1)


def test_a_dead_service_ends_the_wait_no_earlier_than_polling_would_have_failed(monkeypatch):
    recoveries = blocked_recoveries.BlockedRecoveries(lambda _: True, lambda: True, lambda _: False)
    monitor, shortage = agent(interval_ms=60_000), TryAgain("no process")
    shortage.__cause__ = OSError(errno.EAGAIN, "no process")
    times_ms = iter([0, 1_000, 59_000, 60_000])
    monkeypatch.setattr(blocked_recoveries, "clock", SimpleNamespace(now=lambda: next(times_ms) * MILLISECOND))
    recoveries.on_action_started(monitor)
    assert [recoveries.record_obstacle(monitor, shortage) for _ in range(3)] == [False, False, True]


@pytest.mark.parametrize("case", ["alone", "watched", "unwatched", "dead", "can fail over", "remote", "probe"])
@pytest.mark.parametrize("number", [errno.ENOMEM, errno.EMFILE])
def test_a_monitor_is_inconclusive_if_its_failure_would_recover_nothing(rig, monkeypatch, case, number):
    def refuse(*_):
        raise OSError(number, os.strerror(number))

    rig.settings = msgspec.structs.replace(
        rig.settings,
        cluster=ClusterQueries(
            dc=lambda: None if case == "remote" else "n1",
            peers=lambda: ["n2"] if case.endswith("watched") else [],
            can_fail_over=lambda: case == "can fail over",
        ),
    )
    monkeypatch.setattr(ServiceTracker, "has_died", lambda *_: case == "dead")
    monkeypatch.setattr(ServiceTracker, "is_watched", lambda *_: case == "watched")
    monkeypatch.setattr(os, "eventfd", refuse)
    exited = rig.exited(agent(timeout_ms=1, interval_ms=0 if case == "probe" else 10_000))
    is_inconclusive = case not in ("dead", "probe") if number == errno.EMFILE else case in ("alone", "watched")
    assert exited.timed_out and exited.is_inconclusive == is_inconclusive
