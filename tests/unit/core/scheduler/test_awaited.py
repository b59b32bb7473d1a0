"""Tests that while the fencing of a lost node is held back, actions that only follow from the fencing do not start."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.model.cib.holdings import RETURN_AWAITED_ATTRIBUTE
from tests.build import history, live_cib, primitive
from tests.unit.core.scheduler.colocated_clones_helpers import clone, ordered, promotion
from tests.unit.core.scheduler.in_place_helpers import DIED, LOST, NEVER, OPTIONS, POWER, cluster, waits, watched
from tests.unit.core.scheduler.under_way_helpers import Plan, begun

ON_LOST = {1: history("base", NEVER), 2: history("base", NEVER), 3: history("base", ("start", 0, 0))}
BEHIND = '<rsc_order id="o" first="base" then="a"/>'


def awaited(root: etree._Element) -> etree._Element:
    """Mark n3 as expected back, as the controller does while it may return."""
    state = root.find(".//node_state[@uname='n3']")
    assert state is not None
    state.set(RETURN_AWAITED_ATTRIBUTE, "true")
    return root


def of_both(*first: tuple[str, int, int]) -> dict[int, str]:
    """Return the histories for `base` running on n3 and `a` on n1."""
    own = {1: history("a", *first), 2: history("a", NEVER), 3: history("a", NEVER)}
    return {node: own[node] + ON_LOST[node] for node in own}


def keys(plan: Plan) -> set[str]:
    return {action.key for action in plan.actions if action.operation not in ("monitor", "stonith")}


def test_what_is_ordered_behind_its_services_runs_on() -> None:
    root = cluster(watched("base") + watched("a"), of_both(("start", 0, 0)), BEHIND)
    assert "a_stop_0" in keys(Plan(root))
    assert not keys(Plan(awaited(root)))


def test_resources_ordered_after_its_promotion_keep_running() -> None:
    database = clone("first", primitive("db"), promotable="true", promoted_max="1", clone_max="1")
    order = ordered("first", "a", 'first-action="promote" then-action="start"')
    status = {
        1: history("db", NEVER) + history("a", ("start", 0, 0)),
        2: history("db", NEVER) + history("a", NEVER),
        3: history("db", ("start", 0, 0), ("promote", 0, 0)) + history("a", NEVER),
    }
    root = promotion(cluster(database + watched("a"), status, order), {3: {"master-db": "10"}})
    assert "a_stop_0" in keys(Plan(root))
    assert not keys(Plan(awaited(root)))


@pytest.mark.parametrize("fenced", ["true", "false"])
def test_resources_keep_running_without_quorum_if_the_policy_says_so(fenced: str) -> None:
    root = cluster(
        watched("base") + watched("a"),
        of_both(("start", 0, 0)),
        BEHIND,
        no_quorum_policy="freeze",
        fencing_enabled=fenced,
    )
    root.set("have-quorum", "0")
    assert "a_stop_0" in keys(Plan(root))
    assert not keys(Plan(awaited(root)))


@pytest.mark.parametrize("task", ["start", "stop", "migrate_to"])
def test_resources_keep_running_while_an_action_is_in_flight_on_the_lost_node(task: str) -> None:
    root = begun(cluster(watched("base") + watched("a"), of_both(("start", 0, 0)), BEHIND), ("base", task, "n3"))
    assert not keys(Plan(awaited(root)))


def test_the_fencing_stays_in_the_plan_and_starts_wait_for_it() -> None:
    """The services of the lost node are not started elsewhere."""
    status = {node: text + history("new", NEVER) for node, text in of_both(("start", 0, 0)).items()}
    plan = Plan(awaited(cluster(watched("base") + watched("a") + watched("new"), status, BEHIND)))
    assert keys(plan) == {"new_start_0"} and waits(plan, "new_start_0", plan.get("new_start_0").node or "")


def test_only_the_fencing_is_planned_where_nothing_else_is_managed() -> None:
    """The watchdog fences, so there is no device either."""
    options = {
        "stonith-watchdog-timeout": "10s",
        "have-watchdog": "true",
        "fencing-enabled": "true",
        "dc-version": "quorate-0.1.0",
    }
    plan = Plan(awaited(live_cib(watched("base"), options=options, status=ON_LOST, states=LOST)))
    assert [(action.operation, action.node) for action in plan.actions] == [("stonith", "n3")]


def test_an_unrelated_recovery_waits_for_nothing() -> None:
    root = cluster(watched("base") + watched("a"), of_both(*DIED))
    plan = Plan(awaited(root))
    assert keys(plan) == {"a_stop_0", "a_start_0"} and not waits(plan, "a_start_0")


def test_a_failed_resource_ordered_after_its_services_is_back_before_the_fencing() -> None:
    plan = Plan(awaited(cluster(watched("base") + watched("a"), of_both(*DIED), BEHIND)))
    assert not waits(plan, "a_start_0")


def test_a_fence_device_that_was_started_there_stays_and_displaces_nobody() -> None:
    """Any node can use the device for the fencing. On another node it would count as one more resource there, and
    others would move away.
    """
    status = {1: history("base", NEVER), 2: history("base", ("start", 0, 0)), 3: history("base", NEVER)}
    root = awaited(cluster(watched("base"), status))
    for state, code in (("n1", "7"), ("n2", "7"), ("n3", "0")):
        entry = root.find(f".//node_state[@uname='{state}']//lrm_resource[@id='power']/lrm_rsc_op")
        if entry is not None:
            entry.set("rc-code", code)
            entry.set("operation", "monitor")
    plan = Plan(root)
    assert not keys(plan) and [
        (action.operation, action.node) for action in plan.actions if action.operation == "stonith"
    ] == [("stonith", "n3")]


@pytest.mark.parametrize("fenced", ["true", "false"])
def test_the_services_of_a_joining_node_keep_running_there(fenced: str) -> None:
    """This is the state after `quorate reload`. The services are not started a second time and no room is made for
    them, which would displace others that have no stickiness.
    """
    place = {"power": 1, "a": 2, "b": 3, "c": 1}
    status = {
        node: "".join(history(name, ("start", 0, 0) if place[name] == node else NEVER) for name in place)
        for node in (1, 2, 3)
    }
    root = live_cib(
        POWER + "".join(map(primitive, "abc")), options=OPTIONS | {"fencing-enabled": fenced}, status=status
    )
    for device in root.iterfind(".//lrm_resource[@id='power']"):
        device.attrib.update({"class": "stonith", "type": "fence_x"})
        device.attrib.pop("provider")
    state = root.find(".//node_state[@uname='n1']")
    assert state is not None and not keys(Plan(root))
    state.set("join", "pending")
    assert not keys(Plan(root))
