"""Tests of `quorate explain` and `quorate dot`: causes are named correctly, and suggestions were simulated."""

from __future__ import annotations

import json

import pytest
from click.testing import CliRunner
from lxml import etree

from quorate.cli import dot, explain_resource
from quorate.core.scheduler import schedule
from quorate.model.messages import protocol
from quorate.tools.explain import causes, command, text
from quorate.tools.failure import CommandFailed
from tests import build
from tests.build import NOW, meta, primitive
from tests.messages import pattern_of

from .explain_helpers import asked, attributes, scenario, told

STATE = 'in_ccm="true" crmd="online" join="member" expected="member"'


def history(name: str, node: int, operation: str = "start", rc: int = 0, target: int = 0, reason: str = "") -> str:
    record = build.lrm_rsc_op(name, operation, rc, target=target, id=f"{name}_last_0", exit_reason=reason)
    return build.lrm(node, build.lrm_resource(name, record))


def view_of(view: causes.Explanation, node: str) -> causes.NodeRating:
    return next(one for one in view.nodes if one.node == node)


def test_a_ban_is_named_and_its_end_was_tried() -> None:
    root = scenario(
        primitive("a") + primitive("b"),
        '<rsc_location id="never" rsc="a" node="n1" score="-INFINITY"/><rsc_location id="like" rsc="a" node="n1" score="5"/>',
    )
    view, moves = asked(root, "a")
    assert view.node == "n2"
    assert view_of(view, "n1").verdict == "forbidden"
    assert (
        causes.ExplainedCause(kind="location", subject="never", node="n1", score=-1_000_000)
        in view_of(view, "n1").causes
    )
    assert ("constraint-removed", "never", ("n1",)) in [(m.kind, m.subject, m.target_nodes) for m in moves]


def test_a_colocation_counts_by_what_it_changed() -> None:
    root = scenario(
        primitive("a") + primitive("b"),
        '<rsc_location id="here" rsc="b" node="n2" score="INFINITY"/>'
        '<rsc_colocation id="with" rsc="a" with-rsc="b" score="INFINITY"/>',
    )
    view, moves = asked(root, "a")
    assert view.node == "n2"
    assert (
        causes.ExplainedCause(kind="colocation", subject="with", resource="b", node="n1", score=-1_000_000)
        in view_of(view, "n1").causes
    )
    assert ("with", ("n1",)) in [(m.subject, m.target_nodes) for m in moves]


def test_failures_and_their_clean_up() -> None:
    root = scenario(
        primitive("a", meta("a", migration_threshold="1")),
        '<rsc_location id="like" rsc="a" node="n1" score="5"/>',
        status={1: attributes(1, fail_count_a__monitor_10000="3", last_failure_a__monitor_10000=str(NOW - 9))},
    )
    view, moves = asked(root, "a")
    cause = next(one for one in view_of(view, "n1").causes if one.kind == "fail-count")
    assert (cause.subject, cause.detail) == ("fail-count-a", "3 failures, and migration-threshold is 1")
    cleaned = next(move for move in moves if move.kind == "cleaned-up")
    assert cleaned.target_nodes == ("n1",) and cleaned.remedy == "crm resource cleanup a n1"


def test_a_failure_is_shown_even_if_it_has_no_effect() -> None:
    failed = history("a", 1, "stop", rc=1, reason="umount: /data: target is busy")
    view, _ = asked(scenario(primitive("a"), status={1: failed}), "a")
    lines = [text.format_cause(one) for one in (*view.blocked, *view.failures)]
    assert lines == ["a is blocked by the failed stop of a on n1: error (exit code 1): umount: /data: target is busy"]
    failed = history("a", 1, "monitor", rc=1, reason="no answer").replace('interval="0"', 'interval="10000"')
    view, _ = asked(scenario(primitive("a"), status={1: failed}), "a")
    assert [text.format_cause(one) for one in view.failures] == [
        "monitor of a failed on n1: error (exit code 1): no answer"
    ]


def test_a_reached_limit_says_what_the_last_failure_was() -> None:
    failed = history("a", 1, rc=1, reason="no such address") + attributes(
        1, fail_count_a__start_0="INFINITY", last_failure_a__start_0=str(NOW - 60)
    )
    view, _ = asked(scenario(primitive("a"), status={1: failed}), "a")
    lines = [text.format_cause(one) for one in view_of(view, "n1").causes]
    assert lines == [
        "a failure keeps a off this node until it is cleaned up or expires",
        "start of a failed on n1: error (exit code 1): no such address",
    ]


def test_stickiness_preference_and_standby_are_named_as_reasons() -> None:
    standby = '<instance_attributes id="i"><nvpair id="s" name="standby" value="on"/></instance_attributes>'
    root = scenario(
        primitive("a", meta("a", resource_stickiness="50")),
        '<rsc_location id="like" rsc="a" node="n2" score="20"/>',
        status={1: history("a", 1)},
        nodes=3,
        configured={3: standby},
    )
    view, moves = asked(root, "a")
    assert view.running_on == ["n1"] and view.node == "n1"
    assert [one.kind for one in view_of(view, "n1").causes] == ["stickiness"]
    assert view_of(view, "n3").causes[0] == causes.ExplainedCause(kind="standby", subject="standby", node="n3")
    summary = [(move.kind, move.subject, move.target_nodes) for move in moves]
    assert ("meta", "resource-stickiness=0 of a", ("n2",)) in summary
    assert ("preference", "a prefers n2 by 31", ("n2",)) in summary
    assert ("standby", "standby", ("n2",)) in summary


@pytest.mark.parametrize(
    ("root", "kind", "subject"),
    [
        (scenario(primitive("a", meta("a", target_role="Stopped"))), "target-role", "target-role"),
        (
            scenario(primitive("a"), options='<nvpair id="x" name="stop-all-resources" value="true"/>'),
            "option",
            "stop-all-resources",
        ),
        (scenario(primitive("a"), '<rsc_ticket id="t" rsc="a" ticket="T" loss-policy="stop"/>'), "ticket", "t"),
        (scenario(primitive("a"), quorum=0), "quorum", "no-quorum-policy"),
        (scenario(primitive("a"), offline=(1, 2)), "no-node", None),
        (
            scenario(
                primitive("b", meta("b", target_role="Stopped")) + primitive("a"),
                '<rsc_order id="o" first="b" then="a"/>',
            ),
            "ordering",
            "o",
        ),
    ],
)
def test_why_it_does_not_run(root: etree._Element, kind: str, subject: str | None) -> None:
    view, _ = asked(root, "a")
    assert (kind, subject) in [(one.kind, one.subject) for one in view.not_running]


STOPPED = meta("a", target_role="Stopped")


@pytest.mark.parametrize(
    "constraint",
    [
        '<rsc_order id="o" first="b" then="a"/>',
        '<rsc_colocation id="o" rsc="a" with-rsc="b" score="INFINITY"/>',
    ],
)
def test_a_resource_that_waits_for_a_stopped_one_gets_only_helpful_suggestions(constraint: str) -> None:
    view, moves = asked(scenario(primitive("b", STOPPED) + primitive("a"), constraint), "a")
    assert view.node is None or view.not_running
    assert {(move.kind, move.subject) for move in moves} == {
        ("meta", "target-role=Started of b"),
        ("constraint-removed", "o"),
    }
    assert moves[0].remedy == "crm resource start b" and all(move.target_nodes for move in moves)


@pytest.mark.parametrize("name", ["b$(id)", "b;id", "b`id`", "b&gt;x"])
def test_no_command_is_suggested_that_would_allow_shell_injection(name: str) -> None:
    """The configuration may be untrusted, and its IDs can be any text."""
    order = f'<rsc_order id="o" first="{name}" then="a"/>'
    _, moves = asked(scenario(primitive(name, STOPPED) + primitive("a"), order), "a")
    assert [(move.kind, move.remedy) for move in moves if move.kind == "meta"] == [("meta", None)]


def test_a_start_that_cannot_come_is_not_announced() -> None:
    root = scenario(primitive("b", STOPPED) + primitive("a"), '<rsc_order id="o" first="b" then="a"/>')
    assert command.format_explanation(root, NOW, "a", None, False).startswith("a: is Stopped\n")


def test_the_connection_to_a_remote_node_comes_before_a_start_there() -> None:
    far = '<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>'
    root = scenario(far + primitive("a"), '<rsc_location id="there" rsc="a" node="far" score="INFINITY"/>')
    view, _ = asked(root, "a")
    assert view.node == "far" and [
        (prerequisite.kind, prerequisite.resource) for prerequisite in view.prerequisites
    ] == [("connection", "far")]
    assert "  first the cluster connects to far; if that fails, it does not start\n" in told(root, "a")


def test_a_running_resource_stops_without_quorum() -> None:
    root = scenario(primitive("a"), quorum=0, status={1: history("a", 1)})
    output = command.format_explanation(root, NOW, "a", None, False)
    assert (
        output.startswith("a: is Started on n1, will be Stopped\n  does not keep running: ")
        and "bring back enough nodes" in output
    )


def test_a_member_of_a_group_waits_for_the_one_before_it() -> None:
    _, moves = asked(scenario(f'<group id="g">{primitive("a", STOPPED)}{primitive("b")}</group>'), "b")
    assert ("meta", "target-role=Started of a") in [(move.kind, move.subject) for move in moves]


def test_an_error_that_counts_for_all_nodes_is_named_where_it_was() -> None:
    failed = history("a", 2, rc=6, reason="no such card") + attributes(2, fail_count_a__start_0="INFINITY")
    view, _ = asked(scenario(primitive("a"), status={2: failed}), "a")
    expected = "start of a failed on n2: not configured (exit code 6): no such card"
    assert [text.format_cause(one) for one in view_of(view, "n1").causes] == [f"{expected} (this counts for all nodes)"]
    assert [text.format_cause(one) for one in view_of(view, "n2").causes].count(expected) == 1


def test_a_limit_of_a_clone_and_a_group() -> None:
    clone = f'<clone id="c">{meta("c", clone_max="1")}{primitive("a")}</clone>'
    view, moves = asked(scenario(clone, '<rsc_location id="like" rsc="c" node="n1" score="5"/>'), "c")
    assert view.node == "n1"
    assert any(move.kind == "preference" and move.target_nodes == ("n2",) for move in moves)
    group = f'<group id="g">{primitive("a")}{primitive("b")}</group>'
    view, _ = asked(scenario(group, '<rsc_location id="never" rsc="g" node="n1" score="-INFINITY"/>'), "b")
    assert view.node == "n2"
    assert (
        causes.ExplainedCause(
            kind="colocation", subject="#group-members", resource="a", node="n1", score=-1_000_000, detail="implied"
        )
        in view_of(view, "n1").causes
    )


PING = (
    '<rsc_location id="connected" rsc="a"><rule id="r" score="-INFINITY" boolean-op="or"><expression id="e1" attribute="pingd" '
    'operation="not_defined"/><expression id="e2" attribute="pingd" operation="lte" value="0" type="number"/></rule></rsc_location>'
)
DATABASE = f'<clone id="c">{meta("c", promotable="true")}{primitive("db")}</clone>'


def test_the_attribute_that_a_rule_tests_is_named() -> None:
    output = told(
        scenario(primitive("a"), PING, status={1: attributes(1, pingd="0"), 2: attributes(2, pingd="1000")}), "a"
    )
    assert "pingd is 0 on n1: location constraint connected (-INFINITY)" in output
    assert "if that were different: pingd is 0 on n1 -> n1" in output and "delete" not in output
    assert "pingd is not set on n2: location" in told(
        scenario(primitive("a"), PING, status={1: attributes(1, pingd="0")}), "a"
    )


def test_the_health_of_a_node_is_named() -> None:
    option = '<nvpair id="h" name="node-health-strategy" value="migrate-on-red"/>'
    output = told(scenario(primitive("a"), options=option, status={1: attributes(1, __health_disk="red")}), "a")
    assert "the health of n1: #health-disk is red (node-health-strategy=migrate-on-red) (-INFINITY)" in output
    assert "if that were different: #health-disk is red on n1 -> n1" in output


def test_the_capacity_that_is_short_is_named() -> None:
    needs = '<utilization id="u"><nvpair id="um" name="memory" value="4096"/></utilization>'
    has = {n: f'<utilization id="n{n}"><nvpair id="nm{n}" name="memory" value="{n}024"/></utilization>' for n in (1, 2)}
    option = '<nvpair id="p" name="placement-strategy" value="utilization"/>'
    output = told(scenario(primitive("a", needs), options=option, configured=has), "a")
    assert (
        "no capacity left (utilization): memory: 4096 needed, 1024 left" in output
        and "memory: 4096 needed, 2024 left" in output
    )


def test_a_missing_promotion_score_is_named_for_the_clone_and_its_dependents() -> None:
    root = scenario(
        DATABASE + primitive("a"),
        '<rsc_colocation id="with" rsc="a" with-rsc="c" with-rsc-role="Promoted" score="INFINITY"/>',
    )
    lack = "no node has a promotion score for c (attribute master-db)"
    assert f"is not promoted: {lack}" in told(root, "c")
    assert f"does not run: {lack}" in told(root, "a")
    scored = attributes(1, **{"master-db": "10"})
    assert "no node has a promotion score" not in told(scenario(DATABASE, status={1: scored + history("db", 1)}), "c")


def test_instances_are_counted_that_an_order_waits_for() -> None:
    clone = f'<clone id="c">{meta("c", clone_min="3")}{primitive("b")}</clone>'
    output = told(scenario(clone + primitive("a"), '<rsc_order id="o" first="c" then="a"/>'), "a")
    assert "order constraint o needs 3 instances of c first (clone-min): 2 can run, 1 missing" in output
    assert output.startswith("a: is Stopped\n")


@pytest.mark.parametrize(
    "constraint",
    [
        '<rsc_ticket id="t" rsc="a" ticket="T" loss-policy="stop"/>',
        '<rsc_location id="drbd-fence-by-handler-r0-c" rsc="a"><rule id="r" score="-INFINITY"><expression id="e" attribute="#uname" '
        'operation="ne" value="n2"/></rule></rsc_location>',
    ],
)
def test_nobody_is_advised_to_delete_a_safeguard(constraint: str) -> None:
    output = told(scenario(primitive("a"), constraint), "a")
    assert "delete" not in output and "clear" not in output
    if "ticket" in constraint:
        assert "if this site had the ticket T -> " in output and "crm_ticket --ticket T --grant --force" in output
    if "drbd" in constraint:
        assert "if the constraint" not in output


def test_no_start_is_promised_of_what_cannot_be_started() -> None:
    inside = '<bundle id="b"><rkt image="x"/><network ip-range-start="10.0.0.9"/>' + primitive("far") + "</bundle>"
    output = told(scenario(inside), "far")
    assert output.startswith("far:0: is Stopped\n  does not run: resources inside rkt bundles")


def test_a_service_inside_a_bundle_needs_its_container_and_no_other_node_is_named() -> None:
    box = '<bundle id="b"><podman image="x"/><network control-port="3124"/>' + primitive("inner") + "</bundle>"
    bans = "".join(f'<rsc_location id="not-{node}" rsc="b" node="{node}" score="-INFINITY"/>' for node in ("n1", "n2"))
    root = scenario(box + primitive("a"), bans, options='<nvpair id="v" name="dc-version" value="quorate-0.1.0"/>')
    output = told(root, "inner")
    assert "b-podman-0" in output.splitlines()[1] and "not-n1" in output and "symmetric" not in output, output
    assert "b-0" not in told(root, "a")


def test_no_start_is_promised_while_the_cluster_waits() -> None:
    waits = protocol.WaitReason(code="nodes", text="WAITING FOR n2. Start it", blocks_all_starts=True)
    output = told(scenario(primitive("a")), "a", (waits,))
    assert output.startswith("a: is Stopped\n  does not run: the cluster waits") and output.endswith(
        "! WAITING FOR n2. Start it"
    )
    lost = protocol.WaitReason(code="fencing", text="n9 was lost and is not fenced")
    assert "will be Started" in told(scenario(primitive("a")), "a", (lost,))  # the resource never ran on that node


def test_unmanaged_is_what_blocks() -> None:
    view, moves = asked(scenario(primitive("a", meta("a", is_managed="false")), status={1: history("a", 1)}), "a")
    assert [(one.kind, one.subject, one.resource) for one in view.blocked] == [("unmanaged", "is-managed", "a")]


def test_answers_as_text_and_values() -> None:
    root = scenario(primitive("a"), '<rsc_location id="never" rsc="a" node="n1" score="-INFINITY"/>')
    text = command.format_explanation(root, NOW, "a", None, False)
    assert "n1: not possible, score -INFINITY" in text and "location constraint never (-INFINITY)" in text
    values = json.loads(command.format_explanation(root, NOW, "a", "n1", True))
    assert values["primitives"][0]["node"] == "n2"
    assert values["primitives"][0]["nodes"][0]["because"][0]["subject"] == "never"
    with pytest.raises(CommandFailed, match="there is no resource 'x'; there are: a"):
        command.format_explanation(root, NOW, "x", None, False)
    with pytest.raises(CommandFailed, match=pattern_of("detector.no-node", node="'x'")):
        command.format_explanation(root, NOW, "a", "x", False)


def test_explain_and_dot_work_on_a_file(tmp_path) -> None:  # type: ignore[no-untyped-def]
    file = tmp_path / "cib.xml"
    file.write_bytes(
        etree.tostring(scenario(primitive("a") + primitive("b"), '<rsc_order id="o" first="a" then="b"/>'))
    )
    result = CliRunner().invoke(explain_resource.explain, ["b", "-x", str(file)])
    assert result.exit_code == 0 and result.output.startswith("b: is Stopped, will be Started on n2")
    assert CliRunner().invoke(explain_resource.explain, ["b", "-x", str(tmp_path / "none")]).exit_code == 66
    drawn = CliRunner().invoke(dot.dot, ["--svg", "-x", str(file)])
    tree = etree.fromstring(drawn.output.encode())
    titles = [title.text for title in tree.iter("{http://www.w3.org/2000/svg}title")]
    assert "a_start_0 n1" in titles and "b_start_0 n2" in titles
    assert CliRunner().invoke(dot.dot, ["-x", str(file)]).output.startswith(' digraph "g" {')


def test_an_arrow_that_another_path_implies_is_left_out() -> None:
    graph = schedule(scenario(primitive("a") + primitive("b"), '<rsc_order id="o" first="a" then="b"/>'), NOW).graph
    arrows = dot.direct_prerequisites(graph)
    keys = {action.id: action.key for synapse in graph.synapses for action in synapse.actions}
    start = next(number for number, key in keys.items() if key == "b_start_0")
    assert "a_start_0" in [keys[first] for first in arrows[start]]
    assert "a_monitor_0" not in [keys[first] for first in arrows[start]]


def test_a_resource_whose_start_failed_is_not_said_to_run() -> None:
    failed = history("a", 1, rc=1) + attributes(1, fail_count_a__start_0="INFINITY")
    output = command.format_explanation(scenario(primitive("a"), status={1: failed}), NOW, "a", None, False)
    assert output.startswith("a: has FAILED on n1, will be Started on n2\n")
