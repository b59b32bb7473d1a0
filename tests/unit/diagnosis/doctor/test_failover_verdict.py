"""The doctor's answer to "will my failover work?" joins the prediction, the forecast and the comparison of the nodes."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.diagnosis.doctor import (
    FINDING_CODES,
    summarize_health,
    summarize_verdict,
    verdict_gaps,
)
from quorate.model.cib import Cib
from quorate.model.state.failover_verdict import FailoverAnswer, format_verdict, parse_verdict
from quorate.model.words import in_words
from quorate.tools.doctor.publishing import condense_verdict
from quorate.tools.doctor.verdict_text import failover_as_dict, format_failover
from tests import build

from .failover_helpers import CASES, HARMLESS, answer, facts_of, judge, lack, pair
from .states import APP, DB, NOW, PING, POWER, history, promoted, ran, resource, up
from .verdict_helpers import MATRIX


@pytest.mark.parametrize("name", CASES)
def test_the_answer(name):
    facts, expected = CASES[name]
    assert answer(facts) == expected


def test_clones():
    scores = {1: {"master-db": "10"}, 2: {"master-db": "5"}}
    state = pair(up("power", "ping") + promoted("db"), up("ping", "db"), resources=DB + PING + POWER, attributes=scores)
    assert [answer(facts_of(state), name) for name in ("db-clone", "ping-clone")] == [
        "ready prevented",
        "ready intended",
    ]
    state = pair(up("power") + promoted("db"), up("db"), resources=DB + POWER, attributes={1: scores[1]})
    assert answer(facts_of(state), "db-clone") == "not-ready prevented no-other-node"


def test_what_the_doctor_could_not_see_is_never_ready():
    (entry,) = judge(facts_of(pair()), ["n2: no answer"]).services
    assert (entry.answer.value, entry.overlap.value) == ("unknown", "unknown")


def test_the_time_is_the_wait_for_the_lost_node_and_the_start():
    (fenced,) = judge(facts_of(pair())).services
    (harmless,) = judge(facts_of(pair(up("power", "app"), resources=HARMLESS + POWER))).services
    token_ms = facts_of(pair()).settings.token_ms
    assert token_ms < harmless.outage_ms < token_ms + 2000
    assert fenced.outage_ms >= harmless.outage_ms + 10_000 and fenced.takeover.is_device_untimed


def test_a_start_that_was_never_timed_has_no_time():
    state = pair()
    for record in state.cib.root.iter("lrm_rsc_op"):
        del record.attrib["exec-time"]
    verdict = judge(facts_of(state))
    assert verdict.services[0].outage_ms is None
    assert "a time that is not known" in " ".join(format_failover(verdict, (), 200))


@pytest.mark.parametrize("name", ["no device", "no fencing", "no fencing, accepted", "harmless"])
def test_a_pair_without_protection_hears_it(name):
    verdict = judge(CASES[name][0])
    assert failover_as_dict(verdict)["unprotected"] and "Nothing protects" in format_failover(verdict, (), 100)[1]
    assert not judge(CASES["healthy"][0]).is_unprotected


def test_a_device_that_stops_nothing_is_no_protection():
    verdict = judge(facts_of(pair(resources=APP + build.device("power", "fence_dummy", pcmk_host_list="n1 n2"))))
    assert verdict.is_unprotected and verdict.services[0].answer is FailoverAnswer.NOT_READY


@pytest.mark.parametrize("name", MATRIX)
def test_no_state_is_ready_against_the_status_or_without_a_command(name):
    state, more, _ = MATRIX[name]
    facts = facts_of(state, more)
    points = summarize_health(facts.cib, NOW, facts.present_status)
    risks = ("next-failed", "next-banned", "next-unready", "next-resting", "next-configured", "next-unhealthy")
    named = {name for point in points if point.is_service_down or point.code in risks for name in point.services}
    verdict = judge(facts)
    for entry in verdict.services:
        assert (entry.answer is FailoverAnswer.READY) == all(
            gap.effect in (verdict_gaps.Effect.TWICE, verdict_gaps.Effect.CAVEAT) for gap in entry.gaps
        )
        assert entry.service not in named or entry.answer is FailoverAnswer.NOT_READY
        assert all(in_words(gap.finding.remedy) for gap in entry.gaps)
    assert all(len(line) <= 100 or "    " in line for line in format_failover(verdict, (), 100))


def test_the_tables_name_only_findings():
    assert verdict_gaps.CODES <= {*FINDING_CODES}


def test_the_status_shows_a_verdict_only_for_the_state_that_was_checked():
    def line(state, stored):
        reply = state.reply(failover_verdict=stored)
        cib, now = Cib.parse(reply.cib), NOW + 180
        summary = summarize_verdict(cib, now, reply, summarize_health(cib, now, reply))
        return summary.answer.value, in_words(summary.message)

    facts = facts_of(pair())
    stored = parse_verdict(format_verdict(condense_verdict(facts, judge(facts))))
    assert line(pair(), None)[0] == "unknown"
    assert line(pair(), stored)[0] == "ready" and line(pair(), stored)[1].endswith("checked 3 minutes ago")
    assert line(pair(up("power"), up("app")), stored)[0] == "unknown"
    assert line(pair(), replace(stored, is_tested=False))[0] == "unknown"
    for changed_state in (pair(standby=(2,)), pair(away={2: "down"})):
        for verdict in (stored, None):  # The verdict ends with the membership of the node that has made it.
            answer, text = line(changed_state, verdict)
            assert answer == "not-ready" and "n2" in text


@pytest.mark.parametrize(
    ("case", "level", "text"),
    [
        ("healthy", "ok", "All is well"),
        ("the standby lacks the unit", "warning", "Failover: NOT READY for app"),
        ("the nodes were not compared", "notice", "not known whether a failover would work"),
        ("differ", "warning", "Failover: AT RISK for app"),
    ],
)
def test_all_is_well_only_beside_a_failover_that_is_ready(case, level, text):
    facts = CASES[case][0] if case in CASES else facts_of(pair(), readiness_problems=(lack("n2", severity="warning"),))
    stored = condense_verdict(facts, judge(facts))
    reply = pair().reply(failover_verdict=stored)
    (point,) = points = summarize_health(Cib.parse(reply.cib), NOW, reply)
    assert point.level == level and text in in_words(point.message)
    assert summarize_verdict(Cib.parse(reply.cib), NOW, reply, points).is_current


def test_an_outdated_line_still_names_what_was_not_ready():
    facts = CASES["the standby lacks the unit"][0]
    reply = pair(up("power"), up("app")).reply(failover_verdict=condense_verdict(facts, judge(facts)))
    cib = Cib.parse(reply.cib)
    summary = summarize_verdict(cib, NOW, reply, summarize_health(cib, NOW, reply))
    assert summary.answer is FailoverAnswer.UNKNOWN and "NOT READY for app" in in_words(summary.message)


def test_the_last_node_is_told_that_it_is_alone():
    verdict = judge(facts_of(pair(away={2: "down"})))
    assert "no other node is online" in failover_as_dict(verdict)["services"][0]["text"]


def test_the_operator_knows_whether_local_data_is_replicated():
    agent = 'class="ocf" provider="heartbeat" type="mysql"'
    state = pair(
        up("power") + history("app", ran("app", "start"), agent=agent),
        resources=resource("app", "ocf:heartbeat:mysql") + POWER,
    )
    assert answer(facts_of(state)) == "not-ready prevented data-stays"
    assert answer(facts_of(state, settings='[doctor.accepted]\ndata-stays = "replicated"\n')) == "ready prevented"


def test_a_fencing_that_is_mapped_to_an_action_without_effect_blocks_the_failover():
    power = build.device("power", pcmk_host_list="n1 n2", pcmk_reboot_action="status")
    assert answer(facts_of(pair(resources=APP + power))) == "not-ready prevented node-without-device"
    power = build.device("power", pcmk_host_list="n1 n2", pcmk_reboot_timeout="soon")
    assert answer(facts_of(pair(resources=APP + power))) == "unknown prevented fencing-options"


def test_all_is_not_well_before_the_services_are_checked():
    facts = CASES["healthy"][0]
    before_the_first_service = replace(condense_verdict(facts, judge(facts)), services=(), state_digest=0)
    for stored in (None, before_the_first_service):
        reply = pair().reply(failover_verdict=stored)
        (point,) = summarize_health(Cib.parse(reply.cib), NOW, reply)
        assert (point.code, point.level) == ("failover-unknown", "notice")  # No shipped alert fires for a notice.
