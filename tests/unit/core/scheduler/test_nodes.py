"""Tests for the rules in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from graphlib import TopologicalSorter

import pytest
from lxml import etree

from quorate.model.graph import ActionKind
from tests.build import DUMMY, LOST, clone, history, live_cib, lrm_resource, meta, op, operations, primitive
from tests.unit.core.scheduler.colocated_clones_helpers import colocated, ordered, promotion
from tests.unit.core.scheduler.guests_helpers import FENCER, FENCING, remote_state
from tests.unit.core.scheduler.under_way_helpers import Plan

REMOTE = "ocf:pacemaker:remote"
HISTORIES = {
    "running": [("start", 0, 0)],
    "stopped": [("monitor", 0, 7)],
    "failed": [("start", 0, 0), ("monitor", 10_000, 1)],
    "stuck": [("stop", 0, 1)],
}
AGENTS = {"r": REMOTE, "f": "stonith:null"}


def known(**names_by_state: str) -> str:
    """Build the histories of one node, as in `known(running="a b", stopped="c")`."""
    histories = ""
    for state, names in names_by_state.items():
        for name in names.split():
            records = (etree.tostring(op).decode() for op in etree.fromstring(history(name, *HISTORIES[state])))
            histories += lrm_resource(name, "".join(records), AGENTS.get(name, DUMMY))
    return histories


def located(rsc: str, node: str, score: str = "INFINITY", more: str = "") -> str:
    return f'<rsc_location id="{rsc}-{node}" rsc="{rsc}" node="{node}" score="{score}" {more}/>'


def waits_of(root: etree._Element) -> dict[str, set[str]]:
    """Return each real action, such as "a start n1", with all those that it waits for. A cycle raises an error."""
    plan = Plan(root)
    TopologicalSorter(plan.inputs).prepare()
    actions = {
        f"{action.resource} {action.operation} {action.node}" if action.resource else action.key: action
        for action in plan.actions
        if action.kind is not ActionKind.PSEUDO and "CRM_meta_interval" not in action.attributes
    }
    return {
        name: {other for other in actions if plan.waits(action, actions[other])} for name, action in actions.items()
    }


@pytest.mark.parametrize(("discovery", "nodes"), [("always", "n1 n2 n3"), ("never", "n1 n3"), ("exclusive", "n2")])
def test_a_start_waits_for_the_probes_that_discovery_allows(discovery, nodes):
    root = live_cib(primitive("a"), located("a", "n2", more=f'resource-discovery="{discovery}"'))
    assert waits_of(root)["a start n2"] == {f"a monitor {node}" for node in nodes.split()}


@pytest.mark.parametrize(("unique", "count"), [("false", 3), ("true", 9)])
def test_one_probe_answers_for_all_anonymous_instances_on_a_node(unique, count):
    plan = Plan(live_cib(clone("c", primitive("a"), globally_unique=unique)))
    assert sum(action.operation == "monitor" for action in plan.actions) == count


def test_a_provider_stops_only_when_its_dependent_is_known_to_be_stopped():
    status = {1: known(running="a", stopped="b"), 2: known(stopped="a")}
    root = live_cib(primitive("a") + primitive("b"), ordered("a", "b") + located("a", "n2"), nodes=2, status=status)
    assert waits_of(root)["a stop n1"] == {"b monitor n2"}


def test_a_rival_waits_only_for_the_probe_on_its_own_node():
    status = {1: known(running="a", stopped="b"), 2: known(stopped="b"), 3: known(stopped="b")}
    root = live_cib(primitive("a") + primitive("b"), colocated("b", "a", "-INFINITY"), status=status)
    assert waits_of(root)["b start n2"] == {"a monitor n2"}


@pytest.mark.parametrize(("interleave", "nodes"), [("true", {"n2"}), ("false", {"n1", "n2"})])
def test_a_restart_waits_for_the_probe_that_may_make_it_needless(interleave, nodes):
    clones = clone("k", primitive("a")) + clone("l", primitive("b"), interleave=interleave)
    status = {1: known(running="a", failed="b"), 2: known(running="b")}
    waits = waits_of(live_cib(clones, ordered("k", "l"), nodes=2, status=status))
    assert {node for node in ("n1", "n2") if "a monitor n2" in waits[f"b stop {node}"]} == nodes


def test_the_edges_of_probes_grow_linearly_with_a_moving_group():
    def count_edges(length):
        names = [f"m{number}" for number in range(length)]
        group = f'<group id="g">{"".join(map(primitive, names))}</group>'
        plan = Plan(live_cib(group, located("g", "n2"), status={1: known(running=" ".join(names))}))
        assert plan.waits(plan.get(f"{names[-1]}_stop_0"), plan.get("m0_monitor_0", "n3"))
        return sum(map(len, plan.inputs.values()))

    assert count_edges(100) < 12 * count_edges(10)


@pytest.mark.parametrize(("concurrent", "earlier"), [("true", set()), ("false", {"stonith-n2-reboot"})])
def test_the_dc_is_fenced_last(concurrent, earlier):
    options = FENCING | {"concurrent-fencing": concurrent}
    status, states = {1: known(stuck="a")}, {2: LOST, 3: LOST}
    waits = waits_of(live_cib(FENCER + primitive("a"), options=options, nodes=5, status=status, states=states))
    assert waits["stonith-n1-reboot"] == {"stonith-n2-reboot", "stonith-n3-reboot"}
    assert waits["stonith-n3-reboot"] == earlier


@pytest.mark.parametrize(
    ("requires", "on_lost_node", "does_wait"),
    [("fencing", {"stopped": "a"}, True), ("quorum", {}, True), ("quorum", {"running": "a"}, False)],
)
def test_a_start_waits_for_a_fencing_if_it_requires_that_or_was_not_probed(requires, on_lost_node, does_wait):
    resources = FENCER + primitive("a", meta("a", requires=requires))
    root = live_cib(resources, options=FENCING, nodes=2, status={2: known(**on_lost_node)}, states={2: LOST})
    assert ("stonith-n2-reboot" in waits_of(root)["a start n1"]) is does_wait


@pytest.mark.parametrize(("host", "nodes", "delay"), [(2, 2, "15"), (1, 2, "0"), (2, 3, "0")])
def test_only_the_more_important_half_is_fenced_late(host, nodes, delay):
    resources, options = FENCER + primitive("a", meta("a", priority=1)), FENCING | {"priority-fencing-delay": "15s"}
    plan = Plan(live_cib(resources, options=options, nodes=nodes, status={host: known(running="a")}, states={2: LOST}))
    assert plan.get("stonith-n2-reboot").attributes["CRM_meta_priority_fencing_delay"] == delay


def test_a_resource_restarts_around_the_first_unfencing_and_is_probed_after_it():
    resources = primitive("f", meta("f", provides="unfencing"), AGENTS["f"]) + primitive("a")
    status = {1: known(running="a", stopped="f")}
    waits = waits_of(live_cib(resources, located("a", "n1"), options=FENCING, nodes=2, status=status))
    assert waits["stonith-n1-on"] == {"a stop n1"}
    assert waits["a monitor n2"] == {"stonith-n2-on"}
    assert "stonith-n1-on" in waits["a start n1"]


@pytest.mark.parametrize(("state", "earlier"), [("running", {"a stop n2", "do_shutdown-n2"}), ("stuck", set())])
def test_a_shutdown_needs_its_stops_and_the_dc_leaves_last(state, earlier):
    root = live_cib(primitive("a"), nodes=2, status={1: known(stopped="a"), 2: known(**{state: "a"})})
    waits = waits_of(promotion(root, {1: {"shutdown": "1"}, 2: {"shutdown": "1"}}))
    assert waits["do_shutdown-n1"] == earlier
    assert ("do_shutdown-n2" in waits) is (state == "running")


def test_a_removed_resource_is_cleared_then_stopped_then_forgotten():
    root = live_cib("", nodes=2, status={1: known(running="a"), 2: known(stopped="a")})
    waits = waits_of(promotion(root, {1: {"fail-count-a#monitor_10000": "1"}}))
    assert waits["a stop n1"] == {"a clear_failcount n1"}
    assert "a stop n1" in waits["a delete n1"] & waits["a delete n2"]


def exchange_on_remote(constraints: str, **more: object) -> etree._Element:
    """Build a cluster in which `a` has to leave the remote node and `b` prefers it. n2 has the connection."""
    resources = FENCER + primitive("r", meta("r", allow_migrate="false"), REMOTE) + primitive("a") + primitive("b")
    status = {1: known(running="f", stopped="r a b"), 2: known(running="r", stopped="f a b")}
    constraints += located("a", "n1") + located("b", "r")
    root = live_cib(resources, constraints, options=FENCING, nodes=2, status=status, **more)
    root.find("status").append(etree.fromstring(remote_state("r", known(running="a"))))
    return root


def test_a_moving_connection_serves_stops_before_and_starts_afterwards():
    root = exchange_on_remote(located("r", "n1"))
    assert waits_of(root)["b monitor r"] == {"a stop r", "r stop n2", "r start n1"}
    assert [Plan(root).get(key).router_node for key in ("a_stop_0", "b_start_0")] == ["n2", "n1"]


def test_a_closing_connection_serves_stops_and_probes_first():
    root = exchange_on_remote(located("r", "n1", "-INFINITY") + located("r", "n2", "-INFINITY"))
    assert waits_of(root)["r stop n2"] == {"a stop r", "b monitor r"}


def test_a_stop_waits_for_the_connection_of_a_lost_host_to_open_elsewhere():
    assert waits_of(exchange_on_remote("", states={2: LOST}))["a stop r"] == {"r start n1"}


def test_a_remote_node_is_fenced_if_its_connection_can_open_nowhere():
    waits = waits_of(exchange_on_remote(located("r", "n1", "-INFINITY"), states={2: LOST}))
    assert waits["a start n1"] == {"stonith-n2-reboot", "stonith-r-reboot"}


@pytest.mark.parametrize("is_live", [True, False])
def test_a_moving_guest_restarts_its_resources_unless_it_migrates(is_live):
    resources = primitive("vm", meta("vm", remote_node="r", allow_migrate=is_live)) + primitive("a")
    status = {1: known(running="vm r", stopped="a"), 2: known(stopped="vm r a")}
    root = live_cib(resources, located("vm", "n2") + located("a", "r"), nodes=2, status=status)
    root.find("status").append(etree.fromstring(remote_state("r", known(running="a"))))
    waits = waits_of(root)
    assert "r stop n1" in waits["vm stop n1"]
    assert waits["r stop n1"] == (set() if is_live else {"a stop r"})


def test_a_stop_is_not_routed_through_a_lost_host():
    assert Plan(exchange_on_remote("", states={2: LOST})).get("a_stop_0").router_node == "n1"


def test_a_probe_that_needs_an_unfencing_does_not_hold_up_the_stop_before_it():
    """Pacemaker's graph has a cycle here."""
    resources = primitive("f", meta("f", provides="unfencing"), AGENTS["f"]) + primitive("a") + primitive("b")
    root = live_cib(resources, ordered("a", "b"), options=FENCING, nodes=1, status={1: known(running="a")})
    assert waits_of(root)["b monitor n1"] == {"a stop n1", "stonith-n1-on"}


def test_nothing_leaves_a_failed_guest_whose_container_cannot_stop():
    machine = primitive("vm", meta("vm", remote_node="r") + operations(op("vm", "stop", "0", on_fail="block")))
    status = {1: known(running="f", stuck="vm", failed="r", stopped="a")}
    root = live_cib(FENCER + machine + primitive("a"), located("a", "n1"), options=FENCING, nodes=1, status=status)
    root.find("status").append(etree.fromstring(remote_state("r", known(running="a"))))
    assert "a start n1" not in waits_of(root)


def test_a_refreshed_resource_stays_stopped_while_its_remote_node_cannot_be_connected():
    blocker = primitive("b", meta("b", target_role="Stopped"))
    resources = FENCER + primitive("r", agent=REMOTE) + primitive("a") + blocker
    status = {1: known(running="f", stopped="r a b")}
    root = live_cib(resources, ordered("b", "r") + located("a", "n1"), options=FENCING, nodes=1, status=status)
    root.find("status").append(etree.fromstring(remote_state("r", history("a").replace(">", ' sought="true">', 1))))
    assert "a start n1" not in waits_of(root)
