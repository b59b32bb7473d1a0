"""Tests that the executor stops a service with the parameters and the agent that it was started with."""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.model.cib.status import request_digest
from quorate.model.entries import AS_STARTED, HistoryCleared
from tests.rig import only

from .rig import ExecutorRig, request, result


@pytest.mark.parametrize("given", [{}, {"ip": "10.0.0.2"}])
@pytest.mark.parametrize("operation", ["stop", "demote"])
def test_a_stopping_action_gets_the_parameters_that_the_service_runs_with(
    operation: str, given: dict[str, str]
) -> None:
    """The configuration has changed or no longer has the resource, but what was started must still be stopped."""
    rig = ExecutorRig()
    rig.done(request("start", parameters={"ip": "10.0.0.1"}))
    run = only(rig.commit(request(operation, parameters=given)), fx.RunAgent)
    assert run.parameters == {"ip": "10.0.0.1"}


def test_a_stopping_action_gets_the_clone_meta_attributes() -> None:
    """Without `master_max`, the stop of heartbeat:pgsql with `rep_mode` returns 0 and leaves the server running."""
    clone = {"clone": "0", "clone_max": "2", "notify": "true", "master_max": "1", "promoted_max": "1"}
    start = {
        "name": "start",
        "on_fail": "restart",
        "notify_start_uname": "a",
        "on_node": "a",
        "timeout": "60000",
        **clone,
    }
    rig = ExecutorRig()
    rig.done(request("start", resource="database", timeout_ms=60_000, meta=start))
    run = only(rig.commit(request("stop", resource="database", meta={"on_node": "a"})), fx.RunAgent)
    assert run.meta == {"on_node": "a", **clone}  # removed from the configuration
    rig.exit(run, 1)
    run = only(rig.executor.stop_all(rig.now), fx.RunAgent)
    assert run.meta == {"on_node": "a", "timeout": "300000", **clone}
    assert run.timeout_ms == 300_000  # the configured stop timeout


def test_a_restarted_manager_knows_the_parameters_to_stop_with() -> None:
    rig = ExecutorRig()
    rig.executor.restore_activating_requests([request("start", parameters={"ip": "10.0.0.1"})])
    rig.done(request("monitor", parameters={"ip": "10.0.0.2"}))
    assert only(rig.commit(request("stop", parameters={})), fx.RunAgent).parameters == {"ip": "10.0.0.1"}


def test_a_restarted_manager_probes_with_the_parameters_of_the_start() -> None:
    """The parameters have changed meanwhile, and the digest shows that the resource does not run with the new
    ones yet.
    """
    changed = request("monitor", parameters={"ip": "10.0.0.2"})
    rig = ExecutorRig()
    rig.executor.restore_activating_requests([request("start", parameters={"ip": "10.0.0.1"})])
    run = only(rig.commit(changed), fx.RunAgent)
    assert run.parameters == {"ip": "10.0.0.1"}
    assert (
        result(rig.exit(run)).digest
        == request_digest(request("monitor", parameters={"ip": "10.0.0.1"}))
        != request_digest(changed)
    )


def test_after_a_refresh_the_probe_determines_the_running_parameters() -> None:
    """This happens when an address was moved by hand in maintenance mode."""
    rig = ExecutorRig()
    rig.done(request("start", parameters={"ip": "10.0.0.1"}))
    rig.commit(HistoryCleared(request_id="q", node="a", resource="r"))
    rig.done(request("monitor", parameters={"ip": "10.0.0.2"}))
    assert only(rig.commit(request("stop", parameters={})), fx.RunAgent).parameters == {"ip": "10.0.0.2"}


def test_a_change_after_a_refresh_has_not_reached_the_resource() -> None:
    rig = ExecutorRig()
    rig.done(request("start", parameters={"ip": "10.0.0.1"}))
    rig.commit(HistoryCleared(request_id="q", node="a", resource="r"))
    changed = request("monitor", parameters={"ip": "10.0.0.2"}, meta={AS_STARTED: "true"})
    run = only(rig.commit(changed), fx.RunAgent)
    assert run.parameters == {"ip": "10.0.0.1"}
    assert result(rig.exit(run)).digest != request_digest(changed)
    assert only(rig.commit(request("stop", parameters={})), fx.RunAgent).parameters == {"ip": "10.0.0.1"}


@pytest.mark.parametrize("is_new", [False, True], ids=["same manager", "new manager"])
def test_a_deleted_resource_is_probed_and_stopped_with_its_old_definition(is_new: bool) -> None:
    rig = ExecutorRig()
    rig.done(request("start", parameters={"ip": "10.0.0.1"}))
    if is_new:
        former, rig = rig, ExecutorRig()
        rig.executor.restore_activating_requests(former.executor.activating_requests())
    rig.commit(HistoryCleared(request_id="q", node="a", resource="r"))
    bare = {"crm_feature_set": "3.16.1"}
    run = only(rig.commit(request("stop", parameters=bare)), fx.RunAgent)
    assert run.parameters == {"ip": "10.0.0.1"}
    rig.exit(run, 1)
    run = only(rig.commit(request("monitor", parameters=bare)), fx.RunAgent)
    assert run.parameters == {"ip": "10.0.0.1"}


def test_another_agent_under_the_same_name_is_not_probed_with_the_old_parameters() -> None:
    rig = ExecutorRig()
    rig.done(request("start", parameters={"ip": "10.0.0.1"}))
    assert only(rig.commit(request("monitor", agent="other", parameters={})), fx.RunAgent).parameters == {}


def test_a_stop_after_a_reload_gets_the_reloaded_parameters() -> None:
    rig = ExecutorRig()
    rig.done(request("start", parameters={"ip": "10.0.0.1"}))
    rig.done(request("reload-agent", parameters={"ip": "10.0.0.2"}))
    assert only(rig.commit(request("stop", parameters={})), fx.RunAgent).parameters == {"ip": "10.0.0.2"}


@pytest.mark.parametrize("known_by", ["start", "monitor"])
def test_a_changed_agent_does_not_inherit_what_the_previous_one_started(known_by: str) -> None:
    rig = ExecutorRig()
    rig.done(request(known_by, agent="Old", parameters={"a": "1"}))
    run = only(rig.commit(request("stop", agent="New", parameters={"b": "2"})), fx.RunAgent)
    assert (run.agent, run.parameters) == ("Old", {"a": "1"})


def test_a_failed_reload_is_soft_but_the_restart_reports_a_hard_error() -> None:
    rig = ExecutorRig()
    rig.done(request("start"))
    steps = (("reload-agent", 6), ("stop", 0), ("start", 6))
    assert [result(rig.done(request(operation), rc)).rc for operation, rc in steps] == [1, 0, 6]
