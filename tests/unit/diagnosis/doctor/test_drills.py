"""Tests that the doctor reports the present comparison of the nodes and the last drill, and no stored check."""

from __future__ import annotations

from msgspec.structs import replace

from quorate.model.boot import BootFacts, BootUnit
from quorate.model.sentences import say
from quorate.model.state.drills import Drill, DrillRecord, ReadinessProblem, ServiceReadinessCheck
from quorate.model.words import in_words
from tests.messages import has_message

from .clusters import DAY, NOW, codes, diagnosed, facts

LACK = ReadinessProblem(
    node="n1", services=("web",), severity="error", localized_message=say("drill.no-user", name="www", reference="n2")
)


def record(*, checked_at: int = NOW, drilled_at: int = NOW, service: str = "web", outcome: str = "done") -> DrillRecord:
    drill = Drill(
        id="d", service=service, at=drilled_at, user="root", cuts_power=False, cib_version="0.1.0", outcome=outcome
    )
    return DrillRecord(
        checks=(ServiceReadinessCheck(service=service, checked_at=checked_at, nodes=("n1", "n2"), problems=(LACK,)),),
        drills=(drill,),
    )


def test_only_a_present_problem_is_reported() -> None:
    (finding,) = diagnosed(facts(readiness_problems=(LACK,))).findings
    assert finding.code == "cannot-take-over"
    assert has_message(in_words(finding.problem), "readiness.cannot-start", node="n1") and has_message(
        in_words(finding.problem), "drill.no-user", name="www"
    )
    assert codes(facts(drills=record())) == []


def test_a_difference_is_advice() -> None:
    assert codes(facts(readiness_problems=(replace(LACK, severity="warning"),))) == ["failover-may-fail"]


def test_a_unit_with_the_same_program_counts_only_if_systemd_starts_it() -> None:
    guess = replace(LACK, severity="warning", localized_message=say("drill.at-boot", name="nginx.service"))
    boot = BootFacts(units={"nginx.service": BootUnit(is_enabled=True)})
    assert codes(facts(readiness_problems=(guess,), boot_by_node={"n1": boot})) == ["enabled-at-boot"]
    assert codes(facts(readiness_problems=(guess,), boot_by_node={"n1": BootFacts()})) == []


def test_a_listening_socket_is_a_warning_even_if_it_is_disabled() -> None:
    message = say("readiness.socket-listens", unit="db.socket", port=3306, node="n1")
    problem = replace(LACK, severity="warning", localized_message=message)
    (finding,) = diagnosed(facts(readiness_problems=(problem,), boot_by_node={"n1": BootFacts()})).findings
    assert (finding.code, finding.remedy_lines) == ("enabled-at-boot", ("systemctl disable --now db.socket",))


def test_an_old_drill_is_reported() -> None:
    old = record(checked_at=0, drilled_at=NOW - 401 * DAY)
    assert codes(facts(drills=old)) == ["drill-old"]
    assert codes(facts(drills=record(checked_at=0, drilled_at=NOW - 401 * DAY, outcome="stopped by hand"))) == []


def test_a_service_that_is_gone_needs_no_drill() -> None:
    assert codes(facts(drills=record(drilled_at=0, service="gone"))) == [] == codes(facts(drills=DrillRecord()))
