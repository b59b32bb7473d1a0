"""Orders around bundles, cloned groups, blocked instances and migrations. See docs/dev/scheduler/order.md."""

import pytest

from tests.build import LOST, clone, meta, op, operations, primitive

from .policy_helpers import (
    ABSENT,
    CONNECTION,
    FAILED,
    FENCING,
    MONITORED,
    OUTDATED,
    POWER,
    PROMOTED,
    STARTED,
    STOPPED,
    Calls,
    add_attributes,
    add_remote,
    build,
    connected,
    message_codes,
    migrated,
    ran,
)
from .stepping_helpers import location

WEB = primitive("web")
VM = primitive("vm", meta("vm", allow_migrate="true"))


def order(first, then, attributes=""):
    return f'<rsc_order id="{then}-after-{first}" first="{first}" then="{then}" {attributes}/>'


def colocation(dependent, primary, score):
    return f'<rsc_colocation id="{dependent}-{primary}" rsc="{dependent}" with-rsc="{primary}" score="{score}"/>'


def bundle(options="", network='control-port="3121"', service=WEB):
    return f'<bundle id="b"><podman image="x" {options}/><network {network}/>{service}</bundle>'


def replica(number, *entries):
    container = ran(f"b-podman-{number}", *(entries or [STARTED]), agent="ocf:heartbeat:podman")
    return container + connected(f"b-{number}", STARTED)


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_dependent_restarts_only_with_the_container_on_its_node(node):
    histories = {"n1": replica(0, STARTED, MONITORED | FAILED), "n2": replica(1)}
    histories[node] += ran("app", STARTED)
    root = build(bundle('replicas="2"') + primitive("app"), order("b", "app") + location("app", node, 9), **histories)
    for guest in ("b-0", "b-1"):
        add_remote(root, guest, ran("web", STARTED))
    calls = Calls(root)
    assert "b-podman-0 start n1" in calls
    assert (f"app stop {node}" in calls) == (node == "n1")


def test_a_failed_container_is_recovered_although_a_dependent_runs_in_it():
    resources = bundle() + clone("apps", primitive("app")) + primitive("disk", meta("disk", target_role="Stopped"))
    histories = replica(0, STARTED, MONITORED | FAILED) + ran("app", STARTED) + ran("disk", STARTED)
    root = build(resources, order("b", "apps") + order("disk", "apps"), n1=histories)
    add_remote(root, "b-0", ran("web", STARTED) + ran("app", STARTED))
    assert "plan-cycle" not in message_codes(root)
    assert Calls(root).in_order("app stop n1", "b-podman-0 stop n1", "disk stop n1")


@pytest.mark.parametrize("kind", ['symmetrical="false"', 'kind="Optional"'])
def test_a_promotion_after_the_restart_of_its_container_obeys_its_order(kind):
    resources = bundle('promoted-max="1"') + primitive("ip")
    root = build(
        resources,
        order("ip", "b", f'then-action="promote" {kind}') + location("ip", "n2", 9),
        n1=replica(0, STARTED | OUTDATED),
    )
    add_attributes(add_remote(root, "b-0", ran("web", PROMOTED)), "b-0", {"master-web": 10})
    assert Calls(root).in_order("ip start n2", "web promote b-0")


def test_the_address_of_a_bundle_is_enough_for_a_colocation():
    resources = primitive("disk", meta("disk", target_role="Stopped")) + bundle(network='ip-range-start="192.0.2.1"')
    calls = Calls(build(resources + primitive("app"), order("disk", "b") + colocation("app", "b", "INFINITY")))
    assert calls.changes == {"b-ip-192.0.2.1 start n1", "app start n1"}


def test_a_partly_promoted_group_is_demoted_before_another_is_promoted():
    resources = clone("dbs", f'<group id="both">{primitive("db")}{primitive("log")}</group>', promotable="true")
    root = build(resources, n1=ran("db", PROMOTED), n2=ran("db", STARTED) + ran("log", STARTED))
    add_attributes(root, "n2", {"master-db": 100, "master-log": 100})
    assert Calls(root).in_order("db demote n1", "db promote n2")


def test_a_blocked_instance_passes_on_the_wait_for_its_provider():
    names = ("disk", "lock", "mount")
    layers = "".join(clone(f"{name}s", primitive(name), interleave="true") for name in names)
    orders = order("disks", "locks") + order("locks", "mounts") + order("mounts", "app", 'kind="Optional"')
    broken = ran("disk", STARTED, MONITORED | FAILED) + ran("lock", STARTED) + ran("mount", STOPPED | FAILED)
    healthy = "".join(ran(name, STARTED) for name in names)
    calls = Calls(build(layers + primitive("app"), orders + location("app", "n2", 9), n1=broken, n2=healthy))
    assert calls.in_order("lock start n1", "app start n2")


def test_a_guest_does_not_migrate_off_a_node_whose_connection_ends():
    far = primitive("far", meta("far", target_role="Stopped"), CONNECTION)
    root = add_remote(build(far + VM, n1=connected("far", STARTED)), "far", ran("vm", STARTED))
    assert Calls(root).changes == {"vm stop far", "far stop n1", "vm start n1"}


def test_a_rival_waits_only_for_the_stop_on_the_target_of_a_begun_migration():
    guest = primitive("vm", meta("vm", allow_migrate="true", target_role="Stopped"))
    constraints = colocation("vm", "app", "-INFINITY") + location("app", "n2", 9)
    source, target = ran("vm", STARTED, migrated("migrate_to", "n1", "n2")), ran("vm", ABSENT, arriving_from="n1")
    calls = Calls(build(guest + primitive("app"), constraints, n1=source, n2=target))
    assert calls.in_order("vm stop n2", "vm stop n1") and calls.in_order("vm stop n2", "app start n2")
    assert not calls.in_order("vm stop n1", "app start n2")


def test_a_group_that_has_failed_over_does_not_restart_for_its_stops_on_the_lost_node():
    group = f'<group id="web">{meta("web", requires="quorum")}{primitive("ip")}{primitive("app")}</group>'
    histories = ran("ip", STARTED) + ran("app", STARTED)
    assert Calls(build(POWER + group, n1=histories, n2=histories, states={2: LOST}, **FENCING)).changes == {"reboot n2"}


def test_a_further_promotion_in_a_bundle_restarts_no_uncloned_dependent():
    resources = bundle('promoted-max="2"') + primitive("app")
    constraints = order("b", "app", 'first-action="promote" then-action="start"') + location("app", "n2", 9)
    root = build(resources, constraints, n1=replica(0), n2=replica(1) + ran("app", STARTED))
    for guest, entry in (("b-0", PROMOTED), ("b-1", STARTED)):
        add_attributes(add_remote(root, guest, ran("web", entry)), guest, {"master-web": 10})
    assert Calls(root).changes == {"web promote b-1"}


def test_a_guest_does_not_migrate_off_a_node_that_must_be_unfenced():
    device = primitive("disk", meta("disk", provides="unfencing"), "stonith:fence_x")
    calls = Calls(build(device + VM, location("vm", "n2", 9), n1=ran("vm", STARTED), n2=ran("vm", ABSENT), **FENCING))
    assert calls.in_order("vm stop n1", "vm start n2")


def test_a_bundled_service_does_not_wait_for_one_in_maintenance():
    root = build(bundle('replicas="2"'), n1=replica(0, STARTED | OUTDATED), n2=replica(1, STARTED | OUTDATED))
    for guest in ("b-0", "b-1"):
        add_remote(root, guest, ran("web", STARTED))
    assert Calls(root).in_order("b-0 start n1", "web start b-1")
    assert not Calls(add_attributes(root, "b-0", {"maintenance": "true"})).in_order("b-0 start n1", "web start b-1")


def test_a_frozen_partition_restarts_the_service_in_a_failed_container():
    root = build(bundle(), n1=replica(0, STARTED, MONITORED | FAILED), quorum=False, no_quorum_policy="freeze")
    assert "web start b-0" in Calls(add_remote(root, "b-0", ran("web", STARTED)))


def test_a_dependent_starts_beside_a_blocked_promotion_in_a_bundle():
    service = primitive("web", operations(op("web", interval="10s", role="Promoted", on_fail="block")))
    resources = bundle('promoted-max="1"', service=service) + primitive("ip")
    constraint = '<rsc_colocation id="beside" rsc="ip" with-rsc="b" with-rsc-role="Promoted" score="INFINITY"/>'
    root = add_remote(build(resources, constraint, n1=replica(0)), "b-0", ran("web", PROMOTED, MONITORED | FAILED))
    assert Calls(add_attributes(root, "b-0", {"master-web": 10})).changes == {"ip start n1"}


def test_a_stop_that_an_unmanaged_resource_does_not_get_restarts_nothing():
    resources = primitive("a") + primitive("b", meta("b", is_managed="false")) + primitive("c")
    orders = '<rsc_order id="o" first="a" then="b"/>'
    orders += '<rsc_order id="p" first="b" first-action="stop" then="c" then-action="start"/>'
    histories = ran("a", STARTED, MONITORED | FAILED) + ran("b", STARTED) + ran("c", STARTED)
    calls = Calls(build(resources, orders + location("c", "n1", 5), n1=histories))
    assert "a stop n1" in calls and "c stop n1" not in calls


@pytest.mark.parametrize("version, stops", [("quorate-0.1.0", True), ("3.0.0", False)])
def test_an_address_may_stop_after_a_demotion_of_an_earlier_transition(version, stops):
    resources = clone("c", primitive("db"), promotable="true") + primitive("ip", meta("ip", target_role="Stopped"))
    order = '<rsc_order id="o" first="c" first-action="demote" then="ip" then-action="stop" symmetrical="false"/>'
    calls = Calls(build(resources, order, n1=ran("db", STARTED) + ran("ip", STARTED), dc_version=version))
    assert ("ip stop n1" in calls) == stops


@pytest.mark.parametrize(("node", "restarts"), [("n1", False), ("n3", True)])
def test_a_new_replica_restarts_only_a_dependent_without_one_on_its_node(node, restarts):
    histories = {"n1": replica(0), "n3": ""}
    histories[node] += ran("app", STARTED)
    constraints = order("b", "app") + location("app", node, 9) + location("b", "n3", "-INFINITY")
    root = build(bundle('replicas="2"') + primitive("app"), constraints, **histories)
    assert (f"app stop {node}" in Calls(add_remote(root, "b-0", ran("web", STARTED)))) is restarts


def test_a_replica_without_a_node_restarts_no_dependent():
    constraints = order("b", "app") + location("app", "n2", 9) + location("b", "n2", "-INFINITY")
    root = build(bundle('replicas="2"') + primitive("app"), constraints, n1=replica(0), n2=ran("app", STARTED))
    assert not Calls(add_remote(root, "b-0", ran("web", STARTED))).changes


@pytest.mark.parametrize("terms", ["", 'symmetrical="false"', 'kind="Optional"'])
def test_two_unordered_sets_mean_an_order_for_each_pair(terms):
    resources = "".join(map(primitive, "abxy")) + clone("z", WEB)
    history = ran("a", STARTED, FAILED) + ran("x", STARTED) + ran("y", STARTED) + ran("web", STARTED)
    refs = {names: "".join(f'<resource_ref id="{name}"/>' for name in names) for names in ("ab", "xzy")}
    sets = "".join(f'<resource_set id="{name}" sequential="false">{xml}</resource_set>' for name, xml in refs.items())
    pairs = "".join(order(first, then, terms) for first in "ab" for then in "xzy")

    def list_waits(constraints):
        calls = Calls(build(resources, constraints, n1=history))
        return {(first, then) for first in calls.changes for then in calls.changes if calls.in_order(first, then)}

    assert list_waits(f'<rsc_order id="o" {terms}>{sets}</rsc_order>') == list_waits(pairs) != list_waits("")
