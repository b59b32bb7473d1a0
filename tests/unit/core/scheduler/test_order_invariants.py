"""Nothing starts while a rival may run, nothing changes beneath a dependent, and a guest is down when its host is."""

import pytest

from tests.build import LOST, clone, meta, primitive

from .policy_helpers import (
    ABSENT,
    FAILED,
    FAR,
    FENCING,
    IN_FLIGHT,
    OUTDATED,
    POWER,
    STARTED,
    STOPPED,
    Calls,
    add_remote,
    build,
    connected,
    ran,
)
from .stepping_helpers import location

STACK = f'<group id="stack">{primitive("low")}{primitive("middle")}{primitive("high")}</group>'


def order(first, then):
    return f'<rsc_order id="{then}-after-{first}" first="{first}" then="{then}"/>'


def test_a_member_does_not_start_beneath_one_that_cannot_stop():
    root = build(STACK, location("low", "n1", "INFINITY"), n1=ran("middle", STARTED, STOPPED | FAILED))
    assert not Calls(root).changes


def test_the_stops_of_a_group_keep_their_order_across_an_inactive_member():
    calls = Calls(build(STACK, n1=ran("low", STARTED | OUTDATED) + ran("high", STARTED)))
    assert calls.in_order("high stop n1", "low stop n1", "low start n1", "middle start n1", "high start n1")


def test_a_blocked_instance_passes_the_wait_for_its_provider_on():
    layers = "".join(clone(f"{name}s", primitive(name), interleave="true") for name in ("disk", "db"))
    n1 = ran("disk", STARTED | OUTDATED) + ran("db", STARTED, STOPPED | FAILED)
    n2 = ran("disk", STARTED) + ran("db", STARTED)
    constraints = order("disks", "dbs") + order("dbs", "app") + location("app", "n2", 9)
    root = build(layers + primitive("app"), constraints, n1=n1, n2=n2, dc_version="2.1.5")
    assert Calls(root).in_order("disk start n1", "app start n2")


def test_an_order_with_a_minimum_is_not_interleaved():
    resources = clone("disks", primitive("disk"), target_role="Stopped") + primitive("nfs")
    providers = '<resource_ref id="disks"/><resource_ref id="nfs"/>'
    sets = f'<resource_set id="one" sequential="false" require-all="false">{providers}</resource_set>'
    sets += '<resource_set id="all"><resource_ref id="apps"/></resource_set>'
    root = build(
        resources + clone("apps", primitive("app"), interleave="true"), f'<rsc_order id="any">{sets}</rsc_order>'
    )
    assert {"app start n1", "app start n2"} <= Calls(root).changes


def test_the_start_in_flight_of_an_unmanaged_resource_is_still_awaited():
    resources = primitive("db", meta("db", is_managed="false")) + primitive("app")
    root = build(resources, order("db", "app") + location("app", "n2", 9), n1=ran("db", STARTED | IN_FLIGHT))
    assert Calls(root).in_order("db start n1", "app start n2")


def test_nothing_starts_that_may_run_on_a_remote_node_that_cannot_be_fenced():
    resources = FAR + POWER + primitive("app", meta("app", requires="nothing"))
    histories = {"n1": ran("app", ABSENT), "n2": connected("far", STARTED) + ran("app", ABSENT)}
    root = build(resources, states={2: LOST}, quorum=False, no_quorum_policy="freeze", **histories, **FENCING)
    assert "app start n1" not in Calls(add_remote(root, "far"))


@pytest.mark.parametrize("guest", ["a-guest", "z-guest"])
def test_the_service_of_a_guest_node_recovers_after_the_fencing_of_its_host(guest):
    resources = primitive("vm", meta("vm", remote_node=guest)) + primitive("app", meta("app", requires="nothing"))
    n2 = ran("vm", STARTED) + connected(guest, STARTED)
    root = build(resources + POWER, location("app", "n1", 9), n2=n2, states={2: LOST}, **FENCING)
    assert Calls(add_remote(root, guest, ran("app", STARTED))).in_order("reboot n2", "app start n1")
