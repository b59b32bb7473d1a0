"""A database inside a bundle in virtual time: among faults, with a planted bug, and in a proof."""

from __future__ import annotations

from quorate.analysis.proof.proof import prove
from quorate.analysis.proof.verdicts import FaultOutcome
from quorate.analysis.shell import run_crm
from quorate.simulation.campaigns.daily.campaign import find_catching_seed, run_seed
from quorate.simulation.campaigns.daily.mutants import BUGS

from .proved import cib, device, service, settings

ACTS = ("bundle-container-dies", "bundle-container-hangs", "bundle-looked-for", "power", "cut", "restart-manager")


def test_a_day_of_faults() -> None:
    outcome = run_seed(2, run_crm, ACTS)
    assert not outcome.violation and any(name.startswith("bundle-") for name in outcome.scenario_counts), outcome


def test_a_replica_that_is_deleted_is_emptied_first() -> None:
    outcome = run_seed(1, run_crm, ("bundle-shrinks",))
    assert not outcome.violation and outcome.scenario_counts["bundle-shrinks"], outcome


def test_a_planted_bug_is_caught() -> None:
    assert find_catching_seed(BUGS["container-not-stopped"], range(3, 23), run_crm, jobs=1) is not None


def test_a_proof_plays_what_is_inside() -> None:
    box = f'<bundle id="box"><podman image="x"/><network control-port="3124"/>{service("web")}</bundle>'
    texts = ("db1 loses power", "db2 loses power", "box-0 hangs", "quorate remote on box-0 is killed", "web dies")
    configuration = cib(device("power", agent="fence_apc", pcmk_host_list="db1 db2"), box)
    proof = prove(settings(), configuration, is_selected=lambda fault: fault.text in texts, seeds_max=1)
    assert proof.services == ("web",) and {each.text for each in proof.verdicts} == set(texts)
    struck = [each for each in proof.verdicts if each.outcome is not FaultOutcome.SURVIVES]
    assert len(struck) == 4 and all(
        each.outcome is FaultOutcome.OUTAGE and each.worst_run.placement["web"] == ("box-0",) for each in struck
    ), struck
    assert not any(each.worst_run.fenced_by for each in struck if "power" not in each.text)
