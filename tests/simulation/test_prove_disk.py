"""Test disk fencing in a proof.

A lost node does not acknowledge a poison pill, and a node with neither the disk nor a majority self-fences.
"""

from __future__ import annotations

import tomllib

from msgspec import convert
from msgspec.structs import replace

from quorate.analysis.proof.proof import prove
from quorate.analysis.proof.verdicts import FaultOutcome
from quorate.core.arbitration import disk_timing
from quorate.model.arbiters import Arbiter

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


def test_a_lost_node_is_waited_for_until_its_watchdog_has_fired() -> None:
    disk_settings = settings(more=WATCHDOG + DISK, two_node=False)
    texts = ("db1 loses power", "db2 loses power", "db1 loses power and qd fails")
    proof = prove(disk_settings, cib(EVICT, service("web")), is_selected=lambda fault: fault.text in texts, seeds_max=1)
    times = disk_timing.times_of(disk_settings, disk_settings.arbiters[0])
    (failover,) = (verdict for verdict in proof.verdicts if verdict.outcome is FaultOutcome.OUTAGE)
    assert failover.outage_seconds * 1000 > disk_timing.death_ms(times)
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
    assert {verdict.outcome for verdict in proof.verdicts} == {FaultOutcome.STAYS_DOWN, FaultOutcome.AT_RISK}


def test_the_survivor_goes_on_with_two_of_three_disks() -> None:
    disks = "".join(DISK.replace("qd", name).replace("quorum", name) for name in ("qd1", "qd2", "qd3"))
    one_disk = settings(more=WATCHDOG + DISK, two_node=False)
    three_disks = replace(
        one_disk,
        nodes=tuple(replace(node, votes=2) for node in one_disk.nodes),
        arbiters=convert(tomllib.loads(disks)["arbiters"], tuple[Arbiter, ...]),
    )
    text = "db1 loses power and qd1 fails"
    proof = prove(three_disks, cib(EVICT, service("web")), is_selected=lambda fault: fault.text == text, seeds_max=1)
    run = proof.find_verdict(text).worst_run
    assert (run.self_fenced_nodes, run.placement["web"]) == ((), ("db2",))


def test_two_of_three_nodes_are_reset_without_a_disk_that_could_give_the_third_quorum() -> None:
    disk_settings = settings(3, more=WATCHDOG + DISK.replace("kind =", "votes = 2\nkind ="))
    text = "db1 loses power and qd fails"
    proof = prove(disk_settings, cib(EVICT, service("web")), is_selected=lambda fault: fault.text == text, seeds_max=1)
    assert proof.find_verdict(text).worst_run.self_fenced_nodes == ("db2", "db3")
