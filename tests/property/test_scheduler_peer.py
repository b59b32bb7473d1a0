"""The plans for drawn inputs pass the plan checker, and differ from Pacemaker 3's only as listed.

`make simulate ONLY=plans` does the same for many more seeds (docs/dev/conformance.md).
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

from quorate.core.scheduler import schedule
from quorate.core.scheduler.policy import PACEMAKER, QUORATE
from quorate.model.cib.digests import parameters_digest
from quorate.model.graph import to_element
from tests.build import VERSION, clone, live_cib, lrm_resource, lrm_rsc_op, monitored
from tests.campaigns import scheduler_mutants
from tests.property.drawn.campaign import judge_input
from tests.property.drawn.comparison import compare
from tests.property.drawn.differences import DIFFERENCES
from tests.property.drawn.inputs import NOW, draw_input
from tests.property.drawn.plans import Step, needs_peer, read_plan, without_live_marks
from tests.unit.core.scheduler.under_way_helpers import begun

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


@needs_peer
def test_a_cancellation_that_both_plan_during_a_stop_is_no_deviation() -> None:
    """Without quorum, n2 is chosen for a promotion while it stops. The history on n1 has nothing but its stop."""
    database = clone("db-clone", monitored("db"), promotable="true")
    preference = '<rsc_location id="best" rsc="db-clone" role="Promoted" node="n2" score="100"/>'
    digest = parameters_digest({"CRM_meta_timeout": "20000"})
    status = {2: lrm_resource("db", lrm_rsc_op("db", "monitor", interval_ms=10_000, op_digest=digest))}
    options = {"dc-version": "quorate-0.4.0", "stonith-enabled": "false"}
    cib = live_cib(database, preference, options=options, nodes=2, status=status)
    cib.attrib.update({**VERSION, "have-quorum": "0"})
    result = schedule(begun(cib, ("db", "stop", "n1"), ("db", "stop", "n2")), NOW)
    assert Step("db", "cancel", "n2", "10000") in read_plan(to_element(result.graph))
    assert compare(result).unexplained == []


def test_the_manual_describes_each_intended_difference() -> None:
    page = (Path(__file__).parents[2] / "docs/dev/compatibility.md").read_text()
    names = re.findall(r"^\| `([a-z-]+)` \|", page.partition("## The scheduler")[2], re.MULTILINE)
    assert sorted(names) == sorted(difference.name for difference in DIFFERENCES)
