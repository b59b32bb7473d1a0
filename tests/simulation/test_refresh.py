"""Test that `crm resource refresh` probes a resource again without restarting anything."""

from __future__ import annotations

from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.shell import run_crm


def test_a_dependent_of_a_promoted_database_keeps_running() -> None:
    day = SimulatedDay(1, run_crm)  # this seed's cluster has the promotable clone `ms`
    day._start_cluster()
    for line in (
        "primitive client ocf:simulated:Service op monitor interval=10s",
        "order behind Mandatory: ms:promote client:start",
        "colocation beside inf: client ms:Promoted",
    ):
        assert day.crm(f"-F configure {line}") == 0
    assert day.wait_idle()
    machines = {name: node.machine for name, node in day.cluster.nodes.items()}
    (home,) = day.cluster.owners("client")
    since = machines[home].services["client"].started_at
    for command in ("refresh ms", f"refresh ms {home}", "refresh client"):
        assert day.crm(f"resource {command}") == 0
        assert day.wait_idle()
        assert machines[home].services["client"].started_at == since, command
