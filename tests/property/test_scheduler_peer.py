"""The plans for drawn inputs pass the plan checker, and differ from Pacemaker 3's only as listed.

`make plans` does the same for many more seeds (docs/dev/conformance.md).
"""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from quorate.campaigns import scheduler_mutants
from quorate.core.scheduler import schedule
from quorate.core.scheduler.policy import PACEMAKER, QUORATE
from tests.property.drawn.campaign import judge_input
from tests.property.drawn.comparison import compare
from tests.property.drawn.differences import DIFFERENCES
from tests.property.drawn.inputs import NOW, draw_input
from tests.property.drawn.plans import needs_peer, without_live_marks

SEEDS = range(1, 151)

cached_input = cache(draw_input)


def test_an_input_is_a_live_clusters_cib_until_its_marks_are_removed() -> None:
    cib = cached_input(1).cib
    assert schedule(cib, NOW).cluster.policy is QUORATE
    assert schedule(without_live_marks(cib), NOW).cluster.policy is PACEMAKER


@needs_peer
def test_plans_pass_the_checker_and_differ_only_as_listed() -> None:
    assert {seed: failures for seed in SEEDS if (failures := judge_input(cached_input(seed).cib).failures)} == {}


@needs_peer
@pytest.mark.parametrize(
    "mutant", [scheduler_mutants.single_ordering_pass, scheduler_mutants.probe_blocks_standing_promotion]
)
def test_no_intended_difference_hides_a_known_fault(mutant: Callable[[], list[Any]]) -> None:
    inputs = [cached_input(seed).cib for seed in SEEDS]
    with ExitStack() as stack:
        for patch in mutant():
            stack.enter_context(patch)
        assert any(compare(schedule(cib, NOW)).unexplained for cib in inputs)


@needs_peer
def test_a_lost_action_or_ordering_is_reported() -> None:
    result = schedule(next(drawn.cib for drawn in map(cached_input, SEEDS) if drawn.story[1] == "cold"), NOW)
    unordered = tuple(replace(synapse, inputs=()) for synapse in result.graph.synapses)
    for synapses, kind in (((), "missing"), (unordered, "unordered")):
        comparison = compare(replace(result, graph=replace(result.graph, synapses=synapses)))
        assert {deviation.kind for deviation in comparison.unexplained} == {kind}


def test_the_manual_describes_each_intended_difference() -> None:
    page = (Path(__file__).parents[2] / "docs/dev/compatibility.md").read_text()
    names = re.findall(r"^\| `([a-z-]+)` \|", page.partition("## The scheduler")[2], re.MULTILINE)
    assert sorted(names) == sorted(difference.name for difference in DIFFERENCES)
