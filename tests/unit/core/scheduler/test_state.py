"""Tests the tables of docs/dev/scheduler/state.md on the result of `unpack`."""

import pytest
from lxml import etree

from quorate.core.scheduler.cluster import Assumptions, Fault, Role
from quorate.core.scheduler.state import survey, unpack
from quorate.model.cib.status_marks import NEVER_SEEN_ATTRIBUTE
from tests.build import LOST, NOW, OFFLINE, clone, device, history, live_cib, meta, primitive
from tests.unit.core.scheduler.schedule_helpers import actions

LIVE = {"dc-version": "quorate-1"}
FENCING = {"fencing-enabled": "true", "node-pending-timeout": "1min"}
ABSENT, START, STOP, DIED = ("monitor", 0, 7), ("start", 0, 0), ("stop", 0, 0), ("monitor", 10_000, 7)
LEFT, ARRIVED = ("migrate_to", 0, 0), ("migrate_from", 0, 0)


def build(*histories, resource=None, options=FENCING, **more):
    status = {number: history("a", *entries) for number, entries in enumerate(histories, 1)}
    return live_cib((resource or primitive("a")) + device("power"), options=options, status=status, **more)


def build_migration(source, target, **more):
    cib = build(source, target, resource=primitive("a", meta("a", allow_migrate="true")), **more)
    for entry in cib.xpath("//lrm_rsc_op[starts-with(@operation, 'migrate')]"):
        entry.attrib.update({"migrate_source": "n1", "migrate_target": "n2"})
    return cib


def names(nodes):
    return " ".join(sorted(node.name for node in nodes))


@pytest.mark.parametrize(
    "state, expected",
    [
        ("true online member member", "online"),
        ("true online pending member", "online pending"),
        ("true offline down down", "online pending"),
        (f"{NOW - 60} offline down down", "online unclean"),
        ("true offline member member", "online unclean"),
        ("true online banned down", "online unclean"),
        ("false offline down member", "unclean is_fencing_delayed"),
        ("false offline down down", ""),
        ("nonsense offline down down", "unclean"),
    ],
)
def test_the_state_of_a_cluster_node(state, expected):
    text = 'in_ccm="{}" crmd="{}" join="{}" expected="{}"'.format(*state.split())
    node = unpack(build(states={1: text}), NOW).nodes[0]
    fields = ("online", "pending", "unclean", "is_fencing_delayed")
    assert [field for field in fields if getattr(node, field)] == expected.split()


@pytest.mark.parametrize("marks, is_fenced", [('holding="b"', True), ('holding="b" return-awaited="true"', False)])
def test_a_node_is_not_fenced_for_what_it_holds_while_it_is_awaited(marks, is_fenced):
    state = f'in_ccm="false" crmd="offline" join="down" expected="down" {marks}'
    cluster = unpack(build([START], states={1: state}), NOW)
    assert (cluster.nodes[0].unclean, cluster.resource_by_id["a"].blocked) == (is_fenced, not is_fenced)


@pytest.mark.parametrize(
    "entries, role, has_failed, bans",
    [
        ([("monitor", 0, 0)], Role.STARTED, False, []),
        ([("monitor", 0, 5)], Role.STOPPED, False, [Fault.UNUSABLE]),
        ([("start", 0, 190)], Role.STARTED, False, []),
        ([("start", 0, 4), STOP], Role.STOPPED, False, [Fault.NODE_ERROR]),
        ([("start", 0, 6)], Role.STARTED, True, [Fault.CONFIGURATION_ERROR]),
        ([START, ("monitor", 10_000, 3)], Role.STARTED, True, []),
        ([DIED, START], Role.STARTED, False, []),
        ([DIED, ("monitor", 10_000, 0)], Role.STARTED, False, []),
        ([DIED, ("monitor", 20_000, 0)], Role.STARTED, True, []),
        ([("stop", 0, 1)], Role.STARTED, True, [Fault.FAILED_STOP]),
        ([("promote", 0, 1)], Role.PROMOTED, True, []),
    ],
)
def test_the_verdict_on_a_history(entries, role, has_failed, bans):
    cluster = unpack(build(entries), NOW)
    rsc = cluster.resource_by_id["a"]
    assert (rsc.role, rsc.failed, [ban.reason for ban in cluster.bans]) == (role, has_failed, bans)


@pytest.mark.parametrize("is_stopped", [False, True])
@pytest.mark.parametrize("on_fail", ["ignore", "restart", "block", "stop", "standby", "fence"])
def test_a_response_makes_its_own_demand_and_a_stop_settles_only_the_mild_ones(on_fail, is_stopped):
    resource = primitive(
        "a", f'<operations><op id="m" name="monitor" interval="10s" on-fail="{on_fail}"/></operations>'
    )
    cluster = unpack(build([START, DIED] + [STOP] * is_stopped, resource=resource), NOW)
    rsc, node = cluster.resource_by_id["a"], cluster.nodes[0]
    demands = {
        "ignore": rsc.failure_ignored,
        "restart": rsc.must_stop_on,
        "block": rsc.blocked,
        "stop": rsc.role_limit is Role.STOPPED,
        "standby": node.standby,
        "fence": node.unclean,
    }
    is_settled = is_stopped and on_fail in ("restart", "block")
    assert [name for name, is_made in demands.items() if is_made] == ([] if is_settled else [on_fail])


@pytest.mark.parametrize(
    "source, target, active, to_stop, can_go_on",
    [
        ([START, LEFT], [ABSENT], "n1 n2", "", True),
        ([START, LEFT], [], "n1", "", False),
        ([START, LEFT], [ARRIVED], "n2", "n1", False),
        ([LEFT, STOP], [ARRIVED], "n2", "", False),
        ([LEFT], [("migrate_from", 0, 1)], "n1 n2", "n2", False),
        ([LEFT], [ABSENT, STOP], "n1", "", False),
        ([START, ("migrate_to", 0, 1)], [ABSENT], "n1 n2", "n1", False),
    ],
)
def test_the_progress_of_a_migration(source, target, active, to_stop, can_go_on):
    cib = build_migration(source, target)
    rsc = unpack(cib, NOW).resource_by_id["a"]
    assert (names(rsc.running_on), names(rsc.must_stop_on)) == (active, to_stop)
    assert (rsc.half_migration is not None) == can_go_on


@pytest.mark.parametrize(
    "departure, stop, seconds_later, active",
    [
        ("-1:0:dc", "-1:0:dc", 0, "n1"),
        ("5:0:dc", "6:0:dc", 0, "n1"),
        ("5:0:dc", "6:0:dc", -60, "n1"),
        ("5:0:dc", "4:0:dc", 60, "n1 n2"),
        ("5:0:dc", "1:0:other", 1, "n1"),
        ("5:0:dc", "9:0:other", 0, "n1 n2"),
    ],
)
def test_a_migration_does_not_go_on_after_a_new_start_on_its_source(departure, stop, seconds_later, active):
    cib = build_migration([LEFT, START], [STOP], options=FENCING | LIVE)
    for task, transition, time in (("migrate_to", departure, NOW - 99), ("stop", stop, NOW - 99 + seconds_later)):
        entry = cib.find(f".//lrm_rsc_op[@operation='{task}']")
        entry.attrib.update({"transition-magic": f"0:0;1:{transition}", "last-rc-change": str(time)})
    rsc = unpack(cib, NOW).resource_by_id["a"]
    assert (names(rsc.running_on), rsc.half_migration) == (active, None)


def test_a_later_arrival_in_flight_does_not_clear_the_target_of_a_failed_migration():
    cib = build_migration([("migrate_to", 0, 1)], [ABSENT, ARRIVED])
    cib.findall(".//lrm_rsc_op")[-1].attrib.update({"op-status": "-1", "call-id": "-1", "crm-debug-origin": "quorate"})
    assert names(unpack(cib, NOW).resource_by_id["a"].running_on) == "n1 n2"


def test_a_guest_that_has_only_possibly_arrived_needs_a_start():
    rsc = unpack(build_migration([START, LEFT, STOP], [ABSENT], states={1: LOST}), NOW).resource_by_id["a"]
    assert (names(rsc.running_on), rsc.role, rsc.start_pending) == ("n2", Role.STOPPED, True)


@pytest.mark.parametrize("source, is_fenced", [([LEFT], True), ([LEFT, STOP], False)])
def test_an_offline_source_that_owes_its_stop_is_fenced(source, is_fenced):
    cib = build_migration(source, [ARRIVED], states={1: OFFLINE})
    assert unpack(cib, NOW, Assumptions()).nodes[0].unclean == is_fenced


def test_a_probe_that_misses_the_promoted_role_has_failed():
    cib = build([("monitor", 0, 0)])
    cib.find(".//lrm_rsc_op").set("transition-key", "1:1:8:u")
    assert unpack(cib, NOW).resource_by_id["a"].failed


@pytest.mark.parametrize("timeout, count", [("10s", 0), ("1h", 1)])
def test_a_changed_definition_clears_nothing_for_a_finding_that_is_past_the_timeout(timeout, count):
    cib = build([("monitor", 0, 0)], resource=primitive("a", meta("a", failure_timeout=timeout)))
    cib.find(".//lrm_rsc_op").attrib.update({"id": "a_last_failure_0", "op-digest": "other"})
    assert len(unpack(cib, NOW).cleanups) == count


def test_anonymous_instances_are_numbered_as_they_are_found():
    cluster = unpack(build([ABSENT], [START], [START], resource=clone("all", primitive("a"), clone_max=1)), NOW)
    instances = [(rsc.id, names(rsc.running_on), rsc.removed) for rsc in cluster.resource_by_id["all"].children]
    assert instances == [("a:0", "n2", False), ("a:1", "n3", True)]


@pytest.mark.parametrize(
    "change", [{}, {"op-status": "2"}, {"interval": "5000"}, {"operation": "stop"}, {"rc-code": "0"}]
)
def test_the_shortcut_for_an_absence_gives_the_same_verdict(change, monkeypatch):
    cib = build([("promote", 0, 1)], [ABSENT])
    cib.findall(".//lrm_rsc_op")[-1].attrib.update({"transition-key": "1:1:0:u", **change})

    def describe():
        rsc = unpack(cib, NOW).resource_by_id["a"]
        return names(rsc.running_on), list(rsc.known_on), rsc.role_limit, len(rsc.failures)

    with_shortcut = describe()
    monkeypatch.setattr(survey, "shows_only_absence", lambda *_: False)
    assert describe() == with_shortcut


def test_the_status_shows_both_copies_of_a_harmless_service_and_a_plan_keeps_one():
    cib = build([START], [START], resource=primitive("a", meta("a", overlap="harmless")))
    choices = (None, Assumptions(), Assumptions(survivors={"a": "n2"}))
    copies = [unpack(cib, NOW, assumptions).resource_by_id["a"] for assumptions in choices]
    assert [(names(rsc.running_on), names(rsc.surplus_nodes)) for rsc in copies] == [
        ("n1 n2", ""),
        ("n1", "n2"),
        ("n2", "n1"),
    ]


def test_a_disconnected_remote_node_on_which_a_failed_resource_must_stop_is_unclean_without_fencing():
    connection = '<primitive id="r" class="ocf" provider="pacemaker" type="remote"/>'
    cib = live_cib(primitive("a") + connection, status={1: history("r", START, DIED), 3: history("a", START, DIED)})
    cib.find("status")[2].attrib.update({"id": "r", "uname": "r", "remote_node": "true"})
    assert names(node for node in unpack(cib, NOW, Assumptions()).nodes if node.unclean) == "r"


@pytest.mark.parametrize("entry, is_holding", [(START, True), (STOP, False)])
def test_an_unreachable_remote_node_holds_only_if_something_is_active_there(entry, is_holding):
    connection = '<primitive id="r" class="ocf" provider="pacemaker" type="remote"/>'
    status = {1: history("r", STOP), 3: history("a", entry)}
    cib = live_cib(
        primitive("a") + connection, options=LIVE | {"have-watchdog": "true", "fencing-enabled": "false"}, status=status
    )
    cib.find("status")[2].attrib.update({"id": "r", "uname": "r", "remote_node": "true"})
    assert unpack(cib, NOW).node_by_name["r"].is_holding == is_holding


@pytest.mark.parametrize("has_device", [True, False])
def test_an_unseen_resource_is_stopped_only_if_a_failed_stop_could_be_fenced(has_device):
    status = {1: history("a", ("monitor", 0, 1)), 2: history("a", START)}
    cib = live_cib(primitive("a") + device("power") * has_device, options=FENCING | LIVE, status=status)
    cib.find(".//lrm_rsc_op[@rc-code='1']").set(NEVER_SEEN_ATTRIBUTE, "here")
    assert (("a_stop_0", "n1") in actions(cib)) == has_device


def test_what_a_connected_guest_runs_gets_no_second_copy_before_its_container_is_probed():
    resources = primitive("vm", meta("vm", remote_node="g")) + primitive("a")
    status = {1: history("vm", ABSENT) + history("a", ABSENT), 2: history("g", START) + history("a", ABSENT)}
    cib = live_cib(resources, options=LIVE | {"fencing-enabled": "false"}, status=status)
    state = etree.SubElement(cib.find("status"), "node_state", id="g", uname="g", remote_node="true")
    state.append(etree.fromstring(f"<lrm><lrm_resources>{history('a', START)}</lrm_resources></lrm>"))
    keys = {key for key, _ in actions(cib)}
    assert "vm_monitor_0" in keys
    assert "a_start_0" not in keys


@pytest.mark.parametrize("role", ["Started", "Stopped"])
def test_a_count_is_cleared_only_on_a_guest_that_stays(role):
    resources = primitive("vm", meta("vm", remote_node="g", target_role=role)) + primitive("a")
    cib = live_cib(resources, status={1: history("vm", START) + history("g", START)})
    state = etree.SubElement(cib.find("status"), "node_state", id="g", uname="g", remote_node="true")
    state.append(etree.fromstring(f"<lrm><lrm_resources>{history('a', DIED)}</lrm_resources></lrm>"))
    state.find(".//lrm_rsc_op").attrib.update({"id": "a_last_failure_0", "op-digest": "outdated"})
    assert (("a_clear_failcount_0", "g") in actions(cib)) == (role == "Started")


def test_the_failed_stop_of_a_removed_connection_is_answered_by_the_stop_of_its_container():
    cib = live_cib(device("power"), options=FENCING, status={1: history("vm", START) + history("g", ("stop", 0, 1))})
    cib.find(".//lrm_resource[@id='g']").attrib.update({"provider": "pacemaker", "type": "remote", "container": "vm"})
    found = unpack(cib, NOW).resource_by_id
    assert (names(found["g"].running_on), names(found["vm"].must_stop_on)) == ("", "n1")
