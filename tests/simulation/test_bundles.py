"""Simulate a database inside a bundle: under faults, with a mutant, and in a proof."""

from __future__ import annotations

from quorate.analysis.proof.proof import prove
from quorate.analysis.proof.verdicts import FaultOutcome
from tests.campaigns.daily.campaign import find_catching_seed, run_seed
from tests.campaigns.daily.mutants import BUGS
from tests.campaigns.shell import run_crm

from .proved import cib, device, service, settings

ACTS = ("bundle-container-dies", "bundle-container-hangs", "bundle-looked-for", "power", "cut", "restart-manager")


def test_a_day_of_faults() -> None:
    outcome = run_seed(2, run_crm, ACTS)
    assert not outcome.violation and any(name.startswith("bundle-") for name in outcome.scenario_counts), outcome


def test_a_deleted_replica_is_drained_first() -> None:
    outcome = run_seed(1, run_crm, ("bundle-shrinks",))
    assert not outcome.violation and outcome.scenario_counts["bundle-shrinks"], outcome


def test_a_planted_bug_is_caught() -> None:
    assert find_catching_seed(BUGS["container-not-stopped"], range(3, 23), run_crm, jobs=1) is not None


def test_a_proof_simulates_the_service_inside_a_bundle() -> None:
    box = f'<bundle id="box"><podman image="x"/><network control-port="3124"/>{service("web")}</bundle>'
    texts = ("db1 loses power", "db2 loses power", "box-0 hangs", "quorate remote on box-0 is killed", "web dies")
    configuration = cib(device("power", agent="fence_apc", pcmk_host_list="db1 db2"), box)
    proof = prove(settings(), configuration, is_selected=lambda fault: fault.text in texts, seeds_max=1)
    assert proof.services == ("web",) and {verdict.text for verdict in proof.verdicts} == set(texts)
    outages = [verdict for verdict in proof.verdicts if verdict.outcome is not FaultOutcome.SURVIVES]
    assert len(outages) == 4 and all(
        verdict.outcome is FaultOutcome.OUTAGE and verdict.worst_run.placement["web"] == ("box-0",)
        for verdict in outages
    ), outages
    assert not any(verdict.worst_run.fenced_by for verdict in outages if "power" not in verdict.text)
