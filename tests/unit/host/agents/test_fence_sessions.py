"""Tests that a monitor and a fencing share a device that allows one session."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.core import effects as fx
from quorate.host.agents import AgentRunner, fence_sessions
from tests.waiting import async_until

from .conftest import AgentRig

# The first call holds the session until another has been turned away, and then runs the command in the braces.
ONE_SESSION = """exec 9>session
flock -n 9 || {{ echo $$ >rejected; echo busy >&2; exit 1; }}
mkdir first 2>/dev/null || exit 0
until test -s rejected && read pid <rejected && ! test -e /proc/$pid; do sleep 0.01 9>&-; done
{}"""


@pytest.fixture(autouse=True)
def short_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fence_sessions, "RETRY_PAUSE_MS", 10)


def call(action: str, tries: int = 0) -> fx.RunFenceAgent:
    """Build a call. Each action has a resource of its own, with the same address."""
    return fx.RunFenceAgent(
        key=action,
        agent="fence_x",
        action=action,
        timeout_ms=60_000,
        parameters={"ip": "pdu"},
        device=action,
        monitor_tries=tries,
    )


def run_beside_monitor(rig: AgentRig, action: str, monitor_ending: str) -> list[tuple[str, int, bool]]:
    async def fence(runner: AgentRunner) -> None:
        await async_until(lambda: (rig.root / "first").exists())
        runner.perform(call(action))

    rig.fence(ONE_SESSION.format(monitor_ending))
    return [(event.key, event.rc, event.is_refused) for event in rig.run(call("monitor", 1), after=fence, answers=2)]


def test_the_core_repeats_a_fencing_when_the_monitor_is_done(rig: AgentRig) -> None:
    assert run_beside_monitor(rig, "off", "true") == [("monitor", 0, False), ("off", 1, True)]


@pytest.mark.parametrize("action", ["status", "list", "on"])
def test_an_action_that_stops_no_node_is_repeated(rig: AgentRig, action: str) -> None:
    assert run_beside_monitor(rig, action, "true") == [("monitor", 0, False), (action, 0, False)]


def test_a_failure_counts_if_the_monitor_fails_too(rig: AgentRig) -> None:
    assert run_beside_monitor(rig, "off", "false") == [("monitor", 1, False), ("off", 1, False)]


def test_a_hung_monitor_makes_way_and_runs_again(rig: AgentRig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fence_sessions, "FENCING_WAIT_FRACTION", 0.001)
    assert run_beside_monitor(rig, "off", "exec sleep 50") == [("off", 1, True), ("monitor", 0, False)]


def test_a_monitor_waits_for_a_fencing(rig: AgentRig) -> None:
    rig.fence("exec flock -n session sleep 0.1")
    assert [(event.key, event.rc) for event in rig.run(call("off"), call("monitor", 1))] == [("off", 0), ("monitor", 0)]


def test_a_waiting_monitor_can_be_killed(rig: AgentRig) -> None:
    rig.fence("cat >>calls")
    assert rig.exited(call("off"), call("monitor", 2), fx.KillAgent(key="monitor")).killed
    assert "monitor" not in (rig.root / "calls").read_text()


def test_a_monitor_that_the_core_kills_is_not_repeated(rig: AgentRig) -> None:
    rig.fence("exec sleep 50")
    assert rig.exited(call("monitor", 2), fx.KillAgent(key="monitor")).killed


@pytest.mark.parametrize(("tries", "rc"), [(1, 1), (2, 0)])
def test_a_failed_monitor_is_retried(rig: AgentRig, tries: int, rc: int) -> None:
    rig.fence("! mkdir first")
    assert rig.exited(call("monitor", tries)).rc == rc


def test_a_monitor_that_times_out_in_its_second_try_reports_the_time_of_both(rig: AgentRig) -> None:
    rig.fence("mkdir first || exec sleep 50; sleep 0.3; exit 1")
    result = rig.exited(replace(call("monitor", 2), timeout_ms=2000))
    assert result.timed_out and result.execution_ms > 1900
