"""Tests for plans made while actions are in flight: the plan contains those actions again, and their dependents wait
for them.
"""

from __future__ import annotations

import pytest

from tests.build import history, live_cib, primitive

from .under_way_helpers import Plan, begun

ABSENT = {n: history("a", ("monitor", 0, 7)) for n in (1, 2, 3)}
PROMOTABLE = (
    '<clone id="ms"><meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/>'
    '<nvpair id="m2" name="notify" value="true"/><nvpair id="m3" name="clone-max" value="2"/></meta_attributes>'
    + primitive("s")
    + "</clone>"
)
BEHIND = (
    '<rsc_order id="o" first="ms" first-action="promote" then="after" then-action="start"/>'
    '<rsc_colocation id="c" rsc="after" with-rsc="ms" with-rsc-role="Promoted" score="INFINITY"/>'
    '<rsc_location id="l" rsc="ms" node="n3" score="-INFINITY"/>'
)
BEST = '<rsc_location id="best" rsc="ms" role="Promoted" node="n{}" score="10"/>'


def both(name: str, *operations: tuple[str, int, int]) -> dict[int, str]:
    return {1: history(name, *operations), 2: history(name, *operations), 3: history(name, ("monitor", 0, 7))}


def promoting(task: str = "promote", best: int = 1) -> Plan:
    status = {n: text + history("after", ("monitor", 0, 7)) for n, text in both("s", ("start", 0, 0)).items()}
    root = live_cib(PROMOTABLE + primitive("after"), BEHIND + BEST.format(best), status=status)
    return Plan(begun(root, ("s", task, "n1")))


def test_what_is_ordered_behind_a_promotion_waits_for_its_end() -> None:
    plan = promoting()
    promote = plan.get("s:0_promote_0" if plan.find("s:0_promote_0") else "s_promote_0", "n1")
    assert promote.in_flight_key == "9:9:0:promote-n1"
    assert plan.waits(plan.get("after_start_0", "n1"), promote)


def test_a_promotion_in_flight_gets_post_notifications_and_no_second_pre_notification() -> None:
    plan = promoting()
    promote = next(action for action in plan.actions if action.in_flight_key)
    notifications = [
        action
        for action in plan.actions
        if action.operation == "notify" and action.resource is not None and action.node
    ]
    assert {(action.node, action.attributes["CRM_meta_notify_type"]) for action in notifications} == {
        ("n1", "post"),
        ("n2", "post"),
    }
    for action in notifications:
        assert plan.waits(action, promote)
        assert action.attributes["CRM_meta_notify_promote_uname"] == "n1"
        assert action.attributes["CRM_meta_notify_promoted_uname"].strip() == ""


def test_instances_that_are_chosen_in_the_middle_of_a_promotion_are_promoted_after_it() -> None:
    """Galera's agent promotes the other instances from within the first promotion, and they find no primary until that
    has finished.
    """
    clone = PROMOTABLE.replace('name="clone-max" value="2"', 'name="promoted-max" value="3"')
    chosen = "".join(f'<rsc_location id="l{n}" rsc="ms" role="Promoted" node="n{n}" score="100"/>' for n in (1, 2, 3))
    root = live_cib(clone, chosen, status={n: history("s", ("start", 0, 0)) for n in (1, 2, 3)})
    for under_way in (("n3",), ("n1", "n3")):
        plan = Plan(begun(root, *(("s", "promote", node) for node in under_way)))
        promotions = {action.node: action for action in plan.actions if action.operation == "promote" and action.node}
        assert set(promotions) == {"n1", "n2", "n3"}
        for node, promotion in promotions.items():
            others = [promotions[name] for name in under_way if name != node]
            assert all(plan.waits(promotion, other) is (node not in under_way) for other in others)


def test_an_unwanted_promotion_is_undone_before_another() -> None:
    plan = promoting(best=2)
    demote = next(
        action for action in plan.actions if action.operation == "demote" and action.node == "n1" and action.resource
    )
    promote = next(
        action for action in plan.actions if action.operation == "promote" and action.node == "n2" and action.resource
    )
    assert plan.waits(promote, demote) and plan.adopted() == set()


def test_a_demotion_in_flight_comes_before_another_promotion() -> None:
    for best in (1, 2):
        plan = promoting("demote", best)
        demote = next(
            action
            for action in plan.actions
            if action.operation == "demote" and action.node == "n1" and action.resource
        )
        promote = next(
            action for action in plan.actions if action.operation == "promote" and action.node and action.resource
        )
        assert demote.in_flight_key and promote.node == f"n{best}" and plan.waits(promote, demote)
        assert not any(action.operation == "stop" for action in plan.actions)


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_stop_in_flight_comes_before_any_start(node: str) -> None:
    """This holds even if no monitor shows that the resource is still there."""
    where = f'<rsc_location id="l" rsc="a" node="{node}" score="50"/>'
    status = {**ABSENT, 1: history("a", ("start", 0, 0))}
    plan = Plan(begun(live_cib(primitive("a"), where, status=status), ("a", "stop", "n1")))
    stop, start = plan.get("a_stop_0", "n1"), plan.get("a_start_0", node)
    assert stop.in_flight_key and plan.waits(start, stop)


def test_a_stop_in_flight_that_is_wanted() -> None:
    stopped = '<meta_attributes id="m"><nvpair id="t" name="target-role" value="Stopped"/></meta_attributes>'
    status = {**ABSENT, 1: history("a", ("start", 0, 0))}
    plan = Plan(begun(live_cib(primitive("a", stopped), status=status), ("a", "stop", "n1")))
    assert [(action.key, bool(action.in_flight_key)) for action in plan.actions] == [("a_stop_0", True)]


@pytest.mark.parametrize("clone", [False, True])
def test_dependents_wait_for_a_start_in_flight(clone: bool) -> None:
    first, name = primitive("a"), "a"
    if clone:
        first, name = f'<clone id="c">{first}</clone>', "c"
    order = f'<rsc_order id="o" first="{name}" then="b"/><rsc_location id="l" rsc="b" node="n1" score="50"/>'
    started = history("a", ("start", 0, 0)) if clone else history("a", ("monitor", 0, 7))
    status = {1: history("a", ("monitor", 0, 7)), 2: started, 3: started}
    status = {n: text + history("b", ("monitor", 0, 7)) for n, text in status.items()}
    plan = Plan(begun(live_cib(first + primitive("b"), order, status=status), ("a", "start", "n1")))
    start = next(action for action in plan.actions if action.in_flight_key)
    assert start.operation == "start" and start.node == "n1"
    assert plan.waits(plan.get("b_start_0"), start)
    assert not any(action.operation == "stop" for action in plan.actions)


def test_the_dependency_of_a_start_in_flight_is_not_stopped_before_it() -> None:
    """The lower resource must be restarted, so the upper one, which is starting, is stopped first."""
    failed = history("low", ("start", 0, 0), ("monitor", 10_000, 1))
    monitor = '<operations><op id="o" name="monitor" interval="10s"/></operations>'
    status = {n: history("low", ("monitor", 0, 7)) + history("up", ("monitor", 0, 7)) for n in (2, 3)}
    status[1] = failed + history("up", ("monitor", 0, 7))
    group = f'<group id="g">{primitive("low", monitor)}{primitive("up")}</group>'
    plan = Plan(begun(live_cib(group, status=status), ("up", "start", "n1")))
    low, up = plan.get("low_stop_0", "n1"), plan.get("up_stop_0", "n1")
    assert plan.waits(low, up) and plan.adopted() == set()


def test_a_start_that_recovers_from_a_failure_is_not_done_twice() -> None:
    monitor = '<operations><op id="o" name="monitor" interval="10s"/></operations>'
    status = {**ABSENT, 1: history("a", ("start", 0, 0), ("monitor", 10_000, 1))}
    plan = Plan(begun(live_cib(primitive("a", monitor), status=status), ("a", "start", "n1")))
    assert plan.adopted() == {("a_start_0", "n1")}
    assert not any(action.operation == "stop" for action in plan.actions)


def test_a_reload_in_flight_does_not_hide_what_runs() -> None:
    status = {**ABSENT, 1: history("a", ("start", 0, 0))}
    plan = Plan(begun(live_cib(primitive("a"), status=status), ("a", "reload-agent", "n1")))
    assert plan.actions == []


def test_probes_in_flight_are_awaited() -> None:
    status = {1: history("a", ("monitor", 0, 7)), 2: history("a", ("monitor", 0, 7))}
    plan = Plan(begun(live_cib(primitive("a"), status=status), ("a", "monitor", "n3")))
    probe = plan.get("a_monitor_0", "n3")
    assert probe.in_flight_key and plan.waits(plan.get("a_start_0"), probe)


def test_an_instance_that_is_being_stopped_is_already_demoted() -> None:
    """The history entry of the stop has replaced that of the demotion, and the monitor of the previous role is still
    there.
    """
    status = both("s", ("start", 0, 0)) | {1: history("s", ("monitor", 10_000, 8))}
    plan = Plan(begun(live_cib(PROMOTABLE, BEST.format(2), status=status), ("s", "stop", "n1")))
    assert not any(action.operation == "demote" for action in plan.actions)
    stop = next(action for action in plan.actions if action.operation == "stop" and action.resource)
    assert stop.in_flight_key and stop.node == "n1"


UNMANAGED = '<meta_attributes id="um"><nvpair id="um1" name="is-managed" value="false"/></meta_attributes>'


def test_a_resource_unmanaged_during_its_promotion_is_still_awaited() -> None:
    status = {n: text + history("after", ("monitor", 0, 7)) for n, text in both("s", ("start", 0, 0)).items()}
    promotable = PROMOTABLE.replace(
        '<nvpair id="m3"', '<nvpair id="um" name="is-managed" value="false"/><nvpair id="m3"'
    )
    root = live_cib(promotable + primitive("after"), BEHIND + BEST.format(1), status=status)
    plan = Plan(begun(root, ("s", "promote", "n1")))
    promote = next(action for action in plan.actions if action.in_flight_key)
    assert (promote.operation, promote.node) == ("promote", "n1")
    assert plan.waits(plan.get("after_start_0", "n1"), promote)


def test_a_resource_unmanaged_during_its_start_is_still_awaited() -> None:
    order = '<rsc_order id="o" first="a" then="b"/>'
    status = {n: history("a", ("monitor", 0, 7)) + history("b", ("monitor", 0, 7)) for n in (1, 2, 3)}
    plan = Plan(begun(live_cib(primitive("a", UNMANAGED) + primitive("b"), order, status=status), ("a", "start", "n1")))
    assert plan.adopted() == {("a_start_0", "n1")}
    assert plan.waits(plan.get("b_start_0"), plan.get("a_start_0"))


def test_a_resource_migrating_from_a_lost_node_is_stopped_at_its_target() -> None:
    """It is no longer possible to tell whether it has arrived there, and it is started on a third node."""
    lost = {1: 'in_ccm="false" crmd="offline" join="member" expected="member"'}
    status = {1: history("a", ("monitor", 0, 7), ("start", 0, 0)), 2: ABSENT[2], 3: ABSENT[3]}
    elsewhere = '<rsc_location id="l" rsc="a" node="n3" score="100"/>'
    fencing = '<primitive id="power" class="stonith" type="fence_dummy"/>'
    root = live_cib(
        primitive("a") + fencing, elsewhere, options={"fencing-enabled": "true"}, status=status, states=lost
    )
    plan = Plan(begun(root, ("a", "migrate_to", "n1"), migrate_source="n1", migrate_target="n2"))
    assert plan.waits(plan.get("a_start_0", "n3"), plan.get("a_stop_0", "n2"))


def test_a_guest_is_stopped_on_its_target_after_a_failure_has_got_its_source_fenced() -> None:
    status = {1: history("a", ("start", 0, 0)) + history("b", ("stop", 0, 1)), 2: ABSENT[2], 3: ABSENT[3]}
    resources = primitive("a") + primitive("b") + '<primitive id="power" class="stonith" type="fence_dummy"/>'
    root = live_cib(resources, options={"fencing-enabled": "true"}, status=status)
    plan = Plan(begun(root, ("a", "migrate_to", "n1"), migrate_source="n1", migrate_target="n2"))
    (fencing,) = (action for action in plan.actions if action.operation == "stonith")
    assert plan.waits(plan.get("a_stop_0", "n2"), fencing)
    assert plan.waits(plan.get("a_start_0"), plan.get("a_stop_0", "n2"))


def test_a_start_in_flight_is_undone_if_another_one_restarts_its_provider() -> None:
    absent = history("low", ("monitor", 0, 7)) + history("top", ("monitor", 0, 7))
    status = {n: absent + history("mid", ("start", 0, 0) if n == 1 else ("monitor", 0, 7)) for n in (1, 2, 3)}
    orders = '<rsc_order id="o" first="low" then="mid"/><rsc_order id="p" first="mid" then="top"/>'
    homes = "".join(f'<rsc_location id="{n}-l" rsc="{n}" node="n1" score="100"/>' for n in ("low", "mid", "top"))
    root = live_cib(primitive("low") + primitive("mid") + primitive("top"), orders + homes, status=status)
    plan = Plan(begun(root, ("low", "start", "n1"), ("top", "start", "n1")))
    assert plan.waits(plan.get("mid_stop_0"), plan.get("top_stop_0"))
    assert plan.waits(plan.get("top_start_0"), plan.get("mid_start_0"))
    assert plan.adopted() == {("low_start_0", "n1")}


def test_a_promotion_in_flight_is_undone_if_a_start_in_flight_restarts_its_instance() -> None:
    status = {n: text + history("low", ("monitor", 0, 7)) for n, text in both("s", ("start", 0, 0)).items()}
    constraints = (
        '<rsc_order id="o" first="low" then="ms"/><rsc_location id="l" rsc="low" node="n1" score="100"/>'
        '<rsc_location id="away" rsc="ms" node="n3" score="-INFINITY"/>'
    )
    root = live_cib(PROMOTABLE + primitive("low"), constraints + BEST.format(1), status=status)
    plan = Plan(begun(root, ("low", "start", "n1"), ("s", "promote", "n1")))
    steps = {action.operation: action for action in plan.actions if (action.resource, action.node) == ("s", "n1")}
    assert plan.waits(steps["stop"], steps["demote"])
    assert plan.adopted() == {("low_start_0", "n1")}
