"""Tests for the rarer rules on probes, guest nodes and monitors in docs/dev/scheduler/{nodes,output}.md."""

from tests.build import LOST, clone, meta, op, operations, primitive
from tests.unit.core.scheduler.colocated_clones_helpers import ordered
from tests.unit.core.scheduler.policy_helpers import (
    ABSENT,
    FAILED,
    FAR,
    FENCING,
    IN_FLIGHT,
    MONITORED,
    OUTDATED,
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

MACHINE = primitive("vm", meta("vm", remote_node="guest"))
RUNNING_GUEST = ran("vm", STARTED) + connected("guest", STARTED)
NO_GUEST = ran("vm", ABSENT) + connected("guest", ABSENT)


def group(name, members):
    return f'<group id="{name}">{members}</group>'


def banned(rsc, *nodes):
    return "".join(f'<rsc_location id="{rsc}-{node}" rsc="{rsc}" node="{node}" score="-INFINITY"/>' for node in nodes)


def test_the_recovery_from_a_lost_node_waits_for_the_probe_of_a_refreshed_provider():
    histories = {"n1": ran("a", STARTED) + ran("b", ABSENT), "n2": ran("a", sought="true"), "n3": ran("b", STARTED)}
    resources, constraints = POWER + primitive("a") + primitive("b"), ordered("a", "b") + banned("b", "n1")
    calls = Calls(build(resources, constraints, **histories, states={3: LOST}, **FENCING))
    assert calls.in_order("a probe n2", "b start n2")


def test_a_restart_on_a_remote_node_waits_for_the_probe_of_its_refreshed_connection():
    constraints = banned("a", "n1", "n2") + banned("far", "n2")
    root = build(FAR + primitive("a"), constraints, n1=connected("far", STARTED), n2=connected("far", sought="true"))
    assert Calls(add_remote(root, "far", ran("a", STARTED | OUTDATED))).in_order("far probe n2", "a stop far")


def test_an_instance_without_its_interleaved_provider_stops_after_the_probe_of_that():
    resources = clone("lower", primitive("a")) + clone("upper", primitive("b"), interleave="true")
    constraints = ordered("lower", "upper") + banned("lower", "n1", "n2") + banned("upper", "n2")
    assert Calls(build(resources, constraints, n1=ran("b", STARTED))).in_order("a probe n1", "b stop n1")


def test_nothing_is_probed_on_a_guest_whose_start_is_in_flight():
    root = build(MACHINE + primitive("a"), banned("vm", "n2"), n1=ran("vm", STARTED | IN_FLIGHT), n2=NO_GUEST)
    assert "guest start n1" in Calls(root)
    assert "a probe guest" not in Calls(root)


def test_no_monitor_starts_on_a_guest_that_the_resource_leaves():
    watched = primitive("a", operations(op("a", "monitor", "10s")))
    root = build(MACHINE + watched, banned("vm", "n1") + banned("a", "guest", "n2"), n1=RUNNING_GUEST, n2=NO_GUEST)
    calls = Calls(add_remote(root, "guest", ran("a", STARTED, MONITORED)))
    assert calls.in_order("a stop guest", "guest start n2")
    assert {name for name in calls.by_name if name.startswith("a monitor")} == {"a monitor n1"}


def test_only_pacemakers_plan_monitors_a_remote_node_that_the_resource_leaves():
    resources = POWER + FAR + primitive("a", operations(op("a", "monitor", "10s")))
    for version, is_monitored in (("quorate-0.1.0", False), ("3.0.0", True)):
        status = {"n2": connected("far", STARTED), "states": {2: LOST}}
        root = build(resources, banned("a", "far"), dc_version=version, **status, **FENCING)
        assert ("a monitor far" in Calls(add_remote(root, "far", ran("a", STARTED, MONITORED)))) == is_monitored


def test_no_history_is_deleted_on_a_guest_that_stops():
    root = build(MACHINE, banned("vm", "n1", "n2"), n1=RUNNING_GUEST, n2=NO_GUEST)
    assert Calls(add_remote(root, "guest", ran("old", STARTED))).changes == {
        "old stop guest",
        "guest stop n1",
        "vm stop n1",
    }


def test_a_failed_guest_restarts_in_place_without_waiting_for_an_unrelated_fencing():
    failed = ran("vm", STARTED, MONITORED | FAILED) + connected("guest", STARTED)
    root = build(POWER + MACHINE, banned("vm", "n2"), n1=failed, n2=NO_GUEST, n3=NO_GUEST, states={3: LOST}, **FENCING)
    assert not Calls(add_remote(root, "guest")).in_order("reboot n3", "vm start n1")


def test_a_monitor_that_a_stop_has_ended_is_not_cancelled():
    assert "a cancel n1" in Calls(build(primitive("a"), n1=ran("a", STARTED, MONITORED | FAILED)))
    assert "a cancel n1" not in Calls(build(primitive("a"), n1=ran("a", STOPPED, MONITORED | FAILED)))


def test_a_clone_with_nothing_to_demote_stops_after_the_probes_of_its_dependents():
    resources = clone("c", primitive("a"), promotable="true") + primitive("b")
    order = '<rsc_order id="o" first="c" first-action="promote" then="b" then-action="start"/>'
    assert Calls(build(resources, order, n1=ran("a", STARTED | OUTDATED))).in_order("b probe n2", "a stop n1")


def test_a_demotion_causes_no_unfencing():
    device = primitive("f", meta("f", provides="unfencing"), "stonith:fence_x")
    resources, histories = (
        device + clone("c", primitive("a"), promotable="true"),
        ran("f", ABSENT, agent="stonith:fence_x"),
    )
    calls = Calls(build(resources, banned("f", "n1"), n1=histories + ran("a", PROMOTED), **FENCING))
    assert {name for name in calls.changes if name.endswith("n1")} == {"a demote n1"}


def test_the_cleanup_after_a_connections_migration_does_not_prevent_a_monitor():
    resources = FAR + primitive("a", operations(op("a", "monitor", "10s")))
    source, target = (connected("far", migrated(task, "n1", "n2")) for task in ("migrate_to", "migrate_from"))
    root = build(resources, banned("far", "n1") + banned("a", "n1", "n2"), n1=source, n2=target)
    calls = Calls(add_remote(root, "far"))
    assert "far stop n1" in calls and "a monitor far" in calls


def test_no_cancellation_is_sent_through_a_lost_host():
    status = {"n2": connected("far", STARTED), "states": {2: LOST}, "quorum": False}
    root = build(POWER + FAR + primitive("a"), **status, **FENCING)
    assert "a cancel far" not in Calls(add_remote(root, "far", ran("a", STARTED, MONITORED)))


def test_a_provider_stops_after_the_probes_in_a_group_that_cannot_stop():
    resources = primitive("a") + group("g", primitive("b", meta("b", is_managed="false")))
    order = '<rsc_order id="o" first="a" then="g" kind="Optional"/>'
    calls = Calls(build(resources, order + banned("a", "n1"), n1=ran("a", STARTED) + ran("b", STARTED)))
    assert calls.in_order("b probe n2", "a stop n1")


def test_the_dependents_of_a_contained_resource_stop_after_the_probe_of_its_container():
    resources = primitive("a") + primitive("b", meta("b", container="a")) + clone("upper", primitive("c"))
    constraints = ordered("b", "upper") + banned("a", "n1", "n2") + banned("b", "n1", "n2")
    calls = Calls(build(resources, constraints, n1="".join(ran(name, STARTED) for name in "abc")))
    assert calls.in_order("a probe n2", "c stop n1")


def test_a_refreshed_member_of_a_cloned_group_gets_an_unreachable_remote_node_fenced():
    resources = POWER + FAR + clone("c", group("g", primitive("a")))
    root = build(resources, banned("far", "n1", "n2"), n1=connected("far", STOPPED), **FENCING)
    assert Calls(add_remote(root, "far", ran("a", sought="true"))).in_order("reboot far", "a start n1")


def test_a_fenced_remote_node_is_unfenced_once_it_is_connected_again():
    resources = primitive("f", meta("f", provides="unfencing"), "stonith:fence_x") + FAR + primitive("a")
    constraints = banned("a", "n1", "n2") + banned("far", "n2")
    before, after = (build(resources, constraints, n1=connected("far", last), **FENCING) for last in (STOPPED, STARTED))
    assert "a start far" not in Calls(add_remote(before, "far", node_fenced="1"))
    assert Calls(add_remote(after, "far", node_fenced="0")).in_order("on far", "a start far")


def test_an_interrupted_guest_is_not_taken_for_the_node_of_a_probed_resource():
    resources = MACHINE + primitive("a") + clone("upper", primitive("b"), interleave="true")
    constraints = ordered("a", "upper") + banned("a", "n1", "n2", "guest") + banned("upper", "n2")
    histories = ran("vm", STARTED) + connected("guest", sought="true") + ran("b", STARTED)
    root = build(resources, constraints + banned("vm", "n2"), n1=histories, n2=NO_GUEST)
    assert Calls(add_remote(root, "guest", ran("b", STARTED), in_ccm="true")).in_order("a probe n2", "b stop n1")


def test_a_stop_beneath_a_blocked_dependent_is_announced_in_a_cib_of_pacemaker():
    resources = clone("lower", primitive("a"), notify="true") + primitive("b")
    histories = {"n1": ran("a", STARTED), "n2": ran("a", STARTED) + ran("b", STARTED, STOPPED | FAILED)}
    calls = Calls(build(resources, ordered("lower", "b") + banned("lower", "n2"), **histories, dc_version="3.0.0"))
    assert calls.meta("a notify n2", "notify_type") == "pre"


def test_a_probe_precedes_the_stop_of_the_nearest_active_member():
    resources = group("all", primitive("a") + primitive("b") + primitive("c"))
    calls = Calls(build(resources, banned("all", "n1"), n1=ran("a", STARTED) + ran("b", ABSENT) + ran("c", STARTED)))
    assert calls.in_order("c probe n2", "a stop n1")


def test_a_probe_precedes_the_stop_of_each_replica_of_a_dependent_bundle():
    resources = primitive("a") + '<bundle id="box"><podman image="image" replicas="2"/></bundle>'
    n1, n2 = (ran(f"box-podman-{number}", STARTED, agent="ocf:heartbeat:podman") for number in (0, 1))
    calls = Calls(build(resources, ordered("a", "box") + banned("box", "n2"), n1=n1, n2=n2))
    assert calls.in_order("a probe n1", "box-podman-1 stop n2")


def test_an_empty_source_dir_root_is_the_root_directory():
    storage = '<storage><storage-mapping id="s" source-dir-root="" target-dir="/data"/></storage>'
    calls = Calls(build(f'<bundle id="box"><podman image="image"/>{storage}</bundle>'))
    assert calls.by_name["box-podman-0 start n1"].attributes["mount_points"] == "/box-0"
