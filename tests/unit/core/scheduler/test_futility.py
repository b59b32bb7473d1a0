"""No service yields to a step that cannot happen. See "Revisions" in docs/dev/scheduler/order.md."""

from lxml import etree

from tests.build import attribute_set, clone, meta, primitive

from .colocated_clones_helpers import colocated, ordered
from .policy_helpers import FAILED, OUTDATED, STARTED, STOPPED, Calls, build, ran
from .stepping_helpers import location


def cpu(owner):
    return attribute_set("utilization", f"{owner}-use", {"cpu": 1})


def plan_with_one_cpu(resources, constraints="", **options):
    """Return the changes in a cluster in which only n1 has room, for either `web` or another service."""
    root = build(resources + primitive("web", cpu("web")), constraints, placement_strategy="utilization", **options)
    root.find("configuration/nodes/node").append(etree.fromstring(cpu("n1")))
    return Calls(root).changes


def plan_beside_failed_stop(disk_on_n2):
    """Return the changes if `db` on n2 cannot stop, because its dependent has failed to stop on n1."""
    resources = clone("disks", primitive("disk")) + primitive("db") + primitive("app") + primitive("web")
    constraints = ordered("disks", "db") + ordered("db", "app") + colocated("web", "db", "INFINITY")
    n1, n2 = ran("disk", STARTED) + ran("app", STOPPED | FAILED), ran("db", STARTED) + ran("web", STARTED)
    return Calls(build(resources, constraints + location("db", "n2", 9), n1=n1, n2=n2 + disk_on_n2)).changes


def test_a_restart_that_cannot_begin_stops_no_colocated_service():
    assert plan_beside_failed_stop("") == {"disk start n2"}


def test_a_restart_that_cannot_begin_does_not_hold_up_that_of_a_provider():
    assert {"disk stop n2", "disk start n2"} <= plan_beside_failed_stop(ran("disk", STARTED | OUTDATED))


def test_a_clone_does_not_take_the_room_of_its_own_provider():
    resources = clone("dbs", meta("dbs", priority=9) + primitive("db", cpu("db")))
    assert plan_with_one_cpu(resources, ordered("web", "dbs"), n1=ran("web", STARTED)) == set()


def test_a_frozen_partition_makes_no_room_for_what_it_cannot_start():
    resources = primitive("db", meta("db", priority=9) + cpu("db"))
    assert plan_with_one_cpu(resources, n1=ran("web", STARTED), quorum=False, no_quorum_policy="freeze") == set()


def test_an_instance_without_its_provider_keeps_no_service_from_starting():
    resources = clone("disks", primitive("disk"))
    resources += clone("dbs", meta("dbs", priority=9, interleave="true") + primitive("db", cpu("db")))
    constraints = ordered("disks", "dbs") + location("disks", "n1", "-INFINITY")
    assert plan_with_one_cpu(resources, constraints, n2=ran("disk", STARTED)) == {"web start n1"}


def test_nothing_takes_the_room_of_a_refreshed_service_before_its_probe():
    resources = primitive("db", cpu("db")) + primitive("web", cpu("web"))
    root = build(resources, n1=ran("web", sought="true"), placement_strategy="utilization")
    root.find("configuration/nodes/node").append(etree.fromstring(cpu("n1")))
    assert Calls(root).in_order("web probe n1", "db start n1")


def test_no_guest_migrates_into_the_room_of_a_refreshed_service_before_its_probe():
    resources = primitive("vm", cpu("vm") + meta("vm", allow_migrate="true")) + primitive("web", cpu("web"))
    root = build(resources, n1=ran("web", sought="true"), n2=ran("vm", STARTED), placement_strategy="utilization")
    root.find("configuration/nodes/node").append(etree.fromstring(cpu("n1")))
    assert Calls(root).in_order("web probe n1", "vm migrate_to n2")
