"""The exit code of `quorate drill --check` beside the doctor's verdict."""

from __future__ import annotations

import json

import pytest

from quorate.analysis.drill import check_verdict
from quorate.analysis.drill.services import find_services
from quorate.model.sentences import say
from quorate.model.state.drills import ReadinessProblem
from quorate.tools.commands.node_comparison import ReadinessCheckResult
from tests.unit.diagnosis.doctor.failover_helpers import facts_of, judge, pair
from tests.unit.diagnosis.doctor.states import NOW


@pytest.mark.parametrize(
    ("state", "unchecked", "conclusion", "code"),
    [
        (pair(), (), "READY", 0),
        (pair(), ("n2: a file",), "UNKNOWN", 3),
        (pair(standby=(2,)), (), "NOT READY", 2),
        (pair(standby=(2,)), ("n2: a file",), "NOT READY", 2),
    ],
)
def test_the_exit_code_agrees_with_the_conclusion(state, unchecked, conclusion, code):
    facts = facts_of(state)
    services, failover = find_services(facts.cib, NOW), judge(facts)
    result = ReadinessCheckResult(
        services=services, nodes=("n1", "n2"), problems=(), unchecked=unchecked, at=NOW, took_s=1
    )
    report = json.loads(check_verdict.format_json(result, failover))
    assert report["verdict"].startswith(conclusion)
    assert report["exit_code"] == check_verdict.exit_code(result, failover) == code


def test_a_failover_line_has_all_reasons_of_its_own_members():
    problems = tuple(
        ReadinessProblem(
            node="n2", services=("app", "other-ip"), severity="error", localized_message=say("drill.full", path=path)
        )
        for path in ("/a", "/b")
    )
    facts = facts_of(pair(), readiness_problems=problems)
    result = ReadinessCheckResult(
        services=find_services(facts.cib, NOW), nodes=("n1", "n2"), problems=problems, unchecked=(), at=NOW, took_s=1
    )
    [line] = (line for line in check_verdict.format_check(result, judge(facts)) if line.startswith("FAILOVER"))
    assert line.count("n2 could not start app: ") == 2 and "/a" in line and "/b" in line and "other-ip" not in line
