"""Tests for the steps of a rolling update, the operator's requests, and the updater of a node. Each is a pure
function.
"""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from quorate.core.replication.guard import INTERNAL_CLIENT_NAME, apply_guarded, hide_internal_sets
from quorate.core.scheduler import schedule
from quorate.core.update import requests, steps
from quorate.core.update.facts import UpdateFacts
from quorate.core.update.status_text import format_status
from quorate.core.update.updater import ClusterUpdateState, TaskResult, UpdateJob, Updater, UpdaterTask
from quorate.model.cib import Cib, Operation
from quorate.model.cib.update_marks import property_set_xml, read_update_state
from quorate.model.messages.update import UpdateChange
from quorate.model.update import (
    NodeUpdateTurn,
    OrderResult,
    PackageSurvey,
    UpdateOptions,
    UpdateRun,
    Updates,
    UpdateStep,
)
from quorate.model.words import LANGUAGES, in_words
from tests.messages import has_message

BOOTS = {"n1": "a", "n2": "b", "n3": "c"}
WELL = UpdateFacts(nodes=tuple(BOOTS), boot_ids=BOOTS, primitives_by_node={"n1": ("web",)}, wall_clock_s=1000)
WITHOUT_N3 = {"n1": "a", "n2": "b"}


def at(step: UpdateStep, **changes: Any) -> UpdateRun:
    """Return an update run that is at `step` for n2."""
    is_touched = step in (
        UpdateStep.INSTALLING,
        UpdateStep.CHECKING,
        UpdateStep.RETURNING,
        UpdateStep.WATCHING,
        UpdateStep.STOPPED,
    )
    turns = (
        NodeUpdateTurn(node="n2", trial_services=("web",), is_suspect=is_touched),
        NodeUpdateTurn(node="n3"),
        NodeUpdateTurn(node="n1"),
    )
    emptied = "n2" if step in (UpdateStep.DRAINING, UpdateStep.INSTALLING, UpdateStep.CHECKING) else ""
    run = UpdateRun(
        id="r",
        requested_by="root",
        began_at=1,
        node_turns=turns,
        step=step,
        order_number=7,
        node="n2",
        drained_node=emptied,
        boot_ids=BOOTS,
        running_primitives=("web",),
        is_approved=True,
        is_download_done=True,
    )
    return replace(run, **changes)


def after(run: UpdateRun, **seen: Any) -> UpdateRun | None:
    following = steps.next_state(Updates(run=run), replace(WELL, **seen))
    return None if following is None else following.run or following.finished_runs[-1]


def told(outcome: Any, boot_id: str = "b", key: str = "r/7", **more: Any) -> dict[str, OrderResult]:
    return {"n2": OrderResult(boot_id=boot_id, order_key=key, outcome=outcome, **more)}


def wished(run: UpdateRun | None, verb: Any, **seen: Any) -> Any:
    request = UpdateChange(
        serial=1, request="x", verb=verb, node_turns=(NodeUpdateTurn(node="n9"),) if run is None else ()
    )
    return requests.apply_request(Updates(run=run), request, replace(WELL, **seen), "root")


@pytest.mark.parametrize(
    ("step", "seen", "cause", "emptied"),
    [
        (UpdateStep.FETCHING, {"step_elapsed_s": 91}, "the updater of n2 does not answer", ""),
        (UpdateStep.WAITING, {"failures": (("n1", "web"),)}, "web has failed on n1", ""),
        (
            UpdateStep.AWAITING_CLEARANCE,
            {"updater_results": told("failed", problem="web has no other node")},
            "n2: web has no other node",
            "",
        ),
        (UpdateStep.DRAINING, {"boot_ids": WITHOUT_N3}, "n3 is not in the cluster", ""),
        (UpdateStep.DRAINING, {"primitives_by_node": {}}, "web did not start on any node other than n2", ""),
        (UpdateStep.DRAINING, {"is_in_maintenance": True}, "maintenance mode", ""),
        (
            UpdateStep.INSTALLING,
            {"updater_results": told("failed", problem="a script")},
            "the update of n2 has failed: a script",
            "n2",
        ),
        (UpdateStep.INSTALLING, {"step_elapsed_s": 1801}, "n2 is not back after 1800 s", "n2"),
        (UpdateStep.CHECKING, {"boot_ids": {**BOOTS, "n2": "new"}}, "n2 was lost after its update", "n2"),
        (UpdateStep.RETURNING, {"failures": (("n2", "web"),)}, "web has failed on n2 after its update", "n2"),
        (UpdateStep.WATCHING, {"boot_ids": {**BOOTS, "n3": "new"}}, "n3 has rebooted unexpectedly", ""),
    ],
)
def test_it_stops_at_the_first_doubt(step: UpdateStep, seen: dict[str, Any], cause: str, emptied: str) -> None:
    run = after(at(step), **seen)
    assert run is not None and (run.step, run.drained_node) == (UpdateStep.STOPPED, emptied)
    assert cause in in_words(format_status(run))


def test_a_node_that_is_out_comes_back_before_the_run_stops_for_another() -> None:
    run = after(at(UpdateStep.INSTALLING), boot_ids={"n1": "a"})
    assert run is not None and run.step is UpdateStep.INSTALLING and run.order_key == "r/7"
    for step, seen in (
        (UpdateStep.CHECKING, told("done")),
        (UpdateStep.RETURNING, told("done", key="r/8")),
        (UpdateStep.WATCHING, {}),
        (UpdateStep.STOPPED, {}),
    ):
        run = after(run, updater_results=seen)
        assert run is not None and run.step is step
    assert (
        not run.drained_node
        and not run.trial_placements
        and has_message(in_words(format_status(run)), "update.missing", node="n3")
    )


def test_a_report_for_another_order_or_from_the_old_boot_does_not_count_as_back() -> None:
    assert after(at(UpdateStep.INSTALLING), updater_results=told("done", key="r/6")) is None
    assert after(at(UpdateStep.INSTALLING), updater_results=told("done", has_rebooted=True)) is None


def test_an_interrupted_installation_is_ordered_once_more() -> None:
    again = after(at(UpdateStep.INSTALLING), updater_results=told("interrupted", "new"))
    assert again is not None and (again.step, again.order_key, again.boot_ids["n2"]) == (
        UpdateStep.INSTALLING,
        "r/8",
        "new",
    )
    last = after(again, updater_results=told("interrupted", "newer", "r/8"))
    assert last is not None and (last.step, last.drained_node) == (UpdateStep.STOPPED, "n2")


@pytest.mark.parametrize(
    ("minute", "has_begun", "step"),
    [
        (22 * 60, False, None),
        (23 * 60 + 30, False, UpdateStep.AWAITING_CLEARANCE),
        (30, True, UpdateStep.AWAITING_CLEARANCE),
        (58, True, UpdateStep.STOPPED),
        (58, False, None),
    ],
)
def test_a_window_over_midnight(minute: int, has_begun: bool, step: UpdateStep | None) -> None:
    run = after(
        at(UpdateStep.WAITING, options=UpdateOptions(window=(23 * 60, 60)), has_started_node=has_begun),
        local_minute_of_day=minute,
    )
    assert (run and run.step) is step


def test_the_run_is_held_after_the_services_were_watched() -> None:
    run, active = at(UpdateStep.WATCHING, options=UpdateOptions(pause_after_nodes=1)), {"n2": ("web",)}
    assert after(run, primitives_by_node=active, step_elapsed_s=29) is None
    held = after(run, primitives_by_node=active, step_elapsed_s=30)
    assert held is not None and held.step is UpdateStep.HELD
    assert wished(held, "resume").run.step is UpdateStep.WAITING  # with the versions that the first node has got


def test_a_complete_node_is_better_than_none() -> None:
    run = at(UpdateStep.STOPPED, drained_node="n2")
    assert after(run, primitives_by_node={}) is None  # its packages may be half installed
    freed = after(
        replace(run, node_turns=(NodeUpdateTurn(node="n2", is_installed=True, is_suspect=True),)), primitives_by_node={}
    )
    assert freed is not None and (freed.step, freed.drained_node) == (UpdateStep.STOPPED, "")


def test_a_request_is_accepted_or_refused_by_the_step_of_the_update() -> None:
    assert has_message(in_words(wished(at(UpdateStep.WAITING), "plan")), "update.another", by="root")
    assert "no node n9" in in_words(wished(None, "plan"))
    assert has_message(in_words(wished(at(UpdateStep.DRAINING), "resume")), "update.not-stopped")
    assert has_message(
        in_words(wished(at(UpdateStep.STOPPED), "resume", failures=(("n2", "web"),))), "update.failed", service="web"
    )
    assert wished(at(UpdateStep.STOPPED, drained_node="n2"), "resume").run.step is UpdateStep.SURVEYING
    assert wished(at(UpdateStep.INSTALLING), "abandon").run.drained_node == "n2"
    assert wished(at(UpdateStep.DRAINING), "abandon").run is None
    assert wished(at(UpdateStep.PLANNED, is_approved=False), "abandon") == Updates()


def test_reboots_take_turns() -> None:
    wanting = {name: OrderResult(boot_id=boot, wants_reboot=True) for name, boot in BOOTS.items()}
    assert steps.next_state(Updates(), replace(WELL, updater_results=wanting, boot_ids=WITHOUT_N3)) is None
    first = steps.next_state(Updates(), replace(WELL, updater_results=wanting))
    assert first is not None and first.reboot_permit is not None and first.reboot_permit.node == "n1"
    assert steps.next_state(first, replace(WELL, updater_results=wanting)) is None
    assert steps.next_state(first, replace(WELL, boot_ids={**BOOTS, "n1": "new"})) == Updates()


@pytest.mark.parametrize("language", LANGUAGES)
def test_every_step_has_a_message(language: str) -> None:
    assert len({in_words(format_status(at(step, stop_reasons=("why",))), language) for step in UpdateStep}) == len(
        UpdateStep
    )


SURVEYED = UpdateJob(order_key="r/1", run_id="r", boot_id="b", survey=PackageSurvey(package_manager="apt"))


def seen_at(run: UpdateRun, stands: bool = True) -> ClusterUpdateState:
    return ClusterUpdateState(updates=Updates(run=run), is_authoritative=stands)


def test_the_updater_leaves_installs_reboots_and_joins() -> None:
    updater, seen = Updater("n2", "b", SURVEYED), seen_at(at(UpdateStep.INSTALLING))
    assert updater.next_task(seen_at(at(UpdateStep.INSTALLING), stands=False)) is None
    assert updater.next_task(seen) is UpdaterTask.LEAVE
    updater.on_task_done(UpdaterTask.LEAVE, TaskResult())
    updater.on_task_done(UpdaterTask.INSTALL, TaskResult(reboot_reason="a kernel"))
    assert updater.next_task(None) is UpdaterTask.REBOOT
    updater = Updater("n2", "new", updater.job)
    for task in (UpdaterTask.CONFIRM, UpdaterTask.JOIN):
        assert updater.next_task(None) is task
        updater.on_task_done(task, TaskResult())
    assert updater.next_task(seen) is None
    assert updater.order_result(seen) == OrderResult(boot_id="new", order_key="r/7", outcome="done", has_rebooted=True)


@pytest.mark.parametrize("boot_id", ["b", "new"])
def test_the_updater_repeats_no_installation_by_itself(boot_id: str) -> None:
    updater, seen = (
        Updater("n2", boot_id, replace(SURVEYED, order_key="r/7", task=UpdaterTask.INSTALL)),
        seen_at(at(UpdateStep.INSTALLING)),
    )
    assert updater.next_task(seen) is UpdaterTask.JOIN
    updater.on_task_done(UpdaterTask.JOIN, TaskResult())
    assert updater.next_task(seen) is None and updater.job.outcome == "interrupted"


@pytest.mark.parametrize(
    "changes", [{"boot_ids": {"n2": "former"}}, {"pending_stop_reason": "n3 is lost"}, {"is_abandon_pending": True}]
)
def test_the_updater_skips_a_void_order(changes: dict[str, Any]) -> None:
    updater = Updater("n2", "b", SURVEYED)
    assert updater.next_task(seen_at(at(UpdateStep.INSTALLING, **changes))) is None and updater.job.outcome == "skipped"


_STATE = '<node_state id="{0}" uname="n{0}" in_ccm="true" crmd="online" join="member" expected="member"/>'
CIB = f"""<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1"><configuration><crm_config>
<cluster_property_set id="o"><nvpair id="o-1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources><primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></resources><constraints/></configuration>
<status>{_STATE.format(1)}{_STATE.format(2)}</status></cib>""".encode()


def write(cib: Cib, updates: Updates) -> int:
    xml = b"<crm_config>" + property_set_xml(updates) + b"</crm_config>"
    return apply_guarded(
        cib, Operation(kind="modify", section="crm_config", xml=xml, allow_create=True, client=INTERNAL_CLIENT_NAME)
    ).rc


def place(document: bytes) -> str:
    result = schedule(Cib.parse(document).root, WELL.wall_clock_s)
    (node,) = result.placement.nodes_of(result.cluster.resources[0])
    return node.name


@pytest.mark.parametrize(
    "changes",
    [
        {"drained_node": "n1"},
        {"node_turns": (NodeUpdateTurn(node="n2", trial_services=("web",), is_trial_started=True),)},
    ],
)
def test_readers_decide_as_the_cluster_does(changes: dict[str, Any]) -> None:
    cib = Cib.parse(CIB)
    assert place(cib.serialize()) == "n1"
    assert write(cib, Updates(serial=1, run=at(UpdateStep.HELD, **changes))) == 0
    own = cib.serialize()
    with hide_internal_sets(cib):
        shown = cib.serialize()
    assert place(own) == place(shown) == "n2"
    assert b"quorate-update" not in shown and cib.serialize() == own


def test_one_step_follows_each_state_and_no_replacement_touches_it() -> None:
    cib, updates = Cib.parse(CIB), Updates(serial=1, run=at(UpdateStep.DRAINING))
    assert write(cib, updates) == 0 and write(cib, Updates(serial=1)) == 103
    backup = CIB[CIB.index(b"<configuration>") : CIB.index(b"<status>")]
    assert apply_guarded(cib, Operation(kind="replace", section="configuration", xml=backup)).rc == 0
    assert read_update_state(cib) == updates


def test_the_nodes_of_primaries_come_last() -> None:
    waiting = at(UpdateStep.WAITING, node="")
    for seen, expected in (
        ({"primary_nodes": ("n2",)}, "n3"),
        ({"promoted_nodes": ("n2",)}, "n3"),
        ({"primary_nodes": ("n2", "n3"), "promoted_nodes": ("n1",)}, "n1"),
    ):
        run = after(waiting, **seen)
        assert run is not None and (run.step, run.node) == (UpdateStep.AWAITING_CLEARANCE, expected)


def test_the_last_node_waits_for_a_switchover_without_a_timeout() -> None:
    options = UpdateOptions(stoppable_primitives=("web",))
    last = at(UpdateStep.WAITING, node="", node_turns=(NodeUpdateTurn(node="n1"),), options=options)
    waiting = after(last, primary_nodes=("n1",))
    assert waiting is not None and "patronictl switchover" in in_words(format_status(waiting))
    assert after(waiting, primary_nodes=("n1",), step_elapsed_s=10**6, is_idle=False) is None
    released = after(waiting, primary_nodes=("n2",), step_elapsed_s=10**6, is_idle=False)
    assert released is not None and released.step is UpdateStep.WAITING and released.order_key != waiting.order_key
    begun = after(released, primary_nodes=("n2",))
    assert begun is not None and (begun.step, begun.node) == (UpdateStep.AWAITING_CLEARANCE, "n1")


@pytest.mark.parametrize("step", [UpdateStep.AWAITING_CLEARANCE, UpdateStep.DRAINING])
def test_a_node_that_gets_the_primary_during_its_turn_takes_services_again(step: UpdateStep) -> None:
    run = after(at(step), primary_nodes=("n2",), updater_results=told("done"))
    assert run is not None and (run.step, run.drained_node) == (UpdateStep.WAITING, "")
