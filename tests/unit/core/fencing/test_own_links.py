"""Tests for a node that reports that one of its own links cannot send. If its last link then fails, the other node
knows that it need not delay fencing.
"""

from __future__ import annotations

from quorate.campaigns.random_faults.cluster import PlannedCluster
from quorate.campaigns.random_faults.pairs import plan_for_script
from quorate.campaigns.random_faults.plan import single_service_configuration
from quorate.core import effects as fx
from quorate.core.fencing.race import FAULTY_LINKS_ATTRIBUTE, LINK_FAULT_DURATION_NS, RESUBMIT_NS, has_reported_fault
from quorate.model import entries
from quorate.model.cib.private import set_private_attribute
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND, NodeId

from .fencer_helpers import lost, rig_with
from .race_helpers import HEAD_START_MS, first_shot_ms, half

NO_CARRIER = group.Diagnosis(code="send-error", peer=None, link="net0", fields={"cause": "eth0 has no carrier"})
HEARD = group.LinkChanged(peer=NodeId(2), link="net0", up=True, cause="beats heard")


def test_a_node_that_reported_a_fault_is_fenced_without_delay_and_delays_its_own_fencing() -> None:
    command_times = {}
    for node in ("n1", "n2"):
        rig = half(node, serves="n1")
        set_private_attribute(rig.state.cib, "n1", FAULTY_LINKS_ATTRIBUTE, "net0")
        command_times[node] = first_shot_ms(rig)
    assert command_times == {"n1": 2 * HEAD_START_MS, "n2": 0}


def test_if_both_reported_a_fault_their_commands_are_one_fencing_delay_apart() -> None:
    """The direct cable between the nodes was pulled first."""
    command_times = {}
    for node in ("n1", "n2"):
        rig = half(node, serves="n1")
        for name in ("n1", "n2"):
            set_private_attribute(rig.state.cib, name, FAULTY_LINKS_ATTRIBUTE, "net0")
        command_times[node] = first_shot_ms(rig)
    assert command_times == {"n1": 2 * HEAD_START_MS, "n2": 3 * HEAD_START_MS}


def test_a_node_with_a_fault_that_it_could_not_report_keeps_its_delay() -> None:
    """The target has reported a fault, and waits twice the fencing delay."""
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


def test_a_fault_is_reported_once_and_withdrawn_when_the_link_works() -> None:
    rig = rig_with()
    rig.carry(rig.fencer.handle(NO_CARRIER, rig.moment))
    assert told(rig.logged) == ["net0"] and has_reported_fault(rig.state.cib, "n1")
    rig.wait(5_000)
    rig.carry(rig.fencer.handle(HEARD, rig.moment))
    rig.wait(RESUBMIT_NS // MILLISECOND)
    assert told(rig.logged) == ["net0", None]
    assert rig.fencer._link_faults.faulty_count(rig.now, rig.state), "the other one may have missed it"
    assert not rig.fencer._link_faults.faulty_count(rig.now + LINK_FAULT_DURATION_NS, rig.state)


def test_a_fault_is_withdrawn_even_if_that_was_impossible_when_the_link_recovered() -> None:
    """The link recovered while a view was forming, or the manager has restarted."""
    rig = rig_with()
    set_private_attribute(rig.state.cib, "n1", FAULTY_LINKS_ATTRIBUTE, "net0")
    rig.all_online()
    rig.wait(RESUBMIT_NS // MILLISECOND)
    assert told(rig.logged) == [None] and not has_reported_fault(rig.state.cib, "n1")


def test_no_fault_is_withdrawn_while_a_lost_node_cannot_learn_of_it() -> None:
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
        if by == other:  # the cable to the fence device was pulled too
            fence(by, effect, done)  # type: ignore[arg-type]

    cluster.fence = reached  # type: ignore[assignment]
    while cluster.owners("service1") != [other]:
        assert cluster.world.now < began + 3 * SECOND
        cluster.world.run_until(cluster.world.now + 20 * MILLISECOND)
