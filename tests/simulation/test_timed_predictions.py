"""Simulations start from the live state: places, roles, scores, offline nodes and the store's primary."""

from __future__ import annotations

import pytest

from quorate.analysis.incidents.facts import Fact, FactKind
from quorate.analysis.prediction import EventSimulation
from quorate.analysis.proof.proof import form_cluster, prove
from quorate.analysis.proof.remedies import find_remedies
from quorate.analysis.proof.times import ActionDurations, longest_durations, usual_durations
from quorate.analysis.proof.verdicts import FaultOutcome
from quorate.analysis.update.plan import UpdatePlan
from quorate.analysis.update.predicted import predict_update
from quorate.diagnosis.prediction import (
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
from quorate.model.ids import MILLISECOND
from quorate.model.settings import Settings
from quorate.model.update import NodeUpdateTurn, UpdateRun
from quorate.simulation.node import WALL_EPOCH

from .lived import DATABASE, FOLLOWS, HOME, STORE, TIMES, running
from .proved import cib, devices, given, pairs, service, settings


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


def test_an_update_is_simulated_through_the_switchover(following: Cib) -> None:
    turns = (NodeUpdateTurn(node="db2", has_work=True), NodeUpdateTurn(node="db1", has_work=True))
    run = UpdateRun(id="r", requested_by="root", began_at=WALL_EPOCH, node_turns=turns)
    plan = UpdatePlan(run=run, node_turns=turns, surveys={}, risks={}, objections=())
    prediction = predict_update(given(following, STORE), plan, WALL_EPOCH)
    (move,) = prediction.moves
    assert not prediction.problem and (move.node, move.origin_nodes, move.target_nodes) == ("db1", ("db1",), ("db2",))
    assert 4_000 <= move.outage_ms <= 6_000


def test_actions_take_their_usual_time_on_each_node() -> None:
    facts = [
        Fact(
            at=at_ms * MILLISECOND,
            kind=kind,
            node=node,
            resource="web",
            operation="start",
            duration_ns=ms * MILLISECOND,
        )
        for node, durations_ms in (("db1", (900, 9_000, 1_000)), ("db2", (3_000,)))
        for ms in durations_ms
        for kind, at_ms in ((FactKind.ACTION_STARTED, 0), (FactKind.ACTION_COMPLETED, ms + 100))
    ]
    durations = ActionDurations(cib(service("web")), {**longest_durations(facts), **usual_durations(facts)})
    assert [durations.duration_ns("web", "start", "Dummy", node) // MILLISECOND for node in ("db1", "db2")] == [
        1_100,
        3_100,
    ]
    assert durations.longest_ms("web", "start", "Dummy") == 9_000


def test_a_bundle_is_timed_from_the_host_of_its_container() -> None:
    box = f'<bundle id="box"><podman image="x"/><network control-port="3121"/>{service("inner")}</bundle>'
    (impact,) = timed(running(cib(devices(), box), {"box": "db2"}), NodesStandBy(nodes=("db2",))).services
    assert impact.origin_nodes == ("db2",) and impact.outage_ms is not None and impact.outage_ms > 2_000


@pytest.mark.parametrize(
    ("delay_ms", "result_at_ms", "reported_ms"), [(10_000, 4_000, 0), (2_000, 4_000, 0), (10_000, 15_000, 4_000)]
)
def test_a_fence_device_takes_the_same_time_whether_or_not_its_delay_was_skipped(
    delay_ms: int, result_at_ms: int, reported_ms: int
) -> None:
    facts = [
        Fact(at=0, kind=FactKind.FENCING_REQUESTED, key="f", fencing_delay_ns=delay_ms * MILLISECOND),
        Fact(
            at=result_at_ms * MILLISECOND,
            kind=FactKind.FENCED,
            key="f",
            actor="power",
            duration_ns=reported_ms * MILLISECOND,
        ),
    ]
    assert ActionDurations(cib(), usual_durations(facts)).fencing_ms("power") == 4_000
