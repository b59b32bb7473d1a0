"""Tests for which actions take a slot of their node, and which pass the queue."""

import pytest
from msgspec.structs import replace

from tests import build

from .rig import RIGHTS, ControllerRig, cib_with, fencing, operation, synapse


def new_rig(cib=None, rights=RIGHTS):
    rig = ControllerRig(cib)
    rig.rights = rights
    rig.presence(n1="online", n2="online", n3="online")
    rig.situation(cores=(("n1", 1), ("n2", 3), ("n3", 48)))
    return rig


def actions_of(name, count, node="n1", first=1, **options):
    return [operation(number, name, f"r{number}", node, **options) for number in range(first, first + count)]


@pytest.mark.parametrize(("node", "option", "limit"), [("n1", "0", 2), ("n2", "0", 6), ("n3", "0", 64), ("n1", "9", 9)])
def test_the_limit_follows_the_cores_unless_it_is_configured(node, option, limit):
    rig = new_rig(cib_with({"node-action-limit": option}))
    rig.schedule(*map(synapse, actions_of("start", 70, node)))
    assert len(rig.requests()) == limit


def test_a_remote_node_uses_the_slots_of_its_connection_host():
    rig = new_rig()
    rig.schedule(*(synapse(replace(action, router_node="n2")) for action in actions_of("start", 9, "remote")))
    assert len(rig.requests()) == 6


def test_monitors_and_probes_do_not_wait_for_starts():
    rig = new_rig()
    probes, monitors = actions_of("monitor", 5, first=10), actions_of("monitor", 5, first=20, interval_ms=1_000)
    rig.schedule(*map(synapse, actions_of("start", 5) + probes + monitors))
    assert [int(request.resource[1:]) for request in rig.requests()] == [1, 2, 10, 11, 20, 21, 22, 23, 24]


def test_fencing_passes_the_batch_limit():
    rig = new_rig()
    rig.hold = True
    rig.schedule(*map(synapse, [*actions_of("start", 2), fencing(3, "n3")]), batch_limit=1)
    assert list(rig.controller.transition.in_flight_actions) == [1, 3]


def test_a_slot_that_a_migration_may_not_use_goes_to_the_next_action():
    rig = new_rig()
    migrations = [
        operation(n, "migrate_to", f"r{n}", node, CRM_meta_migrate_target="n3") for n, node in ((3, "n1"), (5, "n2"))
    ]
    actions = [*actions_of("start", 2), *migrations, operation(4, "start", "r4", "n1")]
    rig.schedule(*map(synapse, actions), migration_limit=1)
    rig.result(rig.requests()[0].key)
    assert [request.resource for request in rig.requests()] == ["r1", "r2", "r5", "r4"]


@pytest.mark.parametrize(("policy", "count"), [("stop", 70), ("demote", 70), ("ignore", 2)])
def test_without_quorum_the_notifications_before_a_demotion_do_not_queue(policy, count):
    rig = new_rig(rights=replace(RIGHTS, quorate=False, policy=policy))
    demotions = [synapse(operation(100 + n, "demote", f"r{n}", "n1"), n) for n in range(1, 71)]
    rig.schedule(*map(synapse, actions_of("notify", 70)), *demotions)
    assert len(rig.requests()) == count


@pytest.mark.parametrize(
    ("target", "name", "count"),
    [
        ('rsc="r1"', "stop", 5),
        ('rsc="group"', "stop", 5),
        ('rsc="tagged"', "stop", 5),
        ('rsc="other"', "stop", 2),
        ('rsc="r1" rsc-role="Promoted"', "demote", 5),
        ('rsc="r1" rsc-role="Promoted"', "stop", 2),
    ],
)
def test_a_missing_ticket_hurries_only_a_plan_that_it_causes(target, name, count):
    resources = f'<group id="group">{build.primitive("r1")}</group>{build.primitive("other")}'
    tags = '<tags><tag id="tagged"><obj_ref id="group"/></tag></tags>'
    rig = new_rig(build.cib(resources, f'<rsc_ticket id="t" ticket="site" {target}/>', nodes=3, sections=tags))
    rig.schedule(*map(synapse, actions_of(name, 5)))
    assert len(rig.requests()) == count


def test_a_configured_limit_of_one_lets_no_stop_run_beside_a_start():
    rig = new_rig(cib_with({"node-action-limit": "1"}))
    rig.schedule(*map(synapse, actions_of("start", 1) + actions_of("stop", 1, first=2)))
    assert len(rig.requests()) == 1
