"""Test a transition against a simple model, with random graphs, completion orders, failures and aborts."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from quorate.core.controller.slots import ActionSlots
from quorate.core.controller.transition import INFINITY, InFlightAction, Transition
from quorate.model.graph import Action, ActionKind, Graph, Synapse


@st.composite
def graphs(draw: st.DrawFn) -> Graph:
    """Draw an acyclic graph, in which each action waits only for actions with lower numbers."""
    synapses = []
    for number in range(1, draw(st.integers(1, 14)) + 1):
        pseudo = draw(st.booleans())
        action = Action(
            id=number,
            kind=ActionKind.PSEUDO if pseudo else ActionKind.RESOURCE,
            operation=draw(st.sampled_from(["start", "stop", "migrate_to"])),
            key=f"k{number}",
            node=draw(st.sampled_from(["n1", "n2"])),
        )
        inputs = draw(st.lists(st.integers(1, number - 1), unique=True, max_size=3)) if number > 1 else []
        priority = draw(st.sampled_from([0, 0, 0, 5, INFINITY]))
        synapses.append(Synapse(id=number, actions=(action,), inputs=tuple(inputs), priority=priority))
    return Graph(
        synapses=tuple(synapses), batch_limit=draw(st.integers(0, 4)), migration_limit=draw(st.integers(-1, 2))
    )


@given(graphs(), st.data())
def test_order_limits_and_end(graph: Graph, data: st.DataObject) -> None:
    node_limit = data.draw(st.integers(1, 3))
    transition = Transition(graph, 1, "uuid", ActionSlots(configured_limit=node_limit))
    inputs = {synapse.actions[0].id: synapse for synapse in graph.synapses}
    confirmed: set[int] = set()
    started: set[int] = set()
    failed = False
    for _ in range(200):
        for action in transition.fire(lambda action: True):
            synapse = inputs[action.id]
            assert action.id not in started
            assert set(synapse.inputs) <= confirmed
            assert synapse.priority >= transition.abort_priority
            started.add(action.id)
            if action.kind is ActionKind.PSEUDO:
                transition.confirm(action)
                confirmed.add(action.id)
                continue
            transition.begin(InFlightAction(action=action, key=transition.key(action)))
            flights = [flight.action for flight in transition.in_flight_actions.values()]
            assert not graph.batch_limit or len(flights) <= graph.batch_limit
            same_kind = [
                f
                for f in flights
                if f.node == action.node and (f.operation == "start") == (action.operation == "start")
            ]
            assert len(same_kind) <= node_limit
            moving = sum(other.operation == "migrate_to" and other.node == action.node for other in flights)
            assert graph.migration_limit <= 0 or action.operation != "migrate_to" or moving <= graph.migration_limit
        if not transition.in_flight_actions:
            break
        chosen = data.draw(st.sampled_from(sorted(transition.in_flight_actions)))
        flight = transition.in_flight_actions[chosen]
        assert transition.in_flight_action_for(flight.key) == flight
        what = data.draw(st.sampled_from(["confirm", "confirm", "confirm", "fail", "abort"]))
        if what == "abort":
            transition.abort(data.draw(st.sampled_from([1, INFINITY])), "changed")
            failed = True
        if what == "fail":
            transition.fail(flight.action, "failed")
            failed = True
        else:
            transition.confirm(flight.action)
            confirmed.add(chosen)
    assert not transition.in_flight_actions
    assert transition.unfired_count == len(graph.synapses) - len(started)
    if not failed:
        assert confirmed == set(inputs) and transition.is_over
    if failed:
        assert transition.is_aborted


@given(graphs())
def test_a_refused_action_is_offered_again(graph: Graph) -> None:
    transition = Transition(graph, 1, "uuid")
    offered: list[int] = []

    def never(action: Action) -> bool:
        offered.append(action.id)
        return False

    assert list(transition.fire(never)) == []
    first = sorted(offered)
    offered.clear()
    assert list(transition.fire(never)) == []
    assert sorted(offered) == first


@given(st.integers(1, 12), st.integers(1, 3), st.booleans())
def test_monitors_do_not_queue_behind_waiting_starts(count: int, limit: int, is_batch: bool) -> None:
    synapses = []
    for number in range(0, 2 * count, 2):
        start = Action(id=number, kind=ActionKind.RESOURCE, operation="start", key=f"k{number}", node="n1")
        monitor = Action(
            id=number + 1,
            kind=ActionKind.RESOURCE,
            operation="monitor",
            key=f"k{number + 1}",
            node="n1",
            attributes={"CRM_meta_interval": "10000"},
        )
        synapses += [
            Synapse(id=start.id, actions=(start,), inputs=(), priority=0),
            Synapse(id=monitor.id, actions=(monitor,), inputs=(start.id,), priority=0),
        ]
    graph = Graph(synapses=tuple(synapses), batch_limit=limit if is_batch else 0)
    transition = Transition(graph, 1, "uuid", ActionSlots(configured_limit=0 if is_batch else limit))
    operations = []
    for _ in range(2 * count):
        for action in transition.fire(lambda action: True):
            operations.append(action.operation)
            transition.begin(InFlightAction(action=action, key=transition.key(action)))
        running = [flight.action for flight in transition.in_flight_actions.values()]
        running_starts = sum(action.operation == "start" for action in running)
        assert operations.count("monitor") == operations.count("start") - running_starts
        assert is_batch or running_starts == limit or operations.count("start") == count
        transition.confirm(running[0])
    assert transition.is_over


def synapse_of(number: int, operation: str, node: str, *inputs: int, **meta: str) -> Synapse:
    attributes = {f"CRM_meta_{name}": value for name, value in meta.items()}
    action = Action(
        id=number, kind=ActionKind.RESOURCE, operation=operation, key=f"k{number}", node=node, attributes=attributes
    )
    return Synapse(id=number, actions=(action,), inputs=inputs, priority=0)


def run_in_rounds(transition: Transition) -> list[list[int]]:
    """Return the IDs of the actions that run together, if all actions take the same time."""
    rounds = []
    while not transition.is_over:
        for action in transition.fire(lambda action: True):
            transition.begin(InFlightAction(action=action, key=transition.key(action)))
        assert transition.in_flight_actions
        rounds.append(list(transition.in_flight_actions))
        for in_flight_action in list(transition.in_flight_actions.values()):
            transition.confirm(in_flight_action.action)
    return rounds


def test_the_migration_limit_protects_the_target_too_and_zero_is_no_limit() -> None:
    synapses = tuple(
        synapse_of(number, "migrate_to", f"n{number}", migrate_source=f"n{number}", migrate_target="n3")
        for number in (1, 2)
    )
    assert run_in_rounds(Transition(Graph(synapses=synapses, migration_limit=1), 1, "uuid")) == [[1], [2]]
    assert run_in_rounds(Transition(Graph(synapses=synapses, migration_limit=0), 1, "uuid")) == [[1, 2]]


@given(st.booleans())
def test_a_start_waits_for_its_own_probe_on_a_joining_node_and_for_no_other(is_batch: bool) -> None:
    probes = [synapse_of(number, "monitor", "n2") for number in (1, 2, 3)]
    synapses = (synapse_of(5, "monitor", "n2", 4, interval="10000"), *probes, synapse_of(4, "start", "n2", 3))
    transition = Transition(
        Graph(synapses=synapses, batch_limit=int(is_batch)),
        1,
        "uuid",
        ActionSlots(configured_limit=0 if is_batch else 1),
    )
    assert run_in_rounds(transition) == [[3], [4], [1, 5], [2]]
