"""Tests for stopping everything that runs on this node, as the executor does when the node leaves."""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from tests.messages import has_message
from tests.rig import all_of, only

from .rig import ExecutorRig, device, request, result


def test_stop_all_goes_in_reverse_order_one_at_a_time() -> None:
    rig = ExecutorRig()
    for name in ("first", "second", "third"):
        rig.done(request(resource=name))
    rig.done(request("monitor", 10_000, "third"))
    waiting = only(rig.commit(request("monitor", resource="first")), fx.RunAgent)
    rig.rights(take_over=False, keep=False)
    effects = rig.executor.stop_all(rig.now)
    run = only(effects, fx.RunAgent)
    assert (run.resource, run.operation) == ("third", "stop") and rig.executor.is_stopping_all
    assert rig.executor.stop_all(rig.now) == []
    effects = rig.exit(run)
    assert result(effects).key.split(":")[1] == "-1"
    run = only(effects, fx.RunAgent)
    assert run.resource == "second"
    effects = rig.exit(run, 1, reason="stuck")
    assert not all_of(effects, fx.RunAgent)  # the probe of the first is under way
    run = only(rig.exit(waiting), fx.RunAgent)
    assert run.resource == "first"
    reports = {report.code: report for report in all_of(rig.exit(run), fx.Report)}
    assert reports["stop-all-failed"].fields == {"resources": "second"} and not rig.executor.is_stopping_all


def test_stop_all_with_nothing_active_says_so() -> None:
    codes = [report.code for report in all_of(ExecutorRig().executor.stop_all(0), fx.Report)]
    assert codes == ["stopping-all", "all-stopped"]


@pytest.mark.parametrize(("rc", "how"), [(0, "left"), (1, "exit")])
def test_requests_after_stop_all(rc: int, how: str) -> None:
    rig = ExecutorRig()
    rig.done(request())
    run = only(rig.executor.stop_all(rig.now), fx.RunAgent)
    left, stay = (fx.StopNode(mode=how, cause="test") for how in ("left", "exit"))
    assert rig.executor.stop_all(rig.now, on_success=[left], on_failure=[stay]) == []
    assert only(rig.exit(run, rc), fx.StopNode).mode == how
    assert only(ExecutorRig().executor.stop_all(0, on_success=[left]), fx.StopNode) == left


def test_stop_all_continues_past_an_unkillable_action() -> None:
    rig = ExecutorRig()
    rig.done(request(resource="first"))
    stuck = only(rig.commit(request(resource="stuck")), fx.RunAgent)
    assert not all_of(rig.executor.stop_all(rig.now), fx.RunAgent)
    stop = only(rig.exit(stuck, 1, timed_out=True, is_still_alive=True), fx.RunAgent)
    assert stop.resource == "first"
    reports = {report.code: report for report in all_of(rig.exit(stop), fx.Report)}
    assert reports["stop-all-failed"].fields == {"resources": "stuck"}
    assert only(rig.exit(stuck, 1, killed=True), fx.RunAgent).operation == "stop"  # late, but stopped


def test_a_device_that_did_not_answer_is_no_service() -> None:
    rig = ExecutorRig()
    rig.exit(only(rig.commit(device("start")), fx.RunFenceAgent), 1)
    assert rig.executor.active_resources() == ("fd",) and rig.executor.active_services() == ()
    later = ExecutorRig()
    later.executor.restore_activating_requests(rig.executor.activating_requests())
    assert later.executor.active_services() == ()


def test_starts_are_refused_during_stop_all() -> None:
    rig = ExecutorRig()
    rig.done(request())
    rig.executor.stop_all(rig.now)
    outcome = result(rig.commit(request(resource="late")))
    assert outcome.rc == 99 and has_message(outcome.reason, "reasons.stops-all")


def test_adopted_services_are_stopped_too() -> None:
    rig = ExecutorRig()
    rig.done(request("monitor"), rc=0)
    assert only(rig.executor.stop_all(rig.now), fx.RunAgent).operation == "stop"


def test_services_of_the_previous_manager_are_stopped_too_until_a_probe_has_run() -> None:
    former = ExecutorRig()
    for resource in ("a", "b", "c"):
        former.done(request(resource=resource))
    rig = ExecutorRig()
    rig.executor.restore_activating_requests(former.executor.activating_requests())
    assert rig.executor.active_resources() == ("a", "b", "c")
    rig.done(request("monitor", resource="b", target_rc=7), rc=7)
    rig.done(request(resource="d"))
    assert [request.resource for request in rig.executor.activating_requests()] == ["a", "c", "d"]
    stopped, effects = [], rig.executor.stop_all(rig.now)
    while runs := all_of(effects, fx.RunAgent):
        stopped.append((runs[0].operation, runs[0].resource))
        effects = rig.exit(runs[0])
    assert stopped == [("stop", "d"), ("stop", "c"), ("stop", "a")]
    assert rig.executor.activating_requests() == ()


def test_a_service_in_an_unknown_state_counts_as_running() -> None:
    former = ExecutorRig()
    former.done(request())
    rig = ExecutorRig()
    rig.executor.restore_activating_requests(former.executor.activating_requests())
    rig.done(request("monitor", target_rc=7), timed_out=True)
    rig.done(request("stop"), rc=1)
    assert rig.executor.active_resources() == ("r",)
    rig.done(request("monitor", resource="s", target_rc=7), rc=1)  # it may have been running from before
    assert rig.executor.active_resources() == ("r", "s")
    rig.rights(take_over=False)
    assert result(rig.commit(request(resource="s"))).rc == 99  # but this node has no claim to it
    rig.done(request("stop"))
    rig.done(request("monitor", resource="s"), rc=7)
    assert rig.executor.active_resources() == ()


def test_a_service_that_is_starting_is_stopped_with_the_rest() -> None:
    rig = ExecutorRig()
    start = only(rig.commit(request()), fx.RunAgent)
    assert [activating.resource for activating in rig.executor.activating_requests()] == ["r"]
    assert not all_of(rig.executor.stop_all(rig.now), fx.RunAgent) and rig.executor.is_stopping_all
    stop = only(rig.exit(start), fx.RunAgent)
    assert stop.operation == "stop"
    assert "all-stopped" in [report.code for report in all_of(rig.exit(stop), fx.Report)]


def test_a_removed_resource_is_stopped_with_the_parameters_of_its_probe() -> None:
    rig = ExecutorRig()
    rig.done(request("monitor", parameters={"ip": "10.0.0.1"}), rc=6)
    run = only(rig.commit(request("stop", parameters={"crm_feature_set": "3.16.1"})), fx.RunAgent)
    assert run.parameters == {"ip": "10.0.0.1"}


def test_unmanaged_services_keep_running_during_stop_all() -> None:
    rig = ExecutorRig()
    for name in ("managed", "unmanaged"):
        rig.done(request("start", resource=name))
    left = fx.StopNode(mode="left", cause="")
    effects = rig.executor.stop_all(rig.now, on_success=(left,), spared=("unmanaged",))
    stop = only(effects, fx.RunAgent)
    assert (stop.resource, stop.operation) == ("managed", "stop")
    assert only(rig.exit(stop), fx.StopNode) is left
