"""The controller: when it schedules, and by which options."""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model import entries
from quorate.model.graph import Graph

from .bench import (
    RIGHTS,
    WALL,
    Bench,
    active,
    change,
    cib_with,
    operation,
    synapse,
)

# ---- when it schedules -----------------------------------------------------------------------------------------------


def test_a_new_dc_schedules_at_once() -> None:
    bench = Bench()
    bench.all_online()
    assert bench.runs() == [1]
    assert bench.controller.state_name == "S_POLICY_ENGINE"


def test_only_the_dc_acts() -> None:
    bench = Bench()
    bench.dc = "n2"
    bench.all_online()
    bench.foreign(change())
    assert bench.runs() == []
    assert bench.controller.state_name == "S_NOT_DC"


def test_between_views_nothing_is_done() -> None:
    bench = active()
    bench.synced = False
    bench.situation()
    assert bench.controller.state_name == "S_PENDING"
    bench.foreign(change())
    assert bench.runs() == [1]


def test_an_empty_graph_leads_to_idle() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule()
    assert bench.controller.state_name == "S_IDLE"


def test_what_changes_nothing_makes_no_new_plan() -> None:
    """An agent that writes the same attribute at each monitor: each new plan began again with the notifications, which wait for that
    monitor, so a clone was never stopped."""
    bench = active()
    bench.foreign(change(number=10_001))
    assert bench.runs() == [1, 2]
    bench.schedule(synapse(operation(1, "start", "a", "n1")))
    plan = bench.controller.transition
    for _ in range(3):
        bench.foreign(change(number=10_001))
    assert bench.controller.transition is plan and plan is not None and not plan.is_aborted and bench.runs() == [1, 2]


def test_a_change_schedules_without_waiting() -> None:
    bench = active()
    bench.foreign(change())
    assert bench.runs() == [1, 2]


def test_a_warning_is_told_when_it_is_new() -> None:
    bench = active()
    for messages in (("a",), ("a",), ("a", "b"), (), ("a",)):
        bench.foreign(change())
        bench.give(ev.Scheduled(key=bench.runs()[-1], graph=Graph(synapses=()), messages=messages))
        bench.wait(1000)
    told = [effect.fields["text"] for effect in bench.effects if isinstance(effect, fx.Report) and effect.code == "scheduler"]
    assert told == ["a", "b", "a"]


def test_changes_during_a_run_are_put_together() -> None:
    bench = active()
    for _ in range(4):
        bench.foreign(change())
    assert bench.runs() == [1, 2]
    bench.schedule(synapse(operation(1, "start", "a", "n1")))
    assert bench.runs() == [1, 2, 3]
    assert bench.requests() == []  # the answer was thrown away
    bench.schedule()
    assert bench.controller.is_idle


def test_ceaseless_changes_do_not_starve_the_cluster() -> None:
    bench = active()
    bench.foreign(change())
    for _ in range(12):
        bench.foreign(change())
        bench.wait(100)
        bench.schedule(synapse(operation(1, "start", "a", "n1")), synapse(operation(2, "start", "b", "n1"), 1))
    assert [request.resource for request in bench.requests()] == ["a"]
    bench.result(bench.requests()[0].key)
    assert [request.resource for request in bench.requests()] == ["a"]  # the rest by a newer graph


def test_the_right_to_take_over_disturbs_no_transition() -> None:
    bench = Bench()
    bench.rights = msgspec.structs.replace(RIGHTS, take_over=False)
    bench.all_online()
    bench.schedule(synapse(operation(1, "start", "a", "n1")))
    bench.rights = RIGHTS
    bench.situation()
    assert bench.runs() == [1]
    assert bench.controller.state_name == "S_TRANSITION_ENGINE"


def test_an_attribute_that_stays_the_same_is_no_change() -> None:
    bench = active()
    update = entries.AttributeUpdate(request="1", node="n2", name="pingd", value="100")
    bench.foreign(update)
    assert len(bench.runs()) == 2
    bench.schedule()
    bench.foreign(msgspec.structs.replace(update, request="2"))
    assert len(bench.runs()) == 2
    bench.foreign(msgspec.structs.replace(update, request="3", value="0"))
    assert len(bench.runs()) == 3


def test_a_private_attribute_is_no_change_but_the_option_hides_none_that_the_cib_has() -> None:
    bench = active()
    bench.foreign(entries.AttributeUpdate(request="1", node="n2", name="own", value="1", private=True))
    bench.foreign(entries.AttributeUpdate(request="2", node="n2", name="own", value="2"))
    assert len(bench.runs()) == 1
    bench.foreign(entries.AttributeUpdate(request="3", node="n2", name="pingd", value="100"))
    bench.schedule()
    bench.foreign(entries.AttributeUpdate(request="4", node="n2", name="pingd", value="0", private=True))
    assert len(bench.runs()) == 3


def test_an_attribute_that_was_cleared_and_is_set_again_is_a_change() -> None:
    bench = active()
    bench.foreign(entries.AttributeUpdate(request="1", node="n2", name="fail-count-a", value="INFINITY"))
    bench.schedule()
    bench.foreign(entries.HistoryCleared(request="2", node="n2", resource="a"))
    bench.schedule()
    bench.foreign(entries.AttributeUpdate(request="3", node="n2", name="fail-count-a", value="INFINITY"))
    assert len(bench.runs()) == 4


def test_time_alone_schedules_again() -> None:
    bench = active(cib_with({"cluster-recheck-interval": "60s"}))
    bench.wait(59_000)
    assert len(bench.runs()) == 1
    bench.wait(2_000)
    assert len(bench.runs()) == 2


def test_a_date_in_the_graph_schedules_again() -> None:
    bench = Bench()
    bench.all_online()
    bench.schedule(recheck_at=WALL + 30)
    bench.wait(29_000)
    assert len(bench.runs()) == 1
    bench.wait(2_000)
    assert len(bench.runs()) == 2


def test_a_failing_scheduler_is_tried_again_later() -> None:
    bench = Bench()
    bench.all_online()
    bench.give(ev.Scheduled(key=1, graph=None, error="boom"))
    assert "scheduling-failed" in bench.codes()
    assert bench.runs() == [1]
    bench.wait(10_000)
    assert bench.runs() == [1, 2]


def test_a_stale_answer_is_ignored() -> None:
    bench = active()
    bench.give(ev.Scheduled(key=1, graph=Graph(synapses=(synapse(operation(1, "start", "a", "n1")),))))
    assert bench.requests() == []


# ---- losses ----------------------------------------------------------------------------------------------------------


def test_options_are_read_from_the_configuration() -> None:
    bench = Bench(cib_with({"stonith-enabled": "off", "no-quorum-policy": "freeze", "dc-deadtime": "2min"}))
    options = bench.controller.options(bench.state)
    assert (options.stonith_enabled, options.policy, options.dc_deadtime_ms) == (False, "freeze", 120_000)


def test_effects_for_the_driver_only() -> None:
    bench = active()
    assert all(not isinstance(effect, fx.Log) for effect in bench.effects)


def test_a_stream_of_writes_is_scheduled_for_a_few_times_a_second() -> None:
    bench = active()
    answered = 0
    for _ in range(100):  # a write each 10 ms
        bench.foreign(change())
        if len(bench.runs()) > answered:
            answered = len(bench.runs())
            bench.schedule()
        bench.wait(10)
    assert 5 <= len(bench.runs()) <= 16


def test_options_are_those_of_the_present_document_wherever_it_lies_in_memory() -> None:
    """One document is read, the next is not, and the one after may lie where the first one lay."""
    bench = Bench(cib_with())
    for number in range(40):
        bench.state.cib = cib_with({"stonith-enabled": "true" if number % 4 else "false"})
        if number % 2 == 0:
            assert bench.controller.options(bench.state).stonith_enabled is bool(number % 4)
