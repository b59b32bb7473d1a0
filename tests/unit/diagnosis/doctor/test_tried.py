"""Tests for the doctor's findings about past fencing attempts, from the files of the nodes and from the cluster's
history.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.diagnosis.doctor import DoctorFacts, RunningClusterFacts, examine_cluster
from quorate.model.messages.protocol import FenceRecord, NetworkProblem, WaitReason
from quorate.model.words import in_words
from tests.messages import has_message

from .clusters import NOW, facts, status


def fenced(state: str = "success", device: str = "power") -> FenceRecord:
    return FenceRecord(
        id="f",
        target="n2",
        action="reboot",
        origin="n1",
        client="controller",
        executor="n1",
        device=device,
        state=state,
        reason="no answer",
        cause="",
        began_at=NOW - 100,
        ended_at=NOW - 90,
    )


def with_n2(*, away: bool = False, **more: object) -> DoctorFacts:
    reply = status(**more)
    nodes = tuple(
        replace(node, in_view=False, has_manager=False) if away and node.name == "n1" else node for node in reply.nodes
    )
    return facts(fencing_attempts={}, running_cluster=RunningClusterFacts(status=replace(reply, nodes=nodes)))


def lines(seen: DoctorFacts) -> dict[str, tuple[str, ...]]:
    return {finding.code: finding.remedy_lines for finding in examine_cluster(seen).findings}


@pytest.mark.parametrize(
    ("fence", "told"),
    [
        (fenced(), "n1"),
        (fenced(device="manual"), "n1 n2"),  # a manual confirmation says nothing about a device
    ],
)
def test_the_fencing_history_of_the_cluster_counts(fence: FenceRecord, told: str) -> None:
    assert lines(with_n2(fences=(fence,)))["fencing-untested"] == tuple(
        f"stonith_admin --reboot {name}" for name in told.split()
    )


def test_a_failure_in_the_fencing_history_is_reported() -> None:
    findings = examine_cluster(with_n2(fences=(fenced("failed"),))).findings[0]
    assert findings.code == "fencing-failed" and "no answer" in in_words(findings.problem)


def test_a_lost_executor_casts_doubt_on_the_device() -> None:
    fence = replace(fenced("failed", device=""), reason="n1, which should do it, is gone")
    findings = {finding.code: finding for finding in examine_cluster(with_n2(fences=(fence,))).findings}
    assert "may control the wrong machine" in in_words(findings["fencing-failed"].problem)


def test_a_node_whose_own_cables_are_out_makes_no_claim_about_the_others() -> None:
    """The others may be running services, so confirming that they are off would create two owners."""
    confirm = "stonith_admin --confirm n2"
    wait = WaitReason(code="fencing", text=f"n2 was lost. If its power is off for certain: {confirm}", command=confirm)
    reply = status(wait_reasons=(wait,))
    reply = replace(reply, links=tuple(replace(link, up=False) for link in reply.links))
    out = tuple(
        NetworkProblem(code="wire-send-error", text=f"{link}: eth0 has no carrier", at=NOW, link=link)
        for link in ("net0", "net1")
    )
    first, *others = examine_cluster(
        facts(running_cluster=RunningClusterFacts(status=reply, network_problems=out))
    ).findings
    assert first.code == "wire-send-error" and has_message(
        in_words(first.problem), "doctor.own-cables", node="n1", links="net0 and net1"
    )
    assert not any("--confirm" in f"{in_words(finding.remedy)} {finding.remedy_lines}" for finding in others)


def test_rebooting_the_last_remaining_node_is_never_advised() -> None:
    remedies = lines(with_n2(away=True))
    assert list(remedies).index("node-absent") < list(remedies).index("fencing-untested")
    assert remedies["fencing-untested"] == () and not any(
        "--reboot" in line for remedy in remedies.values() for line in remedy
    )
