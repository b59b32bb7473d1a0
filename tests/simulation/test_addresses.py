"""Test a harmless `ocf:quorate:address` fault by fault, as the clients see it."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.model.ids import SECOND
from quorate.simulation.addresses.lan import Proxy
from quorate.simulation.faults.lans import NicDown, NicRemoval
from quorate.simulation.world import Violation
from tests.campaigns.addresses.campaign import run_seed
from tests.campaigns.addresses.checkers import AddressChecker
from tests.campaigns.addresses.cluster import AddressCluster
from tests.campaigns.addresses.mutants import BUGS
from tests.campaigns.addresses.plan import (
    ADDRESS,
    DATABASE,
    DEFENCES,
    IP,
    NETWORK,
    RELATIONS,
    SERVER,
    AddressClusterPlan,
)
from tests.campaigns.addresses.scenarios import SCENARIOS
from tests.campaigns.shell import run_crm

from . import regressions
from .address_helpers import assert_undisturbed, crm, formed, inject
from .regressions import assert_catches, without_shipped_settings

# One plan for each defence. Together they have each layout and each size.
PLANS = {
    "none": {"layout": "group"},
    "disabled": {"defence": "disabled", "layout": "clone"},
    "watchdog": {"defence": "watchdog"},
    "three": {"node_count": 3, "layout": "group"},
}


@pytest.mark.parametrize("plan", PLANS)
@pytest.mark.parametrize("fault", ["power-cut", "nic-down", "all-cables", "partition", "hang", "pause-with-clock"])
def test_it_fails_over_and_the_repair_costs_nothing(fault, plan):
    cluster = formed(**PLANS[plan])
    old_node = inject(cluster, fault)
    assert cluster.serving_node not in ("", old_node)
    assert cluster.outage_ns <= 2 * SECOND
    assert (cluster.overlap_ns > 0) is (fault == "hang")
    assert_undisturbed(cluster)
    assert cluster.overlap_ns <= SECOND
    assert len(cluster.owners(SERVER)) == {"alone": 0, "group": 1, "clone": 2}[cluster.plan.layout]


@pytest.mark.parametrize("plan", PLANS)
@pytest.mark.parametrize("fault", ["heartbeat-cut", "kill-manager", "kill-engine", "reload"])
def test_the_holder_serves_on_alone(fault, plan):
    cluster = formed(**PLANS[plan])
    node = inject(cluster, fault)
    assert (cluster.holders, cluster.outage_ns, cluster.overlap_ns) == ([node], 0, 0)
    assert_undisturbed(cluster)


def test_a_fence_device_does_not_delay_the_failover():
    cluster = formed(defence="device")
    cluster.fence_device.duration_range_ns = (5 * SECOND, 5 * SECOND)
    inject(cluster, "power-cut", 4)
    assert cluster.outage_ns <= 2 * SECOND


def test_a_power_cut_during_a_heartbeat_cut_is_taken_over():
    cluster = formed()
    cluster.heartbeat_cut().inject(cluster)
    cluster.wait(5)
    assert "address-awaited" in cluster.report_codes
    inject(cluster, "power-cut")
    assert cluster.outage_ns <= SECOND
    assert cluster.fail_counts == []


def test_a_killed_server_is_restarted_in_place():
    cluster = formed(layout="group")
    node = cluster.serving_node
    cluster.crash_service(node, SERVER)
    cluster.wait(12)
    assert (cluster.owners(SERVER), cluster.outage_ns) == ([node], 0)


def test_an_address_that_somebody_removes_is_a_failure_and_comes_back():
    cluster = formed()
    cluster.crash_service(cluster.serving_node, ADDRESS)
    cluster.wait(3)
    assert cluster.outage_ns <= SECOND and cluster.actions[cluster.serving_node, ADDRESS, "start"] == 1
    assert len(cluster.fail_counts) == 1


def test_the_address_stays_if_no_node_has_a_carrier():
    cluster = formed(layout="group")
    for node in cluster.nodes:
        NicDown(node=node, network=NETWORK, duration_ns=5 * SECOND).inject(cluster)
    cluster.wait(6)
    assert cluster.serving_node
    assert not cluster.actions


@pytest.mark.parametrize("defence", DEFENCES)
def test_a_node_that_boots_alone_serves_after_five_seconds(defence):
    cluster = formed(defence=defence)
    inject(cluster, "blackout", 9, "n1")
    assert cluster.serving_node == "n1"
    assert 6 * SECOND <= cluster.outage_ns <= 7 * SECOND  # It boots one second after the blackout.
    manager = cluster.nodes["n1"].manager
    assert defence == "watchdog" or not manager.situation.rights.may_write  # There, the lock service gives it quorum.


@pytest.mark.parametrize("relation", RELATIONS)
def test_a_database_waits_for_the_fencing(relation):
    cluster = formed(defence="device", database=relation)
    cluster.fence_device.fail_probability = 1.0
    (owner,) = cluster.owners(DATABASE)
    inject(cluster, "partition", 20, owner)
    assert cluster.owners(DATABASE) == [owner]
    assert bool(cluster.holders) is (relation not in ("before", "grouped"))


@pytest.mark.parametrize("layout", ["alone", "group"])
def test_what_is_ordered_after_the_surviving_copy_is_not_restarted(layout):
    cluster = formed(layout=layout)
    crm(cluster, "-F configure primitive cache ocf:simulated:Service meta overlap=harmless")
    crm(cluster, f"-F configure order then-cache Mandatory: {'web' if layout == 'group' else ADDRESS} cache")
    crm(cluster, f"-F configure colocation with-cache inf: cache {ADDRESS}")
    inject(cluster, "partition")
    assert cluster.serving_node in cluster.owners("cache")
    assert_undisturbed(cluster)
    assert cluster.owners("cache") == [cluster.serving_node]


@pytest.mark.parametrize(("seconds", "is_killable"), [(6, True), (14, True), (16, False)])
def test_the_address_stays_while_only_the_manager_hangs(seconds, is_killable):
    cluster = formed()
    node = cluster.serving_node
    cluster.start_measuring()
    cluster.nodes[node].stop_process("manager", seconds * SECOND, is_killable)
    cluster.wait(seconds + 5)
    assert (cluster.holders, cluster.outage_ns, cluster.overlap_ns) == ([node], 0, 0)


def test_the_address_moves_once_the_cluster_gives_up_on_the_manager():
    cluster = formed()
    node = cluster.serving_node
    cluster.start_measuring()
    cluster.nodes[node].stop_process("manager", 60 * SECOND, is_killable=False)
    cluster.wait(26)
    assert cluster.serving_node not in ("", node)
    assert cluster.outage_ns == 0
    cluster.wait(34)
    assert_undisturbed(cluster)


def test_a_holder_that_was_cut_off_while_its_manager_hung_loses_the_address_to_its_successor():
    cluster = formed()
    cluster.observers.append(AddressChecker(cluster))
    node = cluster.serving_node
    cluster.start_measuring()
    for fault, seconds in (("manager-hang", 25), ("partition", 4)):
        SCENARIOS[fault](cluster, node, seconds * SECOND).inject(cluster)
    cluster.wait(13)
    assert cluster.holders == [cluster.serving_node]
    assert cluster.outage_ns <= 2 * SECOND


def test_in_maintenance_the_address_outlives_the_software():
    cluster = formed()
    crm(cluster, "-F configure property maintenance-mode=true")
    node = inject(cluster, "hang")
    assert (cluster.holders, cluster.outage_ns) == ([node], 0)
    cluster.wait(3)
    crm(cluster, "-F configure property maintenance-mode=false")
    assert_undisturbed(cluster)


def test_a_changed_ip_replaces_the_old_one():
    cluster = formed()
    crm(cluster, f"resource param {ADDRESS} set ip 192.0.2.11")
    cluster.ip = "192.0.2.11"
    cluster.wait(1)
    assert cluster.lan.reachable_holders(IP) == []
    assert_undisturbed(cluster)
    assert cluster.probe_verdict == "works"
    inject(cluster, "heartbeat-cut")
    assert cluster.overlap_ns == 0


def test_a_deleted_address_is_removed_with_its_attributes():
    cluster = formed()
    crm(cluster, f"-F configure delete {ADDRESS}")
    cluster.wait(5)
    assert cluster.holders == []
    assert b"#address-" not in cluster.nodes["n1"].manager.state.cib.serialize()


def test_a_blind_network_is_found_and_behaves_as_vrrp_does():
    cluster = formed(is_blind=True)
    assert cluster.probe_verdict == "blind"
    node = inject(cluster, "heartbeat-cut")
    assert (len(cluster.holders), cluster.outage_ns) == (2, 0)
    cluster.wait(2)
    assert (cluster.serving_node, cluster.actions[node, ADDRESS, "stop"]) == (node, 0)
    assert cluster.outage_ns <= SECOND // 10  # one sample
    assert_undisturbed(cluster)


@pytest.mark.parametrize("proxy", [Proxy.INSTEAD, Proxy.FOR_OTHERS, Proxy.AS_WELL])
def test_a_switch_that_answers_is_not_believed_even_just_after_a_move(proxy):
    cluster = formed(proxy=proxy)
    assert cluster.probe_verdict == "proxied"
    for _ in range(3):
        inject(cluster, "nic-down", 3)
        cluster.wait(0.3)
        inject(cluster, "power-cut", 4)
        assert cluster.outage_ns <= 2 * SECOND
        cluster.wait(3)


def test_a_repaired_switch_is_believed_again():
    cluster = formed(proxy=Proxy.FOR_OTHERS)
    cluster.lan.proxy = Proxy.NONE
    cluster.wait(60)
    assert cluster.probe_verdict == "works"
    inject(cluster, "heartbeat-cut")
    assert cluster.overlap_ns == 0


def test_an_address_of_a_foreign_machine_is_not_taken_until_it_is_free():
    cluster = AddressCluster(1, AddressClusterPlan())
    cluster.lan.foreign_ips.add(IP)
    for node in cluster.nodes.values():
        node.boot()
    cluster.wait(10)
    assert (cluster.holders, cluster.fail_counts) == ([], [])
    assert "address-foreign" in cluster.report_codes
    cluster.lan.foreign_ips.clear()
    cluster.wait(3)
    assert len(cluster.holders) == 1


def test_a_foreign_machine_does_not_prevent_a_failover():
    cluster = formed()
    cluster.lan.foreign_ips.add(IP)
    inject(cluster, "power-cut")
    assert cluster.outage_ns <= 2 * SECOND


def test_ipaddr2_stays_on_a_dead_nic_and_reports_it():
    cluster = formed(defence="device", stock_meta={})
    node = inject(cluster, "nic-down")
    assert (cluster.owners(ADDRESS), cluster.serving_node) == ([node], "")
    assert "address-no-carrier" in cluster.report_codes


@pytest.mark.parametrize("meta", [{"multiple-active": "stop_unexpected"}, {"overlap": "harmless"}])
def test_ipaddr2_is_announced_after_the_other_copy_has_gone(meta):
    cluster = AddressCluster(1, AddressClusterPlan(defence="disabled", stock_meta=meta))
    cluster.form()
    inject(cluster, "heartbeat-cut")
    assert len(cluster.holders) == 2
    cluster.wait(10)
    assert cluster.holders == [cluster.serving_node]
    assert cluster.outage_ns <= SECOND // 2


def test_a_failure_of_the_other_copy_does_not_restart_the_survivor():
    def scenario():
        cluster = formed(node_count=3, is_blind=True, engine="heartbeat")
        old_node = inject(cluster, "hang", 25)
        cluster.crash_service(old_node, ADDRESS)
        cluster.start_measuring()
        cluster.wait(10)
        assert {node for node, _, _ in cluster.actions} == {old_node}, "survivor restarted"

    assert_catches(regressions.blame_the_surviving_copy(), scenario, "survivor restarted")


def test_the_address_is_not_taken_from_a_fenced_node_that_has_booted_and_started_it():
    def scenario():
        cluster = formed(defence="device")
        fenced_node = inject(cluster, "power-cut", 14)
        assert cluster.reset_nodes == [fenced_node]
        cluster.crash_service(inject(cluster, "hang", 25), ADDRESS)
        assert cluster.holders == [fenced_node]
        cluster.wait(5)

    assert_catches(regressions.ignore_a_returned_node(), scenario, "taken-from-holder")


def test_no_holder_yields_behind_a_switch_that_answers_arp():
    def scenario():
        cluster = formed(proxy=Proxy.AS_WELL)
        inject(cluster, "heartbeat-cut")
        assert "address-yielded" not in cluster.report_codes, "a holder has yielded"
        assert len(cluster.holders) == 2

    assert_catches(regressions.yield_behind_a_proxy(), scenario, "a holder has yielded")


def test_a_switch_that_answers_arp_and_has_missed_the_announcements_gets_more():
    def scenario():
        cluster = formed(proxy=Proxy.FOR_OTHERS)
        (new_node,) = set(cluster.nodes) - {cluster.serving_node}
        cluster.lan.loses_announcements = True
        crm(cluster, f"resource move {ADDRESS} {new_node}")
        cluster.wait(15)
        cluster.lan.loses_announcements = False
        cluster.wait(10)
        assert cluster.serving_node == new_node, "not served"

    assert_catches(regressions.announce_once_behind_a_proxy(), scenario, "not served")


@pytest.mark.parametrize("faults", [(), ("hang",)], ids=["all", "hang"])
def test_random_faults_break_no_rule(faults):
    assert run_seed(1, faults).violation == ""


def test_a_new_manager_beside_a_hung_engine_has_time_to_give_up_its_copy():
    mutant = mock.patch("tests.campaigns.addresses.checkers.FIRST_VIEW_NS", 0)
    assert_catches(mutant, lambda: run_seed(238562704).violation, "two-holders")


CATCHING_SEEDS = {
    "no-probe": (3, "taken-from-holder"),
    "database-freed": (2, "two-owners"),
    "kernel-believed": (3, "left-on-hung-node"),
    "software-unheard": (3, "taken-from-holder"),
    "early-removal": (12, "removed-too-early"),
    "nobody-yields": (12, "two-holders"),
    "both-restarted": (1, "holder-displaced"),
    "no-reannouncement": (25, "not-served"),
    "carrier-ignored": (1, "long-outage"),
    "proxy-believed": (1, "long-outage"),
    "silence-ignored": (1, "long-outage"),
    "silence-believed": (3, "holder-displaced"),
    "last-taker-kept": (1, "holder-displaced"),
    "service-unnoticed": (1, "survivor-stopped"),
}


@pytest.mark.parametrize("name", BUGS)
@without_shipped_settings
def test_a_mutant_is_caught(name):
    seed, code = CATCHING_SEEDS[name]
    assert run_seed(seed, BUGS[name].scenarios, BUGS[name]).violation.startswith(code)


@pytest.mark.parametrize("seconds", [5, 6, 7])
def test_a_holder_whose_cables_return_gives_way_within_one_exchange(seconds):
    cluster = formed()
    inject(cluster, "all-cables", seconds)
    assert_undisturbed(cluster, 3)
    assert cluster.overlap_ns <= SECOND // 10  # one sample


def test_after_a_pause_one_holder_gives_way_although_the_heartbeats_stay_cut():
    cluster = formed()
    old_node = cluster.serving_node
    cluster.network.partition([1], [2])  # A paused virtual machine loses its heartbeats.
    SCENARIOS["pause"](cluster, old_node, 2 * SECOND).inject(cluster)
    cluster.wait(1.9)
    assert cluster.serving_node not in ("", old_node)
    cluster.start_measuring()
    cluster.wait(5)
    assert (cluster.holders, cluster.outage_ns) == ([cluster.serving_node], 0)


def test_an_address_that_was_deleted_is_not_taken_back_from_its_new_owner():
    cluster = formed()
    crm(cluster, f"-F configure delete {ADDRESS}")
    cluster.lan.foreign_ips.add(IP)
    crm(cluster, f"configure primitive {ADDRESS} ocf:quorate:address params ip={IP} meta overlap=harmless")
    assert cluster.holders == []
    assert "address-foreign" in cluster.report_codes


@pytest.mark.parametrize("fault", [NicDown, NicRemoval])
def test_the_status_tells_a_missing_interface_from_a_missing_carrier(fault):
    cluster = formed()
    (standby,) = {*cluster.nodes} - {cluster.serving_node}
    fault(node=standby, network=NETWORK).inject(cluster)
    cluster.wait(10)
    _, status = run_crm(cluster, standby, "status")
    assert ("Check the cable" in status, "does not exist" in status) == (fault is NicDown, fault is NicRemoval)


def test_a_yielded_copy_stays_beneath_a_database_only_until_the_lost_nodes_promise_expires():
    cluster = formed(defence="watchdog", layout="group", database="after", engine="heartbeat")
    assert (cluster.holders, cluster.owners(DATABASE)) == (["n1"], ["n2"])
    inject(cluster, "pause", 3)
    cluster.start_measuring()
    SCENARIOS["one-way-cut"](cluster, "n1", 60 * SECOND).inject(cluster)
    cluster.wait(25)
    assert "address-yielded" in cluster.report_codes and 5 * SECOND < cluster.overlap_ns < 8 * SECOND
    assert (cluster.holders, cluster.owners(DATABASE), cluster.outage_ns) == (["n1"], [], 0)
    cluster.wait(20)  # n1 still hears n2, and so needs this long to find itself without quorum.
    assert cluster.holders == cluster.owners(DATABASE) == ["n2"]


def test_a_holder_that_awaits_its_databases_stop_must_not_get_a_rival(monkeypatch):
    cluster = formed()
    monkeypatch.setattr(AddressChecker, "_awaits_database_stop", lambda *_: True)
    checker = AddressChecker(cluster)
    cluster.wait(2)
    (rival,) = set(cluster.nodes) - set(cluster.holders)
    with pytest.raises(Violation, match="taken-from-holder"):
        checker.on_service_started(rival, ADDRESS)


@pytest.mark.parametrize("relation", ["grouped", "after"])
def test_a_partition_without_quorum_gives_up_the_address_that_a_database_needs(relation):
    cluster = formed(defence="watchdog", layout="group", database=relation, node_count=3)
    assert cluster.holders == ["n1"]
    cluster.network.partition([1], [2, 3])
    cluster.on_network_changed()
    cluster.wait(20)
    assert cluster.holders in (["n2"], ["n3"]) and cluster.owners(DATABASE) in (["n2"], ["n3"])
    assert not cluster.reset_nodes


@pytest.mark.parametrize(("defence", "relation"), [("watchdog", "independent"), ("device", "grouped")])
def test_any_other_address_stays_without_quorum(defence, relation):
    cluster = formed(defence=defence, layout="group", database=relation, node_count=3)
    holder = inject(cluster, "heartbeat-cut", 20)
    assert cluster.holders == [holder] and cluster.outage_ns == 0
