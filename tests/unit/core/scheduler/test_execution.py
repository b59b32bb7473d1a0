"""Tests the rules of docs/dev/scheduler/simulation.md."""

from quorate.core.scheduler import schedule
from quorate.core.scheduler.execution import InjectedFailure, is_complete, list_outcomes
from quorate.model.cib import Cib
from tests.build import NOW, history, live_cib, monitored, primitive
from tests.transitions import simulate_transition

OPTIONS = {"fencing-enabled": "false"}


def test_what_waits_for_a_forced_failure_is_not_reached():
    graph = schedule(live_cib(monitored("a"), options=OPTIONS), NOW).graph
    outcomes = list_outcomes(graph, [InjectedFailure("a_start_0", "n1", 1)])
    assert (outcomes[-1].action.key, outcomes[-1].rc) == ("a_start_0", 1)
    assert not is_complete(graph, outcomes)
    assert is_complete(graph, list_outcomes(graph))


def test_a_changed_agent_restarts_only_once():
    status = {1: history("a", ("start", 0, 0))}
    root = live_cib(primitive("a", agent="ocf:heartbeat:Delay"), options=OPTIONS, status=status)
    result = schedule(root, NOW)
    outcomes = simulate_transition(Cib(root), result.cluster, result.graph)
    assert "a_stop_0" in [outcome.action.key for outcome in outcomes]
    assert not schedule(root, NOW).graph.synapses
