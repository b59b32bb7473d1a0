"""Test that flaps, checks and recoveries rank the nodes of a harmless address, and never remove its last holder."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.core.addresses import fitness
from quorate.core.scheduler.placement import addresses
from quorate.model.ids import SECOND
from quorate.model.settings.options import TOKEN_MS_VIRTUAL_IP
from quorate.simulation.faults.lans import NicDown
from tests.campaigns.addresses.cluster import AddressCluster
from tests.campaigns.addresses.plan import ADDRESS, DATABASE, NETWORK
from tests.campaigns.addresses.scenarios import SCENARIOS
from tests.campaigns.shell import run_crm

from .address_helpers import crm, formed, inject


def preferring_n1(**fields) -> AddressCluster:
    cluster = formed(**fields)
    crm(cluster, f"configure location home {ADDRESS} 1000: n1")
    assert cluster.serving_node == "n1"
    cluster.start_measuring()
    return cluster


def flap(cluster: AddressCluster, *nodes: str, count: int = 5, seconds: float = 0.6) -> None:
    for _ in range(count):
        for node in nodes:
            links = cluster.plan.nic_links
            NicDown(node=node, network=NETWORK, links=links, duration_ns=int(seconds * SECOND)).inject(cluster)
            cluster.wait(0.1)
        cluster.wait(seconds + 1.3)


def starts(cluster: AddressCluster) -> list[str]:
    return [node for node, *action in cluster.actions.elements() if action == [ADDRESS, "start"]]


def status(cluster: AddressCluster) -> str:
    return " ".join(run_crm(cluster, "n1", "status")[1].split())


def with_check(score: str) -> AddressCluster:
    cluster = preferring_n1()
    crm(
        cluster,
        "-F configure primitive alive ocf:quorate:check params name=alive script=/etc/alive meta overlap=harmless",
    )
    crm(cluster, "-F configure clone checks alive")
    crm(cluster, f"configure location priority {ADDRESS} rule 5000: defined #uname")
    crm(cluster, f"-F configure location healthy {ADDRESS} rule {score}: alive eq 0")
    return cluster


def set_result(cluster: AddressCluster, node: str, code: int) -> None:
    cluster.nodes[node].set_attribute("check", "#failure-alive", f"/etc/alive exited with code {code}")
    cluster.nodes[node].set_attribute("check", "alive", "0" if code else "1")
    cluster.wait(1)


@pytest.mark.parametrize("fields", [{"layout": "group"}, {"node_count": 3}], ids=str)
def test_it_leaves_a_flapping_port_once_and_returns_when_that_is_steady(fields):
    cluster = preferring_n1(**fields)
    flap(cluster, "n1")
    cluster.wait(20)
    assert len(starts(cluster)) == 1 and cluster.outage_ns < 3 * SECOND
    assert "of n1 keeps losing its carrier" in status(cluster) and "address-flapping" in cluster.report_codes
    cluster.wait(16)
    assert cluster.serving_node == "n1" and "keeps losing" not in status(cluster)


@pytest.mark.parametrize(
    "fields", [{}, {"shares_nic": True, "link_count": 1, "token_ms": TOKEN_MS_VIRTUAL_IP}], ids=str
)
def test_nothing_moves_if_all_ports_flap(fields):
    cluster = preferring_n1(**fields)
    flap(cluster, "n1", "n2", count=3)
    flap(cluster, "n2", "n1", count=1)
    cluster.wait(37)
    assert not cluster.actions


@pytest.mark.parametrize("fault", ["standby", "nic-down", "check"])
def test_a_flapping_holder_stays_if_the_other_node_is_worse_off(fault):
    cluster = with_check("-10")
    if fault == "standby":
        crm(cluster, "node standby n2")
    elif fault == "check":
        crm(cluster, f"-F resource meta {ADDRESS} set imported-from keepalived")
        set_result(cluster, "n2", 1)
    else:
        NicDown(node="n2", network=NETWORK).inject(cluster)
    flap(cluster, "n1")
    assert (starts(cluster), cluster.serving_node) == ([], "n1")
    assert "is on n1, but may not be served" in status(cluster)


def test_a_flapping_standby_still_takes_over():
    cluster = preferring_n1()
    flap(cluster, "n2", count=3)
    inject(cluster, "nic-down", 2)
    assert cluster.serving_node == "n2"


def test_flaps_move_no_service_with_data():
    cluster = formed(defence="device", database="grouped")
    flap(cluster, cluster.serving_node)
    assert not cluster.actions and "keeps losing" in status(cluster)


@pytest.mark.parametrize("fields", [{}, {"shares_nic": True, "link_count": 1, "engine": "heartbeat"}], ids=str)
def test_a_new_cluster_sits_out_two_seconds_without_a_carrier(fields):
    cluster = preferring_n1(token_ms=TOKEN_MS_VIRTUAL_IP, **fields)
    flap(cluster, "n1", count=1, seconds=2)
    assert not cluster.actions
    inject(cluster, "nic-down", 5)
    assert cluster.serving_node == "n2" and cluster.outage_ns <= 3 * SECOND


@pytest.mark.parametrize(
    ("fault", "fields"),
    [
        ("nic-down", {}),
        ("nic-down", {"shares_nic": True, "link_count": 1}),
        ("dead-port", {}),
        ("power-cut", {}),
        ("power-cut", {"defence": "watchdog", "database": "independent"}),
    ],
    ids=str,
)
def test_a_served_address_returns_only_after_some_seconds(fault, fields):
    cluster = preferring_n1(**fields)
    inject(cluster, fault, 6)
    cluster.wait(4.5)
    assert cluster.holders == ["n2"] and not cluster.actions["n2", ADDRESS, "stop"]
    cluster.wait(5)
    assert cluster.holders == ["n1"]


@pytest.mark.parametrize("command", ["node standby n2", f"resource move {ADDRESS} n1"])
def test_an_administrator_does_not_wait_for_that(command):
    cluster = preferring_n1(layout="group")
    inject(cluster, "nic-down", 3)
    cluster.wait(0.5)
    crm(cluster, command)
    assert cluster.serving_node == "n1"


@pytest.mark.parametrize(("fault", "lifetime"), [("nic-down", ""), ("power-cut", "PT1H")])
def test_a_move_from_before_the_fault_does_not_end_the_wait(fault, lifetime):
    cluster = preferring_n1(layout="group")
    crm(cluster, f"resource move web n1 {lifetime} force")
    inject(cluster, fault, 4)
    cluster.wait(4.5)
    assert cluster.holders == ["n2"]
    cluster.wait(5)
    assert cluster.holders == ["n1"]


def test_only_a_new_move_puts_the_address_on_a_flapping_port():
    cluster = preferring_n1()
    crm(cluster, f"resource move {ADDRESS} n2")
    flap(cluster, "n2")
    assert cluster.holders == ["n1"]
    crm(cluster, f"resource clear {ADDRESS}")
    crm(cluster, f"resource move {ADDRESS} n2")
    assert cluster.holders == ["n2"]
    flap(cluster, "n2", count=1)
    assert cluster.holders == ["n1"]


@pytest.mark.parametrize("nodes", [["n1"], ["n1", "n2"]], ids=str)
@pytest.mark.parametrize("fields", [{"engine": "heartbeat"}, {"node_count": 3}], ids=str)
def test_a_loss_that_the_heartbeats_share_and_sit_out_restarts_nothing(fields, nodes):
    cluster = preferring_n1(token_ms=3000, shares_nic=True, link_count=1, **fields)
    crm(cluster, f"-F resource meta {ADDRESS} set imported-from keepalived")
    flap(cluster, *nodes, count=2, seconds=2)
    assert not cluster.actions


@pytest.mark.parametrize(("token_ms", "patience_s"), [(1000, 1), (2000, 2), (6500, 2.4)])
def test_a_longer_token_never_shortens_the_wait_for_the_carrier(token_ms, patience_s):
    cluster = preferring_n1(token_ms=token_ms)
    flap(cluster, "n1", count=1, seconds=patience_s - 0.05)
    assert not cluster.actions
    inject(cluster, "nic-down", 4)
    assert cluster.serving_node == "n2" and cluster.outage_ns <= (patience_s + 0.2) * SECOND


def test_settling_interrupts_no_restart_of_a_database_while_the_fencing_fails():
    cluster = formed(defence="device", database="after")
    cluster.fence_device.fail_probability = 1.0
    (owner,) = cluster.owners(DATABASE)
    SCENARIOS["power-cut"](cluster, cluster.serving_node, 30 * SECOND).inject(cluster)
    for _ in range(300):
        cluster.wait(0 if cluster.holders == [owner] else 0.01)
    assert cluster.actions[owner, DATABASE, "stop"] and not cluster.actions[owner, DATABASE, "start"]
    flap(cluster, owner, count=1)
    assert cluster.owners(DATABASE) == [owner]


@pytest.mark.parametrize(("score", "last_holder"), [("-2000", "n1"), ("-inf", "")])
def test_a_failed_check_is_named_and_only_a_served_address_waits_after_it(score, last_holder):
    cluster = with_check(score)
    set_result(cluster, "n1", 42)
    assert "alive fails on n1 (/etc/alive exited with code 42)" in status(cluster)
    assert "address-check-failed" in cluster.report_codes
    set_result(cluster, "n1", 0)
    assert cluster.serving_node == "n2" and "alive fails" not in status(cluster)
    set_result(cluster, "n2", 1)
    assert cluster.serving_node == "n1"
    set_result(cluster, "n1", 1)
    assert cluster.serving_node == last_holder
    set_result(cluster, "n2", 0)
    assert cluster.serving_node == "n2"


@pytest.mark.parametrize(
    ("module", "name", "mutant", "test", "arguments"),
    [
        (fitness, "FLAP_COUNT", 99, test_it_leaves_a_flapping_port_once_and_returns_when_that_is_steady, [{}]),
        (fitness, "SETTLING_NS", 0, test_a_served_address_returns_only_after_some_seconds, ["power-cut", {}]),
        (addresses, "_is_steady", lambda *_, **__: True, test_nothing_moves_if_all_ports_flap, [{}]),
        (
            addresses,
            "_is_no_worse",
            lambda *_: True,
            test_a_flapping_holder_stays_if_the_other_node_is_worse_off,
            ["check"],
        ),
    ],
    ids=["flaps-forgotten", "no-settling", "any-rival-is-steady", "checks-not-compared"],
)
def test_a_mutant_is_caught(module, name, mutant, test, arguments):
    with mock.patch.object(module, name, mutant), pytest.raises(AssertionError):
        test(*arguments)
