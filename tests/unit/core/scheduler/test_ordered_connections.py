"""Tests for remote and guest nodes that are ordered after another resource."""

import pytest

from quorate.core.scheduler import schedule
from tests.build import NOW, clone, meta, primitive
from tests.unit.core.scheduler.policy_helpers import (
    ABSENT,
    FAR,
    FENCING,
    IN_FLIGHT,
    OUTDATED,
    POWER,
    STARTED,
    Calls,
    add_attributes,
    add_remote,
    build,
    connected,
    message_codes,
    ran,
)


def order(first, then, options=""):
    return f'<rsc_order id="{first}-{then}" first="{first}" then="{then}" {options}/>'


PROMOTE = 'first-action="promote" then-action="start"'


BAN = '<rsc_location id="ban" rsc="db" node="far" score="-INFINITY"/>'


def build_unpromoted(orders):
    resources = clone("db", primitive("a"), promotable="true", clone_max=2)
    history = ran("a", STARTED) + ran("b", ABSENT) + connected("far", ABSENT)
    never = '<rsc_location id="never" rsc="b" node="far" score="-INFINITY" resource-discovery="never"/>'
    root = build(resources + primitive("b") + FAR + POWER, orders + never, n1=history, n2=history)
    return add_attributes(root, "n1", {"master-a": "10"})


def list_remedies(root):
    return [str(message.text) for message in schedule(root, NOW).messages if "resource-discovery" in str(message.text)]


@pytest.mark.parametrize("orders", [order("db", "far", PROMOTE), order("db", "b", PROMOTE) + order("b", "far")])
@pytest.mark.parametrize("ban", ["", BAN])
def test_a_promotion_waits_for_the_probe_on_a_node_that_needs_it(orders, ban):
    """The node may have the primary, even if it is banned by now."""
    root = build_unpromoted(orders + ban)
    assert Calls(root).in_order("a probe far", "a promote n1")
    assert len(list_remedies(root)) == 1


def test_the_remedy_lets_the_promotion_happen():
    root = build_unpromoted(order("db", "far", PROMOTE) + BAN.replace("/>", ' resource-discovery="never"/>'))
    assert "plan-cycle" not in message_codes(root) and "a promote n1" in Calls(root)


def build_stopped(constraints):
    history = ran("a", ABSENT) + connected("far", ABSENT)
    return build(f'<group id="g">{primitive("a")}</group>{FAR}', constraints, n1=history, n2=history)


def test_a_cycle_through_a_probe_names_the_remedy():
    (text,) = list_remedies(build_stopped(order("g", "far")))
    assert text.startswith("'g' waits for its probe on remote node far,")


@pytest.mark.parametrize(
    "constraints",
    [
        order("g", "far") + '<rsc_location id="l" rsc="g" node="far" score="-INFINITY" resource-discovery="never"/>',
        order("g", "far", 'kind="Optional"'),
    ],
)
def test_the_remedy_or_an_optional_order_leaves_no_cycle(constraints):
    assert "plan-cycle" not in message_codes(build_stopped(constraints))


@pytest.mark.parametrize("maintenance", ["true", "false"])
def test_a_guest_node_stays_connected_if_maintenance_keeps_its_machine_from_restarting(maintenance):
    resources = primitive("a") + primitive("vm", meta("vm", remote_node="guest", maintenance=maintenance))
    place = '<rsc_location id="l" rsc="a" node="n1" score="INFINITY"/>'
    history = ran("a", STARTED | OUTDATED) + ran("vm", STARTED) + connected("guest", STARTED)
    root = build(resources, order("a", "vm") + place, n1=history)
    calls = Calls(add_remote(root, "guest", ran("a", ABSENT)))
    assert calls.in_order("a stop n1", "a start n1")
    assert any(name.startswith("guest stop") for name in calls.changes) == (maintenance == "false")


def build_disconnected(provider, orders, on_n1=ABSENT, connection=ABSENT):
    """Return a cluster in which `a` was last seen running on a remote node, whose connection no member has."""
    first = ran("a", on_n1) + ran("b", ABSENT) + connected("far", connection)
    second = ran("a", ABSENT) + ran("b", ABSENT) + connected("far", ABSENT)
    constraints = orders + '<rsc_location id="never" rsc="b" node="far" score="-INFINITY"/>'
    constraints += '<rsc_location id="home" rsc="a" node="far" score="100"/>'
    resources = provider + primitive("b") + FAR + POWER
    root = build(resources, constraints, n1=first, n2=second, **FENCING)
    return add_remote(root, "far", ran("a", STARTED) + ran("b", ABSENT), in_ccm="true", node_fenced="0")


def find_calls(calls, *prefixes):
    return [next(name for name in calls.changes if name.startswith(prefix)) for prefix in prefixes]


@pytest.mark.parametrize("connection", [ABSENT, STARTED | IN_FLIGHT])
def test_a_dependent_waits_for_the_connection_to_its_providers_node(connection):
    calls = Calls(build_disconnected(primitive("a"), order("a", "b"), connection=connection))
    assert calls.in_order(*find_calls(calls, "far start", "b start"))


def test_a_dependent_does_not_wait_for_a_connection_if_another_instance_serves():
    calls = Calls(build_disconnected(clone("all", primitive("a")), order("all", "b"), STARTED))
    assert not calls.in_order(*find_calls(calls, "far start", "b start"))


@pytest.mark.parametrize("options", ["", 'kind="Optional"'])
def test_a_connection_that_follows_the_dependent_is_still_opened(options):
    root = build_disconnected(primitive("a"), order("a", "b") + order("b", "far", options))
    calls = Calls(root)
    connection, dependent = find_calls(calls, "far start", "b start")
    assert calls.in_order(dependent, connection) and not calls.in_order(connection, dependent)
    assert "order-waived" not in message_codes(root)
