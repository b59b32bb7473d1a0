"""The DLM's fencing requests in the simulator: they are answered truly, and cost only the node that failed."""

from __future__ import annotations

import pytest

from tests.campaigns.daily.campaign import run_seed
from tests.campaigns.daily.mutants import BUGS
from tests.campaigns.shell import run_crm


@pytest.mark.parametrize(
    ("mutant", "seed", "violation"),
    [
        ("dlm-trusts-member", 1, "two-owners"),
        ("dlm-forgets-reboot", 1, "healthy-fenced"),
        ("dlm-requests-cross", 2, "shot-each-other"),
        ("dlm-asks-as-operator", 2, "shot-each-other"),
        ("dlm-node-spared", 1, "dlm-blocked"),
    ],
)
def test_a_day_passes_and_catches_its_mutant(mutant: str, seed: int, violation: str) -> None:
    bug = BUGS[mutant]
    outcome = run_seed(seed, run_crm, bug.scenarios)
    assert not outcome.violation and outcome.scenario_counts
    assert violation in run_seed(seed, run_crm, bug.scenarios, mutant=bug).violation
