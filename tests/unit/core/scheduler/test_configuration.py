"""Tests the rules of docs/dev/scheduler/configuration.md, and options whose meaning Pacemaker 3 has confirmed."""

import pytest

from quorate.core.scheduler import schedule, unpack
from quorate.core.scheduler.cluster import OnFail
from quorate.core.scheduler.cluster.queries import operation_settings
from tests.build import NOW, device, history, live_cib, meta, op, operations, primitive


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
def test_the_first_feasible_response_is_chosen(task, text, fencing, response, passed_text, has_problem):
    resources = primitive("a", operations(op("a", task, "0", on_fail=text))) + device("power")
    cluster = unpack(live_cib(resources, options={"fencing-enabled": fencing}), NOW)
    settings = operation_settings(cluster.resource_by_id["a"], None, task)
    assert (settings.on_fail, settings.meta.get("on-fail")) == (response, passed_text)
    assert bool(settings.messages) == has_problem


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
