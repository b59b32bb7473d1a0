"""Orders whose first resource is blocked or unmanaged. See "Orders" in docs/dev/scheduler/order.md."""

import pytest

from tests.build import LOST, clone, meta, op, operations, primitive

from .policy_helpers import (
    ABSENT,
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
    ran,
)
from .stepping_helpers import location

DATABASE = primitive("db", operations(op("db", "stop", "0", on_fail="block")))
BLOCKED, RUNNING = ran("db", STARTED, STOPPED | FAILED), ran("db", STARTED)
GUEST = primitive("vm", meta("vm", remote_node="guest"))


def one_way(first, first_task, then, then_task):
    tasks = f'first-action="{first_task}" then-action="{then_task}"'
    return f'<rsc_order id="o" first="{first}" then="{then}" {tasks} symmetrical="false"/>'


@pytest.mark.parametrize(("other", "recovers"), [(RUNNING, True), (BLOCKED, False)])
def test_a_blocked_instance_holds_a_later_stop_only_if_no_other_can_stop(other, recovers):
    resources, order = clone("dbs", DATABASE) + primitive("ip"), one_way("dbs", "stop", "ip", "stop")
    root = build(resources, order, n1=BLOCKED + ran("ip", STARTED, MONITORED | FAILED), n2=other)
    assert ("ip stop n1" in Calls(root)) is recovers


@pytest.mark.parametrize(("role", "starts"), [("Started", True), ("Stopped", False)])
def test_a_blocked_instance_holds_a_later_start_only_if_its_clone_is_to_stop(role, starts):
    resources = clone("dbs", DATABASE, target_role=role) + primitive("ip")
    constraints = one_way("dbs", "stop", "ip", "start") + location("ip", "n2", 9)
    root = build(resources, constraints, n1=BLOCKED + ran("ip", ABSENT), n2=RUNNING + ran("ip", ABSENT))
    assert ("ip start n2" in Calls(root)) is starts


def test_an_instance_in_maintenance_holds_no_later_start_while_its_clone_keeps_running():
    constraints = one_way("dbs", "stop", "ip", "start") + location("ip", "n2", 9)
    history = RUNNING + ran("ip", ABSENT)
    root = build(clone("dbs", DATABASE) + primitive("ip"), constraints, n1=history, n2=history)
    assert "ip start n2" in Calls(add_attributes(root, "n1", {"maintenance": "true"}))


def test_an_unmanaged_resource_does_not_hold_the_recovery_of_a_failed_guest():
    resources = POWER + GUEST + primitive("db", meta("db", is_managed="false"))
    history = RUNNING + ran("vm", STARTED, MONITORED | FAILED) + connected("guest", STARTED)
    root = build(resources, one_way("db", "stop", "vm", "stop") + location("vm", "n1", 9), n1=history, **FENCING)
    assert Calls(add_remote(root, "guest")).in_order("vm stop n1", "vm start n1")


def test_a_guest_that_is_kept_beneath_a_blocked_resource_keeps_its_services():
    constraints = '<rsc_order id="o" first="vm" then="db"/>' + location("app", "guest", 9)
    history = BLOCKED + ran("vm", STARTED) + connected("guest", STARTED)
    root = add_remote(build(GUEST + DATABASE + primitive("app"), constraints, n1=history), "guest", ran("app", STARTED))
    assert not Calls(add_attributes(root, "n1", {"standby": "true"})).changes


def test_the_restart_of_a_provider_does_not_promote_the_primary_of_a_bundle_again():
    bundle = f'<bundle id="b"><podman image="x" promoted-max="1"/><network control-port="3121"/>{DATABASE}</bundle>'
    replica = ran("b-podman-0", STARTED, agent="ocf:heartbeat:podman") + connected("b-0", STARTED)
    constraints = '<rsc_order id="o" first="ip" then="b" then-action="promote"/>' + location("ip", "n1", 9)
    root = build(bundle + primitive("ip"), constraints, n1=replica + ran("ip", STARTED | OUTDATED))
    add_attributes(add_remote(root, "b-0", ran("db", PROMOTED)), "b-0", {"master-db": 10})
    assert Calls(root).changes == {"ip stop n1", "ip start n1"}


def test_the_loss_of_one_instance_lets_nothing_start_after_the_stop_of_an_unmanaged_clone():
    resources = POWER + clone("dbs", DATABASE, is_managed="false") + primitive("ip")
    histories = {"n1": RUNNING + ran("ip", ABSENT), "n2": RUNNING + ran("ip", ABSENT)}
    root = build(resources, one_way("dbs", "stop", "ip", "start"), **histories, states={2: LOST}, **FENCING)
    assert Calls(root).changes == {"reboot n2"}


@pytest.mark.parametrize(("node", "stops"), [("n1", False), ("n2", True)])
def test_a_blocked_instance_holds_a_planned_stop_on_its_own_node(node, stops):
    resources = clone("dbs", DATABASE) + primitive("ip", meta("ip", target_role="Stopped"))
    histories = {"n1": BLOCKED, "n2": RUNNING}
    histories[node] += ran("ip", STARTED)
    assert (f"ip stop {node}" in Calls(build(resources, one_way("dbs", "stop", "ip", "stop"), **histories))) is stops
