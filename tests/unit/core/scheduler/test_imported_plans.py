"""Tests for rare waits and scores that must equal Pacemaker's in a CIB that it wrote."""

from functools import partial

import pytest

from quorate.core.scheduler import schedule
from tests.build import LOST, NOW, clone, meta, op, operations, primitive
from tests.unit.core.scheduler.colocated_clones_helpers import ordered
from tests.unit.core.scheduler.policy_helpers import (
    ABSENT,
    FAILED,
    FAR,
    FENCING,
    MONITORED,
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

build_imported = partial(build, dc_version="3.0.0")


def banned(rsc, node):
    return f'<rsc_location id="{rsc}-{node}" rsc="{rsc}" node="{node}" score="-INFINITY"/>'


def watched(name, on_fail, **options):
    return primitive(name, meta(name, **options) + operations(op(name, "monitor", "10s", on_fail=on_fail)))


def restart_bundle(**options):
    bundle = f"""<bundle id="box"><podman image="image" promoted-max="1"/><network control-port="3121"/>
      {meta("box", **options)}{primitive("app")}
    </bundle>"""
    running = ran("box-podman-0", STARTED, agent="ocf:heartbeat:podman") + connected("box-0", STARTED)
    root = build_imported(bundle + primitive("a"), ordered("a", "box") + banned("box", "n2"), n1=running)
    return Calls(add_attributes(add_remote(root, "box-0", ran("app", PROMOTED)), "box-0", {"master-app": "5"}))


def test_a_probe_precedes_the_demotion_in_a_container_that_it_restarts():
    assert restart_bundle().in_order("a probe n1", "app demote box-0")


def test_the_probe_of_a_connection_does_not_wait_for_an_unmanaged_container():
    assert not restart_bundle(is_managed="false").in_order("a probe n1", "box-0 probe n2")


def test_no_monitor_is_renewed_on_a_remote_node_that_is_fenced():
    root = build_imported(
        POWER + FAR + watched("a", "fence"), n2=connected("far", STARTED), states={2: LOST}, **FENCING
    )
    calls = Calls(add_remote(root, "far", ran("a", STARTED, MONITORED | FAILED)))
    assert {"reboot far", "far start n1"} <= calls.changes
    assert "a monitor far" not in calls


@pytest.mark.parametrize("on_fail", ["restart", "block"])
def test_only_a_failure_that_can_expire_asks_for_a_recheck(on_fail):
    root = build_imported(watched("a", on_fail, failure_timeout="300s"), n1=ran("a", STARTED, MONITORED | FAILED))
    add_attributes(root, "n1", {"fail-count-a#monitor_10000": "1", "last-failure-a#monitor_10000": str(NOW - 98)})
    assert (schedule(root, NOW).recheck_at is None) == (on_fail == "block")


@pytest.mark.parametrize(("builder", "waits"), [(build_imported, True), (build, False)])
def test_only_an_imported_interleaved_clone_with_nothing_to_start_passes_the_wait_on(builder, waits):
    resources = "".join(clone(f"{name}s", primitive(name), interleave="true") for name in "ab") + primitive("c")
    constraints = ordered("as", "bs") + ordered("bs", "c") + banned("bs", "n2") + banned("c", "n2")
    calls = Calls(builder(resources, constraints, n1=ran("a", STARTED) + ran("b", STARTED)))
    assert calls.in_order("a start n2", "c start n1") == waits


def test_nothing_waits_for_a_clone_whose_only_start_is_frozen():
    resources, constraints = (
        clone("as", primitive("a")) + primitive("b"),
        ordered("as", "b", 'kind="Optional"') + banned("b", "n2"),
    )
    history = ran("a", STARTED) + ran("b", STARTED, MONITORED | FAILED)
    calls = Calls(build_imported(resources, constraints, n1=history, quorum=False, no_quorum_policy="freeze"))
    assert not calls.in_order("a probe n2", "b start n1")


@pytest.mark.parametrize(("entries", "pinned"), [((), {"n3"}), ((STOPPED | FAILED,), {"n2", "n3"})])
def test_a_blocked_resource_is_pinned_to_the_nodes_after_its_block(entries, pinned):
    histories = {"n1": ran("a", STARTED, *entries), "n2": ran("a", STARTED), "n3": ran("a", STARTED)}
    result = schedule(build_imported(primitive("a", meta("a", multiple_active="block")), **histories), NOW)
    scores = result.placement.scores_of(result.cluster.resource_by_id["a"])
    assert {node.name for node, score in scores.items() if score > 0} == pinned


def test_the_probe_of_one_member_does_not_validate_the_promotion_score_of_another():
    resources = clone(
        "all", f'<group id="pair">{primitive("a")}{primitive("b")}</group>', promotable="true", clone_max="2"
    )
    root = build_imported(resources, n1=ran("a", STARTED), n2=ran("b", ABSENT), n3=ran("a", ABSENT))
    assert "a promote n2" not in Calls(add_attributes(root, "n2", {"master-a": "5"}))


def test_a_guest_does_not_migrate_if_an_instance_beneath_it_was_to_move_to_a_node_without_its_provider():
    resources = "".join(
        clone(f"{name}-clone", primitive(name), interleave="true", clone_max="2") for name in ("locks", "fs")
    )
    guest = primitive("vm", meta("vm", allow_migrate="true"))
    constraints = ordered("locks-clone", "fs-clone") + ordered("fs-clone", "vm")
    constraints += banned("locks-clone", "n2") + banned("fs-clone", "n1") + banned("vm", "n3")
    both = ran("locks", STARTED) + ran("fs", STARTED)
    root = build_imported(resources + guest, constraints, n1=both, n2="", n3=both + ran("vm", STARTED))
    assert {call.split()[1] for call in Calls(root).changes if call.startswith("vm ")} == {"stop", "start"}
