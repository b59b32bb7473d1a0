"""Tests the rules of docs/dev/scheduler/configuration.md, and options whose meaning Pacemaker 3 has confirmed."""

import pytest

from quorate.core.scheduler import schedule, unpack
from quorate.core.scheduler.cluster import OnFail, Role
from quorate.core.scheduler.cluster.queries import operation_settings
from tests.build import NOW, clone, device, history, live_cib, meta, op, operations, parameters, primitive

from .policy_helpers import Calls, build


@pytest.mark.parametrize(
    "task, text, fencing, response, passed_text, has_problem",
    [
        ("start", "fence", "true", OnFail.FENCE, "fence", False),
        ("start", "fence", "false", OnFail.STOP, "fence", True),
        ("start", "restart-container", "true", OnFail.RESTART, "restart-container", False),
        ("start", "demote", "true", OnFail.RESTART, None, True),
        ("promote", "demote", "true", OnFail.DEMOTE, "demote", False),
        ("stop", "standby", "true", OnFail.FENCE, None, True),
        ("stop", "nonsense", "false", OnFail.BLOCK, "nonsense", True),
    ],
)
def test_on_fail_counts_where_it_can_be_executed(task, text, fencing, response, passed_text, has_problem):
    resources = primitive("a", operations(op("a", task, "0", on_fail=text))) + device("power")
    cluster = unpack(live_cib(resources, options={"fencing-enabled": fencing}), NOW)
    settings = operation_settings(cluster.resource_by_id["a"], None, task)
    assert (settings.on_fail, settings.meta.get("on-fail")) == (response, passed_text)
    assert bool(settings.messages) == has_problem


def read_settings(inside, task, agent="ocf:pacemaker:Dummy"):
    cluster = unpack(live_cib(primitive("a", inside, agent)), NOW)
    return operation_settings(cluster.resource_by_id["a"], None, task)


def test_no_on_fail_fences_the_node_behind_an_unmanaged_connection():
    inside = meta("a", is_managed="false") + operations(op("a", "stop", "0", on_fail="fence"))
    assert read_settings(inside, "stop", "ocf:pacemaker:remote").on_fail is OnFail.STOP


@pytest.mark.parametrize("on_fail, role", [("restart", Role.UNPROMOTED), ("stop", Role.STOPPED)])
def test_role_after_failure_does_not_revive_a_resource_that_is_to_stop(on_fail, role):
    start = f'<op id="s" name="start" interval="0" on-fail="{on_fail}" role_after_failure="Unpromoted"/>'
    assert read_settings(operations(start), "start").role_after_failure is role


@pytest.mark.parametrize(
    "ops, timeout_ms",
    [
        ([("migrate", "true", 7)], 7_000),
        ([("migrate", "false", 7)], 20_000),
        ([("migrate", "true", 7), ("migrate_to", "false", 8)], 8_000),
        ([("migrate_to", "false", 8), ("migrate_to", "true", 9)], 8_000),
    ],
)
def test_an_action_takes_the_first_op_with_its_name(ops, timeout_ms):
    elements = (op(f"a{timeout}", name, "0", enabled=enabled, timeout=timeout) for name, enabled, timeout in ops)
    assert read_settings(operations(*elements), "migrate_to").timeout_ms == timeout_ms


def test_an_agent_sees_the_options_of_the_clone_and_not_those_of_its_primitive():
    calls = Calls(build(clone("c", primitive("a", meta("a", clone_max=7, promoted_max=2)), clone_max=1)))
    (start,) = calls.changes
    assert (calls.meta(start, "clone_max"), calls.meta(start, "promoted_max")) == ("1", None)


def test_a_parameter_of_an_op_overrides_that_of_the_resource():
    start = f'<op id="s" name="start" interval="0">{parameters("s", depth=2)}</op>'
    calls = Calls(build(primitive("a", parameters("a", depth=1) + operations(start))))
    assert [calls.by_name[f"a {task} n1"].attributes["depth"] for task in ("probe", "start")] == ["1", "2"]


@pytest.mark.parametrize("strategy, health", [("progressive", 50), ("only-green", 0), ("custom", 0)])
def test_only_the_progressive_strategy_has_a_base_score(strategy, health):
    cib = live_cib(primitive("a"), options={"node-health-strategy": strategy, "node-health-base": "50"})
    assert unpack(cib, NOW).nodes[0].health == health


@pytest.mark.parametrize("stop_rc, is_started", [(None, True), (1, False)])
def test_a_set_of_stops_is_awaited_whole_even_without_require_all(stop_rc, is_started):
    resources = "".join(primitive(name, meta(name, target_role="Stopped")) for name in "ab") + primitive("c")
    order = """<rsc_order id="order">
        <resource_set id="s1" action="stop" sequential="false" require-all="false">
        <resource_ref id="a"/><resource_ref id="b"/></resource_set>
        <resource_set id="s2"><resource_ref id="c"/></resource_set></rsc_order>"""
    stops = [] if stop_rc is None else [("stop", 0, stop_rc)]
    status = {1: history("a", ("start", 0, 0)) + history("b", ("start", 0, 0), *stops)}
    graph = schedule(live_cib(resources, order, options={"fencing-enabled": "false"}, status=status), NOW).graph
    assert any(action.key == "c_start_0" for synapse in graph.synapses for action in synapse.actions) == is_started
