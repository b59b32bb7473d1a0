"""The plan checker alone finds each mutant of the scheduler."""

from contextlib import ExitStack
from functools import cache

import pytest

from quorate.core.scheduler import schedule
from tests.build import clone, primitive
from tests.campaigns import scheduler_mutants
from tests.campaigns.plan_checker import Rule, check_plan
from tests.property.drawn.inputs import NOW, draw_input
from tests.unit.core.scheduler.colocated_clones_helpers import ordered
from tests.unit.core.scheduler.policy_helpers import build
from tests.unit.core.scheduler.stepping_helpers import location, on_top_of

cached_input = cache(draw_input)


def find_broken_rules(cib, patches=()):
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
    ],
)
def test_the_checker_finds_the_mutant(mutant, rule):
    seed = next((seed for seed in range(1, 1000) if rule in find_broken_rules(cached_input(seed).cib, mutant())), None)
    assert seed is not None
    assert find_broken_rules(cached_input(seed).cib) == set()


def test_the_checker_finds_a_draft_that_was_not_revised():
    """Few drawn inputs need a revision. In this one, the first draft places a service beside a stuck instance."""
    resources = clone("disks", primitive("disk")) + clone("mounts", primitive("mount"), interleave="true")
    constraints = ordered("disks", "mounts") + on_top_of("mounts", "web") + location("disks", "n1", "-INFINITY")
    cib = build(resources + primitive("web"), constraints + location("web", "n1", 5))
    assert find_broken_rules(cib, scheduler_mutants.drafts_not_revised())
    assert not find_broken_rules(cib)
