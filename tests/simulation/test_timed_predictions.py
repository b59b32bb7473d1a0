"""Simulations start from the live state: places, roles, scores, offline nodes and the store's primary."""

from __future__ import annotations

import pytest

from quorate.analysis.prediction import EventSimulation
from quorate.analysis.proof.proof import form_cluster, prove
from quorate.analysis.proof.remedies import find_remedies
from quorate.analysis.proof.verdicts import FaultOutcome
from quorate.core.prediction import (
    CibChanges,
    Event,
    LiveState,
    NodeFails,
    NodesStandBy,
    NodesStop,
    Prediction,
    ServiceMoves,
    StopFails,
    predict,
)
from quorate.model.cib import Cib, status
from quorate.model.settings import Settings
from quorate.simulation.node import WALL_EPOCH

from .proved import cib, clone, devices, given, pairs, service, settings

STORE = settings(more='[store]\nnodes = ["db1", "db2"]\n')
LEADER = "service-main-leader"
FOLLOWS = (
    '<rsc_location id="at-primary" rsc="web"><rule id="r" score="-INFINITY">'
    f'<expression id="e" attribute="{LEADER}" operation="not_defined"/></rule></rsc_location>'
)
HOME = '<rsc_location id="home" rsc="web" node="db1" score="50"/>'
DATABASE = clone("db-clone", service("db", agent="Stateful"), promotable="true")
TIMES = {("web", "start"): 3_000, ("web", "stop"): 1_000, ("db", "promote"): 2_000, ("db", "demote"): 1_000}


def running(configuration: Cib, moves: dict[str, str], chosen: Settings | None = None) -> Cib:
    """Return the CIB of a cluster that has run the configuration, after moves whose constraints were cleared again."""
    chosen = chosen or settings()
    simulation = EventSimulation(TIMES)
    state = LiveState(cib=form_cluster(chosen, configuration, TIMES)[0].copy_cib(), now=WALL_EPOCH, settings=chosen)
    for resource, node in moves.items():
        predict(state, ServiceMoves(resource=resource, node=node), simulation.time_outages)
        state = simulation.state_afterwards(state) or state
    for location in state.cib.configuration.xpath("constraints/*[starts-with(@id, 'cli-')]"):
        location.getparent().remove(location)
    return state.cib.copy()


def timed(live: Cib, event: Event, chosen: Settings | None = None) -> Prediction:
    state = LiveState(cib=live, now=WALL_EPOCH, settings=chosen or settings())
    return predict(state, event, EventSimulation(TIMES).time_outages)


def codes(prediction: Prediction) -> set[str]:
    return {message.code for message in prediction.unknowns if not isinstance(message, str)}


@pytest.fixture(scope="module")
def moved() -> Cib:
    return running(cib(devices(), service("web"), constraints=HOME), {"web": "db2"})


@pytest.fixture(scope="module")
def following() -> Cib:
    return running(cib(devices(), service("web"), constraints=FOLLOWS), {}, STORE)


def test_the_simulation_keeps_the_present_place_without_a_constraint(moved: Cib) -> None:
    cluster, is_idle = form_cluster(settings(), moved)
    assert is_idle and cluster.owners("web") == ["db2"] and not cluster.misplaced_services()
    assert [location.get("id") for location in cluster.copy_cib().configuration.iter("rsc_location")] == ["home"]


@pytest.mark.parametrize(
    ("event", "shortest_ms", "longest_ms"),
    [
        (ServiceMoves(resource="web", node="db1"), 4_000, 4_500),
        (NodesStandBy(nodes=("db2",)), 4_000, 4_500),
        (NodesStop(nodes=("db2",)), 4_000, 4_500),
        (NodeFails(node="db2"), 8_000, 12_000),
        (NodeFails(node="db2", requester="db1"), 5_000, 7_000),
        (StopFails(primitive="web", during=ServiceMoves(resource="web", node="db1")), 8_000, 12_000),
    ],
)
def test_an_outage_is_timed_from_the_present_place(moved: Cib, event: Event, shortest_ms: int, longest_ms: int) -> None:
    prediction = timed(moved, event)
    (impact,) = prediction.services
    assert impact.outage_ms is not None and shortest_ms <= impact.outage_ms <= longest_ms, prediction
    assert ("timing.fencing-assumed" in codes(prediction)) == bool(prediction.fenced_nodes)


def test_a_change_of_a_parameter_is_timed(moved: Cib) -> None:
    changed = moved.serialize().replace(
        b'<operations><op id="web-m"',
        pairs("w", "instance_attributes", ip="1").encode() + b'<operations><op id="web-m"',
    )
    (impact,) = timed(moved, CibChanges(cib=Cib.parse(changed))).services
    assert impact.outage_ms == pytest.approx(4_200, abs=300)


def test_a_state_that_cannot_be_reproduced_is_not_timed(moved: Cib) -> None:
    """The cluster is about to move the service home, so no idle cluster has it on db2."""
    leaving = Cib.parse(moved.serialize().replace(b'score="50"', b'score="5000"'))
    prediction = timed(leaving, NodesStandBy(nodes=("db1", "db2")))
    assert all(impact.outage_ms is None for impact in prediction.services)
    assert form_cluster(settings(), leaving)[0].misplaced_services() == ("web",)
    prediction = EventSimulation(TIMES).time_outages(
        LiveState(cib=leaving, now=WALL_EPOCH, settings=settings()),
        event := NodesStandBy(nodes=("db2",)),
        predict(LiveState(cib=moved, now=WALL_EPOCH), event),
    )
    assert prediction.services[0].outage_ms is None and "timing.misplaced" in codes(prediction)


def test_an_unmanaged_service_runs_where_it_is(moved: Cib) -> None:
    meta = pairs("w", "meta_attributes", is_managed="false").encode()
    live = Cib.parse(moved.serialize().replace(b'<operations><op id="web-m"', meta + b'<operations><op id="web-m"'))
    assert form_cluster(settings(), live)[0].owners("web") == ["db2"]


def test_the_promoted_role_and_the_scores_are_the_present_ones() -> None:
    live = running(cib(devices(), DATABASE), {"db-clone": "db2"})
    (impact,) = timed(live, ServiceMoves(resource="db-clone", node="db1")).services
    assert impact.origin_nodes == ("db2",) and impact.outage_ms == pytest.approx(3_300, abs=400)
    status.set_attribute(live, "db1", "master-db", "-INFINITY")  # The replica lags.
    proof = prove(settings(), live, jobs=1, seeds_max=1, is_selected=lambda fault: fault.text == "db2 loses power")
    assert proof.verdicts[0].outcome is FaultOutcome.STAYS_DOWN


def test_the_proof_agrees_with_the_prediction(moved: Cib) -> None:
    events: dict[str, Event] = {
        "db1 loses power": NodeFails(node="db1"),
        "db2 loses power": NodeFails(node="db2"),
        "db1 is put into standby": NodesStandBy(nodes=("db1",)),
        "db2 is put into standby": NodesStandBy(nodes=("db2",)),
        "web is moved, its stop fails": StopFails(primitive="web", during=ServiceMoves(resource="web", node="db1")),
    }
    proof = prove(settings(), moved, jobs=1, seeds_max=1, is_selected=lambda fault: fault.text in events)
    assert {verdict.text: verdict.affected_services for verdict in proof.verdicts} == {
        text: tuple(impact.primitive for impact in predict(LiveState(cib=moved, now=WALL_EPOCH), event).interrupted)
        for text, event in events.items()
    }
    assert proof.verdicts[-1].outcome is FaultOutcome.OUTAGE and list(proof.verdicts[-1].worst_run.fenced_by) == ["db2"]


def test_a_node_that_is_offline_stays_offline(moved: Cib) -> None:
    live = moved.copy()
    status.erase_node_history_and_attributes(live, "db1")
    status.set_node_state(live, "db1", in_ccm=False, crmd="offline", join="down", expected="down")
    proof = prove(
        settings(),
        live,
        jobs=1,
        seeds_max=1,
        is_selected=lambda fault: fault.text.endswith("1 hangs") or fault.text == "db2 loses power",
    )
    assert proof.offline_nodes == ("db1",) and not proof.misplaced_services
    assert [(verdict.text, verdict.outcome) for verdict in proof.verdicts] == [
        ("db2 loses power", FaultOutcome.ALL_DOWN)
    ]


def test_an_address_follows_the_primary_in_every_fault(following: Cib) -> None:
    texts = ("db1 loses power", "db1 hangs", "db1 is cut off from every network", "db1 is put into standby")
    proof = prove(STORE, following, jobs=1, seeds_max=1, is_selected=lambda fault: fault.text in texts)
    assert {verdict.text: verdict.worst_run.placement["web"] for verdict in proof.verdicts} == {
        **dict.fromkeys(texts, ("db2",)),
        "db1 is put into standby": (),
    }
    assert not any(
        "at-primary" in line
        for remedy in find_remedies(given(following, STORE), proof, 1).values()
        for line in remedy.lines
    )


def test_the_election_is_timed_and_named_as_assumed(following: Cib) -> None:
    prediction = timed(following, NodeFails(node="db1"), STORE)
    assert prediction.primaries[0].outage_ms == pytest.approx(9_000, abs=1_500)
    assert prediction.services[0].outage_ms == pytest.approx(10_500, abs=1_500)
    assert "timing.election-assumed" in codes(prediction)


def test_a_remedy_says_what_it_interrupts(moved: Cib) -> None:
    ban = b'<rsc_location id="cli-ban-web-on-db1" rsc="web" node="db1" score="-INFINITY"/></constraints>'
    live = Cib.parse(moved.serialize().replace(b'score="50"', b'score="5000"').replace(b"</constraints>", ban))
    proof = prove(settings(), live, jobs=1, seeds_max=1, is_selected=lambda fault: fault.text == "db2 loses power")
    (remedy,) = find_remedies(given(live), proof, 1).values()
    assert remedy.lines == ("crm resource clear web", "# this interrupts web once, so choose the time")
