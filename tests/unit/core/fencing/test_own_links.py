"""A node tells that one of its own links cannot send. If then the last path to it dies, the other one knows that it need not wait."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.fencing.race import FAULTY_LINKS_ATTRIBUTE, LINK_FAULT_DURATION_NS, RESUBMIT_NS, has_reported_fault
from quorate.model import entries
from quorate.model.cib.private import set_private_attribute
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.simulation.campaigns.random_faults.cluster import PlannedCluster
from quorate.simulation.campaigns.random_faults.pairs import plan_for_script
from quorate.simulation.campaigns.random_faults.plan import single_service_configuration

from .fencer_helpers import lost, rig_with
from .race_helpers import HEAD_START_MS, first_shot_ms, half

NO_CARRIER = group.Diagnosis(code="send-error", peer=None, link="net0", fields={"cause": "eth0 has no carrier"})
HEARD = group.LinkChanged(peer=NodeId(2), link="net0", up=True, cause="beats heard")


def test_who_has_told_a_fault_is_not_waited_for_and_waits_itself() -> None:
    shots = {}
    for node in ("n1", "n2"):
        rig = half(node, serves="n1")
        set_private_attribute(rig.state.cib, "n1", FAULTY_LINKS_ATTRIBUTE, "net0")
        shots[node] = first_shot_ms(rig)
    assert shots == {"n1": 2 * HEAD_START_MS, "n2": 0}


def test_where_both_have_told_one_the_shots_are_a_head_start_apart() -> None:
    """Their direct cable was pulled out first."""
    shots = {}
    for node in ("n1", "n2"):
        rig = half(node, serves="n1")
        for each in ("n1", "n2"):
            set_private_attribute(rig.state.cib, each, FAULTY_LINKS_ATTRIBUTE, "net0")
        shots[node] = first_shot_ms(rig)
    assert shots == {"n1": 2 * HEAD_START_MS, "n2": 3 * HEAD_START_MS}


def test_who_has_a_fault_that_it_could_not_tell_does_not_hurry() -> None:
    """The target has told one, and waits twice the head start."""
    rig = half("n2", serves="n1")
    set_private_attribute(rig.state.cib, "n1", FAULTY_LINKS_ATTRIBUTE, "net0")
    rig.fencer.handle(NO_CARRIER, rig.moment)
    assert first_shot_ms(rig) == 3 * HEAD_START_MS


def told(logged: list[entries.Entry]) -> list[str | None]:
    return [
        entry.value
        for entry in logged
        if isinstance(entry, entries.AttributeUpdate) and entry.name == FAULTY_LINKS_ATTRIBUTE
    ]


def test_a_fault_is_told_once_and_taken_back_when_the_link_works() -> None:
    rig = rig_with()
    rig.carry(rig.fencer.handle(NO_CARRIER, rig.moment))
    assert told(rig.logged) == ["net0"] and has_reported_fault(rig.state.cib, "n1")
    rig.wait(5_000)
    rig.carry(rig.fencer.handle(HEARD, rig.moment))
    rig.wait(RESUBMIT_NS // MILLISECOND)
    assert told(rig.logged) == ["net0", None]
    assert rig.fencer._link_faults.faulty_count(rig.now, rig.state), "the other one may have missed it"
    assert not rig.fencer._link_faults.faulty_count(rig.now + LINK_FAULT_DURATION_NS, rig.state)


def test_a_fault_is_taken_back_though_nobody_could_be_told_when_the_link_worked_again() -> None:
    """The members were just meeting, or the manager has begun anew."""
    rig = rig_with()
    set_private_attribute(rig.state.cib, "n1", FAULTY_LINKS_ATTRIBUTE, "net0")
    rig.all_online()
    rig.wait(RESUBMIT_NS // MILLISECOND)
    assert told(rig.logged) == [None] and not has_reported_fault(rig.state.cib, "n1")


def test_nothing_is_taken_back_while_somebody_is_lost_who_cannot_hear_it() -> None:
    rig = rig_with()
    rig.carry(rig.fencer.handle(NO_CARRIER, rig.moment))
    lost(rig)
    rig.carry(rig.fencer.handle(HEARD, rig.moment))
    rig.wait(60_000)
    assert told(rig.logged) == ["net0"]
    rig.all_online()
    rig.wait(RESUBMIT_NS // MILLISECOND)
    assert told(rig.logged) == ["net0", None]


def test_if_the_cables_of_the_active_node_are_pulled_one_after_the_other_nobody_waits() -> None:
    cluster = PlannedCluster(1, plan_for_script(("fencing", ())))
    cluster.configuration = single_service_configuration(sorted(cluster.nodes), stonith=True)
    cluster.form()
    cluster.in_fault_phase = True
    (active,) = cluster.owners("service1")
    (other,) = set(cluster.nodes) - {active}
    cluster.allow_fencing()
    pulled = cluster.nodes[active]
    for source, target in ((1, 2), (2, 1)):
        cluster.network.cut(source, target, "net0")
    pulled.on_engine_event(NO_CARRIER)
    cluster.world.run_until(cluster.world.now + SECOND // 2)
    began = cluster.world.now
    for source, target in ((1, 2), (2, 1)):
        cluster.network.cut(source, target, "net1")
    fence = cluster.fence

    def reached(by: str, effect: fx.RunFenceAgent, done: object) -> None:
        if by == other:  # the way to the power switch was pulled out, too
            fence(by, effect, done)  # type: ignore[arg-type]

    cluster.fence = reached  # type: ignore[assignment]
    while cluster.owners("service1") != [other]:
        assert cluster.world.now < began + 3 * SECOND
        cluster.world.run_until(cluster.world.now + 20 * MILLISECOND)
