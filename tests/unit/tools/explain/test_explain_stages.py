"""Tests of answers that need more than one of the scheduler's results, such as the state and the placement."""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import find_unclean_nodes
from quorate.core.scheduler.problems import find_placement_problems
from quorate.core.scheduler.prospects import assess, promotion_score_on
from quorate.tools.explain.overview import overview_lines
from tests import build
from tests.build import NOW, clone, meta, primitive

from .explain_helpers import asked, attributes, scenario, told


def started(name: str, node: int = 1) -> str:
    return build.lrm(node, build.lrm_resource(name, build.lrm_rsc_op(name)))


def with_lost_ticket(policy: str) -> etree._Element:
    need = f'<rsc_ticket id="need" rsc="a" ticket="site" loss-policy="{policy}"/>'
    return scenario(primitive("a"), need, status={1: started("a")})


def test_a_started_instance_of_a_promotable_clone_is_unpromoted() -> None:
    view, _ = asked(scenario(clone("c", primitive("a"), promotable="true"), status={1: started("a")}), "c")
    assert (view.role, view.next_role) == ("Unpromoted", "Unpromoted")


def test_the_node_of_an_unmanaged_resource_is_not_called_the_best() -> None:
    unmanaged, status = primitive("a", meta("a", is_managed="false")), {1: started("a")}
    ban = '<rsc_location id="ban" rsc="a" node="n1" score="-INFINITY"/>'
    assert "at least as good" in told(scenario(unmanaged, status=status), "a")
    assert "at least as good" not in told(scenario(unmanaged, ban, status=status), "a")


def test_the_limit_of_a_clone_names_the_clone() -> None:
    assert "- web has its instances elsewhere" in told(scenario(clone("web", primitive("a"))), "web")


def test_what_stops_a_resource_everywhere_is_not_repeated_for_each_node() -> None:
    disabled = scenario(primitive("a", meta("a", target_role="Stopped")))
    for root, kind in ((disabled, "target-role"), (with_lost_ticket("stop"), "ticket")):
        view, _ = asked(root, "a")
        assert [cause.kind for cause in view.not_running] == [kind]
        assert kind not in {cause.kind for rating in view.nodes for cause in rating.causes}


def test_a_frozen_resource_is_shown_as_blocked() -> None:
    root = with_lost_ticket("freeze")
    (line,) = overview_lines(schedule(root, NOW))
    assert line.state == "blocked" and "ticket site" in line.cause
    assert assess(root, NOW).cluster.resource_by_id["a"].blocked


def test_a_remote_node_that_gets_its_first_connection_is_neither_unclean_nor_offline() -> None:
    root = scenario(primitive("a") + primitive("far", agent="ocf:pacemaker:remote"))
    assert not find_unclean_nodes(schedule(root, NOW))
    assert "unavailable" not in {rating.verdict for rating in asked(root, "a")[0].nodes}


def test_a_cloned_group_has_the_promotion_scores_of_its_members() -> None:
    resources = clone("c", f'<group id="g">{primitive("a")}{primitive("b")}</group>', promotable="true")
    cluster = assess(scenario(resources, status={1: attributes(1, master_a="5", master_b="2")}), NOW).cluster
    assert [promotion_score_on(cluster, cluster.resource_by_id["g:0"], node) for node in cluster.nodes] == [7, None]


def test_the_log_names_the_ban_of_a_clone_once() -> None:
    status = {1: attributes(1, fail_count_a__start_0="INFINITY").replace("#start-0", "#start_0")}
    problems = find_placement_problems(schedule(scenario(clone("c", primitive("a")), status=status), NOW))
    assert [(problem.resource, problem.node) for problem in problems] == [("c", "n1")]
