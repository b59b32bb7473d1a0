"""Orders and colocations with a group, clone or bundle that cannot stop, or is not to run."""

import pytest

from tests.build import LOST, ONLINE, clone, meta, primitive

from .colocated_clones_helpers import colocated, ordered
from .policy_helpers import (
    FAILED,
    FENCING,
    IN_FLIGHT,
    POWER,
    PROMOTED,
    STARTED,
    STOPPED,
    Calls,
    add_remote,
    build,
    connected,
    migrated,
    ran,
)
from .stepping_helpers import location


@pytest.mark.parametrize("notify", ["false", "true"])
def test_a_clone_that_cannot_stop_passes_an_order_of_stops_on(notify):
    resources = clone("disks", primitive("disk")) + clone("dbs", meta("dbs", notify=notify) + primitive("db"))
    root = build(
        resources + primitive("app") + POWER,
        ordered("disks", "dbs") + ordered("dbs", "app"),
        n1=ran("disk", STARTED) + ran("app", STARTED),
        n2=ran("db", STARTED),
        states={1: ONLINE, 2: LOST},
        quorum=False,
        **FENCING,
    )
    assert Calls(root).in_order("app stop n1", "disk stop n1")


def test_a_refreshed_bundle_is_probed_before_it_stops():
    bundle = f"""<bundle id="box"><podman image="image"/><network control-port="3121"/>
      {meta("box", target_role="Stopped")}{primitive("app")}
    </bundle>"""
    running = ran("box-podman-0", STARTED, agent="ocf:heartbeat:podman") + connected("box-0", STARTED)
    root = add_remote(build(bundle, n1=running, n2=connected("box-0", sought="true")), "box-0", ran("app", STARTED))
    assert Calls(root).in_order("box-0 probe n2", "app stop box-0")


def test_an_instance_that_is_not_restarted_delays_no_start_of_its_clone():
    resources = clone("disks", primitive("disk")) + clone("dbs", primitive("db")) + primitive("app")
    history = ran("disk", STARTED) + ran("db", STARTED) + ran("app", STOPPED | FAILED)
    calls = Calls(build(resources, ordered("disks", "dbs") + ordered("dbs", "app"), n1=history))
    assert calls.changes == {"disk start n2", "db start n2"}
    assert not calls.in_order("app probe n2", "db start n2")


@pytest.mark.parametrize(
    ("primary", "order"),
    [
        (f'<group id="base">{primitive("a")}</group>', ""),
        (clone("base", primitive("a")), ""),
        ('<bundle id="base"><podman image="image"/></bundle>', ""),
        (primitive("base") + primitive("b"), ordered("base", "b")),
    ],
    ids=["group", "clone", "bundle", "provider"],
)
def test_a_cycle_of_colocations_starts_nothing_without_its_primary(primary, order):
    bans = location("base", "n1", "-INFINITY") + location("base", "n2", "-INFINITY")
    cycle = colocated("app", "base", "INFINITY") + colocated("base", "app", "10")
    assert Calls(build(primary + primitive("app"), bans + cycle + order)).changes == set()


def test_an_unmanaged_clone_passes_an_order_of_stops_on():
    resources = clone("disks", meta("disks", target_role="Stopped") + primitive("disk"))
    resources += clone("dbs", meta("dbs", is_managed="false") + primitive("db"))
    resources += primitive("app", meta("app", target_role="Stopped"))
    histories = {"n1": ran("db", STARTED), "n2": ran("disk", STARTED) + ran("app", STARTED)}
    calls = Calls(build(resources, ordered("disks", "dbs") + ordered("dbs", "app"), **histories))
    assert calls.in_order("app stop n2", "disk stop n2")


def test_the_provider_of_an_unmanaged_bundle_stops_after_its_probes():
    resources = primitive("disk", meta("disk", target_role="Stopped"))
    resources += f'<bundle id="box"><podman image="image"/>{meta("box", is_managed="false")}</bundle>'
    histories = {"n1": ran("box-podman-0", STARTED, agent="ocf:heartbeat:podman"), "n2": ran("disk", STARTED)}
    assert Calls(build(resources, ordered("disk", "box"), **histories)).in_order(
        "box-podman-0 probe n2", "disk stop n2"
    )


def test_a_blocked_guest_keeps_its_provider_on_the_source_of_its_migration():
    resources = clone("disks", meta("disks", target_role="Stopped") + primitive("disk")) + primitive("vm")
    n1 = ran("disk", STARTED) + ran("vm", STARTED, migrated("migrate_to", "n1", "n2"))
    n2 = ran("disk", STARTED) + ran("vm", migrated("migrate_from", "n1", "n2"), STOPPED | FAILED)
    assert Calls(build(resources, ordered("disks", "vm"), n1=n1, n2=n2)).changes == set()


def test_a_provider_stops_after_the_probe_of_a_primitive_above_an_idle_clone():
    resources = (
        primitive("disk", meta("disk", target_role="Stopped")) + clone("dbs", primitive("db")) + primitive("app")
    )
    calls = Calls(build(resources, ordered("disk", "dbs") + ordered("dbs", "app"), n1=ran("disk", STARTED)))
    assert calls.in_order("app probe n2", "disk stop n1")


def test_no_stop_waits_for_the_probes_of_an_unmanaged_clone_with_notifications():
    resources = primitive("disk", meta("disk", target_role="Stopped"))
    resources += clone("dbs", primitive("db"), notify="true", is_managed="false")
    calls = Calls(build(resources, ordered("disk", "dbs"), n1=ran("disk", STARTED) + ran("db", STARTED)))
    assert not calls.in_order("db probe n2", "disk stop n1")


@pytest.mark.parametrize("constraint", [ordered("disks", "dbs"), colocated("dbs", "disks", "INFINITY")])
def test_an_unmanaged_promotion_in_flight_is_awaited_without_its_provider(constraint):
    resources = clone("disks", primitive("disk"), target_role="Stopped")
    resources += clone("dbs", primitive("db"), promotable="true", is_managed="false")
    calls = Calls(build(resources, constraint, n1=ran("db", STARTED, PROMOTED | IN_FLIGHT)))
    assert calls.by_name["db promote n1"].in_flight_key


@pytest.mark.parametrize("dc_version", ["quorate-0.5.0", "3.0.0"])
def test_a_start_phase_without_a_start_follows_the_notifications_about_a_stop(dc_version):
    resources = clone("locks", primitive("lock")) + clone("dbs", primitive("db"), interleave="true", notify="true")
    both = ran("lock", STARTED) + ran("db", STARTED)
    root = build(
        resources + primitive("app"),
        ordered("locks", "dbs") + ordered("dbs", "app") + location("locks", "n1", "-INFINITY"),
        n1=both + ran("app", STARTED),
        n2=both,
        dc_version=dc_version,
    )
    calls = Calls(root)
    (notification,) = (action for action in calls.actions if action.node == "n2" and "_post_notify_stop_" in action.key)
    assert calls.waits(calls.by_name["app start n1"], notification)
