"""Test a harmless address whose holder's programs hang while its kernel still answers."""

from __future__ import annotations

import msgspec
import pytest

from quorate.model.ids import SECOND
from quorate.simulation.observers import Observer
from tests.campaigns.addresses.cluster import AddressCluster
from tests.campaigns.addresses.plan import ADDRESS, DATABASE, IP, SERVER, AddressClusterPlan
from tests.campaigns.addresses.scenarios import SCENARIOS
from tests.campaigns.daily.configuration import ConfigurationPiece, format_nvset, format_primitive
from tests.campaigns.shell import run_crm

from .address_helpers import assert_undisturbed, crm, formed, inject

HARMLESS = {"overlap": "harmless"}
VIP = format_primitive(ADDRESS, "address", {"ip": IP}, HARMLESS).replace('"simulated"', '"quorate"')
NGINX, EXTRA = (format_primitive(name, "Service", meta=HARMLESS) for name in (SERVER, "extra"))
GROUP = '<group id="web">{}</group>'
FOLLOWS = (
    '<rsc_order id="{0}-after" first="{1}" then="{0}"/>'
    '<rsc_colocation id="{0}-with" rsc="{0}" with-rsc="{1}" score="INFINITY"/>'
)
DEPENDENCIES = {
    "group": (GROUP.format(VIP + NGINX), ""),
    "order": (VIP + NGINX, FOLLOWS.format(SERVER, ADDRESS)),
    "chain": (NGINX + EXTRA + VIP, FOLLOWS.format(SERVER, "extra") + FOLLOWS.format("extra", ADDRESS)),
    "after a group": (GROUP.format(EXTRA + VIP) + NGINX, FOLLOWS.format(SERVER, "web")),
    "in a later group": (VIP + GROUP.format(NGINX + EXTRA), FOLLOWS.format("web", ADDRESS)),
}


def form_with(resources: str, constraints: str = "") -> AddressCluster:
    class Plan(AddressClusterPlan, frozen=True):
        def _services(self) -> ConfigurationPiece:
            return ConfigurationPiece(id="web", xml=resources, constraints=constraints)

    cluster = AddressCluster(1, Plan())
    cluster.form(8)
    return cluster


@pytest.mark.parametrize("are_heartbeats_cut", [False, True])
def test_the_leftover_copy_goes_after_its_dependents(are_heartbeats_cut):
    cluster = formed(layout="group")
    if are_heartbeats_cut:
        cluster.heartbeat_cut().inject(cluster)
        cluster.wait(6)
    old_node = inject(cluster, "hang", 12)
    assert len(cluster.holders) == 2 and cluster.serving_node != old_node
    assert "address-holder-hangs" in cluster.report_codes
    assert_undisturbed(cluster, 5)
    assert list(cluster.actions) == [(old_node, SERVER, "stop"), (old_node, ADDRESS, "stop")]


@pytest.mark.parametrize(("dependency", "is_doubled"), [*((name, True) for name in DEPENDENCIES), ("chain", False)])
def test_the_leftover_copy_waits_for_the_slow_stop_of_any_dependent(dependency, is_doubled):
    cluster = form_with(*DEPENDENCIES[dependency])
    stops, usual_outcome = [], cluster.agents.outcome

    def outcome(node, action, service):
        result = usual_outcome(node, action, service)
        is_slow = (action.resource, action.operation) == (SERVER, "stop")
        return msgspec.structs.replace(result, duration_ns=2 * SECOND) if is_slow else result

    class StopRecorder(Observer):
        def on_service_stopped(self, node: str, resource: str) -> None:
            if resource != "extra":
                stops.append((node, resource))

    old_node = cluster.serving_node
    (new_node,) = {*cluster.nodes} - {old_node}
    SCENARIOS["hang"](cluster, old_node, 8 * SECOND).inject(cluster)
    cluster.wait(4)
    if not is_doubled:
        assert run_crm(cluster, new_node, f"resource stop {SERVER}")[0] == 0
    cluster.wait(3)
    cluster.agents.outcome = outcome
    cluster.observers.append(StopRecorder())
    cluster.wait(8)
    assert stops == [(old_node, SERVER), (old_node, ADDRESS)]


def test_addresses_that_start_in_turn_leave_a_hung_holder_together():
    addresses = "".join(VIP.replace(ADDRESS, f"vip{number}").replace(IP, f"{IP}{number}") for number in range(9))
    cluster = form_with(GROUP.format(format_nvset("web", "meta_attributes", {"ordered": "true"}) + addresses + VIP))
    old_node = inject(cluster, "hang", 2)
    assert cluster.serving_node not in ("", old_node)


def test_a_client_that_the_hung_kernel_has_drawn_is_won_back():
    cluster = formed()
    old_node = cluster.serving_node
    SCENARIOS["hang"](cluster, old_node, 60 * SECOND).inject(cluster)
    cluster.wait(30)
    cluster.lan._client_cache[IP] = (cluster.lan.nics[old_node].mac, cluster.world.now)
    cluster.wait(5)
    assert cluster.serving_node not in ("", old_node)


def test_a_copy_is_no_leftover_if_no_other_node_serves():
    cluster = formed(layout="group")
    (standby,) = {*cluster.nodes} - {cluster.serving_node}
    crm(cluster, f"node standby {standby}")
    node = inject(cluster, "hang")
    assert (cluster.holders, cluster.outage_ns) == ([node], 0)
    assert_undisturbed(cluster)


@pytest.mark.parametrize("fault", ["hang", "pause"])
@pytest.mark.parametrize("node_count", [2, 3])
def test_a_stall_of_all_nodes_removes_nothing(fault, node_count):
    cluster = formed(layout="group", node_count=node_count)
    holder = cluster.serving_node
    service = cluster.nodes[holder].machine.services[ADDRESS]
    for node in cluster.nodes:
        SCENARIOS[fault](cluster, node, 14 * SECOND).inject(cluster)
    cluster.wait(25)
    assert cluster.nodes[holder].machine.services[ADDRESS] is service
    assert (cluster.overlap_ns, cluster.fail_counts) == (0, [])


@pytest.mark.parametrize("fault", ["reload", "kill-manager"])
def test_a_new_manager_during_a_heartbeat_cut_is_no_hang(fault):
    cluster = formed()
    cluster.heartbeat_cut().inject(cluster)
    cluster.wait(6)
    node = inject(cluster, fault)
    assert (cluster.holders, cluster.overlap_ns, cluster.outage_ns) == ([node], 0, 0)


@pytest.mark.parametrize("command", [f"resource param {ADDRESS} set ip 192.0.2.11", f"-F configure delete {ADDRESS}"])
@pytest.mark.parametrize("is_manager_killed", [False, True])
def test_an_address_that_was_withdrawn_during_the_hang_does_not_stay(command, is_manager_killed):
    cluster = formed()
    crm(cluster, f"resource move {ADDRESS} n2")
    crm(cluster, f"resource clear {ADDRESS}")
    SCENARIOS["hang"](cluster, "n2", 20 * SECOND).inject(cluster)
    cluster.wait(8)
    crm(cluster, command)
    if is_manager_killed:
        cluster.nodes["n2"].kill_manager()
    assert cluster.holders == ["n2"]
    cluster.wait(25)
    assert cluster.holders == []


@pytest.mark.parametrize("layout", ["alone", "group"])
def test_a_second_copy_goes_although_a_database_on_an_unfenced_node_is_ordered_after_it(layout):
    cluster = formed(defence="device", database="after", layout=layout)
    cluster.fence_device.fail_probability = 1.0
    crm(cluster, f"resource move {DATABASE} {cluster.serving_node}")
    (standby,) = {*cluster.nodes} - {cluster.serving_node}
    cluster.heartbeat_cut().inject(cluster)
    inject(cluster, "dead-port", node=standby)
    assert len(cluster.owners(ADDRESS)) == 2
    assert_undisturbed(cluster)
