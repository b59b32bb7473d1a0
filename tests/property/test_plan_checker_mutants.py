"""The plan checker alone finds each mutant of the scheduler in drawn inputs."""

from contextlib import ExitStack
from functools import cache

import pytest

from quorate.campaigns import scheduler_mutants
from quorate.campaigns.plan_checker import Rule, check_plan
from quorate.core.scheduler import schedule
from tests.property.drawn.inputs import NOW, draw_input

cached_input = cache(draw_input)


def find_broken_rules(seed, patches=()):
    cib = cached_input(seed).cib
    with ExitStack() as stack:
        for patch in patches:
            stack.enter_context(patch)
        graph = schedule(cib, NOW).graph
    return {violation.rule for violation in check_plan(cib, NOW, graph).violations}


@pytest.mark.parametrize(
    "mutant, rule",
    [
        (scheduler_mutants.single_ordering_pass, Rule.DEPENDENTS),
        (scheduler_mutants.probe_blocks_standing_promotion, Rule.CAUSE),
        (scheduler_mutants.migration_abandoned, Rule.DEPENDENTS),
        (scheduler_mutants.migration_abandoned, Rule.CAUSE),
        (scheduler_mutants.lost_node_assumed_off, Rule.EXCLUSIVE),
        (scheduler_mutants.orders_not_reversed, Rule.DEPENDENTS),
        (scheduler_mutants.primaries_not_followed, Rule.NEEDS),
        (scheduler_mutants.quorum_not_required, Rule.PROGRESS),
        (scheduler_mutants.inputs_lost, Rule.NEEDS),
        (scheduler_mutants.drafts_not_revised, Rule.NEEDS),
    ],
)
def test_the_checker_finds_the_mutant(mutant, rule):
    seed = next((seed for seed in range(1, 1000) if rule in find_broken_rules(seed, mutant())), None)
    assert seed is not None
    assert find_broken_rules(seed) == set()
