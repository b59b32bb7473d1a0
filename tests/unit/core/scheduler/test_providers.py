"""A service neither loses what it is ordered after, nor restarts because of an instance that it does not use."""

import pytest

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import apply_entry, mark_stopped
from quorate.core.scheduler import schedule
from quorate.model.entries import HistoryCleared
from quorate.tools.explain.causes import explain_placement
from quorate.tools.explain.stopped import why_blocked
from tests.build import NOW, attribute_set, clone, device, meta, monitored, op, operations, parameters, primitive
from tests.unit.core.scheduler.stepping_helpers import RULES, SteppedCluster, location, on_top_of

GUEST = primitive("vm", meta("vm", allow_migrate="true"))


def layer(name, *, is_group=False, **values):
    inside = f'<group id="{name}-group">{primitive(name)}</group>' if is_group else primitive(name)
    return clone(f"{name}-clone", inside, interleave="true", **values)


def order(first, then):
    return f'<rsc_order id="{then}-after-{first}" first="{first}" then="{then}"/>'


def on_node(calls, node):
    return [call.removesuffix(f" {node}") for call in calls if call.endswith(node)]


def test_a_promoted_instance_restarts_with_its_dependents_and_is_promoted_again():
    constraints = order("disk-clone", "db-clone") + on_top_of("db-clone", "app", "promote", "Promoted")
    cluster = SteppedCluster(layer("disk") + layer("db", promotable="true") + primitive("app"), constraints)
    cluster.set_on_node("n1", "master-db", 10)
    cluster.run()
    cluster.add("primitive[@id='disk']", parameters("disk", mode="new"))
    down, up = ["app stop", "db demote", "db stop", "disk stop"], ["disk start", "db start", "db promote", "app start"]
    assert on_node(cluster.run(), "n1") == down + up


def test_a_service_leaves_a_node_where_its_clone_has_lost_an_interleaved_provider():
    constraints = order("locks-clone", "fs-clone") + on_top_of("fs-clone", "app") + location("app", "n2", 50)
    cluster = SteppedCluster(layer("locks") + layer("fs") + primitive("app"), constraints)
    cluster.run()
    cluster.add("constraints", location("locks-clone", "n2", "-INFINITY"))
    calls = cluster.run()
    assert on_node(calls, "n2") == ["app stop", "fs stop", "locks stop"] and "app start n1" in calls
    assert cluster.run() == []


@pytest.mark.parametrize("is_group", [False, True])
def test_one_node_leaves_and_another_returns_without_a_restart_on_the_third(is_group):
    constraints = order("locks-clone", "fs-clone") + on_top_of("fs-clone", "app") + location("app", "n3", 50)
    cluster = SteppedCluster(
        layer("locks", is_group=True) + layer("fs", is_group=is_group) + primitive("app"), constraints
    )
    for node in ("n1", "n2"):
        cluster.set_on_node(node, "standby", "on")
    cluster.run()
    cluster.remove("instance_attributes[@id='n2-standby']")
    assert cluster.run() == ["locks start n2", "fs start n2"]


def test_a_guest_is_stopped_and_started_if_its_storage_restarts_on_the_target():
    cluster = SteppedCluster(layer("fs") + GUEST, on_top_of("fs-clone", "vm"))
    cluster.run()
    cluster.add("constraints", location("vm", "n2", 500))
    cluster.add("primitive[@id='fs']", parameters("fs", mode="new"))
    calls = cluster.run()
    assert (calls[0], calls[-1], len(calls)) == ("vm stop n1", "vm start n2", 8)


def test_a_guest_migrates_if_its_storage_restarts_on_another_node():
    cluster = SteppedCluster(layer("fs") + GUEST, on_top_of("fs-clone", "vm"))
    cluster.run()
    cluster.add("constraints", location("vm", "n2", 500))
    cluster.find("node_state[@uname='n3']//lrm_rsc_op[@operation='start']").set("op-digest", "former")
    assert cluster.run() == ["vm migrate_to n1", "vm migrate_from n2", "vm stop n1", "fs stop n3", "fs start n3"]


@pytest.mark.parametrize("has_quorum", [True, False])
def test_only_a_lost_quorum_stops_the_layers_beneath_a_service_that_failed_to_stop(has_quorum):
    constraints = on_top_of("locks-clone", "fs-clone") + on_top_of("fs-clone", "app")
    cluster = SteppedCluster(layer("locks") + layer("fs") + primitive("app"), constraints)
    cluster.run()
    cluster.set_on_node("n1", "standby", "on")
    cluster.fail("app_stop_0", "n1")
    cluster.state.cib.root.set("have-quorum", str(int(has_quorum)))
    assert on_node(cluster.run(), "n1") == ([] if has_quorum else ["fs stop", "locks stop"])


def test_no_instance_is_told_that_a_lost_one_has_stopped_before_its_fencing():
    resources = device("power") + layer("fs", notify="true")
    cluster = SteppedCluster(resources, stonith_enabled="true", no_quorum_policy="freeze")
    cluster.run()
    cluster.set_state("n3", in_ccm="false", crmd="offline", join="down")
    cluster.state.cib.root.set("have-quorum", "0")
    assert cluster.run() == []


def test_without_quorum_a_clone_stops_after_its_local_dependent_although_another_is_on_a_lost_node():
    constraints = "".join(
        on_top_of("fs-clone", name) + location(name, node, 50) for name, node in (("a", "n1"), ("b", "n3"))
    )
    resources = device("power") + layer("fs") + primitive("a") + primitive("b")
    cluster = SteppedCluster(resources, constraints, stonith_enabled="true")
    cluster.run()
    cluster.set_state("n3", in_ccm="false", crmd="offline", join="down")
    cluster.state.cib.root.set("have-quorum", "0")
    plan = cluster.plan()
    assert plan.waits(plan.get("fs_stop_0", "n1"), plan.get("a_stop_0", "n1"))


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_nothing_stops_while_the_node_of_a_provider_or_of_a_dependent_rejoins(node):
    constraints = order("db", "app") + location("db", "n1", 50) + location("app", "n2", 50)
    cluster = SteppedCluster(primitive("db") + primitive("app"), constraints)
    cluster.run()
    cluster.set_state(node, join="pending")
    assert cluster.run() == []


def test_a_refreshed_provider_that_turns_out_to_be_stopped_is_started():
    cluster = SteppedCluster(f'<group id="web">{monitored("ip")}{primitive("app")}</group>')
    cluster.run()
    apply_entry(cluster.state, HistoryCleared(request_id="refresh", node="n1", resource="ip", history=True), RULES)
    assert cluster.run() == ["app stop n1", "ip start n1", "app start n1"]


@pytest.mark.parametrize("is_group", [False, True])
@pytest.mark.parametrize("cause", ["rejoin", "maintenance"])
def test_an_instance_that_cannot_be_demoted_keeps_its_promotion(cause, is_group):
    resources = layer("disk") + layer("db", is_group=is_group, promotable="true")
    cluster = SteppedCluster(resources, on_top_of("disk-clone", "db-clone"))
    cluster.set_on_node("n1", "master-db", 10)
    cluster.run()
    if cause == "rejoin":
        cluster.set_state("n1", join="pending")
    else:
        cluster.set_on_node("n1", "maintenance", "true")
    cluster.set_on_node("n2", "master-db", 100)
    assert cluster.run() == []


def test_a_returning_node_restarts_nothing_through_a_clone_that_is_banned_there():
    constraints = order("locks-clone", "fs-clone") + order("fs-clone", "web-clone")
    bans = location("fs-clone", "n2", "-INFINITY") + location("web-clone", "n2", "-INFINITY")
    cluster = SteppedCluster(layer("locks") + layer("fs") + clone("web-clone", primitive("web")), constraints + bans)
    cluster.set_on_node("n2", "standby", "on")
    cluster.run()
    cluster.remove("instance_attributes[@id='n2-standby']")
    assert cluster.run() == ["locks start n2"]


def test_a_restart_that_a_blocked_service_prevents_does_not_disturb_its_neighbour():
    constraints = "".join(on_top_of("fs-clone", name) + location(name, "n1", 50) for name in ("app", "web"))
    cluster = SteppedCluster(layer("fs") + primitive("app") + primitive("web"), constraints)
    cluster.run()
    cluster.add("primitive[@id='fs']", parameters("fs", mode="new"))
    cluster.fail("app_stop_0", "n1")
    calls = cluster.run()
    assert on_node(calls, "n1") == [] and on_node(calls, "n2") == ["fs stop", "fs start"]
    assert cluster.run() == []


def test_a_service_waits_for_a_start_in_flight_while_a_node_joins():
    cluster = SteppedCluster(primitive("app") + layer("fs"), on_top_of("fs-clone", "app") + location("app", "n2", 50))
    cluster.run(until="begin fs start n2")
    cluster.remove("node_state[@uname='n3']//lrm_resource[@id='fs']")
    cluster.set_state("n3", join="pending")
    plan = cluster.plan()
    assert plan.waits(plan.get("app_start_0", "n2"), plan.get("fs_start_0", "n2"))


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_refresh_at_one_end_does_not_end_a_migration(node):
    cluster = SteppedCluster(GUEST)
    cluster.run()
    cluster.add("constraints", location("vm", "n2", 500))
    cluster.run(until="begin vm migrate_to n1")
    apply_entry(cluster.state, HistoryCleared(request_id="refresh", node=node, resource="vm", history=True), RULES)
    assert cluster.run() == ["vm migrate_to n1", "vm migrate_from n2", "vm stop n1"]


def test_a_migration_to_a_remote_node_waits_for_the_recovery_of_its_connection():
    cluster = SteppedCluster(GUEST)
    cluster.run()
    cluster.add("resources", primitive("far", agent="ocf:pacemaker:remote"))
    cluster.add("constraints", location("far", "n2", 50))
    cluster.add("constraints", location("vm", "far", 500))
    cluster.fail("far_start_0", "n2")
    plan = cluster.plan()
    assert plan.waits(plan.get("vm_migrate_to_0", "n1"), plan.get("far_start_0"))
    assert plan.waits(plan.get("vm_migrate_from_0", "far"), plan.get("vm_migrate_to_0", "n1"))


def test_a_provider_with_few_instances_does_not_evade_its_dependent():
    resources = layer("db", promotable="true") + layer("disk", clone_max=2)
    calls = SteppedCluster(resources, order("disk-clone", "db-clone")).run()
    assert sorted(calls) == ["db start n1", "db start n2", "disk start n1", "disk start n2"]


def test_a_provider_that_a_blocked_service_holds_keeps_serving_its_other_dependents():
    constraints = on_top_of("db", "app") + order("db", "web")
    cluster = SteppedCluster(primitive("db") + primitive("app") + primitive("web"), constraints)
    cluster.run()
    cluster.set_on_node("n1", "standby", "on")
    cluster.fail("app_stop_0", "n1")
    assert cluster.run() == []
    result = schedule(cluster.state.cib.root, NOW)
    assert [cause.detail for cause in why_blocked(result, result.cluster.resource_by_id["db"])] == [
        "app needs it, and cannot be stopped"
    ]


def block_banned_clone(resources, constraints):
    """Return a cluster in which `fs-clone` is banned from n1, where `app` has failed to stop on top of it."""
    constraints += on_top_of("fs-clone", "app") + on_top_of("fs-clone", "web") + location("app", "n1", 50)
    cluster = SteppedCluster(primitive("app") + resources, constraints)
    cluster.run()
    cluster.add("constraints", location("fs-clone", "n1", "-INFINITY"))
    cluster.fail("app_stop_0", "n1")
    return cluster


@pytest.mark.parametrize("is_group", [False, True])
@pytest.mark.parametrize("web", [primitive("web"), f'<group id="web">{primitive("ip")}{primitive("site")}</group>'])
def test_an_instance_that_only_a_blocked_service_keeps_attracts_no_other(web, is_group):
    cluster = block_banned_clone(layer("fs", is_group=is_group) + web, location("web", "n2", 50))
    cluster.add("constraints", location("web", "n1", 500))
    assert cluster.run() == []


def stack_clones(services, constraints, **options):
    """Return a cluster with `app` on n1, on top of `fs-clone`, which needs `volumes-clone`, which needs `locks-clone`."""
    constraints += on_top_of("locks-clone", "volumes-clone") + on_top_of("volumes-clone", "fs-clone")
    constraints += on_top_of("fs-clone", "app") + location("app", "n1", 50)
    layers = layer("locks") + layer("volumes") + layer("fs")
    return SteppedCluster(layers + primitive("app") + services, constraints, **options)


@pytest.mark.parametrize("banned", ["fs-clone", "volumes-clone", "locks-clone"])
def test_a_kept_instance_above_a_banned_one_attracts_no_other_service(banned):
    cluster = stack_clones(primitive("web"), on_top_of("fs-clone", "web") + location("web", "n2", 50))
    cluster.run()
    cluster.add("constraints", location(banned, "n1", "-INFINITY"))
    cluster.fail("app_stop_0", "n1")
    cluster.add("constraints", location("web", "n1", 500))
    assert cluster.run() == []


@pytest.mark.parametrize("banned", ["fs-clone", "locks-clone"])
@pytest.mark.parametrize("until", ["begin vm migrate_to n1", "end vm migrate_to n1", "end vm migrate_from n2"])
def test_a_guest_that_is_leaving_a_kept_instance_does_not_return(banned, until):
    cluster = stack_clones(GUEST, on_top_of("fs-clone", "vm") + location("vm", "n1", 500) + location("vm", "n2", 50))
    cluster.run()
    cluster.add("constraints", location(banned, "n1", "-INFINITY"))
    cluster.fail("app_stop_0", "n1")
    cluster.add("constraints", location("vm", "n2", 1000))
    cluster.run(until=until)
    cluster.remove("rsc_location[@id='vm-n2-1000']")
    calls = cluster.run() + cluster.run()
    assert calls[-1] == "vm stop n1" and "vm migrate_to n2" not in calls


def with_web(name, attributes):
    return f'<rsc_colocation id="{name}-with-web" rsc="{name}" with-rsc="web" {attributes}/>'


@pytest.mark.parametrize("need", ["room", "distance", "company", "promotion"])
def test_a_service_moves_onto_a_kept_instance_above_a_banned_one_if_another_needs_that(need):
    web, other, constraints = primitive("web"), primitive("other"), location("other", "n3", 50)
    match need:
        case "room":
            web = primitive("web", meta("web", priority="5") + attribute_set("utilization", "web-size", {"cpu": 1}))
            other = primitive("other", attribute_set("utilization", "other-size", {"cpu": 2}))
        case "distance":
            constraints += with_web("other", 'score="-INFINITY"') + location("other", "n1", "-INFINITY")
        case "company":
            constraints = with_web("other", 'score="INFINITY" influence="false"')
        case "promotion":
            other = layer("other", promotable="true")
            constraints = with_web("other-clone", 'score="INFINITY" rsc-role="Promoted" influence="false"')
    constraints += on_top_of("fs-clone", "web") + location("web", "n2", 50)
    cluster = stack_clones(web + other, constraints, placement_strategy="utilization")
    for node, size in (("n1", 1), ("n2", 2), ("n3", 2)):
        cluster.set_on_node(node, "cpu", size, tag="utilization")
    for node in ("n1", "n2"):
        cluster.set_on_node(node, "master-other", 10)
    cluster.run()
    cluster.add("constraints", location("locks-clone", "n1", "-INFINITY"))
    cluster.fail("app_stop_0", "n1")
    cluster.add("constraints", location("web", "n1", 500))
    cluster.set_on_node("n3", "standby", "on")
    if need in ("company", "promotion"):
        cluster.add("constraints", location("other" if need == "company" else "other-clone", "n2", "-INFINITY"))
    expected = {"company": "other start n1", "promotion": "other promote n1"}.get(need, "other start n2")
    assert {"web start n1", expected} <= set(cluster.run())
    assert cluster.run() == []


def test_no_service_is_displaced_by_a_move_onto_a_banned_clone():
    def build_sized(name, inside=""):
        return primitive(name, inside + attribute_set("utilization", f"{name}-size", {"cpu": 1}))

    services = build_sized("web", meta("web", priority="5")) + build_sized("running") + build_sized("waiting")
    constraints = on_top_of("fs-clone", "web") + location("web", "n2", 50) + location("running", "n2", "-INFINITY")
    constraints += location("waiting", "n1", "-INFINITY")
    cluster = stack_clones(services, constraints, placement_strategy="utilization")
    for node in ("n1", "n2"):
        cluster.set_on_node(node, "cpu", 1, tag="utilization")
    assert {"web start n2", "running start n1"} <= set(cluster.run())
    cluster.add("constraints", location("fs-clone", "n1", "-INFINITY"))
    cluster.fail("app_stop_0", "n1")
    cluster.add("constraints", location("web", "n1", 500))
    assert cluster.run() == []


def test_the_explanation_names_the_kept_clone_from_which_a_service_stays_away():
    cluster = stack_clones(primitive("web"), on_top_of("fs-clone", "web") + location("web", "n2", 50))
    cluster.run()
    cluster.add("constraints", location("locks-clone", "n1", "-INFINITY"))
    cluster.fail("app_stop_0", "n1")
    cluster.add("constraints", location("web", "n1", 500))
    plan = schedule(cluster.state.cib.root, NOW)
    ratings = {rating.node: rating for rating in explain_placement(plan, plan.cluster.resource_by_id["web"]).nodes}
    (cause,) = (cause for cause in ratings["n1"].causes if cause.kind == "blocked")
    assert cause.resource == "fs-clone" and "has to leave n1" in cause.detail


def test_a_kept_instance_takes_a_service_that_has_no_other_node():
    cluster = block_banned_clone(layer("fs") + primitive("web"), location("web", "n2", 50))
    for node in ("n2", "n3"):
        cluster.set_on_node(node, "standby", "on")
    assert on_node(cluster.run(), "n1") == ["web start"]


@pytest.mark.parametrize("instances", [1, 3])
def test_a_stopped_service_starts_on_a_kept_instance_and_does_not_move_its_database(instances):
    web = primitive("web", meta("web", target_role="Stopped"))
    constraints = on_top_of("db", "web") + location("db", "n1", 50)
    cluster = block_banned_clone(layer("fs", clone_max=instances) + primitive("db") + web, constraints)
    cluster.remove("meta_attributes[@id='web-meta']")
    assert cluster.run() == ["web start n1"]


@pytest.mark.parametrize("node", ["n1", "n3"])
def test_a_blocked_service_does_not_delay_the_stops_after_a_lost_lock(node):
    constraints = order("fs-clone", "app") + on_top_of("lock-clone", "fs-clone") + location("app", node, 50)
    cluster = SteppedCluster(layer("lock") + layer("fs") + primitive("app"), constraints)
    cluster.run()
    cluster.add("primitive[@id='app']", meta("app", target_role="Stopped"))
    cluster.fail("app_stop_0", node)
    cluster.add("primitive[@id='lock']", operations(op("lock")))
    cluster.fail("lock_monitor_10000", "n1")
    assert cluster.run()[:2] == ["fs stop n1", "lock stop n1"]


def test_a_provider_stops_only_after_the_probe_of_a_refreshed_clone_above_it():
    cluster = SteppedCluster(layer("locks") + layer("fs"), on_top_of("locks-clone", "fs-clone"))
    cluster.run()
    apply_entry(cluster.state, HistoryCleared(request_id="refresh", node="n1", resource="fs", history=True), RULES)
    cluster.set_on_node("n1", "standby", "on")
    plan = cluster.plan()
    assert plan.waits(plan.get("locks_stop_0", "n1"), plan.get("fs_monitor_0", "n1"))


def test_the_remaining_replica_of_a_bundle_is_left_alone():
    bundle = (
        f'<bundle id="box"><podman image="x" replicas="2"/><network control-port="3124"/>{primitive("app")}</bundle>'
    )
    cluster = SteppedCluster(bundle)
    assert "app start box-1" in cluster.run()
    cluster.find("status").append(cluster.find("node_state[@uname='box-0']"))
    cluster.find("podman").set("replicas", "1")
    assert not [action.key for action in cluster.plan().actions if action.node == "box-0"]


def test_a_guest_migrates_after_a_switchover_that_it_optionally_follows():
    constraint = (
        '<rsc_order id="later" kind="Optional" first="db-clone" first-action="promote" then="vm" then-action="start"/>'
    )
    cluster = SteppedCluster(layer("db", promotable="true") + GUEST, constraint)
    cluster.set_on_node("n1", "master-db", 10)
    cluster.set_on_node("n2", "master-db", 5)
    cluster.run()
    cluster.set_on_node("n1", "standby", "on")
    calls = cluster.run()
    assert calls.index("db promote n2") < calls.index("vm migrate_to n1")


def test_a_guest_stops_if_its_storage_restarts_on_all_nodes_but_its_target():
    cluster = SteppedCluster(
        layer("fs") + GUEST,
        order("fs-clone", "vm") + location("fs-clone", "n2", "-INFINITY") + location("vm", "n1", 10),
    )
    cluster.run()
    cluster.add("constraints", location("vm", "n2", 500))
    cluster.add("primitive[@id='fs']", parameters("fs", device="new"))
    calls = cluster.run()
    assert (calls[0], calls[-1]) == ("vm stop n1", "vm start n2")


@pytest.mark.parametrize("preferred", ["n2", "n3"])
@pytest.mark.parametrize("is_fenced", [True, False])
def test_an_arriving_guest_gets_no_second_copy_after_its_source_is_gone(preferred, is_fenced):
    cluster = SteppedCluster(GUEST)
    cluster.run()
    cluster.add("constraints", location("vm", "n2", 500))
    cluster.run(until="begin vm migrate_from n2")
    cluster.set_state("n1", in_ccm="false", crmd="offline", join="down")
    if is_fenced:
        mark_stopped(cluster.state, "n1", Presence.DOWN)
    cluster.add("constraints", location("vm", preferred, 900))
    moves = {"n2": ["vm start n2"], "n3": ["vm stop n2", "vm start n3"]}
    assert cluster.run() == ["vm migrate_from n2", *moves[preferred]]
    assert cluster.run() == []


def test_nothing_moves_to_make_room_for_a_rival_that_failed_to_stop():
    apart = '<rsc_colocation id="apart" rsc="test" with-rsc="db" score="-INFINITY"/>'
    cluster = SteppedCluster(primitive("db") + primitive("test"), apart + location("test", "n3", "-INFINITY"))
    assert sorted(cluster.run()) == ["db start n1", "test start n2"]
    cluster.add("primitive[@id='test']", parameters("test", port="81"))
    cluster.fail("test_stop_0", "n2")
    assert cluster.run() == []


def test_a_stop_on_a_guest_node_waits_for_a_connection_that_is_starting():
    cluster = SteppedCluster(
        primitive("vm", meta("vm", remote_node="inner")) + primitive("app"), location("app", "inner", 50)
    )
    assert "app start inner" in cluster.run()
    cluster.run()
    cluster.remove("node_state[@uname='n1']//lrm_resource[@id='inner']")
    cluster.run(until="begin inner start n1")
    cluster.add("primitive[@id='app']", parameters("app", port="81"))
    assert cluster.run() == ["inner start n1", "app stop inner", "app start inner"]


def test_a_clone_that_is_kept_beneath_a_blocked_service_passes_on_no_restart_from_another_node():
    resources = clone("locks-clone", primitive("locks")) + clone("fs-clone", primitive("fs"))
    constraints = on_top_of("locks-clone", "fs-clone") + "".join(
        on_top_of("fs-clone", name) + location(name, "n1", 50) for name in ("stuck", "app")
    )
    cluster = SteppedCluster(resources + primitive("stuck") + primitive("app"), constraints)
    cluster.run()
    cluster.add("primitive[@id='stuck']", meta("stuck", target_role="Stopped"))
    cluster.fail("stuck_stop_0", "n1")
    cluster.add("primitive[@id='locks']", parameters("locks", mode="new"))
    calls = cluster.run()
    assert on_node(calls, "n2") == ["fs stop", "locks stop", "locks start", "fs start"]
    assert on_node(calls, "n1") == []


def test_the_monitor_of_an_earlier_promotion_does_not_demote_the_present_primary():
    monitor = operations(op("db", "monitor", "9s", role="Promoted"))
    cluster = SteppedCluster(clone("db-clone", primitive("db", monitor), promotable="true"))
    cluster.set_on_node("n1", "master-db", 10)
    cluster.run()
    record = cluster.find("node_state[@uname='n1']//lrm_rsc_op[@id='db_monitor_9000']")
    history = record.getparent()
    cluster.set_on_node("n2", "master-db", 10)
    cluster.set_on_node("n1", "standby", "on")
    assert "db promote n2" in cluster.run()
    history.append(record)  # A node that stops everything by itself deletes no record.
    cluster.remove("instance_attributes[@id='n1-standby']")
    cluster.run(until="begin db start n1")
    assert cluster.run() == ["db start n1"]


@pytest.mark.parametrize("member", ["a", "b"])
def test_an_order_from_a_group_to_its_own_member_holds_nothing_up(member):
    cluster = SteppedCluster(f'<group id="g">{primitive("a")}{primitive("b")}</group>', order("g", member))
    assert cluster.run() == ["a start n1", "b start n1"]
    cluster.set_on_node("n1", "standby", "on")
    assert cluster.run() == ["b stop n1", "a stop n1", "a start n2", "b start n2"]
