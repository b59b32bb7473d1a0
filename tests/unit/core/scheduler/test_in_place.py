"""Tests that a restart in place does not wait for the slow fencing of a lost node, unless that node may have the
service.
"""

from __future__ import annotations

import pytest

from tests.build import history, primitive
from tests.unit.core.scheduler.under_way_helpers import Plan, begun

from .in_place_helpers import DIED, NEVER, cluster, waits, watched


def of_a(
    first: tuple[tuple[str, int, int], ...] = DIED, lost: tuple[tuple[str, int, int], ...] = (NEVER,)
) -> dict[int, str]:
    return {1: history("a", *first), 2: history("a", NEVER), 3: history("a", *lost) if lost else ""}


@pytest.mark.parametrize("lost", [(NEVER,), (("start", 0, 0), ("stop", 0, 0))])
def test_a_service_that_died_is_back_before_the_fencing_ends(lost: tuple[tuple[str, int, int], ...]) -> None:
    plan = Plan(cluster(watched("a"), of_a(lost=lost)))
    assert not waits(plan, "a_start_0") and plan.waits(plan.get("a_start_0"), plan.get("a_stop_0"))


def test_pacemakers_own_files_are_planned_as_pacemaker_does() -> None:
    assert waits(Plan(cluster(watched("a"), of_a(), dc_version="2.1.5")), "a_start_0")


@pytest.mark.parametrize("lost", [(), (("start", 0, 0), ("stop", 0, 1)), (("monitor", 0, 1),)])
def test_a_restart_waits_where_the_lost_node_may_have_the_service(lost: tuple[tuple[str, int, int], ...]) -> None:
    """On the lost node the state is unknown, a stop has failed, or a probe was inconclusive."""
    plan = Plan(cluster(watched("a"), of_a(lost=lost)))
    start = next(action for action in plan.actions if action.key == "a_start_0")
    assert waits(plan, "a_start_0", start.node or "")


def test_a_restart_waits_where_the_lost_nodes_agent_only_failed_while_it_served_here() -> None:
    """That machine may have started an instance by itself."""
    document = cluster(watched("a"), of_a(lost=(("monitor", 0, 1),)))
    for record in document.iterfind("status/node_state[@uname='n3']//lrm_resource[@id='a']/lrm_rsc_op"):
        record.set("never-seen", "served-elsewhere")
    assert waits(Plan(document), "a_start_0")


@pytest.mark.parametrize("task", ["start", "monitor", "stop"])
def test_a_restart_waits_where_an_action_is_in_flight_on_the_lost_node(task: str) -> None:
    plan = Plan(begun(cluster(watched("a"), of_a()), ("a", task, "n3")))
    start = next(action for action in plan.actions if action.key == "a_start_0")
    assert waits(plan, "a_start_0", start.node or "")


def test_a_start_elsewhere_waits() -> None:
    """This holds even if the service was active on a healthy node. The start of a previously stopped service
    waits too.
    """
    away = '<rsc_location id="l" rsc="a" node="n1" score="-INFINITY"/>'
    assert waits(Plan(cluster(watched("a"), of_a(), away)), "a_start_0", "n2")
    here = '<rsc_location id="l" rsc="a" node="n1" score="50"/>'
    assert waits(Plan(cluster(watched("a"), of_a((("start", 0, 0), ("stop", 0, 0))), here)), "a_start_0")


def test_a_service_of_the_lost_node_waits() -> None:
    status = {1: history("a", NEVER), 2: history("a", NEVER), 3: history("a", ("start", 0, 0))}
    plan = Plan(cluster(watched("a"), status))
    assert waits(plan, "a_start_0", plan.get("a_start_0").node or "")


def test_a_restart_waits_for_its_dependencies() -> None:
    """`base` was on the lost node. Its next start waits for the fencing, and `a` waits for that start."""
    base = {1: history("base", NEVER), 2: history("base", NEVER), 3: history("base", ("start", 0, 0))}
    status = {node: text + base[node] for node, text in of_a().items()}
    plan = Plan(cluster(watched("base") + watched("a"), status, '<rsc_order id="o" first="base" then="a"/>'))
    assert waits(plan, "a_start_0")


def test_a_group_is_back_as_a_whole() -> None:
    status = {1: history("a", *DIED) + history("b", ("start", 0, 0)), 2: history("a", NEVER) + history("b", NEVER)}
    status[3] = status[2]
    plan = Plan(cluster(f'<group id="g">{watched("a")}{watched("b")}</group>', status))
    assert not waits(plan, "a_start_0") and not waits(plan, "b_start_0")


def promotable(lost: str) -> Plan:
    """Return the plan for a clone whose promoted instance on n1 has died. The other instance is on n2."""
    meta = "".join(
        f'<nvpair id="m-{name}" name="{name}" value="{value}"/>'
        for name, value in (("promotable", "true"), ("clone-max", "2"))
    )
    inner = '<operations><op id="s-m" name="monitor" interval="10s" role="Promoted"/></operations>'
    clone = f'<clone id="ms"><meta_attributes id="m">{meta}</meta_attributes>{primitive("s", inner)}</clone>'
    best = (
        '<rsc_location id="best" rsc="ms" role="Promoted" node="n1" score="10"/>'
        '<rsc_location id="no" rsc="ms" node="n3" score="-INFINITY"/>'
    )
    promoted = history("s", ("start", 0, 0), ("promote", 0, 0), ("monitor", 10_000, 7))
    return Plan(cluster(clone, {1: promoted, 2: history("s", ("start", 0, 0)), 3: lost}, best))


def test_a_promotion_that_was_there_before() -> None:
    plan = promotable(history("s", NEVER))
    assert not waits(plan, "s_promote_0") and not waits(plan, "s_start_0")
    assert waits(promotable(""), "s_promote_0")
