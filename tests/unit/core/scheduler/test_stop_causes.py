"""Test the rank of the causes that keep a resource stopped, and that the log and `quorate explain` follow it."""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.problems import find_placement_problems
from quorate.core.scheduler.prospects import assess
from quorate.core.scheduler.stop_causes import StopKind, rank_stop_causes
from quorate.tools.explain.causes import explain_placement
from tests import build
from tests.build import NOW, meta, primitive
from tests.unit.tools.explain.explain_helpers import scenario

REFUSING = build.nvpairs("d", {"two-nodes-without-defence": "refused"})
PROMOTABLE = build.clone("c", primitive("a"), promotable="true")


def ban(name: str, *nodes: str) -> str:
    return "".join(f'<rsc_location id="not-{node}" rsc="{name}" node="{node}" score="-INFINITY"/>' for node in nodes)


def rank(root: etree._Element, name: str = "a") -> list[StopKind]:
    plan = schedule(root, NOW)
    return [cause.kind for cause in rank_stop_causes(plan, plan.cluster.resource_by_id[name], StopKind)]


def explain(root: etree._Element, name: str = "a") -> list[tuple[str, str | None]]:
    plan = schedule(root, NOW)
    return [
        (cause.kind, cause.node) for cause in explain_placement(plan, plan.cluster.resource_by_id[name]).not_running
    ]


def format_log(root: etree._Element) -> str:
    return "\n".join(problem.why for problem in find_placement_problems(schedule(root, NOW)) if not problem.node)


def test_a_resource_that_can_start_has_no_cause() -> None:
    assert rank(scenario(primitive("a"))) == []


def test_prospects_give_the_causes_that_need_no_placement() -> None:
    root = scenario(primitive("a"), ban("a", "n1", "n2"), quorum=0)
    prospects = assess(root, NOW)
    rsc = prospects.cluster.resource_by_id["a"]
    causes = rank_stop_causes(prospects, rsc, StopKind)
    assert [cause.kind for cause in causes] == rank(root) == [StopKind.NO_QUORUM, StopKind.BANNED, StopKind.EXCLUDED]
    assert causes[1].constraint_ids == ("not-n1", "not-n2")
    assert rank_stop_causes(prospects, rsc, (StopKind.EXCLUDED, StopKind.BANNED)) == causes[1:]


def test_on_fail_stop_outranks_a_missing_quorum() -> None:
    resource = primitive("a", build.operations(build.op("a", on_fail="stop")))
    history = build.history("a", ("start", 0, 0), ("monitor", 10_000, 1))
    root = scenario(resource, status={1: build.lrm(1, history)}, quorum=0)
    assert "has on-fail=stop" in format_log(root)
    assert explain(root) == [("on-fail", "n1")]


def test_a_removal_outranks_a_missing_quorum() -> None:
    root = scenario("", status={1: build.lrm(1, build.history("a", ("start", 0, 0)))}, quorum=0)
    assert [kind for kind, _ in explain(root)] == ["removed", "quorum"]


def test_a_harmless_resource_that_requires_quorum_waits_for_it() -> None:
    root = scenario(primitive("a", meta("a", overlap="harmless", requires="quorum")), quorum=0)
    assert format_log(root) == "this partition has no quorum"
    assert explain(root) == [("quorum", None)]
    assert rank(scenario(primitive("a", meta("a", overlap="harmless")), quorum=0)) == []


def test_a_missing_quorum_outranks_missing_split_brain_protection() -> None:
    root = scenario(primitive("a"), options=REFUSING, quorum=0)
    assert format_log(root) == "this partition has no quorum"
    assert [kind for kind, _ in explain(root)] == ["quorum", "undefended"]


def test_split_brain_protection_is_no_cause_for_a_resource_without_a_node() -> None:
    assert "could run on two nodes" in format_log(scenario(primitive("a"), options=REFUSING))
    root = scenario(primitive("a"), ban("a", "n1", "n2"), options=REFUSING)
    assert format_log(root).startswith("n1: banned by not-n1; n2: banned by not-n2")
    assert explain(root) == [("forbidden", None)]


def test_a_ticket_in_standby_stops_a_resource_on_purpose() -> None:
    root = scenario(primitive("a"), '<rsc_ticket id="needs" rsc="a" ticket="t"/>')
    root.findall("status")[0].append(
        etree.fromstring('<tickets><ticket_state id="t" granted="true" standby="true"/></tickets>')
    )
    assert format_log(root) == ""
    assert explain(root) == [("ticket", None)]


def test_a_ticket_that_only_demotes_does_not_explain_a_stopped_instance() -> None:
    ticket = '<rsc_ticket id="needs" rsc="c" rsc-role="Promoted" ticket="t" loss-policy="{}"/>'
    root = scenario(PROMOTABLE, ticket.format("demote") + ban("c", "n1", "n2"))
    assert "banned by not-n1" in format_log(root)
    assert explain(root, "a:0") == [("forbidden", None)]
    assert explain(scenario(PROMOTABLE, ticket.format("stop")), "a:0") == [("ticket", None)]


def test_a_shutdown_lock_outranks_the_bans_from_other_nodes() -> None:
    status = {2: build.lrm(2, build.history("a", ("start", 0, 0), ("stop", 0, 0)))}
    options = build.nvpairs("l", {"shutdown-lock": "true"})
    root = scenario(primitive("a"), ban("a", "n1"), options=options, status=status, offline=(2,))
    root.findall(".//lrm_resource")[0].set("shutdown-lock", str(NOW - 10))
    assert format_log(root).startswith("n1: excluded (shutdown lock); n2: offline")
    assert explain(root) == [("shutdown-lock", "n2"), ("forbidden", None)]
    plan = schedule(root, NOW)
    rows = explain_placement(plan, plan.cluster.resource_by_id["a"]).nodes
    assert {cause.node for row in rows for cause in row.causes if cause.kind == "shutdown-lock"} == {"n2"}


def test_a_shutdown_lock_is_not_why_an_unmanaged_resource_is_down() -> None:
    status = {2: build.lrm(2, build.history("a", ("start", 0, 0), ("stop", 0, 0)))}
    options = build.nvpairs("l", {"shutdown-lock": "true"})
    root = scenario(primitive("a", meta("a", is_managed="false")), options=options, status=status, offline=(2,))
    root.findall(".//lrm_resource")[0].set("shutdown-lock", str(NOW - 10))
    assert ("shutdown-lock", "n2") not in explain(root)
