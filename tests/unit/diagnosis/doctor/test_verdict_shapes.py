"""The verdict on a failover in other shapes than a pair with one primitive, and the findings that bear on it."""

from __future__ import annotations

import pytest
from lxml import etree
from msgspec.structs import replace

from quorate.diagnosis.doctor import FINDING_CODES, Finding, Severity, summarize_health, summarize_verdict, verdict_gaps
from quorate.diagnosis.doctor.drills import READINESS_CODES
from quorate.diagnosis.doctor.facts import NodeComparison, SkippedCheck, planned_promises
from quorate.diagnosis.doctor.failover_verdict import judge_failover
from quorate.diagnosis.prediction.rehearsal import TRANSITIONS_MAX
from quorate.model.cib import Cib
from quorate.model.sentences import say
from quorate.model.store.won import WonKeysReport
from quorate.model.words import in_words
from quorate.tools.doctor.publishing import condense_verdict
from tests import build

from . import clusters
from .failover_helpers import THREE, answer, facts_of, judge, lack, pair, with_problem
from .states import APP, DB, NOW, PING, POWER, cluster, fence, promoted, resource, up

# Each finding is either in a table of `verdict_gaps`, or here with the reason why it is not.
UNRELATED = {
    "the prediction or the forecast has its effect": """shutdown-blocked instance-failed failure-left move-left
        not-interleaved even-votes odd-value fencing-delay-long self-fencing failover-slow failover-time-unused
        watchdog-slow overlap-refused""",
    "it is about harmless services, which may run twice": "overlap-now probe-undecided probe-untested probe-missing",
    "it is about a boot or a failback": """not-at-boot last-start no-wait-for-all last-man-without-wait no-stickiness
        storage-order changes-lost""",
    "it makes a needless failover more likely": """one-path addresses-crossed shared-path path-down token-short
        grace-short renewal-late store-impatient dlm-links port-closed""",
    "it is about another fault than a lost node": """no-monitor timeout-long stop-timeout-short watchdog-not-fencing
        failover-time-database store-no-wait dlm-no-freeze dlm-on-fail storage-port-slow file-system-full left-running
        claim-still-held storage-reservations-offered storage-reservations-used health-unproven""",
    "it is about upkeep": """drill-old machine no-service-groups unconfined denied old-stack old-unit-names
        clocks-differ zones-differ storage-no-home storage-lvm-owner accepted-unknown alert-undelivered
        files-saved""",
}


def test_each_finding_is_a_gap_or_is_known_to_be_none():
    unrelated_codes = [code for codes in UNRELATED.values() for code in codes.split()]
    assert sorted([*verdict_gaps.CODES, *READINESS_CODES, *unrelated_codes]) == sorted(FINDING_CODES)


def group(*members):
    return f'<group id="app">{"".join(members)}</group>' + POWER


def with_stop(name, on_fail, **meta):
    return resource(name, **meta).replace(
        "</operations>", f'<op id="{name}-stop" name="stop" interval="0" on-fail="{on_fail}"/></operations>'
    )


def clone(*histories, **options):
    return pair(*histories, resources=build.clone("app", resource("part"), **options) + POWER)


def in_guest():
    state = pair(up("power", "vm", "guest"), resources=APP + resource("vm", remote_node="guest") + POWER)
    histories = f'<lrm id="guest"><lrm_resources>{up("app")}</lrm_resources></lrm>'
    node_state = f'<node_state id="guest" uname="guest" remote_node="true" in_ccm="true">{histories}</node_state>'
    state.cib.status.append(etree.fromstring(node_state))
    return state


def doubted(code, target, state=None):
    message = say(
        f"manager.device-{code}", node="n2" if target == "n1" else "n1", target=target, device="power", why="?"
    )
    return facts_of(state or pair(), {"banners": (in_words(message),), "banner_messages": (message,)})


def arbitrated(state, *, is_silent=False):
    """Return the facts of a pair with a lock and watchdogs, whose nodes have made their promises."""
    settings = clusters.facts(clusters.ARBITRATED + clusters.WATCHDOG).settings
    promises = planned_promises(settings, state.cib, facts_of(state).options)
    facts = facts_of(state, {"arbiter": settings.arbiters[0], "silent": is_silent, "promises": promises})
    peers = {"n2": replace(facts.running_cluster.peers["n2"], settings_digest=settings.digest())}
    return replace(facts, settings=settings, running_cluster=replace(facts.running_cluster, peers=peers))


WATCHED = arbitrated(pair(up("app"), resources=APP, have_watchdog="true"))
UNIQUE = (up("power", "part:0"), up("part:1"))
ROOMY = clone(*UNIQUE, globally_unique="true", clone_node_max="2")
SKIPPED = NodeComparison(nodes=("n1", "n2"), skipped_checks=(SkippedCheck(node="n2", services=("part:0",), text="x"),))
CASES = {
    "it does not wait for fencing": (
        facts_of(pair(resources=resource("app", requires="quorum") + POWER)),
        "ready possible starts-before-fencing",
    ),
    "its first member does not wait": (
        facts_of(pair(up("power", "a", "b"), resources=group(resource("a", requires="nothing"), resource("b")))),
        "ready possible starts-before-fencing",
    ),
    "it follows a member that waits": (
        facts_of(pair(up("power", "a", "b"), resources=group(resource("a"), resource("b", requires="nothing")))),
        "ready prevented",
    ),
    "a failed stop is ignored": (
        facts_of(pair(resources=with_stop("app", "ignore") + POWER)),
        "ready possible failed-stop-ignored",
    ),
    "that of a member is ignored": (
        facts_of(pair(up("power", "a", "b"), resources=group(resource("a"), with_stop("b", "ignore")))),
        "ready possible failed-stop-ignored",
    ),
    "a failed stop of a harmless service is ignored": (
        facts_of(pair(resources=with_stop("app", "ignore", overlap="harmless") + POWER)),
        "ready harmless",
    ),
    "a failed stop blocks": (facts_of(pair(resources=with_stop("app", "block") + POWER)), "ready prevented"),
    "a disabled member could not start": (
        facts_of(
            pair(up("power", "a"), resources=group(resource("a"), resource("b", target_role="Stopped"))),
            readiness_problems=(lack("n2", "b"),),
        ),
        "ready prevented",
    ),
    "a clone of one instance": (facts_of(clone(up("power", "part"), clone_max="1")), "ready prevented"),
    "a unique instance has room": (facts_of(ROOMY), "ready prevented"),
    "a unique instance has none": (
        facts_of(clone(*UNIQUE, globally_unique="true")),
        "not-ready prevented no-other-node",
    ),
    "a unique instance was not checked": (facts_of(ROOMY, comparison=SKIPPED), "unknown prevented not-checked"),
    "its guest can move": (facts_of(in_guest()), "ready prevented"),
    "its guest may not start": (
        facts_of(in_guest(), readiness_problems=(lack("n2", "vm", severity="warning"),)),
        "unknown prevented failover-may-fail",
    ),
    "a failed start is retried for ever": (
        facts_of(pair(start_failure_is_fatal="false"), readiness_problems=(lack("n2"),)),
        "not-ready prevented cannot-take-over",
    ),
    "the standby cannot reach the device": (doubted("unreachable", "n1"), "not-ready prevented device-doubted"),
    "the active node cannot reach it": (doubted("unreachable", "n2"), "ready prevented"),
    "one of two others cannot reach it": (doubted("unreachable", "n1", THREE), "unknown prevented device-doubted"),
    "the device calls a running node off": (doubted("says-off", "n1"), "not-ready possible device-doubted"),
    "watchdogs replace the device": (WATCHED, "ready prevented"),
    "such a watchdog is missing": (
        with_problem(WATCHED, "n1", code="watchdog-missing", place="/dev/watchdog"),
        "ready possible watchdog-missing",
    ),
    "a watchdog that nothing relies on is missing": (
        with_problem(facts_of(pair()), "n1", code="watchdog-missing", place="/dev/watchdog"),
        "ready prevented",
    ),
    "the arbiter is silent": (arbitrated(pair(), is_silent=True), "not-ready prevented quorum-thin"),
    "five nodes, one offline": (
        facts_of(cluster(up("power", "app"), size=5, resources=APP + POWER, away={5: "down"})),
        "ready prevented",
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_the_answer(name):
    facts, expected = CASES[name]
    assert answer(facts) == expected


@pytest.mark.parametrize(("agent", "overlap"), [("ping", "intended"), ("Filesystem", "possible")])
def test_without_fencing_only_a_clone_with_data_is_in_danger(agent, overlap):
    resources = PING.replace('type="Dummy"', f'type="{agent}"')
    running = up("ping").replace('type="Dummy"', f'type="{agent}"')
    (verdict,) = judge(facts_of(pair(running, running, resources=resources, stonith_enabled="false"))).services
    assert verdict.overlap.value == overlap


@pytest.mark.parametrize(
    "options",
    [
        {"constraints": '<rsc_ticket id="t" rsc="app" ticket="site"/>'},
        {
            "constraints": '<rsc_location id="l" rsc="app"><rule id="r" score="-INFINITY">'
            '<date_expression id="e" operation="lt" end="2040-01-01"/></rule></rsc_location>'
        },
        {"resources": group(resource("a", target_role="Stopped"), resource("b"))},
        {"resources": group()},
    ],
)
def test_a_service_that_is_meant_to_be_off_raises_no_alarm(options):
    assert judge(facts_of(pair(up("power"), **options))).services == ()


def test_a_standby_that_lacks_many_services_still_takes_the_others():
    names = [f"broken{number}" for number in range(TRANSITIONS_MAX + 3)]
    state = pair(up("power", *names, "app"), resources="".join(map(resource, names)) + APP + POWER)
    verdict = judge(facts_of(state, readiness_problems=tuple(lack("n2", name) for name in names)))
    answers = {
        entry.service: (entry.answer.value, *(gap.finding.code for gap in entry.gaps)) for entry in verdict.services
    }
    assert answers == {**dict.fromkeys(names, ("not-ready", "cannot-take-over")), "app": ("ready",)}


def test_trouble_in_the_store_concerns_only_what_follows_a_leader_key():
    rule = (
        '<rsc_location id="l" rsc="app"><rule id="r" score="-INFINITY">'
        '<expression id="e" attribute="db-leader" operation="not_defined"/></rule></rsc_location>'
    )
    state = pair(
        up("power", "app", "other"),
        resources=APP + resource("other") + POWER,
        constraints=rule,
        attributes={1: {"db-leader": "1"}},
    )
    reports = (("n1", WonKeysReport(won_keys=1, attributes=("db-leader",))), ("n2", WonKeysReport()))
    facts = facts_of(state, {"leader_keys_by_node": reports})
    assert answer(facts) == "ready prevented"
    facts = with_problem(facts, "n2", code="store-trouble", place="[store]")
    assert [answer(facts), answer(facts, "other")] == ["unknown prevented store-trouble", "ready prevented"]


def test_an_arbiter_on_a_node_is_a_doubt_if_its_vote_is_needed():
    finding = Finding(
        code="arbiter-is-node", severity=Severity.WARNING, problem="on n1", location="x", remedy="move it"
    )
    answers = [
        judge_failover(facts, findings, (), ()).services[0].answer.value
        for facts, findings in ((WATCHED, []), (WATCHED, [finding]), (facts_of(THREE), [finding]))
    ]
    assert answers == ["ready", "unknown", "ready"]


@pytest.mark.parametrize(
    ("changes", "more", "is_current"),
    [
        ({"attributes": {2: {"pingd": "1000", "standby": "off"}}}, {}, True),
        ({"fails": {"app": (2,)}}, {}, False),
        ({"fails": {"power": (2, 3)}}, {}, False),
        ({"attributes": {2: {"standby": "on"}}}, {}, False),
        ({"attributes": {2: {"shutdown": "1700000000"}}}, {}, False),
        ({"attributes": {2: {"#health-disk": "red"}}}, {}, False),
        ({}, {"fences": [fence("n1", "failed")]}, False),
    ],
)
def test_a_verdict_ends_when_the_next_node_or_the_fencing_fails(changes, more, is_current):
    facts = facts_of(THREE)
    state = cluster(up("power", "app"), resources=APP + POWER, **changes)
    reply = state.reply(failover_verdict=condense_verdict(facts, judge(facts)), **more)
    cib = Cib.parse(reply.cib)
    assert summarize_verdict(cib, NOW, reply, summarize_health(cib, NOW, reply)).is_current == is_current


@pytest.mark.parametrize(("subject", "role"), [("db-clone", 'role="Promoted"'), ("power", "")])
@pytest.mark.parametrize(("pingd", "expected"), [("2", "ready"), ("0", "unknown")])
def test_a_verdict_ends_when_a_rule_bans_the_next_node(subject, role, pingd, expected):
    def with_pingd(value):
        return pair(
            up("power") + promoted("db"),
            up("db"),
            resources=DB + POWER,
            constraints=f'<rsc_location id="l" rsc="{subject}"><rule id="r" {role} score="-INFINITY">'
            '<expression id="e" attribute="pingd" operation="lt" value="1" type="number"/></rule></rsc_location>',
            attributes={1: {"master-db": "9", "pingd": "1"}, 2: {"master-db": "5", "pingd": value}},
        )

    facts = facts_of(with_pingd("1"))
    reply = with_pingd(pingd).reply(failover_verdict=condense_verdict(facts, judge(facts)))
    cib = Cib.parse(reply.cib)
    points = summarize_health(cib, NOW, reply)
    summary = summarize_verdict(cib, NOW, reply, points)
    is_pinned = any(point.code.startswith("next-") for point in points)  # Then the status itself has the answer.
    assert summary.answer.value == ("not-ready" if is_pinned else expected)
    assert summary.is_current == (expected != "unknown")


def test_a_new_verdict_replaces_one_from_a_clock_that_is_ahead():
    facts = facts_of(pair())
    former = replace(condense_verdict(facts, judge(facts)), stored_at=NOW + 3600)
    facts = facts_of(pair(), {"failover_verdict": former})
    assert condense_verdict(facts, judge(facts)).stored_at > former.stored_at
