"""While a node is lost or rejoins, no plan relies on what that node may or may not have done."""

import pytest

from tests.build import attribute_set, clone, device, meta, parameters, primitive
from tests.unit.core.scheduler.stepping_helpers import SteppedCluster, location, on_top_of

LOST = {"in_ccm": "false", "crmd": "offline", "join": "down"}


def size(name):
    return attribute_set("utilization", f"{name}-size", {"memory": 4})


def begin_migration(**options):
    resources = primitive("vm", meta("vm", allow_migrate="true") + size("vm")) + device("power")
    cluster = SteppedCluster(resources, location("vm", "n1", 10) + location("power", "n3", 10), **options)
    for node in ("n1", "n2", "n3"):
        cluster.set_on_node(node, "memory", 4, "utilization")
    cluster.add("resources", primitive("big", size("big") + meta("big", target_role="Stopped")))
    cluster.run()
    cluster.add("constraints", location("vm", "n2", 500))
    cluster.run(until="begin vm migrate_to n1")
    return cluster


def test_a_guest_is_stopped_on_its_target_if_the_source_is_lost_during_its_shutdown():
    cluster = begin_migration(stonith_enabled="true")
    shutdown = attribute_set("instance_attributes", "leaving", {"shutdown": 1})
    cluster.add("node_state[@uname='n1']", f'<transient_attributes id="1">{shutdown}</transient_attributes>')
    cluster.set_state("n1", **LOST)
    plan = cluster.plan()
    assert plan.waits(plan.get("vm_start_0", "n2"), plan.get("vm_stop_0", "n2"))


def test_a_guest_keeps_its_room_on_the_target_while_the_source_rejoins():
    cluster = begin_migration(placement_strategy="utilization")
    cluster.set_state("n1", join="pending")
    cluster.remove("primitive[@id='big']/meta_attributes")
    cluster.add("constraints", location("big", "n2", 900))
    assert cluster.plan().find("big_start_0").node == "n3"


@pytest.mark.parametrize("instances, can_start", [(1, False), (3, True)])
def test_a_stopping_service_does_not_start_again_while_its_only_provider_is_awaited(instances, can_start):
    resources = clone("stores", primitive("store"), clone_max=instances) + primitive("shop") + device("power")
    constraints = '<rsc_order id="order" first="stores" then="shop"/>' + location("stores", "n3", 50)
    cluster = SteppedCluster(resources, constraints + location("shop", "n1", 50), stonith_enabled="true")
    cluster.run()
    cluster.add("primitive[@id='shop']", parameters("shop", mode="new"))
    cluster.run(until="begin shop stop n1")
    cluster.set_state("n3", **LOST, **{"return-awaited": "true"})
    assert (cluster.plan().find("shop_start_0") is not None) == can_start


@pytest.mark.parametrize("is_fencing, starts", [(False, ["app start n3"]), (True, [])])
def test_a_group_does_not_start_beside_an_instance_that_waits_for_a_joining_node(is_fencing, starts):
    constraints = on_top_of("disks", "apps") + location("app", "n2", 50) + location("disks", "n1", "-INFINITY")
    app = primitive("app", meta("app", target_role="Stopped"))
    resources = clone("disks", primitive("disk")) + f'<group id="apps">{app}</group>'
    cluster = SteppedCluster(resources + device("power"), constraints, stonith_enabled="true")
    cluster.set_on_node("n2", "standby", "on")
    cluster.run()
    cluster.remove("node_state[@uname='n1']//lrm_resource[@id='disk']")
    cluster.set_state("n1", join="pending")
    cluster.remove("instance_attributes[@id='n2-standby']")
    cluster.remove("primitive[@id='app']/meta_attributes")
    if is_fencing:
        cluster.add("nodes", '<node id="4" uname="n4"/>')
    assert [call for call in cluster.run() if call.startswith("app")] == starts


def test_a_provider_that_is_stopping_on_a_joining_node_lets_nothing_start():
    constraints = '<rsc_order id="order" first="store" then="shop"/>' + location("store", "n1", 50)
    cluster = SteppedCluster(primitive("store") + primitive("shop"), constraints)
    cluster.run()
    cluster.add("primitive[@id='store']", meta("store", target_role="Stopped"))
    cluster.run(until="begin store stop n1")
    cluster.set_state("n1", join="pending")
    assert cluster.plan().find("shop_start_0") is None


def test_an_arriving_guest_waits_for_storage_that_is_found_stopped_on_its_target():
    cluster = begin_migration()
    cluster.add("resources", clone("disks", primitive("disk")))
    cluster.add("constraints", '<rsc_order id="order" first="disks" then="vm"/>')
    plan = cluster.plan()
    assert plan.get("disks_running_0").id in plan.inputs[plan.get("vm_migrate_from_0", "n2").id]


def test_a_frozen_partition_does_not_start_a_service_whose_probe_has_failed():
    cluster = SteppedCluster(primitive("app") + device("power"), stonith_enabled="true", no_quorum_policy="freeze")
    for node in ("n2", "n3"):
        cluster.set_state(node, **LOST)
    cluster.state.cib.root.set("have-quorum", "0")
    cluster.fail("app_monitor_0", "n1")
    assert cluster.run() + cluster.run() == ["app stop n1"]


@pytest.mark.parametrize("minimum, can_start", [(2, True), (3, False)])
def test_an_instance_on_an_awaited_node_does_not_count_towards_clone_min(minimum, can_start):
    resources = clone("stores", primitive("store"), clone_min=minimum) + primitive(
        "shop", meta("shop", target_role="Stopped")
    )
    cluster = SteppedCluster(
        resources + device("power"), '<rsc_order id="order" first="stores" then="shop"/>', stonith_enabled="true"
    )
    cluster.run()
    cluster.remove("primitive[@id='shop']/meta_attributes")
    cluster.set_state("n3", **LOST, **{"return-awaited": "true"})
    assert (cluster.plan().find("shop_start_0") is not None) == can_start


def test_an_arriving_guest_waits_for_the_promotion_of_its_storage():
    cluster = begin_migration()
    cluster.add("resources", clone("disks", primitive("disk"), promotable="true"))
    cluster.add(
        "constraints", '<rsc_order id="order" first="disks" first-action="promote" then="vm" then-action="start"/>'
    )
    cluster.set_on_node("n2", "master-disk", 10)
    plan = cluster.plan()
    assert plan.get("disks_promoted_0").id in plan.inputs[plan.get("vm_migrate_from_0", "n2").id]
