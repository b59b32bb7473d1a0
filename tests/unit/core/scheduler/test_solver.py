"""The solver finds the fixed points that its edges define, in whatever order it gets them."""

import random
from itertools import pairwise

import pytest

from quorate.core.scheduler.cycles import find_cycles, list_reachable
from quorate.core.scheduler.order.edges import (
    BLOCKS,
    ENABLES,
    FALLS_BACK_TO,
    FORCES,
    PRECEDES,
    SUPPORTS,
    Addition,
    Edge,
    EdgeKind,
    link,
    require_when_needed,
)
from quorate.core.scheduler.order.solver import extend, solve
from quorate.core.scheduler.steps.terms import Step


def draw_problem(rng):
    steps = [
        Step(
            str(number),
            is_latent=rng.random() < 0.8,
            obstacle=rng.choice([None] * 9 + ["x"]),
            supporters_min=rng.choice([0] * 9 + [1, 2]),
        )
        for number in range(12)
    ]
    return steps, [Edge(rng.choice(steps), rng.choice(list(EdgeKind)), rng.choice(steps)) for _ in range(45)]


def apply_definitions(steps, edges):
    def firsts(step, kind):
        return {edge.first for edge in edges if edge.kind is kind and edge.then is step}

    needed, impossible = set(), set()
    while True:
        previous = needed, impossible
        needed = {
            s for s in steps if not s.is_latent or firsts(s, FORCES) & needed or firsts(s, FALLS_BACK_TO) & impossible
        }
        impossible = {
            s
            for s in steps
            if s.obstacle
            or firsts(s, ENABLES) & impossible
            or firsts(s, BLOCKS) & impossible & needed
            or len(firsts(s, SUPPORTS) - impossible) < s.supporters_min
        }
        if (needed, impossible) == previous:
            taken = needed - impossible
            return needed, impossible, {step: firsts(step, PRECEDES) & taken - {step} for step in taken}


def test_shuffled_edges_give_what_the_definitions_say():
    rng = random.Random(1)
    for _ in range(300):
        steps, edges = draw_problem(rng)
        expected = apply_definitions(steps, edges)
        for _ in range(4):
            rng.shuffle(steps)
            rng.shuffle(edges)
            plan = solve(steps, edges)
            inputs = {step: set(firsts) for step, firsts in plan.inputs.items()}
            assert (set(plan.needed), set(plan.impossible), inputs) == expected


def test_a_long_chain_is_followed_to_its_end_and_names_its_reasons():
    steps = [Step("start", is_latent=number > 0) for number in range(5000)]
    edges = [edge for first, then in pairwise(steps) for edge in link([first], [then], PRECEDES, FORCES)]
    plan = solve(steps, edges[::-1])
    assert plan.needed[steps[-1]] == edges[-1] and find_cycles(plan.inputs) == []


@pytest.mark.parametrize("is_latent", [True, False])
def test_a_requirement_can_spare_a_latent_step(is_latent):
    first, then = Step("start", obstacle="no quorum"), Step("start", is_latent=is_latent)
    assert (then not in solve([first, then], require_when_needed([first], then)).impossible) is is_latent


def test_an_extension_builds_on_the_verdicts_and_leaves_the_plan_alone():
    start, end, monitor = Step("start"), Step("running", supporters_min=1), Step("monitor", is_latent=True)
    plan = solve([start, end], [Edge(start, SUPPORTS, end)])
    extended = extend(plan, Addition([monitor], link([end], [monitor], PRECEDES, ENABLES, FORCES)))
    assert extended.inputs[monitor] == (end,) and monitor not in plan.steps and not plan.is_taken(monitor)


def test_cycles_are_the_sets_of_vertices_that_reach_one_another():
    rng = random.Random(1)
    for _ in range(200):
        graph = {vertex: rng.sample(range(10), rng.randrange(3)) for vertex in range(9)}
        sets = {frozenset(b for b in list_reachable(graph, [a]) if a in list_reachable(graph, [b])) for a in graph}
        assert set(map(frozenset, find_cycles(graph))) == {members for members in sets if len(members) > 1}
