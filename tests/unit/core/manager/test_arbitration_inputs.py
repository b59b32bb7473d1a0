"""Tests with managers and an arbiter: which node continues when they lose contact, and what happens to the other."""

from __future__ import annotations

from typing import Any

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.fencing.watchdog_fencing import WATCHDOG_UNARMED_ATTRIBUTE
from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.arbiters import Arbiter, Operation, Verdict
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import say
from tests.entries import make_request

from .arbitration_inputs_helpers import DELAY, GATE, LOCK, PERSON, WithArbiters
from .requests_helpers import change

HELD = Arbiter(name="lock", kind="lock", always_holds_grant=True)
SUICIDAL = Arbiter(name="gate", kind="reference", options={"addresses": "10.0.0.1", "reboot": "true"})


def test_both_together_need_no_arbiter() -> None:
    nodes = WithArbiters(LOCK)
    nodes.words = {("n1", "lock"): Verdict.SILENT, ("n2", "lock"): Verdict.SILENT}
    nodes.views((1, 2))
    for name in ("n1", "n2"):
        assert nodes.rights(name).may_take_over and nodes.rights(name).quorate


def test_after_a_split_one_node_has_the_grant_and_the_other_stops() -> None:
    nodes = WithArbiters(LOCK)
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    assert nodes.rights("n2").is_decision_pending, "the side that does not lead asks a moment later"
    nodes.later(600)
    one, two = nodes.rights("n1"), nodes.rights("n2")
    assert one.quorate and one.may_fence and one.may_keep_services and not one.may_take_over
    assert not (two.quorate or two.may_fence or two.may_keep_services)
    assert nodes.managers["n2"].state.cib.root.get("have-quorum") == "0"
    assert nodes.told("n1")["arbiters"][0]["counts"] is True
    assert nodes.told("n1")["votes"] == 2 and nodes.told("n2")["votes"] == 1


def test_one_partition_leads_whichever_node_was_offline_before() -> None:
    """The third node has the lowest id. If each partition counted it for the other, both would wait before asking."""
    nodes = WithArbiters(LOCK, count=3)
    nodes.views((1, 2, 3))
    nodes.views((1,), (2, 3))
    nodes.views((2,), (3,))
    assert [nodes.managers[name].arbitration_inputs.arbitration.facts.has_most_services for name in ("n2", "n3")] == [
        True,
        False,
    ]


def test_with_a_silent_arbiter_nobody_serves_after_the_grace_period() -> None:
    nodes = WithArbiters(LOCK)
    nodes.views((1, 2))
    nodes.words = {("n1", "lock"): None, ("n2", "lock"): None}
    nodes.views((1,), (2,))
    for name in ("n1", "n2"):
        rights = nodes.rights(name)
        assert rights.may_keep_services and rights.is_decision_pending and not (rights.may_fence or rights.quorate)
        assert nodes.managers[name].state.cib.root.get("have-quorum") == "1", "nothing is stopped yet"
    nodes.later(2 * LOCK.timeout_ms + 100)
    for name in ("n1", "n2"):
        assert not nodes.rights(name).may_keep_services and not nodes.rights(name).is_decision_pending


def test_when_the_holder_dies_the_other_gets_it_after_the_lease() -> None:
    nodes = WithArbiters(HELD)
    nodes.views((1, 2))
    assert nodes.holder == "n1" == nodes.managers["n1"].situation.dc
    nodes.words = {("n1", "lock"): None}
    nodes.views((1,), (2,))
    assert nodes.rights("n2").may_keep_services and not nodes.rights("n2").may_fence
    nodes.later(HELD.lease_ms + HELD.interval_ms)
    assert nodes.rights("n2").may_fence and nodes.holder == "n2"
    assert not nodes.rights("n1").may_keep_services, "its own clock has told it before"


def test_a_member_does_not_take_the_dcs_grant_into_a_view_of_its_own() -> None:
    nodes = WithArbiters(HELD)
    nodes.views((1, 2))
    nodes.words = {("n2", "lock"): None}
    nodes.views((1,), (2,))
    assert nodes.managers["n2"].arbitration_inputs.arbiter_verdicts(nodes.now).granted_votes == 0
    assert not nodes.rights("n2").may_fence


@pytest.mark.parametrize("arbiter", [LOCK, GATE, SUICIDAL], ids=["lock", "reference", "reboot"])
def test_the_serving_node_keeps_its_rights_when_the_other_manager_hangs(arbiter: Arbiter) -> None:
    nodes = WithArbiters(arbiter, two_node=arbiter is not LOCK)
    nodes.views((1, 2))
    nodes.later(12_000)
    nodes.managers_are(1)
    assert nodes.managers["n1"].state.presence("n2") is Presence.IN_GRACE_PERIOD
    nodes.later(10_000)
    nodes.give("n1", ev.TimerFired(name="controller-grace:n2"))
    nodes.run()
    assert nodes.managers["n1"].state.presence("n2") is Presence.LOST
    assert nodes.rights("n1").may_keep_services and nodes.rights("n1").may_fence
    assert not any(isinstance(effect, fx.StopNode) for effect in nodes.effects["n1"])
    assert not any(isinstance(effect, fx.Report) and effect.code == "quorum-lost" for effect in nodes.effects["n1"])


def test_the_rights_end_with_the_lease() -> None:
    nodes = WithArbiters(LOCK)
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    nodes.words = {("n1", "lock"): Verdict.SILENT}
    nodes.later(LOCK.grant_validity_ms - LOCK.interval_ms)
    assert nodes.rights("n1").may_fence
    nodes.later(LOCK.interval_ms + 200)
    assert not (nodes.rights("n1").may_fence or nodes.rights("n1").may_keep_services)


def test_a_leaving_node_releases_the_grant_first() -> None:
    nodes = WithArbiters(HELD)
    nodes.views((1, 2))
    assert nodes.holder == "n1"
    nodes.give("n1", ev.StopRequested())
    nodes.run()
    nodes.managers["n1"]._outputs.inner_queue.clear()
    committed = ev.EntryCommitted(entry=entries.ShutdownDone(node="n1"), view_index=1, is_own=True)
    nodes.managers["n1"]._outputs.inner_queue.append(committed)
    nodes.give("n1", ev.WallClock(wall_time=1_700_000_001))
    kinds = [type(effect).__name__ for effect in nodes.effects["n1"]]
    assert nodes.questions[-1][1].operation is Operation.RELEASE and nodes.holder == ""
    assert "StopNode" in kinds


@pytest.mark.parametrize("verdict", [Verdict.OBJECTS, Verdict.SILENT])
def test_an_objection_counts_once_a_node_is_lost(verdict: Verdict) -> None:
    nodes = WithArbiters(GATE, two_node=True)
    nodes.words = {("n1", "gate"): verdict, ("n2", "gate"): Verdict.CLEAR}
    nodes.views((1, 2))
    nodes.later(20_000)
    assert nodes.rights("n1").may_take_over
    nodes.views((1,), (2,))
    nodes.later(5_000)
    assert not (nodes.rights("n1").may_keep_services or nodes.rights("n1").may_fence)
    assert nodes.rights("n2").may_keep_services and nodes.rights("n2").may_fence


def test_a_vetoed_node_self_fences_if_so_configured() -> None:
    nodes = WithArbiters(SUICIDAL, two_node=True)
    nodes.words = {("n1", "gate"): Verdict.OBJECTS}
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    stops = [effect for effect in nodes.effects["n1"] if isinstance(effect, fx.StopNode)]
    assert [stop.mode for stop in stops] == ["reboot"] and "gate:objects" in stops[0].cause
    assert not any(isinstance(effect, fx.StopNode) for effect in nodes.effects["n2"])


@pytest.mark.parametrize("verdict", [Verdict.OBJECTS, Verdict.SILENT, None])
def test_a_partition_with_one_well_connected_member_continues(verdict: Verdict | None) -> None:
    """The DC's cable to the router is dead, and the third node loses its power."""
    nodes = WithArbiters(SUICIDAL, count=3)
    nodes.words = {("n1", "gate"): verdict}
    nodes.views((1, 2, 3))
    assert nodes.managers["n1"].situation.dc == "n1"
    nodes.views((1, 2), (3,))
    nodes.later(10_000)
    for name in ("n1", "n2"):
        assert nodes.rights(name).may_keep_services and nodes.rights(name).may_fence
        assert not any(isinstance(effect, fx.StopNode) for effect in nodes.effects[name])
    nodes.words["n2", "gate"] = Verdict.OBJECTS
    nodes.later(10_000)
    for name in ("n1", "n2"):
        assert not nodes.rights(name).may_fence and any(
            isinstance(effect, fx.StopNode) for effect in nodes.effects[name]
        )


def test_a_node_that_boots_alone_and_is_vetoed_does_not_reboot_forever() -> None:
    nodes = WithArbiters(SUICIDAL, two_node=True)
    nodes.words = {("n1", "gate"): Verdict.OBJECTS}
    nodes.views((1,), (2,))
    nodes.later(30_000)
    assert not any(isinstance(effect, fx.StopNode) for effect in nodes.effects["n1"])


@pytest.mark.parametrize("verdict", [Verdict.CLEAR, Verdict.OBJECTS])
def test_services_kept_by_the_demote_policy_are_not_stopped_unless_an_arbiter_objects(verdict: Verdict) -> None:
    nodes = WithArbiters(GATE, count=3, watchdog_ms=15_000)
    nodes.views((1, 2, 3))
    assert set_option(nodes, 1, "no-quorum-policy", "demote") == 0
    replica = make_request(
        key="1:1:0:r", resource="replica", agent_class="lsb", provider=None, agent="x", operation="start"
    )
    nodes.managers["n1"].executor._activity.active[("n1", "replica")] = replica
    nodes.words = {("n1", "gate"): verdict}
    nodes.views((1,), (2, 3))
    nodes.later(20_000)
    done = [type(effect) for effect in nodes.effects["n1"] if isinstance(effect, (fx.RunAgent, fx.StopNode))]
    assert done == ([] if verdict is Verdict.CLEAR else [fx.RunAgent])


def test_a_restarted_manager_gets_its_grace_period() -> None:
    """The surviving node runs the services. Its manager is killed, and the arbiter answers later than the scheduler
    would.
    """
    nodes = WithArbiters(LOCK)
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    assert nodes.rights("n1").quorate
    nodes.words = {("n1", "lock"): None}
    nodes.restart("n1", 1)
    assert nodes.rights("n1").may_keep_services and nodes.rights("n1").is_decision_pending
    nodes.restart("n1", 1)
    assert not nodes.rights("n1").may_keep_services, "one moment for one loss of quorum"


def test_a_node_that_states_no_promise_is_waited_for_as_long_as_earlier_releases_need() -> None:
    nodes = WithArbiters(LOCK, watchdog_ms=15_000)
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    waits = dict(nodes.managers["n1"].situation.self_fence_waits_ms)
    least = 4 * 1_000 + 2 * LOCK.timeout_ms + 20_000 + 10_000 + 15_000
    assert waits == {"n2": least + least // 100 + 1_000}
    assert nodes.managers["n2"].situation.self_fence_waits_ms == (), (
        "without the right to fence there is nothing to wait for"
    )


def set_option(nodes: WithArbiters, serial: int, name: str, value: str, **more: Any) -> int:
    xml = (
        f'<crm_config><cluster_property_set id="p"><nvpair id="p-{name}" name="{name}" value="{value}"/>'
        "</cluster_property_set></crm_config>"
    )
    answer = nodes.ask("n1", change(serial, xml.encode(), **more))
    return int(answer.rc)


def test_without_a_watchdog_only_the_operator_can_say_that_a_node_obeys() -> None:
    nodes = WithArbiters(LOCK)
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    assert nodes.rights("n1").may_fence and nodes.managers["n1"].situation.self_fence_waits_ms == ()


def test_a_node_lost_in_maintenance_mode_does_not_expire_when_that_ends() -> None:
    nodes = WithArbiters(LOCK, watchdog_ms=15_000)
    nodes.views((1, 2))
    assert set_option(nodes, 1, "maintenance-mode", "true") == 0
    nodes.views((1,), (2,))
    nodes.later(200)
    assert nodes.rights("n1").may_fence and nodes.managers["n1"].situation.self_fence_waits_ms == ()
    assert set_option(nodes, 2, "maintenance-mode", "false", forced=True) == 0
    nodes.later(200)
    assert nodes.managers["n1"].situation.self_fence_waits_ms == ()
    nodes.restart("n1", 1)
    assert nodes.rights("n1").may_fence and nodes.managers["n1"].situation.self_fence_waits_ms == ()


def test_no_lapse_of_a_node_whose_watchdog_is_not_armed() -> None:
    nodes = WithArbiters(LOCK, watchdog_ms=15_000)
    nodes.views((1, 2))
    asked = protocol.AttributeSet(serial=1, request="w", name=WATCHDOG_UNARMED_ATTRIBUTE, value="1")
    assert nodes.ask("n2", asked).rc == 0
    assert say("manager.watchdog-unarmed", node="n2") in nodes.ask("n1", protocol.StatusQuery(serial=2)).banner_messages
    nodes.views((1,), (2,))
    nodes.later(200)
    assert nodes.rights("n1").may_fence and nodes.managers["n1"].situation.self_fence_waits_ms == ()


def lapse_begins(nodes: WithArbiters, name: str) -> dict[str, int]:
    """Return when the self-fencing wait of each lost node began, in seconds relative to now."""
    situation = nodes.managers[name].situation
    waits = dict(situation.self_fence_waits_ms)
    return {lost: (at - nodes.now) // SECOND - waits[lost] // 1_000 for lost, at in situation.self_fence_deadlines}


def test_a_node_that_was_isolated_does_not_count_from_its_own_loss() -> None:
    """n1 was isolated for 100 s. Until now, n3 was with n2, which therefore had its rights."""
    nodes = WithArbiters(count=3, watchdog_ms=15_000)
    nodes.views((1, 2, 3))
    nodes.views((1,), (2, 3))
    nodes.now += 100 * SECOND
    nodes.views((1, 3), (2,))
    assert nodes.managers["n1"].situation.dc == "n1" and nodes.rights("n1").may_fence
    assert lapse_begins(nodes, "n1") == {"n2": 0}


def test_a_node_that_joins_a_majority_extends_no_self_fencing_wait() -> None:
    nodes = WithArbiters(count=5, watchdog_ms=15_000)
    nodes.views((1, 2, 3, 4, 5))
    nodes.views((1, 2, 3, 4), (5,))
    nodes.now += 10 * SECOND
    nodes.views((1, 2, 3), (4,), (5,))
    nodes.now += 10 * SECOND
    nodes.views((1, 2, 3, 4), (5,))
    assert lapse_begins(nodes, "n1") == {"n5": -20}


def test_expiry_is_not_sound_where_each_of_two_nodes_may_continue() -> None:
    nodes = WithArbiters(GATE, two_node=True, watchdog_ms=15_000)
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    assert nodes.rights("n1").may_fence and nodes.managers["n1"].situation.self_fence_waits_ms == ()


def test_an_operator_decision_goes_through_the_log() -> None:
    nodes = WithArbiters(PERSON, two_node=True)
    nodes.views((1, 2))
    refused = nodes.ask("n1", protocol.FailoverDecisionRequest(serial=1, request="w0", node="n2", decision="now"))
    assert (refused.rc, refused.localized_message) == (107, say("refusals.is-alive", node="n2"))
    nodes.views((1,), (2,))
    assert nodes.managers["n1"].situation.postponed_nodes == ("n2",)
    reply = nodes.ask("n1", protocol.FailoverDecisionRequest(serial=2, request="w1", node="n2", decision="no"))
    assert reply.rc == 0 and nodes.managers["n1"].situation.postponed_nodes == ("n2",)
    reply = nodes.ask("n1", protocol.FailoverDecisionRequest(serial=3, request="w2", node="n2", decision="now"))
    assert reply.rc == 0 and nodes.managers["n1"].situation.postponed_nodes == ()
    nodes.views((1, 2))
    assert nodes.managers["n1"].state.record("n2").failover_decision == "", "it was for that loss"


def test_a_restarted_manager_knows_the_operators_decision() -> None:
    nodes = WithArbiters(DELAY, two_node=True)
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    reply = nodes.ask("n1", protocol.FailoverDecisionRequest(serial=1, request="w", node="n2", decision="no"))
    assert reply.rc == 0
    nodes.restart("n1", 1)
    nodes.later(30_000)
    assert nodes.rights("n1").may_fence and nodes.managers["n1"].situation.postponed_nodes == ("n2",)


def test_a_restarted_manager_accepts_the_answer_to_the_earlier_question() -> None:
    nodes = WithArbiters(PERSON, two_node=True)
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    record = nodes.managers["n1"].state.nodes["n2"]
    nodes.restart("n1", 1)
    asked = {"node": "n2", "decision": "now", "boot_id": record.boot_id, "refuse_repeat": True}
    assert (
        nodes.ask(
            "n1", protocol.FailoverDecisionRequest(serial=1, request="w", loss_number=record.loss_count, **asked)
        ).rc
        == 0
    )
    assert nodes.managers["n1"].situation.postponed_nodes == ()


def test_a_delay_does_not_restart_with_the_manager() -> None:
    nodes = WithArbiters(DELAY, two_node=True)
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    for _ in range(2):
        nodes.later(9_000)
        nodes.restart("n1", 1)
    assert nodes.managers["n1"].situation.postponed_nodes == ("n2",)
    nodes.later(2_100)
    assert nodes.managers["n1"].situation.postponed_nodes == ()


def test_an_answer_about_an_earlier_loss_is_refused() -> None:
    nodes = WithArbiters(PERSON)
    for _ in range(2):
        nodes.views((1, 2))
        nodes.views((1,), (2,))
    record = nodes.managers["n1"].state.nodes["n2"]
    assert record.loss_count == 2
    asked = {"node": "n2", "decision": "now", "boot_id": record.boot_id, "refuse_repeat": True}
    old = nodes.ask("n1", protocol.FailoverDecisionRequest(serial=1, request="old", loss_number=1, **asked))
    assert (old.rc, old.localized_message) == (107, say("refusals.lost-again", node="n2"))
    assert nodes.ask("n1", protocol.FailoverDecisionRequest(serial=2, request="new", loss_number=2, **asked)).rc == 0


def test_a_grant_satisfies_wait_for_all() -> None:
    nodes = WithArbiters(LOCK, wait_for_all=True)
    nodes.views((1,), (2,))
    assert [nodes.rights(name).may_fence for name in ("n1", "n2")].count(True) == 1


def test_losing_the_engine_ends_all_grants() -> None:
    nodes = WithArbiters(LOCK)
    nodes.views((1, 2))
    nodes.views((1,), (2,))
    nodes.give("n1", ev.FromEngine(event=group.EngineDied(cause="killed")))
    assert nodes.managers["n1"].arbitration_inputs.arbiter_verdicts(nodes.now).granted_votes == 0
    assert nodes.managers["n1"].state.presence("n2") is Presence.LOST
