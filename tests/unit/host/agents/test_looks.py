"""A slow action is sampled before its timeout, even if it runs under a keeper."""

from __future__ import annotations

import os
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from quorate.core.slowness import diagnose_wait
from quorate.host.agents import sampling
from quorate.host.agents.sampling import SampleTarget, SlowActionSampler
from quorate.model.words import in_words
from tests.waiting import growing

from .conftest import AgentRig, agent


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: only it may look at the processes of others")
@pytest.mark.parametrize("operation", ["monitor", "start"])
def test_the_cause_of_a_wait_is_sampled_in_time(rig: AgentRig, operation: str) -> None:
    """The sleeping process that the agent has already started is the service, not the cause of the wait."""
    rig.ocf(f"(setsid sleep 70 >/dev/null 2>&1 &)\ncat {rig.root}/fifo\ntrue")
    os.mkfifo(rig.root / "fifo")
    for timeout_ms in growing(8_000):  # Python may need long to start
        assert rig.exited(agent(operation, timeout_ms=timeout_ms)).timed_out
        if rig.looks:
            break
    diagnosis = diagnose_wait(rig.looks[-1])
    assert diagnosis is not None, rig.looks
    assert diagnosis.code == "fifo" and f"{rig.root}/fifo" in in_words(diagnosis.localized_message)


@pytest.mark.parametrize(("timeout_s", "limits_s"), [(20, [5]), (60, [17.8, 5]), (600, [30, 5])])
def test_an_early_sample_may_take_the_time_that_the_action_has_left(timeout_s: int, limits_s: list[float]) -> None:
    """When an action times out for lack of CPU, Python needs more than five seconds to start."""
    limits: list[float] = []
    loop = SimpleNamespace(call_later=lambda at, look, key, subject, limit: limits.append(limit))
    SlowActionSampler(loop, {}, lambda key, look: None).on_action_started("k", timeout_s, lambda: SampleTarget(1))  # type: ignore[arg-type]
    assert limits == pytest.approx(limits_s)


def test_samplers_that_hang_on_a_dead_disk_do_not_pile_up(monkeypatch):
    spawn, loop, on_sample = Mock(return_value=(2, (3, 4))), Mock(), Mock()
    monkeypatch.setattr(sampling, "spawn", spawn)
    monkeypatch.setattr(sampling, "os", Mock(waitpid=Mock(return_value=(0, 0))))  # No sampler can be killed.
    timers = []
    loop.call_later = lambda _, callback, *arguments: timers.append(lambda: callback(*arguments))
    sampler = SlowActionSampler(loop, {}, on_sample)
    for number in range(20):
        sampler.on_action_started(str(number), 20, lambda: SampleTarget(1))
        while timers:
            timers.pop()()
    assert (spawn.call_count, on_sample.call_count) == (sampling.HUNG_SAMPLERS_MAX, 0)
