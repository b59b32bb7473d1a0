"""An unplanned outage lasts until the service runs again, and every tool begins with it."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from quorate.console.reading.snapshot import build_snapshot
from quorate.console.reading.status import build_console_status
from quorate.diagnosis.doctor import RunningClusterFacts, examine_cluster, format_point, summarize_health
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind
from quorate.model.messages.protocol import WaitReason
from quorate.model.sentences import say
from quorate.model.words import in_words
from quorate.tools.doctor import text
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.monitor.overview import assess_health
from quorate.tools.monitor.status import build_status
from quorate.tools.monitor.text import format_simple_status

from .clusters import facts
from .states import APP, AT, CRASH, DB, NOW, POWER, WEB, State, cluster, history, ran, recorded, up
from .verdict_helpers import ASKS, EVERYWHERE, ONE, ONE_UP, STARTING

RESTARTING = cluster(up("power") + STARTING, **ONE)
CRASHED = history("app", ran("app", "monitor", 7, interval_ms=9000), ran("app", "stop", at=AT + 1))
AFTER_CRASH = cluster(up("power") + STARTING, CRASHED, **ONE)
PROMOTING = history("db", ran("db", "start"), ran("db", "promote", 193, at=NOW, status=-1))
MOVE = Fact(at=AT * SECOND, kind=FactKind.COMMAND, actor="root@n1", changes=("app: port=81 (was 80)",))
NO_RECORD = {"incidents": None}
OUTAGES: dict[str, tuple[State, dict[str, Any], str]] = {
    "a restart after a cleanup": (RESTARTING, recorded(CRASH), "app"),
    "a restart without the record": (AFTER_CRASH, NO_RECORD, "app"),
    "a failover without the record": (cluster(up("power") + STARTING, away={2: "down"}, **ONE), NO_RECORD, "app"),
    "an incomplete record": (RESTARTING, recorded(CRASH, "other", omitted_interruptions=1), "app"),
    "a promotion": (cluster(up("power") + PROMOTING, resources=DB + POWER), recorded(CRASH, "db-clone"), "db-clone"),
    "a lost node without a wait": (
        cluster(up("power"), up("app"), away={2: "lost"}, **ONE),
        {"wait_reasons": ()},
        "app",
    ),
    "a failure that is held back": (
        cluster(ONE_UP, **ONE),
        {"slow_actions": (("app", say("services.held", resource="app", node="n1")),)},
        "app",
    ),
    "a planned move whose start hangs": (AFTER_CRASH, recorded(MOVE, is_planned=True), "app"),
    "a planned stop without a start": (cluster(standby=EVERYWHERE, **ONE), recorded(MOVE, is_planned=True), "app"),
}


def lines(state: State, more: dict[str, Any], now: int = NOW) -> list[str]:
    return [in_words(format_point(point, now)) for point in summarize_health(state.cib, now, state.reply(**more))]


@pytest.mark.parametrize("name", OUTAGES)
def test_no_tool_reports_health(name: str) -> None:
    state, more, service = OUTAGES[name]
    reply, now = state.reply(**more), LocalTime(NOW, UTC)
    status = build_status(state.cib.root, now, reply=reply)
    assert status.top_lines[0].startswith(service) and format_simple_status(status).startswith("CLUSTER WARN")
    assert assess_health(reply).is_service_down
    headline = build_console_status(build_snapshot(reply, now), {}).verdict
    assert headline.level == "error" and headline.text.startswith(service)
    given = facts(configuration=state.cib, running_cluster=RunningClusterFacts(status=reply), now=NOW)
    diagnosis, gathered = examine_cluster(given), GatheredFacts(facts=given, sources="")
    assert text.exit_code(diagnosis, gathered) == 2
    assert text.format_report(diagnosis, gathered).startswith(f"!! {service}")
    assert text.format_verdict(diagnosis, gathered).startswith(f"NOT SAFE: {service} is down")


def test_the_line_has_the_age_the_cause_the_progress_and_a_step() -> None:
    assert lines(AFTER_CRASH, recorded(CRASH, change=MOVE)) == [
        "app has been down for 1 min. It began after a change by root@n1: app: port=81 (was 80). app failed on n2: "
        "/data is full. The start of app on n1 has used 15 of 20 s. Fix the cause if it persists, but start nothing "
        "by hand: the cluster is still trying"
    ]


@pytest.mark.parametrize(
    ("state", "more"),
    [(AFTER_CRASH, recorded(MOVE, is_planned=True)), (AFTER_CRASH, {"incidents": ()}), (RESTARTING, NO_RECORD)],
)
def test_a_planned_start_is_no_outage(state: State, more: dict[str, Any]) -> None:
    assert lines(state, more, AT + 30) == ["app is being started"]


def test_the_pause_between_a_stop_and_a_start_is_an_outage_unless_it_is_planned() -> None:
    state = cluster(up("power"), **ONE)
    assert lines(state, recorded(MOVE, is_planned=True), AT + 30) == ["app is being started"]
    assert lines(state, recorded(MOVE), AT + 120)[0].startswith("app has been down for 2 min")


def test_the_doctor_shows_a_slow_requested_start_without_alerting_anybody() -> None:
    (incident,) = recorded(MOVE, is_planned=True)["incidents"]
    start = Fact(at=incident.interruptions[0].since, kind=FactKind.ACTION_STARTED, resource="app", operation="start")
    reply = RESTARTING.reply(incidents=(replace(incident, facts=(MOVE, start)),))
    given = facts(configuration=RESTARTING.cib, running_cluster=RunningClusterFacts(status=reply), now=NOW)
    diagnosis, gathered = examine_cluster(given), GatheredFacts(facts=given, sources="")
    assert text.format_report(diagnosis, gathered).startswith("!! app has been down")
    assert [finding.is_transient for finding in diagnosis.findings if finding.is_down] == [True]


def test_the_status_says_once_why_a_start_hangs() -> None:
    why = say("slowness.stopped", process="appd")
    slow = say("slowness.takes-long", operation="start", resource="app", time="10s", limit="20s", why=why)
    reply = RESTARTING.reply(**recorded(MOVE), slow_actions=(("app", slow),), banners=(in_words(slow),))
    (line,) = build_status(RESTARTING.cib.root, LocalTime(NOW, UTC), reply=reply).top_lines
    assert line.startswith("app has been down") and in_words(why) in line


def test_a_stopped_group_names_the_member_that_failed() -> None:
    assert (
        "server does not run on any node. Start failed"
        in lines(cluster(up("power"), fails={"server": EVERYWHERE}), {})[0]
    )


def test_an_old_failure_is_not_given_as_the_cause() -> None:
    more = recorded(replace(MOVE, at=NOW * SECOND), is_planned=True)
    (line,) = lines(cluster(CRASHED, standby=EVERYWHERE, **ONE), more)
    assert "all are in standby" in line and "failed" not in line


def test_each_incident_has_its_own_line() -> None:
    other = recorded(replace(CRASH, resource="server", reason_text="killed"), "web", id="2")
    state = cluster(up("power"), fails={"app": EVERYWHERE, "server": EVERYWHERE}, resources=APP + WEB + POWER)
    first, second = lines(state, {"incidents": recorded(CRASH)["incidents"] + other["incidents"]})
    assert "app failed on n2: /data is full" in first and "server failed on n2: killed" in second


@pytest.mark.parametrize("operation", ["monitor", "start"])
def test_a_reason_is_given_once(operation: str) -> None:
    histories = [
        history("app", ran("app", "start", 1, reason=f"/data is full; pid={pid} exited"), ran("app", "stop", at=AT + 1))
        for pid in (7, 8)
    ]
    first_failure = replace(CRASH, operation=operation, reason_text="/data is full; pid=8 exited")
    line = lines(cluster(*histories, **ONE), recorded(first_failure))[0]
    assert line.count("/data is full") == 1 and "last on" not in line


def test_a_mere_start_is_no_change_and_an_ellipsis_gets_no_full_stop() -> None:
    start = replace(MOVE, changes=("app: target-role=Started (was target-role=Stopped)",))
    failure = replace(CRASH, reason_message=say("outage.sentences", first="full", second="see ..."))
    (line,) = lines(RESTARTING, recorded(failure, change=start))
    assert "It began when root@n1 asked to start app. app failed on n2: full. see ... The start" in line


def test_a_failing_fence_device_comes_before_the_question() -> None:
    state = cluster(up("power"), up("app"), away={2: "lost"}, **ONE)
    hint = say("manager.fencing-fails", device="power")
    message = say("manager.unfenced", node="n2", services="app", look=hint, command="")
    reply = state.reply(**ASKS, wait_reasons=(WaitReason(code="fencing", text="", localized_text=message),))
    assert reply.pending_decisions
    assert "fencing is failing" in in_words(summarize_health(state.cib, NOW, reply)[0].message)


@pytest.mark.parametrize(
    ("first_rc", "second_rc", "code"), [(0, 0, "found-twice"), (0, 1, "perhaps-twice"), (1, 1, "")]
)
def test_a_failed_probe_is_no_proof_of_a_second_copy(first_rc: int, second_rc: int, code: str) -> None:
    probes = (history("app", ran("app", "monitor", rc)) for rc in (first_rc, second_rc))
    state = cluster(*probes, up("power"), resources=APP + POWER)
    codes = [point.code for point in summarize_health(state.cib, NOW, state.reply())]
    assert [name for name in codes if name.endswith("-twice")] == [code] * bool(code)
