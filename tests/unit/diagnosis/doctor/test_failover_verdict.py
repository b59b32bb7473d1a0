"""The doctor's answer to "will my failover work?" joins the prediction, the forecast and the comparison of the nodes."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.diagnosis.doctor import (
    FINDING_CODES,
    DoctorFacts,
    MachineFacts,
    MachineProblem,
    PeerFacts,
    RunningClusterFacts,
    examine_cluster,
    summarize_health,
    summarize_verdict,
    verdict_gaps,
)
from quorate.diagnosis.doctor.facts import NodeComparison, SkippedCheck
from quorate.diagnosis.doctor.failover_verdict import judge_failover
from quorate.model.cib import Cib
from quorate.model.sentences import say
from quorate.model.state.drills import ReadinessProblem
from quorate.model.state.failover_verdict import FailoverAnswer, format_verdict, parse_verdict
from quorate.model.state.fencings import FencingAttempts
from quorate.model.words import in_words
from quorate.tools.doctor.publishing import condense_verdict
from quorate.tools.doctor.verdict_text import failover_as_dict, format_failover
from tests import build

from . import clusters
from .states import APP, DB, NOW, PING, POWER, cluster, promoted, resource, up
from .verdict_helpers import MATRIX

TESTED = FencingAttempts(succeeded_at=NOW - 100, device="power")
HARMLESS = resource("app", overlap="harmless")
NEEDS_DATA = '<rsc_order id="o" first="data" then="app"/>'


def facts_of(state, more=None, settings="", **changes) -> DoctorFacts:
    size = len(state.presences)
    names = tuple(f"n{number}" for number in range(1, size + 1))
    reply = state.reply(**(more or {}))
    given = clusters.facts(clusters.sized(size) + settings, Cib.parse(reply.cib))
    peer = PeerFacts(settings_digest=given.settings.digest(), version=reply.version)
    known = {
        "now": NOW,
        "running_cluster": RunningClusterFacts(status=reply, peers=dict.fromkeys(names[1:], peer)),
        "fencing_attempts": dict.fromkeys(names, TESTED),
        "comparison": NodeComparison(at=NOW, nodes=names),
    }
    return replace(given, **known | changes)


def pair(*histories, resources=APP + POWER, **options):
    return cluster(*(histories or [up("power", "app")]), size=2, resources=resources, **options)


def judge(facts, uninspected=()):
    diagnosis = examine_cluster(facts)
    return judge_failover(facts, diagnosis.findings, [entry for entry, _ in diagnosis.accepted_findings], uninspected)


def answer(facts, service="app"):
    """Return the answer, the overlap, and the codes of the gaps that matter."""
    entry = next(entry for entry in judge(facts).services if entry.service == service)
    codes = dict.fromkeys(gap.finding.code for gap in entry.gaps if gap.effect is not verdict_gaps.Effect.CAVEAT)
    return " ".join((entry.answer.value, entry.overlap.value, *codes))


def lack(node, service="app", severity="error", code="drill.no-unit"):
    message = say(code, name="shop", reference="n1", path="/x", day="2030-01-01")
    return ReadinessProblem(node=node, services=(service,), severity=severity, localized_message=message)


def with_problem(facts, node, **fields):
    problem = MachineProblem(is_fatal=False, localized_message="it is missing; supply it", **fields)
    if node == "n1":
        return replace(facts, machine=MachineFacts(problems=(problem,)))
    running = facts.running_cluster
    peers = {**running.peers, node: replace(running.peers[node], problems=(problem,))}
    return replace(facts, running_cluster=replace(running, peers=peers))


THREE = cluster(up("power", "app"), resources=APP + POWER)
CHAIN = pair(up("power", "app", "data"), resources=APP + resource("data") + POWER, constraints=NEEDS_DATA)
UNTESTED = {"n2": TESTED}
FAILED = {"n1": FencingAttempts(failed_at=NOW - 5, failure_reason="no answer"), "n2": TESTED}
CASES = {
    "healthy": (facts_of(pair()), "ready prevented"),
    "the standby lacks the unit": (
        facts_of(pair(), readiness_problems=(lack("n2"),)),
        "not-ready prevented cannot-take-over",
    ),
    "only the active node has a problem": (facts_of(pair(), readiness_problems=(lack("n1"),)), "ready prevented"),
    "the nodes differ": (
        facts_of(pair(), readiness_problems=(lack("n2", severity="warning"),)),
        "unknown prevented failover-may-fail",
    ),
    "the difference is accepted": (
        facts_of(
            pair(),
            settings='[doctor.accepted]\nfailover-may-fail = "known"\n',
            readiness_problems=(lack("n2", severity="warning"),),
        ),
        "ready prevented",
    ),
    "an accepted lack still blocks": (
        facts_of(pair(), settings='[doctor.accepted]\ncannot-take-over = "known"\n', readiness_problems=(lack("n2"),)),
        "not-ready prevented cannot-take-over",
    ),
    "a certificate ends later": (
        facts_of(pair(), readiness_problems=(lack("n2", severity="warning", code="drill.certificate-ends"),)),
        "ready prevented",
    ),
    "what it needs cannot start": (
        facts_of(CHAIN, readiness_problems=(lack("n2", "data"),)),
        "not-ready prevented cannot-take-over",
    ),
    "the first choice cannot start it": (
        facts_of(THREE, readiness_problems=(lack("n2"),)),
        "unknown prevented cannot-take-over",
    ),
    "the second choice cannot start it": (facts_of(THREE, readiness_problems=(lack("n3"),)), "ready prevented"),
    "the nodes were not compared": (facts_of(pair(), comparison=NodeComparison()), "unknown prevented not-checked"),
    "a check was skipped": (
        facts_of(
            pair(),
            comparison=NodeComparison(
                nodes=("n1", "n2"), skipped_checks=(SkippedCheck(node="n2", services=("app",), text="no sandbox"),)
            ),
        ),
        "unknown prevented not-checked",
    ),
    "the other node is in standby": (facts_of(pair(standby=(2,))), "not-ready prevented no-other-node"),
    "it has failed there": (facts_of(pair(fails={"app": (2,)})), "not-ready prevented no-other-node"),
    "maintenance": (facts_of(pair(maintenance_mode="true")), "not-ready prevented not-managed"),
    "it is down": (facts_of(pair(up("power"), fails={"app": (1, 2)})), "not-ready prevented service-down"),
    "its node was never fenced": (facts_of(pair(), fencing_attempts=UNTESTED), "unknown prevented fencing-untested"),
    "the standby was never fenced": (facts_of(pair(), fencing_attempts={"n1": TESTED}), "ready prevented"),
    "its node's fencing has failed": (facts_of(pair(), fencing_attempts=FAILED), "not-ready prevented fencing-failed"),
    "the device is dead": (facts_of(pair(up("app"), fails={"power": (1, 2)})), "not-ready prevented device-stopped"),
    "the standby lacks the fence agent": (
        with_problem(facts_of(pair()), "n2", code="failover-lacks", place="power"),
        "not-ready prevented failover-lacks",
    ),
    "the active node lacks the fence agent": (
        with_problem(facts_of(pair()), "n1", code="failover-lacks", place="power"),
        "ready prevented",
    ),
    "the standby's disk is full": (
        with_problem(facts_of(pair()), "n2", code="disk-full", place="/var"),
        "unknown prevented disk-full",
    ),
    "no device": (facts_of(pair(up("app"), resources=APP)), "not-ready prevented no-fencing"),
    "no fencing": (
        facts_of(pair(up("app"), resources=APP, stonith_enabled="false")),
        "ready possible fencing-disabled",
    ),
    "no fencing, accepted": (
        facts_of(
            pair(up("app"), resources=APP, stonith_enabled="false", two_nodes_without_defence="accepted"),
            settings='[doctor.accepted]\nfencing-disabled = "chosen"\n',
        ),
        "ready possible fencing-disabled",
    ),
    "harmless": (facts_of(pair(up("app"), resources=HARMLESS)), "ready harmless"),
    "no quorum without its node": (
        facts_of(cluster(up("power", "app"), resources=APP + POWER, away={3: "down"})),
        "not-ready prevented node-absent quorum-thin",
    ),
    "the cluster does not run": (facts_of(pair(), running_cluster=None), "unknown unknown not-checked"),
}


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
    for changed_state in (pair(standby=(2,)), pair(up("power"), up("app")), pair(away={2: "down"})):
        assert line(changed_state, stored)[0] == "unknown"
