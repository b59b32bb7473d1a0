"""Tests for the findings about services that are down or would be. They come first, with the reason and a next step."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.diagnosis.doctor import (
    DoctorFacts,
    Finding,
    MachineFacts,
    RunningClusterFacts,
    Severity,
    VerdictRank,
    examine_cluster,
    format_point,
    summarize_health,
)
from quorate.model.messages.peer_requests import MachineProblem
from quorate.model.messages.protocol import WaitReason
from quorate.model.sentences import say
from quorate.model.state.fencings import FencingAttempts
from quorate.model.words import in_words
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.doctor.text import exit_code, format_report
from quorate.tools.doctor.text import format_verdict as verdict_line

from .clusters import POWER, WEB, facts, pair_cib
from .states import AT, NOW
from .verdict_helpers import MATRIX

U, W, A = Severity.UNSAFE, Severity.WARNING, Severity.ADVICE


def of(name: str) -> DoctorFacts:
    state, more, _ = MATRIX[name]
    return facts(configuration=state.cib, running_cluster=RunningClusterFacts(status=state.reply(**more)), now=NOW)


def first(name: str) -> Finding:
    return examine_cluster(of(name)).findings[0]


@pytest.mark.parametrize(
    ("name", "code", "severity"),
    [
        ("the server of a group starts nowhere", "service-down", U),
        ("no instance of the database is promoted", "service-down", U),
        ("its stop has failed", "service-blocked", U),
        ("a service runs on two nodes", "service-twice", U),
    ],
)
def test_outages_come_first(name: str, code: str, severity: Severity) -> None:
    finding = first(name)
    assert (finding.code, finding.severity, finding.is_down) == (code, severity, True)
    assert finding.remedy_lines and in_words(finding.remedy)


@pytest.mark.parametrize(
    ("name", "code", "remedy", "lines"),
    [
        (
            "a service runs on two nodes",
            "service-twice",
            "The cluster now stops all instances and starts one. If the data matters, keep app stopped: "
            "`crm resource stop app`. Stop any remaining instance by hand"
            ", check the data, then `crm resource start app`",
            ("crm resource stop app",),
        ),
        (
            "its agent has only failed on another node since that has booted",
            "service-twice",
            "Log in to n2 and check whether app runs there. If so, stop it there, not on n1, and check the data. "
            "Fix what makes the monitor fail "
            "there, then `crm resource cleanup app`",
            ("crm resource cleanup app",),
        ),
        (
            "no quorum, and the policy is to go on",
            "node-absent",
            "First check that the network of n1 works: a node that starts and does not see n1 may fence "
            "it. Then power on n2 and n3. If quorate "
            "does not start there by itself, run this on each of them",
            ("systemctl enable --now quorate",),
        ),
        (
            "one of five nodes is off",
            "node-absent",
            "If the maintenance is finished, run this on that node",
            ("systemctl enable --now quorate",),
        ),
        (
            "a node is lost with its services",
            "fencing-failed",
            "Fix the device now, and test the fencing when all nodes are online again. To query the device, which fences nothing",
            ("stonith_admin --query power",),
        ),
    ],
)
def test_a_command_says_where_and_when_to_run_it(name: str, code: str, remedy: str, lines: tuple[str, ...]) -> None:
    seen = replace(of(name), fencing_attempts={"n2": FencingAttempts(succeeded_at=AT - 3600, device="power")})
    (finding,) = [candidate for candidate in examine_cluster(seen).findings if candidate.code == code]
    assert (in_words(finding.remedy), finding.remedy_lines) == (remedy, lines)


@pytest.mark.parametrize(
    ("name", "code", "first", "last"),
    [
        (
            "changes were lost",
            "changes-lost",
            "`quorate history restore 4711` brings them back; services may stop or move then.",
            "quorate history show 4711",
        ),
        (
            "it has failed on the other nodes",
            "no-other-node",
            "`quorate explain app` shows what fails there. Fix it, then",
            "crm resource cleanup app",
        ),
        (
            "its stop has failed",
            "fencing-disabled",
            "`crm status` shows what has failed. Clean that up first, or the cluster fences the node",
            "crm configure property stonith-enabled=true",
        ),
    ],
)
def test_steps_that_need_judgement_are_not_shown_as_one_block_to_paste(
    name: str, code: str, first: str, last: str
) -> None:
    gathered = GatheredFacts(facts=of(name), sources="")
    (paragraph,) = [
        text for text in format_report(examine_cluster(gathered.facts), gathered).split("\n\n") if f"  {code}  " in text
    ]
    assert first in " ".join(paragraph.split())
    assert [line.strip() for line in paragraph.splitlines() if line.startswith("    ")] == [last]


def test_a_silent_arbiter_is_reported_with_its_possible_impact() -> None:
    places = ("quorate.toml: arbiter lock", "quorate.toml: arbiter other")
    problems = tuple(
        MachineProblem(is_fatal=False, place=place, localized_message="no answer", code="arbiter-faulty")
        for place in places
    )
    findings = examine_cluster(replace(of("the arbiter is silent"), machine=MachineFacts(problems=problems))).findings
    texts = [in_words(candidate.problem) for candidate in findings if candidate.code == "arbiter-faulty"]
    assert texts == [
        "No answer. If a node is lost before it does, the cluster may lose quorum and stop all services",
        "No answer",
    ]


@pytest.mark.parametrize(
    ("name", "code", "severity"),
    [
        ("one instance of a clone has failed", "instance-failed", W),
        ("it has failed on the other nodes", "no-other-node", W),
        ("it is configured for one node", "no-other-node", A),
        ("one more lost node costs the quorum", "quorum-thin", W),
        ("nobody watches one service", "not-managed", A),
        ("the fence device is dead", "device-stopped", U),
    ],
)
def test_potential_outages_are_found(name: str, code: str, severity: Severity) -> None:
    assert [
        candidate.severity
        for candidate in examine_cluster(of(name)).findings
        if candidate.code == code and not candidate.is_down
    ] == [severity]


@pytest.mark.parametrize("name", ["a service is being started", "a new service, which is looked for first"])
def test_a_transient_state_needs_no_operator(name: str) -> None:
    gathered = GatheredFacts(facts=of(name), sources="")
    diagnosis = examine_cluster(gathered.facts)
    assert (exit_code(diagnosis, gathered), verdict_line(diagnosis, gathered)) == (
        0,
        "SOUND: nothing is missing, 1 thing is under way",
    )
    more = replace(diagnosis, findings=(*diagnosis.findings, first("nobody watches one service")))
    assert (exit_code(more, gathered), verdict_line(more, gathered)) == (
        1,
        "USABLE: 1 piece of advice, 1 thing is under way",
    )


@pytest.mark.parametrize(
    ("name", "lines"),
    [
        ("its stop has failed", ("crm resource cleanup app",)),
        ("all nodes are in standby", ("crm node online n1 n2 n3",)),
        ("constraints keep it from every node", ("quorate explain app",)),
        ("no instance of the database is promoted", ("quorate explain db-clone",)),
        ("an option stops them all", ("crm configure property stop-all-resources=false",)),
    ],
)
def test_the_next_step_fits_the_reason(name: str, lines: tuple[str, ...]) -> None:
    assert first(name).remedy_lines == lines


@pytest.mark.parametrize(
    ("name", "line"),
    [
        ("nobody watches one service", "crm resource manage app"),
        ("the cluster is in maintenance", "crm configure property maintenance-mode=false"),
        ("the other nodes are in standby", "crm node online n2 n3"),
    ],
)
def test_one_command_ends_unmanaged_mode_maintenance_or_standby(name: str, line: str) -> None:
    assert [
        candidate.remedy_lines
        for candidate in examine_cluster(of(name)).findings
        if candidate.code in ("not-managed", "no-other-node")
    ] == [(line,)]


def test_a_ticket_at_the_other_site_is_reported_and_needs_no_operator() -> None:
    gathered = GatheredFacts(facts=of("the ticket is at the other site"), sources="")
    diagnosis = examine_cluster(gathered.facts)
    assert [finding.code for finding in diagnosis.findings] == ["ticket-elsewhere"]
    assert (exit_code(diagnosis, gathered), verdict_line(diagnosis, gathered)) == (
        0,
        "SOUND: nothing is missing, 1 thing to know",
    )


@pytest.mark.parametrize(
    ("name", "code", "what", "remedy"),
    [
        (
            "this partition has no quorum",
            "node-absent",
            "n1 does not see n2 and n3. It is unknown here whether web still runs there",
            "Check there first",
        ),
        (
            "no quorum, and the policy is to go on",
            "node-absent",
            "n2 and n3 are not in",
            "First check that the network of n1 works",
        ),
        ("a lost node is being fenced", "quorum-thin", "n2 is lost", "Wait until the fencing has finished"),
        ("a lost node is being fenced", "node-absent", "n2 is not in", "Wait until the fencing has finished"),
        (
            "the replicas are not ready",
            "no-monitor",
            "db has no monitor for the promoted instance",
            "Add a monitor operation",
        ),
    ],
)
def test_nobody_is_sent_to_the_wrong_machine(name: str, code: str, what: str, remedy: str) -> None:
    state, more, _ = MATRIX[name]
    seen = facts(configuration=state.cib, running_cluster=RunningClusterFacts(status=state.reply(**more)), now=NOW)
    (finding,) = [candidate for candidate in examine_cluster(seen).findings if candidate.code == code]
    assert in_words(finding.problem).startswith(what) and in_words(finding.remedy).startswith(remedy)


def test_the_reason_and_its_age_are_reported() -> None:
    findings = examine_cluster(replace(of("it has crashed, and starts nowhere"), now=AT + 601)).findings[0]
    assert in_words(findings.problem) == (
        "app has been down for 10 min. app failed on n2: /data is full. Start failed on n1, n2 and n3: exit code 1"
    )
    assert findings.remedy_lines == ("quorate explain app", "crm resource cleanup app")


def test_services_waiting_for_a_lost_node_come_before_failed_ones() -> None:
    waits = WaitReason(
        code="fencing",
        text="n2 was lost",
        command="stonith_admin --confirm n2",
        localized_text=say("manager.takeover-open", node="n2"),
    )
    state, _, _ = MATRIX["the fence device is dead, and a node is lost"]
    seen = facts(
        configuration=state.cib, running_cluster=RunningClusterFacts(status=state.reply(wait_reasons=(waits,)))
    )
    codes = [candidate.code for candidate in examine_cluster(seen).findings]
    assert codes[0] == "waiting" and "device-stopped" in codes


@pytest.mark.parametrize("name", MATRIX)
def test_the_doctor_begins_with_the_first_point_of_the_health_summary(name: str) -> None:
    """This holds where a service is down. The manager reports lost nodes, quorum and a standstill, and the doctor shows
    that as `waiting`.
    """
    state, more, codes = MATRIX[name]
    (point, *_), findings = summarize_health(state.cib, NOW, state.reply(**more)), examine_cluster(of(name)).findings
    by_manager = (
        "no-quorum",
        "quorum-ignored",
        "down-here",
        "down-unseen",
        "down-asked",
        "down-fencing",
        "stands-still",
        "not-joined",
        "lost",
        "at-work",
    )
    if point.rank is VerdictRank.OUTAGE and point.code not in by_manager:
        assert findings[0].is_down and in_words(format_point(point, NOW)).startswith(in_words(findings[0].problem))
    elif "wait_reasons" not in more:
        assert codes.split()[0] in by_manager or not any(finding.is_down for finding in findings)


def test_a_planned_configuration_has_no_outage() -> None:
    findings = examine_cluster(replace(of("a service has failed on every node"), is_planned=True)).findings
    assert not any(candidate.is_down for candidate in findings)


def test_a_fence_device_that_maintenance_has_not_started_is_not_called_silent() -> None:
    seen = facts(configuration=pair_cib(POWER, WEB, maintenance_mode="true"))
    assert "device-stopped" not in [finding.code for finding in examine_cluster(seen).findings]
