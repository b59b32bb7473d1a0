"""Tests for the rules in docs/dev/scheduler/policy.md about cluster nodes that no other file covers."""

import re
from pathlib import Path

import pytest

from quorate.core.scheduler import unpack
from quorate.core.scheduler.policy import Policy
from tests.build import LOST, NOW, OFFLINE, ONLINE, clone, meta, monitored, op, operations, parameters, primitive

from .colocated_clones_helpers import colocated, ordered
from .policy_helpers import (
    ABSENT,
    FAILED,
    FENCING,
    IN_FLIGHT,
    MONITORED,
    OUTDATED,
    POWER,
    PROMOTED,
    STARTED,
    STOPPED,
    Calls,
    add_attributes,
    build,
    message_codes,
    migrated,
    ran,
)
from .stepping_helpers import location, on_top_of

WEB = primitive("web")
HARMLESS_WEB = primitive("web", meta("web", overlap="harmless"))
VM = primitive("vm", meta("vm", allow_migrate="true"))
DATABASE = clone("dbs", primitive("db"), promotable="true")
TRACKED = {"#digests-tracked": 1}
UNSEEN = {"never_seen": "here", "never_begun": "true"}


def test_the_manual_has_a_rule_for_each_field_of_the_policy():
    page = (Path(__file__).parents[4] / "docs/dev/scheduler/policy.md").read_text()
    names = re.findall(r"^- `([a-z-]+)`:", page, re.MULTILINE)
    assert {name.replace("-", "_") for name in names} == set(Policy.__struct_fields__)


@pytest.mark.parametrize(
    "history, is_held",
    [
        (ran("web", STARTED), True),
        (ran("web", sought="true"), True),
        (ran("web", ABSENT | IN_FLIGHT), True),
        (ran("web", ABSENT | IN_FLIGHT | {"first_probe": "true"}), False),
        (ran("web", STOPPED), False),
    ],
    ids=["started", "refreshed", "being probed", "first probe", "stopped"],
)
def test_a_node_that_has_left_holds_what_may_run_there(history, is_held):
    root = build(WEB, n2=history, states={2: f'{OFFLINE} holding="boot"'})
    assert Calls(root).changes == (set() if is_held else {"web start n1"})
    assert ("held" in message_codes(root)) == is_held


@pytest.mark.parametrize("entry, host", [(ABSENT, "n2"), (STARTED, "n1")])
def test_a_refreshed_service_counts_as_active_on_a_lost_node_unless_it_runs_elsewhere(entry, host):
    root = build(POWER + WEB, n1=ran("web", entry), n2=ran("web", sought="true"), states={2: LOST}, **FENCING)
    assert [node.name for node in unpack(root, NOW).resource_by_id["web"].running_on] == [host]


def test_the_node_that_an_update_drains_is_in_standby():
    root = build(WEB, n2=ran("web", STARTED), states={2: f'{ONLINE} update-emptied="true"'})
    assert Calls(root).changes == {"web stop n2", "web start n1"}


def test_a_node_without_a_time_of_joining_is_not_fenced_for_being_late():
    state = 'in_ccm="true" crmd="offline" join="down" expected="down"'
    assert not Calls(build(POWER + WEB, states={2: state}, node_pending_timeout="60s", **FENCING)).changes


def test_a_failure_does_not_expire_before_its_recovery():
    failure = MONITORED | {"rc": 7, "id": "web_last_failure_0"}
    root = build(
        monitored("web", meta("web", failure_timeout=10, migration_threshold=1)),
        n1=ran("web", STARTED, MONITORED, failure),
    )
    calls = Calls(
        add_attributes(root, "n1", {"fail-count-web#monitor_10000": 1, "last-failure-web#monitor_10000": NOW - 97})
    )
    assert calls.changes == {"web stop n1", "web start n2"}
    assert calls.graph.recheck_at == NOW + 11


@pytest.mark.parametrize(
    "entry, changes",
    [(STOPPED | FAILED, set()), (ABSENT | FAILED, set()), (STOPPED | {"rc": 5}, {"web start n1"})],
    ids=["stop", "probe", "not installed"],
)
def test_a_service_that_was_never_started_gets_no_node_fenced(entry, changes):
    assert Calls(build(POWER + WEB, n2=ran("web", entry | {"never_begun": "true"}), **FENCING)).changes == changes


@pytest.mark.parametrize("web, starts", [(WEB, False), (HARMLESS_WEB, True)], ids=["ordinary", "harmless"])
def test_a_configuration_error_of_a_harmless_service_bans_only_its_node(web, starts):
    assert ("web start n2" in Calls(build(web, n1=ran("web", STARTED | {"rc": 6})))) == starts


def test_a_degraded_start_has_succeeded_and_is_shown():
    root = build(WEB, n1=ran("web", STARTED | {"rc": 190}))
    assert not Calls(root).changes
    assert [failure.task for failure in unpack(root, NOW).failures] == ["start"]


def test_a_probe_of_the_target_does_not_hide_an_arriving_guest():
    source = ran("vm", STARTED, migrated("migrate_to", "n1", "n2"))
    target = ran("vm", ABSENT | {"at": NOW - 1, "call": 50}, arriving_from="n1")
    assert Calls(build(VM, location("vm", "n2", 5), n1=source, n2=target)).changes == {
        "vm migrate_from n2",
        "vm stop n1",
    }


def test_the_failed_start_of_a_fence_device_is_tried_again():
    history = ran("power", STARTED | FAILED, STOPPED, agent="stonith:fence_x")
    root = build(primitive("power", agent="stonith:fence_x"), location("power", "n2", "-INFINITY"), n1=history)
    add_attributes(root, "n1", {"fail-count-power#start_0": "INFINITY", "last-failure-power#start_0": NOW - 30})
    assert Calls(root).changes == {"power clear_failcount n1", "power start n1"}


@pytest.mark.parametrize("mark, is_promoted", [({}, True), ({"still_sought": "true"}, False)])
def test_nothing_is_promoted_beside_a_blocked_instance_of_unknown_role(mark, is_promoted):
    root = build(DATABASE, n1=ran("db", STARTED), n2=ran("db", ABSENT | FAILED | mark, STOPPED | FAILED | mark))
    assert ("db promote n1" in Calls(add_attributes(root, "n1", {"master-db": 5}))) == is_promoted


def test_a_cycle_of_colocations_does_not_put_rivals_on_one_node():
    constraints = colocated("a", "b", "10") + colocated("b", "a", "-INFINITY")
    constraints += location("a", "n1", "INFINITY") + location("b", "n2", "-INFINITY")
    assert not {"a start n1", "b start n1"} <= Calls(build(primitive("a") + primitive("b"), constraints)).changes


@pytest.mark.parametrize(
    "count, other, changes",
    [(1, ran("web", ABSENT), set()), (2, "", set()), (2, ran("web", ABSENT), {"reboot n2", "web start n1"})],
    ids=["too early", "no alternative", "due"],
)
def test_the_only_possible_owner_is_fenced_if_its_agent_keeps_failing(count, other, changes):
    history = ran("web", ABSENT | FAILED | UNSEEN | {"asked_again": count})
    assert Calls(build(POWER + WEB, n1=other, n2=history, **FENCING)).changes == changes


def test_an_unseen_service_is_stopped_once_and_then_probed_periodically():
    def plan(entry):
        return Calls(build(WEB, n1=ran("web", STARTED), n2=ran("web", entry | FAILED)))

    assert plan(ABSENT | {"never_seen": "here"}).meta("web stop n2", "ends_doubt") == "true"
    assert plan(STOPPED | UNSEEN).meta("web probe n2", "asked_again") == str(NOW)
    early = plan(STOPPED | UNSEEN | {"at": NOW - 5})
    assert not early.by_name and early.graph.recheck_at == NOW + 20


@pytest.mark.parametrize(
    "options, constraints, is_sequential",
    [({}, "", False), ({"ordered": "true"}, "", True), ({}, ordered("ip3", "web"), True)],
    ids=["default", "explicit", "named by an order"],
)
def test_the_leading_addresses_of_a_group_start_together(options, constraints, is_sequential):
    addresses = "".join(primitive(f"ip{number}", agent="ocf:quorate:address") for number in (1, 2, 3))
    calls = Calls(
        build(f'<group id="g">{meta("g", overlap="harmless", **options)}{addresses}{WEB}</group>', constraints)
    )
    assert all(calls.in_order("ip1 start n1", f"{name} start n1", "web start n1") for name in ("ip2", "ip3"))
    assert calls.in_order("ip2 start n1", "ip3 start n1") == is_sequential


def test_a_harmless_service_waits_only_for_the_instance_on_its_node():
    resources = clone("proxies", monitored("proxy"), overlap="harmless") + f'<group id="g">{HARMLESS_WEB}</group>'
    constraints = ordered("proxies", "g") + colocated("g", "proxies", "INFINITY")
    calls = Calls(build(resources, constraints, n1=ran("proxy", STARTED), n2=ran("proxy", ABSENT)))
    assert not calls.in_order("proxy start n2", "web start n1")
    assert calls.meta("web start n1", "harmless") == "true"
    assert calls.meta("proxy monitor n2", "awaited") == calls.meta("proxy monitor n2", "tracked") == "true"


def test_a_stop_does_not_wait_for_a_migration_that_optionally_follows_it():
    constraints = ordered("web", "vm", 'kind="Optional"') + location("vm", "n2", 5) + location("web", "n2", 5)
    calls = Calls(build(WEB + VM, constraints, n1=ran("web", STARTED) + ran("vm", STARTED)))
    assert calls.in_order("web stop n1", "web start n2", "vm migrate_to n1")
    assert not calls.in_order("vm stop n1", "web stop n1")


@pytest.mark.parametrize("web", [WEB, clone("webs", WEB)], ids=["primitive", "clone"])
@pytest.mark.parametrize(
    "discovery, node, mark, is_probed",
    [("never", "n2", "true", True), ("never", "n2", "dismissed", False), ("exclusive", "n1", "dismissed", True)],
)
def test_a_refreshed_service_is_probed_where_probes_are_turned_off(web, discovery, node, mark, is_probed):
    rule = f'<rsc_location id="l" rsc-pattern="web" node="{node}" score="0" resource-discovery="{discovery}"/>'
    calls = Calls(build(web, rule, n2=ran("web", sought=mark), enable_startup_probes="false"))
    assert ("web probe n2" in calls) == is_probed and "web probe n1" not in calls


@pytest.mark.parametrize("history", [ran("web", sought="true"), ran("web", ABSENT | IN_FLIGHT)], ids=["due", "begun"])
def test_a_removed_service_that_may_run_is_probed_and_keeps_its_history(history):
    assert set(Calls(build("", n2=history)).by_name) == {"web probe n2"}


def test_an_order_waits_for_the_containers_of_a_bundle_with_notifications():
    bundle = f'<bundle id="box"><podman image="x"/>{meta("box", notify="true")}</bundle>'
    calls = Calls(build(bundle + WEB, ordered("box", "web"), states={2: OFFLINE}))
    assert calls.in_order("box-podman-0 start n1", "web start n1")


def test_a_dependent_that_has_outlived_the_promotion_stops_before_the_instances():
    order = ordered("dbs", "web", 'first-action="promote" then-action="start"')
    root = build(DATABASE + WEB, order, n1=ran("db", STARTED) + ran("web", STARTED), stop_all_resources="true")
    assert Calls(root).in_order("web stop n1", "db stop n1")


def test_an_order_that_needs_one_of_a_set_waits_for_a_whole_group():
    first = '<resource_set id="s1" sequential="false" require-all="false"><resource_ref id="g"/></resource_set>'
    order = f'<rsc_order id="o">{first}<resource_set id="s2"><resource_ref id="web"/></resource_set></rsc_order>'
    calls = Calls(build(f'<group id="g">{primitive("a")}{primitive("b")}</group>{WEB}', order))
    assert calls.in_order("b start n1", "web start n2")


def test_the_failure_of_an_unmanaged_provider_restarts_nothing():
    histories = {"n1": ran("db", STARTED, MONITORED | FAILED), "n2": ran("web", STARTED)}
    root = build(monitored("db", meta("db", is_managed="false")) + WEB, ordered("db", "web"), **histories)
    assert not Calls(root).changes


def test_a_resource_whose_copies_are_all_unexpected_is_started_on_its_new_node():
    web, running = primitive("web", meta("web", multiple_active="stop_unexpected")), ran("web", STARTED)
    calls = Calls(build(web, location("web", "n3", 5), n1=running, n2=running, n3=""))
    assert calls.changes == {"web stop n1", "web stop n2", "web start n3"}


@pytest.mark.parametrize("order", [True, False])
def test_a_restart_on_shared_storage_waits_for_the_fencing_that_unblocks_it(order):
    resources = POWER + clone("disks", primitive("disk")) + primitive("fs") + monitored("web")
    constraints = on_top_of("disks", "fs") + (on_top_of("fs", "web") if order else "")
    n1 = ran("disk", STARTED) + ran("fs", STARTED) + ran("web", STARTED, MONITORED | FAILED)
    root = build(
        resources, constraints, n1=n1, n2=ran("disk", STARTED) + ran("web", ABSENT), states={2: LOST}, **FENCING
    )
    assert Calls(root).in_order("reboot n2", "web start n1") == order


@pytest.mark.parametrize("order", ['first-action="promote" then-action="start"', 'symmetrical="false"'])
def test_a_restart_on_drbd_waits_for_the_fencing_of_the_secondary(order):
    root = build(
        POWER + clone("disks", primitive("disk"), promotable="true") + monitored("web"),
        ordered("disks", "web", order),
        n1=ran("disk", STARTED, PROMOTED) + ran("web", STARTED, MONITORED | FAILED),
        n2=ran("disk", STARTED) + ran("web", ABSENT),
        states={2: LOST},
        **FENCING,
    )
    assert Calls(add_attributes(root, "n1", {"master-disk": 10})).in_order("reboot n2", "web start n1")


@pytest.mark.parametrize("score, last_call", [(5, "db start n2"), ("-INFINITY", "db stop n2")])
def test_a_serialized_start_waits_for_a_later_one_that_has_begun(score, last_call):
    constraints = ordered("web", "db", 'kind="Serialize"') + location("db", "n2", score) + location("web", "n1", 5)
    calls = Calls(build(WEB + primitive("db"), constraints, n2=ran("db", STARTED | IN_FLIGHT)))
    assert calls.in_order(last_call, "web start n1")


@pytest.mark.parametrize("busy, other", [("n1", "n2"), ("n2", "n1")])
def test_an_ordered_clone_starts_and_stops_one_instance_at_a_time_across_plans(busy, other):
    webs = clone("webs", monitored("web"), ordered="true")
    histories = {busy: ran("web", STARTED | IN_FLIGHT), other: ran("web", STARTED, MONITORED | FAILED)}
    assert Calls(build(webs, **histories)).in_order(f"web start {busy}", f"web start {other}")
    histories = {busy: ran("web", STARTED, STOPPED | IN_FLIGHT), other: ran("web", STARTED)}
    assert Calls(build(webs, **histories, stop_all_resources="true")).in_order(f"web stop {busy}", f"web stop {other}")


@pytest.mark.parametrize("is_cloned", [False, True])
@pytest.mark.parametrize(
    "score, is_retried",
    [(0, False), (500, True), ("-INFINITY", True)],
    ids=["would fail back", "stays anyway", "no other node"],
)
def test_a_retry_takes_no_service_from_a_working_node(score, is_retried, is_cloned):
    agent = "ocf:quorate:lock"
    lock, top = primitive("lock", agent=agent), "locks" if is_cloned else "lock"
    root = build(
        (clone(top, lock) if is_cloned else lock) + WEB,
        on_top_of(top, "web") + location("web", "n1", 100) + location("web", "n2", score),
        n1=ran("lock", STARTED | FAILED, STOPPED, agent=agent),
        n2=ran("lock", STARTED, agent=agent) + ran("web", STARTED),
    )
    calls = Calls(
        add_attributes(root, "n1", {"fail-count-lock#start_0": "INFINITY", "last-failure-lock#start_0": NOW - 30})
    )
    assert ("lock clear_failcount n1" in calls) == is_retried
    assert ("web start n1" in calls) == ("web stop n2" in calls) == (score == "-INFINITY")


@pytest.mark.parametrize("parameter", ["controller", "set"])
def test_a_retry_brings_a_controllers_claim_home_but_no_raid_set(parameter):
    agent = "ocf:heartbeat:makeRAID"
    root = build(
        primitive("raid", parameters("raid", **{parameter: "n1"}), agent),
        location("raid", "n1", 100),
        n1=ran("raid", STARTED | FAILED, STOPPED, agent=agent),
        n2=ran("raid", STARTED, agent=agent),
    )
    for entry in root.iter("lrm_rsc_op"):
        entry.attrib.pop("op-digest", None)
    add_attributes(root, "n1", {"fail-count-raid#start_0": "INFINITY", "last-failure-raid#start_0": NOW - 30})
    assert ("raid start n1" in Calls(root)) == (parameter == "controller")


def test_a_migration_waits_for_fencing():
    root = build(POWER + VM, location("vm", "n2", 5), n1=ran("vm", STARTED), n3="", states={3: LOST}, **FENCING)
    assert Calls(root).in_order("reboot n3", "vm migrate_to n1")


def test_a_member_keeps_a_harmless_service_until_it_is_fenced():
    root = build(POWER + HARMLESS_WEB, n2=ran("web", STARTED), **FENCING)
    assert Calls(add_attributes(root, "n2", {"terminate": "true"})).in_order("reboot n2", "web start n1")


@pytest.mark.parametrize(
    "tracked, peer, is_unfenced",
    [(TRACKED, ONLINE, True), ({}, ONLINE, False), (TRACKED, LOST, False)],
    ids=["changed", "digests of an old release", "after a race"],
)
def test_a_node_with_outdated_digests_is_unfenced_again(tracked, peer, is_unfenced):
    disk = primitive("disk", meta("disk", provides="unfencing"), "stonith:fence_scsi")
    root = build(disk + WEB, states={2: peer}, **FENCING)
    add_attributes(root, "n1", {"#node-unfenced": 5, "#digests-all": "disk:fence_scsi:0,", **tracked})
    assert ("on n1" in Calls(root)) == is_unfenced


def test_a_demoted_instance_restarts_for_changed_parameters():
    root = build(DATABASE, n1=ran("db", {"task": "demote"} | OUTDATED), n2=ran("db", PROMOTED))
    assert Calls(add_attributes(root, "n2", {"master-db": 5})).changes == {"db stop n1", "db start n1"}


def test_a_start_names_a_relaxed_requirement():
    calls = Calls(
        build(primitive("a") + primitive("b", meta("b", requires="quorum")) + HARMLESS_WEB, states={2: OFFLINE})
    )
    assert [calls.meta(f"{name} start n1", "start_requires") for name in ("a", "b", "web")] == [
        None,
        "quorum",
        "nothing",
    ]


def test_a_stop_for_a_shutdown_carries_its_lock_and_its_options():
    web = primitive("web", meta("web", kill_leftovers="false"))
    root = build(web, n2=ran("web", STARTED), shutdown_lock="true", shutdown_lock_limit="60s")
    calls = Calls(add_attributes(root, "n2", {"shutdown": NOW - 5}))
    assert calls.changes == {"web stop n2", "do_shutdown n2"}
    assert calls.meta("web stop n2", "shutdown_lock") == str(NOW - 5)
    assert calls.meta("web stop n2", "kill_leftovers") == "false"
    assert calls.graph.recheck_at == NOW + 56


@pytest.mark.parametrize(
    "code, inside, constraints",
    [
        ("colocation-loop", "", colocated("a", "a", "5")),
        ("score", "", colocated("a", "web", "much")),
        ("colocation-symmetrical", "", colocated("a", "web", "5", 'symmetrical="true"')),
        ("order-kind", "", ordered("a", "web", 'kind="Sometimes"')),
        ("order-symmetrical", "", ordered("a", "web", 'kind="Serialize" symmetrical="true"')),
        ("order-instance", "", ordered("a", "web", 'first-instance="0"')),
        ("order-inverse", "", ordered("a", "web", 'first-action="monitor" then-action="start"')),
        ("constraint-resource", "", ordered("gone", "a")),
        ("op-twice", operations(op("a"), op("other")), ""),
        ("op-recurring", operations(op("a", "start")), ""),
        ("role", operations(op("a", role="Chief")), ""),
        ("on-fail", operations(op("a", on_fail="fence")), ""),
        ("interval-origin", operations(op("a", interval_origin="soon")), ""),
    ],
    ids=lambda text: "" if "<" in text else text,
)
def test_an_invalid_detail_is_reported_and_keeps_nothing_from_starting(code, inside, constraints):
    root = build(primitive("a", inside) + WEB, constraints, states={2: OFFLINE})
    assert message_codes(root) == {code}
    assert Calls(root).changes == {"a start n1", "web start n1"}


def test_what_keeps_a_node_from_going_down_is_reported():
    lost = build(POWER + WEB, states={2: LOST}, quorum=False, **FENCING)
    assert message_codes(lost) == {"cannot-fence", "no-quorum-fencing"}
    assert message_codes(build(WEB, states={2: ONLINE.replace('"online"', '"offline"')})) == {
        "cannot-fence",
        "no-integrity",
    }
    assert message_codes(build(HARMLESS_WEB, states={2: LOST}, **FENCING)) == set()
    blocked = build(WEB, n2=ran("web", STARTED, STOPPED | FAILED))
    assert message_codes(add_attributes(blocked, "n2", {"shutdown": NOW})) == {"shutdown-blocked"}
