"""Tests that the doctor reports on the last check and the last drill, and is silent if they were never used."""

from __future__ import annotations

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


def test_the_result_of_a_check_is_reported_for_a_month() -> None:
    (finding,) = diagnosed(facts(drills=record())).findings
    assert finding.code == "cannot-take-over"
    assert has_message(in_words(finding.problem), "doctor.cannot-take-over", service="web", node="n1") and has_message(
        in_words(finding.problem), "drill.no-user", name="www"
    )
    assert codes(facts(drills=record(checked_at=NOW - 31 * DAY))) == []


def test_an_old_drill_is_reported() -> None:
    old = record(checked_at=0, drilled_at=NOW - 401 * DAY)
    assert codes(facts(drills=old)) == ["drill-old"]
    assert codes(facts(drills=record(checked_at=0, drilled_at=NOW - 401 * DAY, outcome="stopped by hand"))) == []


def test_a_service_that_is_gone_needs_no_drill() -> None:
    assert codes(facts(drills=record(drilled_at=0, service="gone"))) == [] == codes(facts(drills=DrillRecord()))
