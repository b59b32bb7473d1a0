"""Test properties of the scheduler that hold for every cluster.

It is deterministic, its graph is acyclic, and nothing is left to do after the transition. No intermediate state
violates a constraint, in whatever order independent actions finish.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from copy import deepcopy

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from lxml import etree

from quorate.core.scheduler import schedule, unpack
from quorate.core.scheduler.cluster import Cluster, Role
from quorate.model.graph import Action, ActionKind, Graph
from tests.examples import at_least
from tests.property.scheduler_helpers import NOW, cluster, disturbed, settled
from tests.simulation.regressions import assert_catches, ban_no_futile_placement

SEEDS = st.integers(0, 100_000)
NODES = st.integers(1, 4)


def has_cycle(graph: Graph) -> bool:
    inputs = {action.id: set(synapse.inputs) for synapse in graph.synapses for action in synapse.actions}
    while True:
        ready = [number for number, needs in inputs.items() if not needs & inputs.keys()]
        if not ready:
            return bool(inputs)
        for number in ready:
            del inputs[number]


def sequence(graph: Graph, seed: int) -> Iterator[Action]:
    """Yield the actions in a random order that the graph allows."""
    rng = random.Random(seed)
    actions = {
        action.id: (action, {n for n in synapse.inputs}) for synapse in graph.synapses for action in synapse.actions
    }
    finished: set[int] = set()
    while True:
        ready = sorted(
            n for n, (_, needs) in actions.items() if n not in finished and not needs & actions.keys() - finished
        )
        if not ready:
            return
        number = rng.choice(ready)
        finished.add(number)
        yield actions[number][0]


class Watch(msgspec.Struct):
    """Tracks and checks the state during a transition. `active` maps each primitive to its nodes."""

    cluster: Cluster
    members: dict[str, list[str]] = msgspec.field(default_factory=dict)  # top-level resource -> its primitives' names
    cloned: set[str] = msgspec.field(default_factory=set)
    active: dict[str, set[str]] = msgspec.field(default_factory=dict)
    orders: list[tuple[str, str, str]] = msgspec.field(default_factory=list)
    apart: list[tuple[str, str, str]] = msgspec.field(default_factory=list)
    banned: set[tuple[str, str]] = msgspec.field(default_factory=set)

    def __post_init__(self) -> None:
        for rsc in self.cluster.resources:
            primitives = (
                [rsc] if not rsc.children else [leaf for child in rsc.children for leaf in (child.children or [child])]
            )
            self.members[rsc.id] = sorted({leaf.id.split(":")[0] for leaf in primitives})
            if rsc.clone is not None:
                self.cloned.add(rsc.id)
            for leaf in primitives:
                self.active.setdefault(leaf.id.split(":")[0], set()).update(node.name for node in leaf.running_on)
        for element in self.cluster.cib.find("configuration/constraints"):
            if element.tag == "rsc_order":
                self.orders.append((element.get("id"), element.get("first"), element.get("then")))
            elif element.tag == "rsc_colocation" and element.get("score") == "-INFINITY":
                self.apart.append((element.get("id"), element.get("rsc"), element.get("with-rsc")))
            elif element.tag == "rsc_location" and element.get("score") == "-INFINITY":
                self.banned.add((element.get("rsc"), element.get("node")))

    def places(self, name: str) -> set[str]:
        """Return the nodes on which any part of the resource is active."""
        return set().union(*(self.active[member] for member in self.members[name]))

    def is_up(self, name: str) -> bool:
        return all(self.active[member] for member in self.members[name])

    def holder(self, primitive: str) -> str:
        return next(name for name, members in self.members.items() if primitive in members)

    def take(self, action: Action) -> None:
        if action.kind is not ActionKind.RESOURCE or action.operation not in ("start", "stop", "promote"):
            return
        assert action.resource is not None and action.node is not None
        name = action.resource.split(":")[0]
        holder = self.holder(name)
        if action.operation == "stop":
            for identifier, first, then in self.orders:
                if first == holder and holder not in self.cloned:
                    assert not self.places(then), f"{identifier}: {name} stops on {action.node} while {then} runs"
            self.active[name].discard(action.node)
            return
        if action.operation == "start":
            if holder not in self.cloned:
                assert not self.active[name], f"{name} starts on {action.node} while it runs on {self.active[name]}"
            self.active[name].add(action.node)
        assert (holder, action.node) not in self.banned, f"{name} must not be on {action.node}"
        for identifier, first, then in self.orders:
            if then == holder and action.operation == "start":
                assert self.is_up(first), f"{identifier}: {name} starts before {first}"
        for identifier, one, two in self.apart:
            if holder in (one, two):
                assert not self.places(one) & self.places(two), (
                    f"{identifier}: {one} and {two} are both on {action.node}"
                )


def check_the_way(root: etree._Element, seed: int) -> None:
    result = schedule(root, NOW)
    assert not has_cycle(result.graph)
    watch = Watch(unpack(root, NOW))
    for action in sequence(result.graph, seed):
        watch.take(action)


def check_the_end(root: etree._Element) -> None:
    """Assert that mandatory colocations hold in the settled cluster, and that no primitive is active twice."""
    watch = Watch(unpack(root, NOW))
    for element in root.find("configuration/constraints"):
        if element.tag == "rsc_colocation" and element.get("score") == "INFINITY":
            dependent, primary = element.get("rsc"), element.get("with-rsc")
            assert watch.places(dependent) <= watch.places(primary), (
                f"{element.get('id')}: {dependent} is without {primary}"
            )
    for name, members in watch.members.items():
        for member in members:
            assert name in watch.cloned or len(watch.active[member]) <= 1, f"{member} is active twice"


def placement(root: etree._Element) -> dict[str, str]:
    """Return the next role of each primitive, keyed by "primitive node"."""
    return {
        f"{rsc.id.split(':')[0]} {assignment.node.name}": assignment.role.name
        for rsc, assignment in schedule(root, NOW).placement.assignments.items()
        if assignment.node is not None and assignment.role > Role.STOPPED
    }


def shuffled(root: etree._Element, seed: int) -> etree._Element:
    """Return the same cluster with its elements shuffled wherever their order has no meaning."""
    rng = random.Random(seed)
    result = deepcopy(root)
    for path in (
        "configuration/constraints",
        "configuration/nodes",
        "status",
        "configuration/crm_config/cluster_property_set",
        "status/node_state/transient_attributes/instance_attributes",
        "status/node_state/lrm/lrm_resources",
    ):
        for element in result.iterfind(path):
            children = list(element)
            rng.shuffle(children)
            element[:] = children
    return result


def left_to_do(root: etree._Element) -> list[str]:
    return [
        action.key
        for synapse in schedule(root, NOW).graph.synapses
        for action in synapse.actions
        if action.kind is not ActionKind.PSEUDO
    ]


def come_to_rest(root: etree._Element) -> etree._Element:
    """Return the CIB after its transitions, and assert that nothing is left to do.

    Rarely, a second scheduler run sees what the first could not, such as a tie between nodes that instances break once
    they run, or a promotion after a restart. As in Pacemaker, one more transition then follows, and it must be the
    last.
    """
    result = settled(root)
    if left_to_do(result):
        result = settled(result)
    assert left_to_do(result) == []
    return result


@at_least(60, deadline=None, derandomize=True)
@given(SEEDS, NODES)
def test_deterministic_acyclic_and_settled(seed: int, nodes: int) -> None:
    root = cluster(seed, nodes)
    first = schedule(root, NOW)
    assert schedule(deepcopy(root), NOW).graph == first.graph
    assert not has_cycle(first.graph)
    check_the_end(come_to_rest(root))


def test_a_second_transition_is_rare() -> None:
    needed = [seed for seed in range(60) if left_to_do(settled(cluster(seed, 1 + seed % 4)))]
    assert len(needed) <= 1, needed


@at_least(60, deadline=None, derandomize=True)
@given(SEEDS, NODES, SEEDS)
def test_no_forbidden_state_on_the_way(seed: int, nodes: int, way: int) -> None:
    root = cluster(seed, nodes)
    check_the_way(root, way)


@at_least(60, deadline=None, derandomize=True)
@given(SEEDS, st.integers(2, 4), SEEDS, SEEDS)
def test_a_disturbance_is_answered_without_a_forbidden_state(seed: int, nodes: int, event: int, way: int) -> None:
    root = disturbed(settled(cluster(seed, nodes)), event)
    check_the_way(root, way)
    check_the_end(come_to_rest(root))


@at_least(60, deadline=None, derandomize=True)
@given(SEEDS, NODES, SEEDS)
def test_the_order_in_which_things_are_written_does_not_matter(seed: int, nodes: int, order: int) -> None:
    root = cluster(seed, nodes)
    assert placement(shuffled(root, order)) == placement(root)
    calm = settled(root)
    assert placement(shuffled(calm, order)) == placement(calm)


@pytest.mark.parametrize("seed", [2075, 4370, 5769])
def test_what_follows_a_clone_is_not_restarted_for_an_instance_that_cannot_start(seed: int) -> None:
    """Pacemaker restarts it in every transition."""

    def scenario() -> None:
        root = settled(settled(cluster(seed, 1 + seed % 4)))
        assert left_to_do(root) == [], "never settles"
        check_the_end(root)

    assert_catches(ban_no_futile_placement(), scenario, "never settles")
