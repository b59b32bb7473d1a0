"""Tests the rules of docs/dev/scheduler/output.md."""

import pytest

from quorate.core.scheduler import schedule
from quorate.core.scheduler.output.scores import list_score_lines
from quorate.model.cib.digests import parameters_digest
from quorate.model.values import INFINITY
from quorate.tools.simulate.dot import format_dot
from quorate.tools.simulate.summary import resource_changes
from tests.build import NOW, clone, meta, monitored, op, operations, primitive

from .policy_helpers import (
    ABSENT,
    FAILED,
    IN_FLIGHT,
    MONITORED,
    OUTDATED,
    PROMOTED,
    STARTED,
    Calls,
    add_attributes,
    build,
    ran,
)
from .stepping_helpers import location

RELOADABLE = {"op_force_restart": " other ", "op_restart_digest": parameters_digest({})}
NOT_THERE = ran("a", ABSENT)
PREFERENCE = location("a", "n2", 5)


def with_history(resources, *entries, constraints="", **options):
    return build(resources, constraints, n1=ran("a", *entries), n2=NOT_THERE, **options)


@pytest.mark.parametrize(
    ("entries", "tasks"),
    [
        ((STARTED, MONITORED), ()),
        ((MONITORED, STARTED), ("monitor",)),
        ((STARTED, MONITORED | IN_FLIGHT), ("monitor",)),
        ((STARTED, MONITORED | OUTDATED), ("monitor",)),
        ((STARTED | OUTDATED | RELOADABLE, MONITORED), ("reload-agent", "monitor")),
        ((STARTED | OUTDATED, MONITORED), ("stop", "start", "monitor")),
    ],
)
def test_the_mildest_remedy_is_chosen(entries, tasks):
    calls, names = Calls(with_history(monitored("a"), *entries)), [f"a {task} n1" for task in tasks]
    assert set(calls.by_name) == set(names)
    assert calls.in_order(*names)


def test_a_resource_that_moves_is_not_reloaded():
    root = with_history(primitive("a"), STARTED | OUTDATED | RELOADABLE, constraints=PREFERENCE)
    assert Calls(root).changes == {"a stop n1", "a start n2"}


def test_the_history_of_another_agent_is_deleted_during_the_restart():
    calls = Calls(with_history(primitive("a", agent="ocf:heartbeat:apache"), STARTED))
    assert calls.in_order("a stop n1", "a delete n1", "a start n1")
    assert calls.in_order("a delete n2", "a start n1")


@pytest.mark.parametrize(
    ("resource", "options", "changes"),
    [
        (primitive("a"), {}, {"a cancel n1"}),
        (primitive("a"), {"stop_orphan_actions": "false"}, set()),
        (monitored("a", meta("a", maintenance="true")), {}, {"a cancel n1"}),
        (monitored("a", meta("a", is_managed="false")), {}, set()),
    ],
)
def test_only_an_unwanted_monitor_is_cancelled(resource, options, changes):
    assert Calls(with_history(resource, STARTED, MONITORED, **options)).changes == changes


def test_a_monitor_of_the_stopped_role_changes_places_with_its_resource():
    watched = ran("a", ABSENT, ABSENT | MONITORED)
    calls = Calls(
        build(primitive("a", operations(op("a", role="Stopped"))), PREFERENCE, n1=ran("a", STARTED), n2=watched)
    )
    assert calls.in_order("a cancel n2", "a start n2")
    assert calls.in_order("a stop n1", "a monitor n1")
    assert calls.meta("a monitor n1", "op_target_rc") == "7"


def switchover():
    resources = clone("all", monitored("a"), promotable="true", notify="true")
    return add_attributes(
        build(resources, n1=ran("a", PROMOTED), n2=ran("a", STARTED, MONITORED)), "n2", {"master-a": 5}
    )


def test_a_switchover_is_announced_phase_by_phase():
    calls = Calls(switchover())
    actions = {(action.key, action.node): action for action in calls.actions}
    tasks = (
        "pre_notify_demote",
        "demote",
        "post_notify_demote",
        "pre_notify_promote",
        "promote",
        "post_notify_promote",
    )
    for node in ("n1", "n2"):
        chain = [actions[f"a_{task}_0", {"demote": "n1", "promote": "n2"}.get(task, node)] for task in tasks]
        assert all(map(calls.waits, [*chain[1:], calls.by_name["a monitor n1"]], chain))
        assert [action.priority for action in chain] == [0, 0, INFINITY] * 2
        for name, value in {"promoted": "n1", "unpromoted": "n2", "promote": "n2", "stop": " "}.items():
            assert {action.attributes[f"CRM_meta_notify_{name}_uname"] for action in chain} == {value}
    assert calls.in_order("a cancel n2", "a promote n2")


def test_an_instance_is_notified_only_while_it_runs():
    root = build(
        clone("all", monitored("a"), notify="true"), n1=ran("a", STARTED, MONITORED | FAILED), n2=ran("a", STARTED)
    )
    notified = [(action.key, action.node) for action in Calls(root).actions if action.operation == "notify"]
    assert {key for key, node in notified if node == "n1"} == {"a_pre_notify_stop_0", "a_post_notify_start_0"}
    assert sum(node == "n2" for _, node in notified) == 4


@pytest.mark.parametrize(
    ("root", "lines"),
    [
        (with_history(primitive("a"), STARTED), []),
        (with_history(primitive("a"), ABSENT, quorum=False), ["Start n1  due to no quorum (blocked)"]),
        (with_history(primitive("a"), STARTED, quorum=False), ["Stop n1  due to no quorum"]),
        (with_history(primitive("a"), STARTED, constraints=PREFERENCE), ["Move n1 -> n2"]),
        (with_history(monitored("a"), STARTED, MONITORED | FAILED), ["Recover n1"]),
        (with_history(primitive("a"), STARTED | OUTDATED), ["Restart n1  due to resource definition change"]),
        (with_history(primitive("a"), STARTED | OUTDATED | RELOADABLE), ["Reload n1"]),
        (switchover(), ["Demote Promoted -> Unpromoted n1", "Promote Unpromoted -> Promoted n2"]),
    ],
)
def test_the_summary_names_each_change(root, lines):
    assert [f"{line.verb} {line.details}{line.reason}" for line in resource_changes(schedule(root, NOW))] == lines


def test_score_lines_have_pacemakers_format():
    result = schedule(with_history(primitive("a"), ABSENT, constraints=PREFERENCE), NOW)
    assert [line.text for line in list_score_lines(result.cluster, result.placement)] == [
        "pcmk__primitive_assign: a allocation score on n1: 0",
        "pcmk__primitive_assign: a allocation score on n2: 5",
    ]


def test_an_impossible_step_is_drawn_only_on_request():
    plan = schedule(with_history(primitive("a"), ABSENT, quorum=False), NOW).plan
    assert "a_start_0" not in format_dot(plan)
    assert '"a_start_0 n1" [ style=dashed color="red"' in format_dot(plan, with_all_steps=True)
