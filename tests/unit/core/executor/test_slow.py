"""Tests that the log, the status and the history say what the processes of a slow action were waiting for."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.agents.waits import ProcessSample, Socket, WaitSample
from quorate.model.ids import SECOND
from quorate.model.words import in_words
from tests.messages import has_message
from tests.rig import all_of, only

from .rig import ExecutorRig, request, result

CURL = ProcessSample(
    pid=7,
    parent=6,
    name="curl",
    states="SSSS",
    call="poll",
    sockets=(Socket(kind="tcp", state="open", peer="10.0.0.9:80"),),
)
SILENT = WaitSample(main_pid=7, window_ms=1000, processes=(CURL,))
SHELL = ProcessSample(pid=7, parent=6, name="sh", states="RRRR", cpu_ms=30, runqueue_wait_ms=900)
STARVED = WaitSample(main_pid=7, window_ms=1000, processes=(SHELL,), last_reply_age_ms=40)
NOTHING_KNOWN = WaitSample(
    main_pid=7, window_ms=1000, processes=(ProcessSample(pid=7, parent=6, name="java", states="SSSS", call="futex"),)
)
WAITED = "curl (PID 7) waited for an answer from 10.0.0.9:80"


def late(rig: ExecutorRig, run: fx.RunAgent, *looks: WaitSample, **more: object) -> list[fx.Effect]:
    rig.now += 14 * SECOND
    for sample in looks:
        rig.give(ev.AgentSlow(key=run.key, sample=sample))
    rig.now += 6 * SECOND
    return rig.exit(run, 1, timed_out=True, execution_ms=20_000, **more)


def test_the_history_says_what_a_start_waited_for() -> None:
    rig = ExecutorRig()
    ended = result(late(rig, only(rig.commit(request()), fx.RunAgent), SILENT, errors="ERROR: no page\n"))
    assert (
        ended.reason.startswith(f"Resource agent did not complete within 20s: {WAITED}") and "no page" in ended.reason
    )
    assert in_words(ended.localized_reason) == ended.reason  # type: ignore[arg-type]


def test_log_and_status_report_it_before_the_action_finishes() -> None:
    rig = ExecutorRig()
    run = only(rig.commit(request()), fx.RunAgent)
    rig.now += 14 * SECOND
    report = only(rig.give(ev.AgentSlow(key=run.key, sample=SILENT)), fx.Report)
    assert report.code == "agent-slow" and report.fields["why"] == WAITED
    assert rig.give(ev.AgentSlow(key=run.key, sample=SILENT)) == []  # the same sample is not reported again
    ((resource, message),) = rig.executor.describe_delays(rig.now)
    assert resource == "r" and WAITED in in_words(message)
    ((_, later_message),) = rig.executor.describe_delays(rig.now + 50 * SECOND)
    assert (message.fields["time"], later_message.fields["time"]) == ("14s", "60s")
    rig.exit(run)
    assert rig.executor.describe_delays(rig.now) == ()


def test_without_a_matching_rule_only_the_facts_are_reported() -> None:
    rig = ExecutorRig()
    run = only(rig.commit(request()), fx.RunAgent)
    report = only(rig.give(ev.AgentSlow(key=run.key, sample=NOTHING_KNOWN)), fx.Report)
    assert report.code == "agent-slow-unexplained" and report.fields["processes"] == "java (PID 7): futex"
    assert rig.executor.describe_delays(rig.now) == ()
    assert result(late(rig, run)).reason == "Resource agent did not complete within 20s"


class Monitored(ExecutorRig):
    def __init__(self, *, tells: bool) -> None:
        super().__init__()
        self.executor._monitors._tolerates_timeout = lambda resource: tells
        self.done(request())
        self.done(request("monitor", 60_000))

    def again(self) -> fx.RunAgent:
        self.now += 60 * SECOND
        name = next(name for name in self.executor._job_queues.timers if "monitor" in name)
        return only(self.give(ev.TimerFired(name=name)), fx.RunAgent)


@pytest.mark.parametrize(
    ("tells", "look", "rc"),
    [
        (True, STARVED, 190),
        (False, STARVED, 1),
        (True, msgspec.structs.replace(STARVED, last_reply_age_ms=-1), 1),
        (True, msgspec.structs.replace(SILENT, last_reply_age_ms=40), 1),
        (True, msgspec.structs.replace(NOTHING_KNOWN, last_reply_age_ms=40), 1),
    ],
)
def test_a_service_that_is_only_slow_is_reported(tells: bool, look: WaitSample, rc: int) -> None:
    rig = Monitored(tells=tells)
    ended = result(late(rig, rig.again(), look))
    assert ended.rc == rc
    if rc == 190:
        assert (
            ended.status == 0
            and has_message(ended.reason, "slowness.told")
            and has_message(ended.reason, "slowness.no-processor")
        )
        assert not all_of(late(rig, rig.again(), look), fx.SubmitEntry)  # nothing new to log
        assert result(rig.exit(rig.again())).rc == 0
