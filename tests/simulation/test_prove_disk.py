"""Disk fencing in a proof: a lost node answers no letter, and who can neither read the disk nor has most of the votes is ended."""

from __future__ import annotations

from quorate.analysis.proof.proof import prove
from quorate.analysis.proof.verdicts import FaultOutcome
from quorate.core.arbitration import disk_timing

from .proved import cib, device, service, settings

WATCHDOG = """[watchdog]
device = "/dev/watchdog"
timeout_ms = 5000
"""
DISK = """[[arbiters]]
name = "qd"
kind = "disk"
[arbiters.options]
device = "/dev/disk/by-id/quorum"
"""
EVICT = device("evict", agent="fence_quorate_disk", pcmk_host_list="db1 db2")


def test_a_lost_node_is_waited_for_until_its_watchdog_has_struck() -> None:
    chosen = settings(more=WATCHDOG + DISK, two_node=False)
    texts = ("db1 loses power", "db2 loses power", "db1 loses power and qd fails")
    proof = prove(chosen, cib(EVICT, service("web")), is_selected=lambda fault: fault.text in texts, seeds_max=1)
    times = disk_timing.times_of(chosen, chosen.arbiters[0])
    (taken_over,) = (each for each in proof.verdicts if each.outcome is FaultOutcome.OUTAGE)
    assert taken_over.outage_seconds * 1000 > disk_timing.death_ms(times)
    alone = proof.find_verdict("db1 loses power and qd fails")
    assert (
        alone is not None and alone.worst_run.self_fenced_nodes == ("db2",) and alone.worst_run.placement["web"] == ()
    )


def test_without_a_watchdog_the_silence_of_a_lost_node_proves_nothing() -> None:
    texts = ("db1 loses power", "db2 loses power")
    proof = prove(
        settings(more=DISK, two_node=False),
        cib(EVICT, service("web")),
        is_selected=lambda fault: fault.text in texts,
        seeds_max=1,
    )
    assert {each.outcome for each in proof.verdicts} == {FaultOutcome.STAYS_DOWN, FaultOutcome.AT_RISK}
