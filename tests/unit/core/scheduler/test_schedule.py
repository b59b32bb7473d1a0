"""Self-contained tests of the scheduler's decisions on small clusters."""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import schedule, schedule_bytes, unpack
from quorate.core.scheduler.cluster import Role
from quorate.model.graph import to_element
from quorate.model.values import INFINITY, add_scores, format_score, parse_score
from tests.build import NOW, history, live_cib, primitive
from tests.unit.core.scheduler.graph_reading import from_element

from .schedule_helpers import actions


def test_starts_after_probing_everywhere() -> None:
    graph = schedule(live_cib(primitive("a")), NOW).graph
    by_key = {(a.key, a.node): (a, s) for s in graph.synapses for a in s.actions}
    probes = {by_key[("a_monitor_0", f"n{i}")][0].id for i in (1, 2, 3)}
    start = by_key[("a_start_0", "n1")][1]
    assert probes <= set(start.inputs)


def test_nothing_to_do_when_all_is_well() -> None:
    status = {
        1: history("a", ("monitor", 0, 7), ("start", 0, 0)),
        2: history("a", ("monitor", 0, 7)),
        3: history("a", ("monitor", 0, 7)),
    }
    assert actions(live_cib(primitive("a"), status=status)) == set()


def test_location_moves_and_stickiness_holds() -> None:
    status = {1: history("a", ("start", 0, 0)), 2: history("a", ("monitor", 0, 7)), 3: history("a", ("monitor", 0, 7))}
    location = '<rsc_location id="l" rsc="a" node="n2" score="50"/>'
    moved = actions(live_cib(primitive("a"), location, status=status))
    assert {("a_stop_0", "n1"), ("a_start_0", "n2")} <= moved
    sticky = '<meta_attributes id="m"><nvpair id="s" name="resource-stickiness" value="100"/></meta_attributes>'
    assert actions(live_cib(primitive("a", sticky), location, status=status)) == set()


def test_group_stays_together_in_order() -> None:
    root = live_cib(f'<group id="g">{primitive("a")}{primitive("b")}</group>', nodes=2)
    graph = schedule(root, NOW).graph
    by_key = {a.key: (a, s) for s in graph.synapses for a in s.actions if a.operation == "start"}
    assert by_key["a_start_0"][0].node == by_key["b_start_0"][0].node
    assert by_key["a_start_0"][0].id in by_key["b_start_0"][1].inputs


def test_failed_monitor_recovers() -> None:
    monitor = '<operations><op id="o" name="monitor" interval="10s"/></operations>'
    status = {
        1: history("a", ("start", 0, 0), ("monitor", 10_000, 1)),
        2: history("a", ("monitor", 0, 7)),
        3: history("a", ("monitor", 0, 7)),
    }
    done = actions(live_cib(primitive("a", monitor), status=status))
    assert {("a_stop_0", "n1"), ("a_start_0", "n1")} <= done


def test_lost_node_is_fenced_before_recovery() -> None:
    fence = '<primitive id="f" class="stonith" type="fence_x"/>'
    lost = 'in_ccm="false" crmd="offline" join="down" expected="member"'
    status = {
        1: history("a", ("start", 0, 0)),
        2: history("a", ("monitor", 0, 7)) + history("f", ("start", 0, 0)),
        3: history("a", ("monitor", 0, 7)) + history("f", ("monitor", 0, 7)),
    }
    root = live_cib(fence + primitive("a"), options={"fencing-enabled": "true"}, status=status, states={1: lost})
    graph = schedule(root, NOW).graph
    fencing = next(a for s in graph.synapses for a in s.actions if a.operation == "stonith")
    assert fencing.node == "n1" and fencing.downed_nodes == ("1",)
    start = next((a, s) for s in graph.synapses for a in s.actions if a.key == "a_start_0")
    assert start[0].node != "n1"
    reached, work = set(), list(start[1].inputs)
    inputs = {a.id: s.inputs for s in graph.synapses for a in s.actions}
    while work:
        number = work.pop()
        if number not in reached:
            reached.add(number)
            work.extend(inputs[number])
    assert fencing.id in reached


def test_without_quorum_nothing_starts() -> None:
    root = live_cib(primitive("a"))
    root.set("have-quorum", "0")
    assert not {key for key, _ in actions(root) if key.endswith("_start_0")}


def test_a_resource_with_target_role_stopped_is_not_started() -> None:
    stopped = '<meta_attributes id="m"><nvpair id="s" name="target-role" value="Stopped"/></meta_attributes>'
    cluster = unpack(live_cib(primitive("a", stopped)), NOW)
    assert cluster.resource_by_id["a"].role_limit is Role.STOPPED
    assert not {key for key, _ in actions(live_cib(primitive("a", stopped))) if key.endswith("_start_0")}


def test_old_names_are_read() -> None:
    root = live_cib(primitive("a"), options={"stonith-enabled": "false", "no-quorum-policy": "suicide"})
    cluster = unpack(root, NOW)
    assert not cluster.fencing_enabled and cluster.quorum_policy.value == "stop"


def test_input_is_left_alone_and_worker_agrees() -> None:
    root = live_cib(primitive("a") + f'<clone id="c">{primitive("b")}</clone>')
    before = etree.tostring(root)
    one = schedule(root, NOW).graph
    assert etree.tostring(root) == before
    assert schedule_bytes(before, NOW).graph == one


def test_graph_survives_its_xml() -> None:
    graph = schedule(live_cib(primitive("a") + primitive("b")), NOW).graph
    again = from_element(to_element(graph))
    assert [(a.key, a.node, s.inputs) for s in again.synapses for a in s.actions] == [
        (a.key, a.node, s.inputs) for s in graph.synapses for a in s.actions
    ]


def test_bad_input_is_reported() -> None:
    root = live_cib(
        primitive("a"),
        '<rsc_location id="l" rsc="ghost" node="n1" score="1"/>'
        '<rsc_colocation id="c" rsc="a" with-rsc="a" score="lots"/>',
    )
    codes = {message.code for message in schedule(root, NOW).messages}
    assert {"constraint-resource", "score"} <= codes


def test_scores_are_added_parsed_and_written_with_infinity() -> None:
    assert add_scores(INFINITY, -INFINITY) == -INFINITY
    assert add_scores(INFINITY, -5) == INFINITY
    assert parse_score("-INFINITY") == -INFINITY and parse_score("x") is None and parse_score(None, 3) == 3
    assert format_score(2 * INFINITY) == "INFINITY"
