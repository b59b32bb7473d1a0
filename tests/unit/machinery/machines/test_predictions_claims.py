"""`make soak ONLY=predictions PART=commands` must read from a command's output what the command claims, and nothing else."""

from __future__ import annotations

import pytest

from tests.machines.predictions.advice import recommendations
from tests.machines.predictions.claims import (
    UnreadableOutput,
    claims_of_doctor,
    claims_of_proof,
    claims_of_update,
    claims_of_warning,
)
from tests.machines.predictions.judge import STAYS_DOWN, Claim

NAMES = {"web", "db", "db-address", "vm", "primary"}


@pytest.mark.parametrize(
    ("output", "claims"),
    [
        ("note: web and db move from n1 to n2 (outage of about 1.2 s)", [Claim("web", 1.2), Claim("db", 1.2)]),
        ("note: db-address restarts on n3 (outage not timed)", [Claim("db-address")]),
        ("note: vm migrates from n1 to n2 without an interruption\nnote: web starts on n2", []),
        (
            "warning: after this 1 of 2 nodes is left: web stops; the primary on n1, elected through the store, is demoted",
            [Claim("primary"), Claim("web", STAYS_DOWN)],
        ),
        (
            "warning: with n1 in standby no node can run web; n1 has a primary. It stays there. Type `crm resource move db`",
            [Claim("web", STAYS_DOWN)],
        ),
    ],
)
def test_a_warning_is_read_clause_by_clause(output: str, claims: list[Claim]) -> None:
    assert claims_of_warning(output, NAMES) == claims


def test_the_plan_of_an_update_claims_each_outage() -> None:
    plan = """1. n1
   web moves from n1 to n2, away for about 2.6 s (its time-outs allow 80 s)
   vm moves from n1 to n2, without an outage
   meanwhile ALL services stop if n2 fails
   then db restarts, away for about 4.7 s
At the end web moves from n2 to n1, away for about 3.0 s"""
    assert claims_of_update(plan) == [Claim("web", 2.6), Claim("db", 4.7), Claim("web", 3.0)]


def test_the_doctor_claims_what_stays_down_without_a_node() -> None:
    report = {"findings": [{"code": "no-other-node", "what": "db (which web needs) can run only on n3, as configured"}]}
    assert claims_of_doctor(report, NAMES) == {"n3": [Claim("db", STAYS_DOWN), Claim("web", STAYS_DOWN)]}


def test_a_fault_that_the_proof_lacks_is_not_taken_for_harmless() -> None:
    with pytest.raises(UnreadableOutput):
        claims_of_proof({"faults": [], "store": []}, "n1 loses power", "n1")


def test_advice_includes_commands_in_sentences_and_is_followed_once() -> None:
    findings = [
        {"remedy": "Create them: `quorate setup`", "lines": []},
        {"remedy": "Remove it", "lines": ["crm resource clear web"]},
        {"remedy": "Raise `token_ms`", "lines": []},
    ]
    proof = {"faults": [{"remedy": ["crm resource clear web"]}, {"remedy": []}]}
    assert recommendations({"findings": findings}, proof) == {
        ("quorate setup",): "doctor",
        ("crm resource clear web",): "doctor and prove",
    }


def test_the_primary_is_judged_by_its_outage_in_the_same_fault() -> None:
    fault = {"id": "c1", "fault": "n1 loses power", "verdict": "outage", "services": ["db"], "outages": {"db": 8.0}}
    store = [{"fault": "c1", "lost": "n1", "seconds": 9.3}, {"fault": "c3", "lost": "n1", "seconds": 19.0}]
    claims = claims_of_proof({"faults": [fault], "store": store}, "n1 loses power", "n1")
    assert claims == [Claim("db", 8.0), Claim("primary", 9.3)]
