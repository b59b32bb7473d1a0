"""Tests for when the controller runs the scheduler, and which options it uses."""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model import entries
from quorate.model.graph import Graph

from .rig import (
    RIGHTS,
    WALL,
    ControllerRig,
    active,
    change,
    cib_with,
    event,
    operation,
    synapse,
)


def test_a_new_dc_schedules_at_once() -> None:
    rig = ControllerRig()
    rig.all_online()
    assert rig.runs() == [1]
    assert rig.controller.state_name == "S_POLICY_ENGINE"


def test_only_the_dc_acts() -> None:
    rig = ControllerRig()
    rig.dc = "n2"
    rig.all_online()
    rig.foreign(change())
    assert rig.runs() == []
    assert rig.controller.state_name == "S_NOT_DC"


def test_between_views_nothing_is_done() -> None:
    rig = active()
    rig.synced = False
    rig.situation()
    assert rig.controller.state_name == "S_PENDING"
    rig.foreign(change())
    assert rig.runs() == [1]


def test_an_empty_graph_leads_to_idle() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule()
    assert rig.controller.state_name == "S_IDLE"


def test_what_changes_nothing_makes_no_new_plan() -> None:
    """An agent may write the same attribute at every monitor. Each new plan would start again with the notifications,
    which wait for that monitor, so a clone would never be stopped.
    """
    rig = active()
    rig.foreign(change(number=10_001))
    assert rig.runs() == [1, 2]
    rig.schedule(synapse(operation(1, "start", "a", "n1")))
    plan = rig.controller.transition
    for _ in range(3):
        rig.foreign(change(number=10_001))
    assert rig.controller.transition is plan and plan is not None and not plan.is_aborted and rig.runs() == [1, 2]


def test_a_change_schedules_without_waiting() -> None:
    rig = active()
    rig.foreign(change())
    assert rig.runs() == [1, 2]


def test_a_warning_is_reported_when_it_is_new() -> None:
    rig = active()
    for messages in (("a",), ("a",), ("a", "b"), (), ("a",)):
        rig.foreign(change())
        rig.give(ev.SchedulerFinished(key=rig.runs()[-1], graph=Graph(synapses=()), messages=messages))
        rig.wait(1000)
    reports = [
        effect.fields["text"] for effect in rig.effects if isinstance(effect, fx.Report) and effect.code == "scheduler"
    ]
    assert reports == ["a", "b", "a"]


def test_changes_during_a_run_are_batched() -> None:
    rig = active()
    for _ in range(4):
        rig.foreign(change())
    assert rig.runs() == [1, 2]
    rig.schedule(synapse(operation(1, "start", "a", "n1")))
    assert rig.runs() == [1, 2, 3]
    assert rig.requests() == []  # the answer was thrown away
    rig.schedule()
    assert rig.controller.is_idle


def test_continuous_changes_do_not_starve_the_cluster() -> None:
    rig = active()
    rig.foreign(change())
    for _ in range(12):
        rig.foreign(change())
        rig.wait(100)
        rig.schedule(synapse(operation(1, "start", "a", "n1")), synapse(operation(2, "start", "b", "n1"), 1))
    assert [request.resource for request in rig.requests()] == ["a"]
    rig.result(rig.requests()[0].key)
    assert [request.resource for request in rig.requests()] == ["a"]  # a newer graph does the rest


def test_the_right_to_take_over_disturbs_no_transition() -> None:
    rig = ControllerRig()
    rig.rights = msgspec.structs.replace(RIGHTS, may_take_over=False)
    rig.all_online()
    rig.schedule(synapse(operation(1, "start", "a", "n1")))
    rig.rights = RIGHTS
    rig.situation()
    assert rig.runs() == [1]
    assert rig.controller.state_name == "S_TRANSITION_ENGINE"


def test_an_attribute_that_stays_the_same_is_no_change() -> None:
    rig = active()
    update = entries.AttributeUpdate(request_id="1", node="n2", name="pingd", value="100")
    rig.foreign(update)
    assert len(rig.runs()) == 2
    rig.schedule()
    rig.foreign(msgspec.structs.replace(update, request_id="2"))
    assert len(rig.runs()) == 2
    rig.foreign(msgspec.structs.replace(update, request_id="3", value="0"))
    assert len(rig.runs()) == 3


def test_a_private_attribute_is_no_change_unless_the_cib_already_has_it() -> None:
    rig = active()
    rig.foreign(entries.AttributeUpdate(request_id="1", node="n2", name="own", value="1", private=True))
    rig.foreign(entries.AttributeUpdate(request_id="2", node="n2", name="own", value="2"))
    assert len(rig.runs()) == 1
    rig.foreign(entries.AttributeUpdate(request_id="3", node="n2", name="pingd", value="100"))
    rig.schedule()
    rig.foreign(entries.AttributeUpdate(request_id="4", node="n2", name="pingd", value="0", private=True))
    assert len(rig.runs()) == 3


def test_an_attribute_that_was_cleared_and_is_set_again_is_a_change() -> None:
    rig = active()
    rig.foreign(entries.AttributeUpdate(request_id="1", node="n2", name="fail-count-a", value="INFINITY"))
    rig.schedule()
    rig.foreign(entries.HistoryCleared(request_id="2", node="n2", resource="a"))
    rig.schedule()
    rig.foreign(entries.AttributeUpdate(request_id="3", node="n2", name="fail-count-a", value="INFINITY"))
    assert len(rig.runs()) == 4


def test_clearing_a_failure_schedules_again_after_the_transition() -> None:
    """A start that returned "not configured" bans its resource, so the graph that clears it cannot start it yet."""
    rig = active()
    rig.foreign(entries.AttributeUpdate(request_id="1", node="n2", name="fail-count-a#start_0", value="INFINITY"))
    rig.schedule(synapse(event(1, "clear_failcount", "n2", "a")), synapse(operation(2, "start", "b", "n1"), 1))
    (start,) = rig.requests()
    assert len(rig.runs()) == 2
    rig.result(start.key)
    assert len(rig.runs()) == 3
    rig.schedule(synapse(event(1, "clear_failcount", "n2", "a")))
    assert rig.controller.is_idle, "nothing was left to clear, so another run would only loop"


def test_time_alone_schedules_again() -> None:
    rig = active(cib_with({"cluster-recheck-interval": "60s"}))
    rig.wait(59_000)
    assert len(rig.runs()) == 1
    rig.wait(2_000)
    assert len(rig.runs()) == 2


def test_a_date_in_the_graph_schedules_again() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.schedule(recheck_at=WALL + 30)
    rig.wait(29_000)
    assert len(rig.runs()) == 1
    rig.wait(2_000)
    assert len(rig.runs()) == 2


def test_a_failing_scheduler_is_retried_later() -> None:
    rig = ControllerRig()
    rig.all_online()
    rig.give(ev.SchedulerFinished(key=1, graph=None, error="boom"))
    assert "scheduling-failed" in rig.codes()
    assert rig.runs() == [1]
    rig.wait(10_000)
    assert rig.runs() == [1, 2]


def test_a_stale_answer_is_ignored() -> None:
    rig = active()
    rig.give(ev.SchedulerFinished(key=1, graph=Graph(synapses=(synapse(operation(1, "start", "a", "n1")),))))
    assert rig.requests() == []


def test_options_are_read_from_the_configuration() -> None:
    rig = ControllerRig(cib_with({"stonith-enabled": "off", "no-quorum-policy": "freeze", "dc-deadtime": "2min"}))
    options = rig.controller.options(rig.state)
    assert (options.stonith_enabled, options.effective_no_quorum_policy, options.dc_deadtime_ms) == (
        False,
        "freeze",
        120_000,
    )


def test_effects_for_the_driver_only() -> None:
    rig = active()
    assert all(not isinstance(effect, fx.SubmitEntry) for effect in rig.effects)


def test_a_stream_of_writes_causes_only_a_few_scheduler_runs_a_second() -> None:
    rig = active()
    answered = 0
    for _ in range(100):  # a write every 10 ms
        rig.foreign(change())
        if len(rig.runs()) > answered:
            answered = len(rig.runs())
            rig.schedule()
        rig.wait(10)
    assert 5 <= len(rig.runs()) <= 16


def test_options_come_from_the_current_document_even_if_its_address_is_reused() -> None:
    """One document is read and the next is not. The one after that may have the memory address of the first."""
    rig = ControllerRig(cib_with())
    for number in range(40):
        rig.state.cib = cib_with({"stonith-enabled": "true" if number % 4 else "false"})
        if number % 2 == 0:
            assert rig.controller.options(rig.state).stonith_enabled is bool(number % 4)
