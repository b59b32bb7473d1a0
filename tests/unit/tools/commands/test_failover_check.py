"""A change that takes a failover away says so, and a stored cycle is named by the status, the doctor and a preview."""

from __future__ import annotations

import pytest

from quorate.console.actions.plan import preview_event
from quorate.diagnosis.doctor import summarize_health, summarize_verdict
from quorate.diagnosis.prediction import LiveState, NodesStandBy
from quorate.model.cib import Cib
from quorate.model.words import in_words
from quorate.tools.commands import failover_check
from quorate.tools.commands.change_check import find_failover_objections
from tests.unit.diagnosis.doctor.failover_helpers import answer, facts_of, pair
from tests.unit.diagnosis.doctor.states import APP, DB, NOW, PING, POWER, WEB, promoted, resource, up


def order(name, first, then, more=""):
    return f'<rsc_order id="{name}" first="{first}" then="{then}" {more}/>'


def state(constraints, resources=APP + WEB + DB + PING + POWER, **options):
    histories = (up("power", "app", "ip", "server", "ping") + promoted("db"), up("db", "ping"))
    scores = {1: {"master-db": "100"}, 2: {"master-db": "10"}}
    return pair(
        *histories, resources=resources, constraints=constraints, attributes=scores, dc_version="quorate-1", **options
    )


def objections(before, after):
    reply = before.reply()
    current = LiveState(cib=Cib.parse(reply.cib), now=NOW, status=reply, settings=facts_of(before).settings)
    found = find_failover_objections(current, Cib.parse(after.reply().cib))
    return [(objection.is_refusal, in_words(objection.message)) for objection in found]


SET = (
    '<rsc_order id="b"><resource_set id="s"><resource_ref id="app"/><resource_ref id="web"/></resource_set></rsc_order>'
)
PROMOTION = order("a", "db-clone", "app", 'first-action="promote" then-action="start"')
PARAMETER = '<instance_attributes id="i"><nvpair id="p" name="fake" value="1"/></instance_attributes>'
STOPS = 'first-action="stop" then-action="stop" symmetrical="false"'
LOOPS = {  # What is stored, what is added, and what the message must name.
    "two orders": (order("a", "web", "app"), order("b", "app", "web"), "app after web (a), web after app (b)"),
    "members": (order("a", "server", "app"), order("b", "app", "ip"), "app after server (a), ip after app (b)"),
    "against a group": ("", order("b", "server", "ip"), "ip after server (b), the order of the members of web"),
    "a set": (order("a", "web", "app"), SET, "web after app (b)"),
    "a clone": (order("a", "ping-clone", "app"), order("b", "app", "ping-clone"), "ping-clone after app (b)"),
    "a promotion": (PROMOTION, order("b", "app", "db-clone", 'then-action="promote"'), "db-clone after app (b)"),
    "stops": (order("a", "web", "app", STOPS), order("b", "app", "web", STOPS), "no move or restart"),
}


@pytest.mark.parametrize("name", LOOPS)
def test_a_new_cycle_is_refused_and_a_known_one_is_not(name):
    stored, added, phrase = LOOPS[name]
    assert [phrase in text for is_refusal, text in objections(state(stored), state(stored + added)) if is_refusal] == [
        True
    ]
    assert objections(state(stored + added), state(stored + added, batch_limit="5")) == []
    assert objections(state(stored + added), state(stored)) == []


def test_a_cycle_is_found_during_maintenance_and_from_a_change_of_members():
    stored, added, _ = LOOPS["two orders"]
    assert objections(state(stored, maintenance_mode="true"), state(stored + added, maintenance_mode="true"))[0][0]
    resources = WEB.replace("</group>", APP + "</group>") + DB + PING + POWER
    assert objections(state(order("a", "app", "ip")), state(order("a", "app", "ip"), resources))[0][0]


@pytest.mark.parametrize(
    ("constraint", "phrase"),
    [
        ('<rsc_location id="ban" rsc="app" node="n2" score="-INFINITY"/>', "app could no longer fail over"),
        ('<rsc_location id="ban" rsc="db-clone" role="Promoted" node="n2" score="-INFINITY"/>', "db-clone could no"),
        ('<rsc_colocation id="apart" rsc="app" with-rsc="web" score="-INFINITY"/>', "app could no longer"),
        ('<rsc_location id="ban" rsc="power" node="n2" score="-INFINITY"/>', "nothing can prove that n1 is off"),
    ],
)
def test_a_change_that_leaves_no_other_node_is_a_warning(constraint, phrase):
    found = objections(state(""), state(constraint))
    assert any(phrase in text for _, text in found) and not any(is_refusal for is_refusal, _ in found)


@pytest.mark.parametrize(
    "constraints",
    [
        PROMOTION + order("b", "app", "web"),
        order("a", "web", "app") + order("b", "app", "web", 'kind="Optional"'),
        '<rsc_location id="near" rsc="app" node="n2" score="INFINITY"/>',
    ],
)
def test_a_harmless_change_raises_no_objection(constraints):
    assert objections(state(""), state(constraints)) == []


def test_a_stored_cycle_is_named_everywhere():
    stored, added, phrase = LOOPS["two orders"]
    looped = state(stored + added)
    reply = looped.reply()
    cib = Cib.parse(reply.cib)
    summary = summarize_verdict(cib, NOW, reply, summarize_health(cib, NOW, reply))
    assert summary.answer.value == "not-ready" and phrase in in_words(summary.message)
    assert answer(facts_of(looped)) == "not-ready prevented order-loop"
    preview = preview_event(LiveState(cib=cib, now=NOW, status=reply), NodesStandBy(nodes=("n1",)))
    assert phrase in preview.loops[0].text and not any("app" in action.text for action in preview.actions)


def test_a_pair_without_fencing_is_told_so():
    unfenced = pair(up("app"), resources=APP, stonith_enabled="false", two_nodes_without_defence="refused")
    assert "fencing-disabled" in answer(facts_of(unfenced)) and "no-other-node" not in answer(facts_of(unfenced))


@pytest.mark.parametrize(
    "resources",
    [APP.replace("</primitive>", PARAMETER + "</primitive>"), APP + resource("new")],
    ids=["a parameter", "a new service"],
)
def test_a_change_that_cannot_affect_a_failover_is_not_played(resources, monkeypatch):
    assert resources != APP
    monkeypatch.setattr(failover_check, "predict_with_transitions", None)
    assert objections(state(""), state("", resources + WEB + DB + PING + POWER)) == []


def test_the_parameters_of_a_fence_device_can_affect_it():
    host_list = PARAMETER.replace('"fake" value="1"', '"pcmk_host_list" value="n2"')
    resources = APP + WEB + DB + PING + POWER.replace("</primitive>", host_list + "</primitive>")
    assert any("nothing can prove" in text for _, text in objections(state(""), state("", resources)))


def test_a_cluster_that_is_too_large_to_play_is_told_so_and_still_refuses_a_cycle(monkeypatch):
    monkeypatch.setattr(failover_check, "EFFORT_MAX", 10)
    stored, added, phrase = LOOPS["two orders"]
    ((is_refusal, text),) = objections(state(""), state(stored))
    assert not is_refusal and "not known whether a failover would still work" in text
    assert any(is_refusal and phrase in text for is_refusal, text in objections(state(stored), state(stored + added)))
