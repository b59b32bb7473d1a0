"""Test proofs in which a remote node, a guest or a guest's host fails."""

from __future__ import annotations

from quorate.analysis.proof.proof import Proof, prove
from quorate.analysis.proof.remedies import find_remedies
from quorate.analysis.proof.verdicts import FaultOutcome
from quorate.model.cib import Cib

from .proved import cib, device, given, service, settings

FAR = (
    '<primitive id="web3" class="ocf" provider="pacemaker" type="remote"><operations>'
    '<op id="web3-m" name="monitor" interval="30s" timeout="30s"/></operations></primitive>'
)
HOME = '<rsc_location id="home" rsc="site" node="web3" score="500"/>'


def proved(configuration: Cib, *texts: str) -> Proof:
    return prove(settings(), configuration, is_selected=lambda fault: fault.text in texts, seeds_max=1)


def power(hosts: str) -> str:
    return device("power", agent="fence_apc", pcmk_host_list=hosts)


def test_a_remote_node_fails() -> None:
    # Fault -> whether the service returns after the node's reboot.
    lost = {
        "web3 loses power": False,
        "web3 hangs": True,
        "web3 is cut off from every network": False,
    }
    proof = proved(
        cib(power("db1 db2 web3"), FAR, service("site"), constraints=HOME), *lost, "quorate remote on web3 is killed"
    )
    assert proof.services == ("site",)
    for text, returns in lost.items():
        verdict = proof.find_verdict(text)
        assert verdict is not None and verdict.outcome is FaultOutcome.OUTAGE, verdict
        assert (verdict.worst_run.placement["site"] == ("web3",)) is returns, verdict
    assert [candidate.text for candidate in proof.verdicts if candidate.outcome is FaultOutcome.SURVIVES] == [
        "quorate remote on web3 is killed"
    ]


def test_a_remote_node_that_nothing_can_fence() -> None:
    configuration = cib(power("db1 db2"), FAR, service("site"), constraints=HOME)
    proof = proved(configuration, "web3 loses power")
    (lost,) = proof.verdicts
    assert lost.outcome is FaultOutcome.STAYS_DOWN and "web3" in lost.worst_run.unfenced_nodes
    assert find_remedies(given(configuration), proof)[lost.id].lines == (
        "crm resource param power set pcmk_host_list 'db1 db2 web3'",
    )


def test_the_node_that_runs_a_guest_fails() -> None:
    inside = '<rsc_location id="in" rsc="app" node="inside" score="INFINITY"/>'
    configuration = cib(power("db1 db2"), service("vm", remote_node="inside"), service("app"), constraints=inside)
    proof = proved(configuration, "db1 loses power", "db2 loses power", "inside hangs")
    affected = next(
        candidate
        for candidate in proof.verdicts
        if "vm" in candidate.affected_services and candidate.text != "inside hangs"
    )
    assert (
        affected.outcome is FaultOutcome.OUTAGE
        and set(affected.affected_services) == {"vm", "app"}
        and affected.worst_run.placement["app"] == ("inside",)
    )
    hung = proof.find_verdict("inside hangs")
    assert hung is not None and hung.outcome is FaultOutcome.OUTAGE and not hung.worst_run.fenced_by
