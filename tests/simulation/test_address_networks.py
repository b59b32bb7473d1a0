"""Test that a harmless address goes where clients reach it, and stays there, when its network fails."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.core.addresses import announcements
from quorate.core.addresses.address import VirtualAddress
from quorate.core.addresses.reachability import NetworkWatch
from quorate.core.addresses.rivalry import Rivalry
from quorate.core.scheduler import unpack
from quorate.diagnosis.doctor.address_states import address_states, standby_points
from quorate.model.ids import SECOND
from quorate.simulation.faults.lans import LanCut, NicRemoval
from quorate.simulation.faults.nodes import PowerCut
from quorate.simulation.world import Violation
from tests.campaigns.addresses.cluster import AddressCluster
from tests.campaigns.addresses.plan import ADDRESS, NETWORK

from .address_helpers import assert_undisturbed, crm, formed, inject
from .regressions import assert_catches


def standby_of(cluster: AddressCluster) -> str:
    return next(node for node in cluster.nodes if node != cluster.serving_node)


def warning_reasons(cluster: AddressCluster) -> list[str]:
    node = cluster.nodes["n1"]
    unpacked = unpack(node.manager.state.cib.root, node.wall_time)
    return [point.reason.code for point in standby_points(address_states(unpacked))]


@pytest.mark.parametrize("fields", [{}, {"node_count": 3}, {"is_blind": True}], ids=str)
def test_it_leaves_a_dead_port_and_the_status_says_why(fields):
    cluster = formed(**fields)
    old_node = inject(cluster, "dead-port")
    assert cluster.serving_node not in ("", old_node)
    assert cluster.outage_ns <= 3.6 * SECOND
    assert warning_reasons(cluster) == ["address.no-answer"] and "address-no-answer" in cluster.report_codes
    assert_undisturbed(cluster, 3)
    assert warning_reasons(cluster) == []


def test_a_client_that_no_node_knows_is_evidence_when_it_asks_for_the_address():
    with mock.patch.object(NetworkWatch, "on_neighbours_listed"):
        cluster = formed()
        old_node = inject(cluster, "dead-port", 46)  # The client first waits for its ARP entry to expire.
    assert cluster.serving_node not in ("", old_node)


def test_a_dead_port_of_the_standby_is_reported_and_draws_no_address():
    cluster = formed()
    standby = standby_of(cluster)
    LanCut(node=standby, network=NETWORK).inject(cluster)
    cluster.wait(5)
    crm(cluster, f"configure location home {ADDRESS} 1000: {standby}")
    inject(cluster, "reload", 5, standby)
    assert (cluster.actions, warning_reasons(cluster)) == ({}, ["address.no-answer"])


def test_port_isolation_a_short_cut_and_a_dead_switch_move_nothing():
    cluster = formed()
    holder, standby = cluster.serving_node, standby_of(cluster)
    for is_blind in (False, True):
        cluster.lan.is_blind = is_blind
        LanCut(node=holder, network=NETWORK, duration_ns=2 * SECOND).inject(cluster)
        cluster.wait(5)
        LanCut(node=standby, network=NETWORK, duration_ns=6 * SECOND).inject(cluster)
        LanCut(node=holder, network=NETWORK, duration_ns=8 * SECOND).inject(cluster)
        cluster.wait(10)
    assert (cluster.actions, cluster.serving_node) == ({}, holder)


@pytest.mark.parametrize("holder", ["n1", "n2"])
@pytest.mark.parametrize("do_heartbeats_return", [True, False])
def test_a_standby_that_was_cut_off_does_not_displace_the_holder(holder, do_heartbeats_return):
    cluster = formed(layout="group")
    if cluster.serving_node != holder:
        crm(cluster, f"resource move web {holder}")
        crm(cluster, "resource clear web")
    cluster.heartbeat_cut(6 * SECOND if do_heartbeats_return else None).inject(cluster)
    inject(cluster, "dead-port", 6, standby_of(cluster))
    assert (len(cluster.owners(ADDRESS)), cluster.serving_node) == (2, holder)
    assert_undisturbed(cluster, 5)


@pytest.mark.parametrize("fault", ["partition", "hang", "pause"])
@pytest.mark.parametrize("layout", ["group", "clone"])
def test_a_preferred_node_with_a_leftover_copy_must_settle_too(fault, layout):
    cluster = formed(layout=layout)
    crm(cluster, f"configure location home {ADDRESS} 1000: {cluster.serving_node}")
    node = inject(cluster, fault, 5)
    assert_undisturbed(cluster, 4)
    cluster.wait(4)
    assert cluster.holders == [cluster.serving_node] == [node]


def test_a_preferred_node_that_was_fit_all_along_keeps_its_copy():
    cluster = formed(layout="group", is_blind=True)
    crm(cluster, f"configure location home web 1000: {cluster.serving_node}")
    node = inject(cluster, "heartbeat-cut", 5)
    cluster.wait(3)
    assert cluster.holders == [cluster.serving_node] == [node]
    assert not [action for action in cluster.actions if action[0] == node]


def test_the_node_that_has_served_keeps_it_although_the_heartbeats_stay_cut():
    def scenario():
        cluster = formed()
        cluster.heartbeat_cut().inject(cluster)
        old_node = inject(cluster, "dead-port")
        cluster.wait(6)
        assert cluster.holders == [cluster.serving_node] != [old_node], "moved back"

    assert_catches(mock.patch.object(Rivalry, "on_split", lambda *_: None), scenario, "moved back")


def test_a_failback_waits_until_the_port_forwards():
    cluster = formed()
    crm(cluster, f"configure location home {ADDRESS} 1000: {cluster.serving_node}")
    node = inject(cluster, "nic-down", 5)
    inject(cluster, "dead-port", 2, node)
    assert (cluster.outage_ns, cluster.actions) == (0, {})
    cluster.wait(6)
    assert cluster.serving_node == node and "address-no-answer" not in cluster.report_codes


def test_a_standby_sits_out_a_short_cut_of_its_own():
    def scenario():
        cluster = formed()
        standby = standby_of(cluster)
        inject(cluster, "partition", 2, standby)
        assert standby not in cluster.owners(ADDRESS), "taken"
        cluster.wait(3)
        assert (cluster.overlap_ns, cluster.fail_counts) == (0, [])
        assert not any(operation == "stop" for _, _, operation in cluster.actions)

    assert_catches(mock.patch.object(NetworkWatch, "may_be_briefly_cut_off", False), scenario, "taken")


def test_a_standby_that_hears_the_holder_but_gets_no_answer_waits_before_it_takes_over():
    on_packet = VirtualAddress.on_packet

    def drop_replies(address, packet, now):
        if packet.kind != "reply":
            on_packet(address, packet, now)

    def scenario():
        cluster = formed()
        standby = standby_of(cluster)
        with mock.patch.object(VirtualAddress, "on_packet", drop_replies):
            cluster.heartbeat_cut(None).inject(cluster)
            cluster.wait(2.5)
            assert standby not in cluster.owners(ADDRESS), "taken"
            # The holder may be deaf to its clients too. The checker does not know that its answers are dropped.
            with pytest.raises(Violation, match=f"{standby} has added the address"):
                cluster.wait(1.2)

    assert_catches(
        mock.patch.object(VirtualAddress, "_hears_absent_node", lambda *_: False), scenario, "taken-from-holder"
    )


def test_a_lone_node_gives_it_up_without_a_carrier_and_takes_it_back():
    cluster = formed()
    PowerCut(node=standby_of(cluster), is_unplugged=True, duration_ns=60 * SECOND).inject(cluster)
    node = inject(cluster, "nic-down", 4)
    assert cluster.owners(ADDRESS) == []
    cluster.wait(0.7)
    assert (cluster.serving_node, cluster.fail_counts) == (node, [])


def test_it_returns_with_its_interface():
    def scenario():
        cluster = formed()
        for node in cluster.nodes:
            NicRemoval(node=node, network=NETWORK, duration_ns=5 * SECOND).inject(cluster)
        cluster.wait(5.5)
        assert cluster.serving_node and not cluster.fail_counts, "not back"

    assert_catches(mock.patch.object(VirtualAddress, "_must_wait_for_nic", False), scenario, "not back")


def test_a_client_that_misses_what_keepalived_would_repeat_is_healed():
    def scenario():
        cluster = formed()
        cluster.lan.loses_announcements = True
        cluster.world.after(9 * SECOND, lambda: setattr(cluster.lan, "loses_announcements", False))
        inject(cluster, "power-cut", 13)
        assert cluster.serving_node, "not served"

    assert_catches(mock.patch.object(announcements, "REPETITION_COUNT", 1), scenario, "not served")


def test_the_address_does_not_return_to_a_holder_that_was_paused_briefly():
    cluster = formed(layout="group")
    assert inject(cluster, "pause", 2) != cluster.serving_node
    assert_undisturbed(cluster)


def test_a_new_mac_is_announced():
    cluster = formed()
    cluster.wait(10)
    cluster.lan.nics[cluster.serving_node].mac = "02:00:00:00:aa:aa"
    cluster.nodes[cluster.serving_node].on_interface_changed()
    assert_undisturbed(cluster, 1)


@pytest.mark.parametrize("setting", ["arp_refresh 10", "arp_count_refresh 1"])
def test_a_refresh_heals_a_client_that_has_missed_everything(setting):
    cluster = formed()
    crm(cluster, f"resource param {ADDRESS} set {setting}")
    cluster.lan.loses_announcements = True
    crm(cluster, f"resource move {ADDRESS} {standby_of(cluster)}")
    cluster.wait(12)
    assert not cluster.serving_node
    cluster.lan.loses_announcements = False
    cluster.wait(11)
    assert cluster.serving_node
