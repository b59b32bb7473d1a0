"""Tests for `predict` in the states that the comparison with the simulated cluster does not reach."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.diagnosis.prediction import (
    CibChanges,
    Event,
    Fate,
    LiveState,
    NodeFails,
    NodeIsConfirmedOff,
    NodesStandBy,
    NodesStop,
    Prediction,
    PrimaryImpact,
    ServiceMoves,
    StopFails,
    leader_keys,
    predict,
)
from quorate.model.sentences import say
from tests import build
from tests.unit.diagnosis.doctor.states import APP, DB, POWER, cluster, promoted, resource, up

from .live_states import LEADER, live, with_primary

STOP_N1 = NodesStop(nodes=("n1",))
OTHER = resource("other")


def fates(state: LiveState, event: Event) -> dict[str, tuple[Fate, tuple[str, ...]]]:
    return {service.primitive: (service.fate, service.target_nodes) for service in predict(state, event).services}


@pytest.mark.parametrize("attribute", [LEADER, "shop-primary"])
@pytest.mark.parametrize("event", [STOP_N1, NodeFails(node="n1")])
def test_a_follower_moves_with_the_primary(attribute: str, event: Event) -> None:
    state = with_primary(attribute)
    assert fates(state, event) == {"app": (Fate.MOVES, ("n2",))}
    assert predict(state, event).primaries == (PrimaryImpact(attribute=attribute, node="n1", successor="n2"),)


def test_a_leader_attribute_is_recognized_in_a_cib_alone() -> None:
    state = replace(with_primary(), status=None)
    assert [(key.attribute, key.node, key.successor) for key in leader_keys(state)] == [(LEADER, "n1", "n2")]
    assert fates(state, NodeFails(node="n1")) == {"app": (Fate.MOVES, ("n2",))}


def test_in_standby_the_primary_stays_and_its_follower_stops() -> None:
    state, event = with_primary(), NodesStandBy(nodes=("n1",))
    assert fates(state, event) == {"app": (Fate.STOPS, ())}
    assert [primary.successor for primary in predict(state, event).primaries] == ["n1"]


def test_a_closed_store_takes_no_primary_over() -> None:
    assert fates(with_primary(closed_reason="disk"), STOP_N1) == {"app": (Fate.STOPS, ())}


def test_an_unknown_successor_is_said_to_be_unknown() -> None:
    assert say("prediction.successor-unknown", node="n1") in predict(with_primary(size=3), STOP_N1).unknowns


def test_services_of_a_node_that_cannot_be_fenced_are_blocked_unless_harmless() -> None:
    resources = APP + resource("other", overlap="harmless") + build.device("power", pcmk_host_list="n2 n3")
    state = live(cluster(up("app", "other"), up("power"), resources=resources))
    result = fates(state, NodeFails(node="n1"))
    assert result["app"] == (Fate.BLOCKED, ()) and result["other"][0] is Fate.MOVES
    assert say("prediction.cannot-fence", node="n1") in predict(state, NodeFails(node="n1")).unknowns
    assert fates(state, NodeIsConfirmedOff(node="n1"))["app"][0] is Fate.MOVES


def test_a_failed_stop_takes_the_other_services_of_the_fenced_node_down() -> None:
    state = live(cluster(up("app", "other"), up("power"), resources=APP + OTHER + POWER))
    move = ServiceMoves(resource="app", node="n2")
    assert fates(state, move) == {"app": (Fate.MOVES, ("n2",))}
    prediction = predict(state, StopFails(primitive="app", during=move))
    assert prediction.fenced_nodes == ("n1",)
    assert [(service.primitive, service.fate) for service in prediction.services] == [
        ("app", Fate.MOVES),
        ("other", Fate.MOVES),
    ]


def test_a_failed_stop_blocks_without_fencing() -> None:
    state = live(cluster(up("app", "other"), resources=APP + OTHER, stonith_enabled="false"))
    event = StopFails(primitive="app", during=ServiceMoves(resource="app", node="n2"))
    assert fates(state, event) == {"app": (Fate.BLOCKED, ())} and not predict(state, event).fenced_nodes


@pytest.mark.parametrize(("score", "expected"), [("5", (Fate.MOVES, ("n2",))), ("-1", (Fate.STOPS, ()))])
def test_a_promoted_instance_needs_a_successor_with_a_score(score: str, expected: object) -> None:
    scores = {1: {"master-db": "10"}, 2: {"master-db": score}}
    state = live(cluster(promoted("db"), up("db", "power"), size=2, resources=DB + POWER, attributes=scores))
    assert fates(state, STOP_N1) == {"db": expected}
    assert fates(state, NodesStop(nodes=("n2",))) == {"db": (Fate.SHRINKS, ("n1",))}


def test_what_happens_anyway_is_not_a_consequence() -> None:
    stopped_app = resource("app", target_role="Stopped")
    state = live(cluster(up("app", "other"), up("power"), resources=stopped_app + OTHER + POWER))
    prediction = predict(state, STOP_N1)
    assert [service.primitive for service in prediction.services] == ["other"]
    assert [service.primitive for service in prediction.pending] == ["app"]
    assert not predict(state, CibChanges(cib=state.cib)).services


def test_an_unknown_name_is_not_predicted_as_harmless() -> None:
    prediction = predict(with_primary(), NodesStop(nodes=("n22",)))
    assert prediction == Prediction(unknowns=(say("prediction.no-node", node="n22"),))


def test_only_a_timer_gives_durations_and_the_state_is_not_changed() -> None:
    def time_all(state: LiveState, event: Event, prediction: Prediction) -> Prediction:
        return replace(prediction, services=tuple(replace(service, outage_ms=7) for service in prediction.services))

    state = with_primary()
    xml = state.cib.serialize()
    assert [service.outage_ms for service in predict(state, STOP_N1).services] == [None]
    assert [service.outage_ms for service in predict(state, STOP_N1, time_all).services] == [7]
    assert state.cib.serialize() == xml


def test_a_primary_that_outlasts_the_store_is_replaced_only_if_its_node_is_off() -> None:
    state = with_primary()
    assert state.status is not None
    reports = tuple((node, replace(report, outlasts_store=True)) for node, report in state.status.leader_keys_by_node)
    state = replace(state, status=replace(state.status, leader_keys_by_node=reports))
    assert fates(state, STOP_N1) == {"app": (Fate.STOPS, ())}
    assert fates(state, NodeFails(node="n1")) == {"app": (Fate.MOVES, ("n2",))}
