"""Test that a proof simulates the recovery from identical idle states only once, without changing its results."""

from __future__ import annotations

from quorate.analysis.proof.proof import Proof, prove

from .proved import cib, clone, devices, service, settings

ENDS = ("web dies, its stop fails", "web dies, its stop times out")


def played(*texts: str) -> Proof:
    configuration = cib(devices(), service("web"), clone("all", service("agent")))
    return prove(settings(), configuration, jobs=1, is_selected=lambda fault: fault.text in texts)


def test_a_recovery_that_was_simulated_for_another_fault_is_reused() -> None:
    alone, together = played(ENDS[1]), played(*ENDS)
    first, second = together.verdicts
    assert first.worst_run.idle_state_hash and first.worst_run.idle_state_hash == second.worst_run.idle_state_hash
    assert [second] == alone.verdicts
    assert second.worst_run.placement["agent"] == ("db1", "db2")  # including the node that has rejoined
