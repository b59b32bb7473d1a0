"""The findings about failovers: what the comparison of the nodes has just found, and when one was last drilled."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime

from quorate.model.dates.time import clamp_to_calendar
from quorate.model.sentences import say
from quorate.model.state.drills import ReadinessProblem

from .boot import ENABLED_CODE
from .facts import DoctorFacts
from .findings import Finding, Severity

READINESS_CODES = ("cannot-take-over", "failover-may-fail")
CODES = (*READINESS_CODES, "drill-old")
# They become `enabled-at-boot`, and prevent no start.
OVERLAP_PROBLEM_CODES = ("drill.at-boot", "drill.in-fstab", "readiness.socket-listens")
FAILING_STOP_CODE = "drill.nfs-init-script"  # This error prevents no start either.
TEST_CODES = ("drill.test-fails", "drill.agent-refuses", "drill.no-library")  # Only a sandbox finds these.
DRILL_AGE_DAYS_MAX = 400  # once a year, plus some weeks to schedule it
_DAY_S = 86_400


def findings(facts: DoctorFacts) -> Iterator[Finding]:
    yield from _readiness_findings(facts)
    yield from _same_program_findings(facts)
    yield from _listening_socket_findings(facts)
    yield from _fstab_findings(facts)
    yield from _old_drill_findings(facts)


def list_failing_starts(problems: Iterable[ReadinessProblem]) -> tuple[tuple[str, str], ...]:
    """Return the primitives that these problems keep from starting, each with the node."""
    starts = {
        (name.partition(":")[0], problem.node)
        for problem in problems
        if problem.severity == "error"
        and problem.localized_message.code not in (*OVERLAP_PROBLEM_CODES, FAILING_STOP_CODE)
        for name in problem.services
    }
    return tuple(sorted(starts))


def _readiness_findings(facts: DoctorFacts) -> Iterator[Finding]:
    """Yield the first error and the first warning of each service on each node. The remedy lists them all."""
    first_problems: dict[tuple[str, tuple[str, ...], str], ReadinessProblem] = {}
    for problem in facts.readiness_problems:
        if problem.localized_message.code not in OVERLAP_PROBLEM_CODES:
            first_problems.setdefault((problem.node, problem.services, problem.severity), problem)
    yield from map(readiness_finding, first_problems.values())


def readiness_finding(problem: ReadinessProblem) -> Finding:
    names, is_error = problem.services, problem.severity == "error"
    prevents_start = is_error and problem.localized_message.code != FAILING_STOP_CODE
    code = "readiness.cannot-start" if prevents_start else "readiness.may-fail"
    return Finding(
        code="cannot-take-over" if prevents_start else "failover-may-fail",
        severity=Severity.WARNING if is_error else Severity.ADVICE,
        problem=say(code, names=names, node=problem.node, lack=problem.localized_message),
        location=say("doctor.services", names=names),
        remedy=say("doctor.check-again"),
        remedy_lines=(f"quorate drill --check {names[0]}",),
    )


def _same_program_findings(facts: DoctorFacts) -> Iterator[Finding]:
    """Yield a finding for each unit that runs the program of an OCF resource, if systemd confirms that it starts."""
    for problem in facts.readiness_problems:
        message, boot = problem.localized_message, facts.boot_by_node.get(problem.node)
        if message.code == "drill.at-boot" and boot and (unit := boot.find_unit(str(message.fields["name"]))):
            command = shlex.join(("systemctl", "disable", unit))
            yield Finding(
                code=ENABLED_CODE,
                severity=Severity.WARNING,
                problem=say("boot.same-program", unit=unit, node=problem.node, names=problem.services),
                location=say("doctor.services", names=problem.services),
                remedy=say("boot.disable-if-same", node=problem.node, command=command),
                remedy_lines=(command,),
            )


def _listening_socket_findings(facts: DoctorFacts) -> Iterator[Finding]:
    """Yield a finding for each socket unit that would start a service now, on a node where it must not run."""
    for problem in facts.readiness_problems:
        if (message := problem.localized_message).code == "readiness.socket-listens":
            command = shlex.join(("systemctl", "disable", "--now", str(message.fields["unit"])))
            yield Finding(
                code=ENABLED_CODE,
                severity=Severity.WARNING,
                problem=message,
                location=say("doctor.services", names=problem.services),
                remedy=say("boot.run-on", nodes=(problem.node,), command=command),
                remedy_lines=(command,),
            )


def _fstab_findings(facts: DoctorFacts) -> Iterator[Finding]:
    for problem in facts.readiness_problems:
        if (message := problem.localized_message).code == "drill.in-fstab":
            yield Finding(
                code=ENABLED_CODE,
                severity=Severity.WARNING,
                problem=say("readiness.mounted-at-boot", node=problem.node, name=message.fields["name"]),
                location=say("doctor.services", names=problem.services),
                remedy=say("readiness.use-noauto", node=problem.node),
            )


def _old_drill_findings(facts: DoctorFacts) -> Iterator[Finding]:
    if facts.cib is None or facts.drills is None or facts.is_planned:
        return
    last_drill_at: dict[str, int] = {}
    for drill in facts.drills.drills:
        if drill.is_done and facts.cib.find_id(drill.service) is not None:
            last_drill_at[drill.service] = max(drill.at, last_drill_at.get(drill.service, 0))
    for service, at in sorted(last_drill_at.items()):
        if facts.now - at > DRILL_AGE_DAYS_MAX * _DAY_S:
            day = f"{datetime.fromtimestamp(clamp_to_calendar(at), UTC):%F}"
            yield Finding(
                code="drill-old",
                severity=Severity.ADVICE,
                problem=say("doctor.drill-old", service=service, day=day),
                location=say("doctor.services", names=(service,)),
                remedy=say("doctor.drill-again"),
                remedy_lines=(f"quorate drill {service}",),
            )
