"""What the doctor finds of services that are down, or would be: first in its list, with the reason and a next step."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.core.doctor import (
    DoctorFacts,
    Finding,
    MachineFacts,
    RunningClusterFacts,
    Severity,
    VerdictRank,
    examine_cluster,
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

from .clusters import facts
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
def test_what_is_down_stands_first(name: str, code: str, severity: Severity) -> None:
    found = first(name)
    assert (found.code, found.severity, found.is_down) == (code, severity, True)
    assert found.remedy_lines and in_words(found.remedy)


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
def test_a_command_stands_where_it_is_meant_and_when(name: str, code: str, remedy: str, lines: tuple[str, ...]) -> None:
    seen = replace(of(name), fencing_attempts={"n2": FencingAttempts(succeeded_at=AT - 3600, device="power")})
    (found,) = [each for each in examine_cluster(seen).findings if each.code == code]
    assert (in_words(found.remedy), found.remedy_lines) == (remedy, lines)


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
            "`crm_mon -1` shows what has failed. Clean that up first, or the cluster fences the node",
            "crm configure property stonith-enabled=true",
        ),
    ],
)
def test_what_needs_a_thought_between_is_no_block_to_paste(name: str, code: str, first: str, last: str) -> None:
    found = GatheredFacts(facts=of(name), sources="")
    (paragraph,) = [
        each for each in format_report(examine_cluster(found.facts), found).split("\n\n") if f"  {code}  " in each
    ]
    assert first in " ".join(paragraph.split())
    assert [line.strip() for line in paragraph.splitlines() if line.startswith("    ")] == [last]


def test_a_silent_arbiter_is_told_with_what_it_may_cost() -> None:
    places = ("quorate.toml: arbiter lock", "quorate.toml: arbiter other")
    problems = tuple(
        MachineProblem(is_fatal=False, place=place, said="no answer", code="arbiter-faulty") for place in places
    )
    found = examine_cluster(replace(of("the arbiter is silent"), machine=MachineFacts(problems=problems))).findings
    told = [in_words(each.problem) for each in found if each.code == "arbiter-faulty"]
    assert told == [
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
def test_what_would_be_down_is_found(name: str, code: str, severity: Severity) -> None:
    assert [each.severity for each in examine_cluster(of(name)).findings if each.code == code and not each.is_down] == [
        severity
    ]


@pytest.mark.parametrize("name", ["a service is being started", "a new service, which is looked for first"])
def test_what_passes_by_itself_calls_nobody(name: str) -> None:
    found = GatheredFacts(facts=of(name), sources="")
    diagnosis = examine_cluster(found.facts)
    assert (exit_code(diagnosis, found), verdict_line(diagnosis, found)) == (
        0,
        "SOUND: nothing is missing, 1 thing is under way",
    )
    more = replace(diagnosis, findings=(*diagnosis.findings, first("nobody watches one service")))
    assert (exit_code(more, found), verdict_line(more, found)) == (1, "USABLE: 1 piece of advice, 1 thing is under way")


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
def test_what_rests_is_woken_by_one_command(name: str, line: str) -> None:
    assert [
        each.remedy_lines
        for each in examine_cluster(of(name)).findings
        if each.code in ("not-managed", "no-other-node")
    ] == [(line,)]


def test_a_ticket_at_the_other_site_is_told_and_calls_nobody() -> None:
    found = GatheredFacts(facts=of("the ticket is at the other site"), sources="")
    diagnosis = examine_cluster(found.facts)
    assert [each.code for each in diagnosis.findings] == ["ticket-elsewhere"]
    assert (exit_code(diagnosis, found), verdict_line(diagnosis, found)) == (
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
        ("a lost node is being fenced", "quorum-thin", "n2 is offline", "Wait until the fencing has finished"),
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
    (found,) = [each for each in examine_cluster(seen).findings if each.code == code]
    assert in_words(found.problem).startswith(what) and in_words(found.remedy).startswith(remedy)


def test_the_reason_and_its_age_are_told() -> None:
    found = examine_cluster(replace(of("a service has failed on every node"), now=AT + 601)).findings[0]
    assert (
        in_words(found.problem) == "app is down. Start failed on n1, n2 and n3: exit code 1. This began 10 minutes ago"
    )
    assert found.remedy_lines == ("quorate explain app", "crm resource cleanup app")


def test_what_waits_for_a_lost_node_comes_before_what_only_failed() -> None:
    waits = WaitReason(
        code="fencing",
        text="n2 was lost",
        command="stonith_admin --confirm n2",
        said=say("manager.takeover-open", node="n2"),
    )
    state, _, _ = MATRIX["the fence device is dead, and a node is lost"]
    seen = facts(
        configuration=state.cib, running_cluster=RunningClusterFacts(status=state.reply(wait_reasons=(waits,)))
    )
    codes = [each.code for each in examine_cluster(seen).findings]
    assert codes[0] == "waiting" and "device-stopped" in codes


@pytest.mark.parametrize("name", MATRIX)
def test_the_doctor_begins_with_what_everybody_says_first(name: str) -> None:
    """Where a service is down. Of lost nodes, quorum and a standstill the manager tells, and the doctor shows that (`waiting`)."""
    state, more, codes = MATRIX[name]
    (point, *_), findings = summarize_health(state.cib, NOW, state.reply(**more)), examine_cluster(of(name)).findings
    by_manager = (
        "no-quorum",
        "quorum-ignored",
        "down-unseen",
        "down-asked",
        "down-fencing",
        "stands-still",
        "not-joined",
        "lost",
        "at-work",
    )
    if point.rank is VerdictRank.OUTAGE and point.code not in by_manager:
        assert findings[0].is_down and in_words(point.message) in in_words(findings[0].problem)
    elif "wait_reasons" not in more:
        assert codes.split()[0] in by_manager or not any(finding.is_down for finding in findings)


def test_a_planned_configuration_has_no_outage() -> None:
    found = examine_cluster(replace(of("a service has failed on every node"), is_planned=True)).findings
    assert not any(each.is_down for each in found)
