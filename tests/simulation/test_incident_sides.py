"""What an incident and the status say when the nodes have seen a fault differently. The grid covers the rest."""

from __future__ import annotations

import contextlib
from operator import attrgetter
from unittest import mock

import msgspec
import pytest

from quorate.core.arbitration.own_carrier import OwnCarrier
from quorate.core.incidents import merging
from quorate.core.manager.clients.answers import reply_to_client
from quorate.core.manager.cut_off import withdraw_confirmation
from quorate.model.incidents import Fact, Incident
from quorate.model.sentences import Sentence
from quorate.model.state.incidents import StoredRecord
from quorate.model.words import LANGUAGES, in_words, table, template_fields
from quorate.simulation.faults.surroundings import Partition
from tests.campaigns.shell import run_crm
from tests.incident_grid.runner import play
from tests.incident_grid.simulated import SimulatedRig
from tests.incident_grid.table import FAULTS, Cell

PORTS_DOWN = Cell("harmless", next(fault for fault in FAULTS if fault.name == "ports-down"), "standby")


def play_fault(rig: SimulatedRig, fault: str, victim: str, seconds: int = 10) -> None:
    with contextlib.ExitStack() as repairs:
        rig.inject(fault, victim, repairs)
        rig.wait(seconds)
    rig.wait(6)


def test_a_node_that_is_cut_off_says_so_and_offers_no_confirmation() -> None:
    rig = SimulatedRig("broken-device")
    with contextlib.ExitStack() as repairs:
        rig.inject("cables-pulled", "n2", repairs)
        rig.wait(5)
        assert "Next: check the cable" in rig.explain("n2")
        rig.wait(105)
        own, peer = rig.query_status("n2"), rig.query_status("n1")
        assert own.banners[0].startswith("THIS NODE IS CUT OFF: it cannot send on eth0")
        assert "--confirm" not in run_crm(rig.cluster, "n2", "status")[1] + rig.explain("n2")
        assert [wait.command for wait in own.wait_reasons] == ["quorate links"] and not own.pending_decisions
        assert "stonith_admin --confirm n2" in peer.banners[0] and peer.pending_decisions
        for line in ("configure property batch-limit=3", "resource stop web"):
            code, refusal = run_crm(rig.cluster, "n2", line)
            assert code and "This node is cut off" in refusal and "--confirm" not in refusal
            assert "stonith_admin --confirm n2" in run_crm(rig.cluster, "n1", line)[1]


@pytest.mark.parametrize("name", [name for name, text in table("english", "refusals").items() if "--confirm" in text])
def test_each_refusal_keeps_its_problem_and_loses_the_confirmation(name: str) -> None:
    message = Sentence(f"refusals.{name}", dict.fromkeys(template_fields(table("english", "refusals")[name]), "n1"))
    reply = withdraw_confirmation(reply_to_client(1, 1, 1, message, None), ("eth0",)).answer
    assert reply.message.startswith(in_words(message)[:20]) and "repair eth0 here" in reply.message
    assert not any("--confirm" in in_words(reply.localized_message, language) for language in LANGUAGES)


def test_a_direct_cable_to_a_node_that_was_shut_down_raises_no_alarm() -> None:
    rig = SimulatedRig("fenced")
    rig.cluster.nodes["n2"].ask_to_stop()
    rig.wait(5)
    with contextlib.ExitStack() as repairs:
        rig.inject("off-on-direct-cable", "n2", repairs)
        rig.wait(2)
        status = rig.query_status("n1")
        assert not status.dead_ports and not any("CUT OFF" in banner for banner in status.banners)


@pytest.mark.parametrize(
    ("setup", "cause"),
    [("boards", "board-n1 found it already off"), ("fenced", "or that is a direct cable, and n1 is off")],
)
def test_a_direct_cable_to_a_node_that_is_off_is_no_fault_of_the_survivor(setup: str, cause: str) -> None:
    rig = SimulatedRig(setup)
    with contextlib.ExitStack() as repairs:
        rig.inject("off-on-direct-cable", "n1", repairs)
        rig.wait(10)
        assert cause in rig.explain("n2") and "n2 was cut off" not in rig.explain("n2")
        assert any("CUT OFF" in banner for banner in rig.query_status("n2").banners) == (setup == "fenced")


def test_both_sides_of_a_split_are_told() -> None:
    rig = SimulatedRig("virtual-ip")
    play_fault(rig, "split", "n2")
    for node in rig.nodes:
        report = rig.explain(node)
        assert "Cause: the cluster split into n1 and n2" in report and "Unavailable: no service (" in report


def test_a_needless_second_copy_is_told_and_is_no_downtime() -> None:
    rig = SimulatedRig("harmless")
    play_fault(rig, "ports-down", "n2")
    assert "Unavailable: no service\nCause: n2 was cut off" in rig.explain("n1")
    assert "Then: Meanwhile n2 started server too" in rig.explain("n1")


def test_the_sides_are_joined_although_a_failure_has_begun_the_incident_of_one() -> None:
    rig = SimulatedRig("harmless")
    with contextlib.ExitStack() as repairs:
        rig.inject("crash", "n1", repairs)
    play_fault(rig, "ports-down", "n2")
    for node in rig.nodes:
        reports = [rig.explain(node, incident.id) for incident in rig.query_status(node).incidents]
        assert len(reports) == 2
        assert all("n2 was cut off" in report and "direct cable" not in report for report in reports)


def test_a_hang_has_one_figure_for_the_whole_service() -> None:
    rig = SimulatedRig("three")
    play_fault(rig, "hang", "n1")
    (line,) = (line for line in rig.explain("n2").splitlines() if line.startswith("Unavailable"))
    assert (
        line.startswith("Unavailable: web for ") and " to " not in line and "counted from when n1 fell silent" in line
    )
    assert float(line.split()[3]) == pytest.approx(rig.ask("n2").client_down_s[0], abs=rig.tolerance_s)


def test_the_reset_by_a_watchdog_in_an_outage_of_the_whole_network_is_named() -> None:
    rig = SimulatedRig("three-watchdogs")
    rig.cluster.agents.hanging_actions.add(("n1", "server", "stop"))
    outage = Partition.isolating_all(rig.cluster)
    outage.inject(rig.cluster)
    rig.wait(30)
    assert "n1 was reset by its watchdog" in rig.explain("n1")
    rig.cluster.agents.hanging_actions.clear()
    outage.repair(rig.cluster)
    rig.wait(15)
    report = rig.explain("n2")
    assert "Cause: the cluster split into n1 and n2 and n3" in report and "n1 was reset by its watchdog" in report


@pytest.mark.parametrize("boot_order", [("n1", "n2"), ("n2", "n1")])
def test_a_reboot_of_all_nodes_in_maintenance_is_named(boot_order: tuple[str, str]) -> None:
    rig = SimulatedRig("fenced")
    rig.crm("configure property maintenance-mode=true")
    for node in rig.cluster.nodes.values():
        rig.wait(3)
        node.ask_to_stop()
    rig.wait(3)
    for node in rig.cluster.nodes.values():
        node.power_off()
    for name in boot_order:
        rig.cluster.nodes[name].boot()
        rig.wait(8)
    for name in boot_order:
        assert "rebooted while the cluster left" in rig.explain(name) + run_crm(rig.cluster, name, "status")[1]
        assert len(rig.query_status(name).incidents) == 1 and "monitor" not in rig.explain(name)


def test_a_restart_of_quorate_in_maintenance_is_no_incident() -> None:
    rig = SimulatedRig("fenced")
    rig.crm("configure property maintenance-mode=true")
    for step in ("ask_to_stop", "start_software"):
        for node in rig.cluster.nodes.values():
            rig.wait(4)
            getattr(node, step)()
    rig.wait(8)
    assert rig.cluster.owners("server") == ["n1"]
    assert [rig.query_status(name).incidents for name in rig.nodes] == [(), ()]


def as_release_0_5_0_records_it(incident: Incident) -> Incident:
    facts: list[Fact] = [msgspec.structs.replace(fact, sides=()) for fact in incident.facts]
    return msgspec.structs.replace(incident, facts=tuple(facts))


@pytest.mark.parametrize(("old_node", "cause"), [("n1", "n2 was cut off"), ("n2", "the cluster split into n1 and n2")])
def test_the_account_of_an_older_node_counts_as_a_side(old_node: str, cause: str) -> None:
    merge_shares = merging.merge_shares
    rig = SimulatedRig("harmless")
    old_id = rig.cluster.nodes[old_node].id

    def merge_with_old_account(shares: list[merging.Share], at: int) -> StoredRecord:
        for index, share in enumerate(shares := list(shares)):
            if share.rank[-1] == -old_id:
                incidents = tuple(map(as_release_0_5_0_records_it, share.record.incidents))
                shares[index] = merging.Share(share.rank, msgspec.structs.replace(share.record, incidents=incidents))
        return merge_shares(shares, at)

    with mock.patch.object(merging, "merge_shares", merge_with_old_account):
        play_fault(rig, "ports-down", "n2")
    assert f"Cause: {cause}" in rig.explain("n2" if old_node == "n1" else "n1")


@pytest.mark.parametrize(
    ("mutant", "finding"),
    [
        (mock.patch.object(OwnCarrier, "list_dead_ports", lambda carrier, now: ()), "CONFIRM"),
        (
            mock.patch.object(merging, "_merge_versions", lambda versions: max(versions, key=attrgetter("progress"))),
            "SILENCE",
        ),
    ],
    ids=["ignores-own-ports", "keeps-one-account"],
)
def test_the_grid_catches_a_mutant(mutant: contextlib.AbstractContextManager[object], finding: str) -> None:
    with mutant:
        assert any(finding in problem for problem in play(SimulatedRig(PORTS_DOWN.setup), PORTS_DOWN))
