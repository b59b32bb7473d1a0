"""Compares a plan with Pacemaker 3's, and attributes each deviation to an intended difference."""

from __future__ import annotations

from collections.abc import Iterator
from copy import deepcopy
from itertools import combinations
from typing import NamedTuple

from lxml import etree

from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.policy import QUORATE
from quorate.model.graph import to_element
from tests.property.drawn.differences import DIFFERENCES, SCHEDULER_CRASH, Difference
from tests.property.drawn.plans import ABSENT, Case, Deviation, PacemakerCrashError, plan_with_pacemaker, read_plan


class Comparison(NamedTuple):
    differences: set[str]  # The names of the intended differences that were needed.
    unexplained: list[Deviation]


def _find_deviations(case: Case) -> Iterator[Deviation]:
    """Yield the steps that only one plan has, and Pacemaker's direct orderings that quorate's plan does not ensure."""
    ours, theirs = case.ours, case.theirs
    yield from (Deviation("extra", step) for step in ours if step not in theirs or ABSENT in ours[step] - theirs[step])
    yield from (Deviation("missing", step) for step in theirs if step not in ours and ABSENT not in theirs[step])
    for step, earlier_steps in theirs.items():
        for first in sorted(earlier_steps - ours.get(step, earlier_steps)):
            if (
                first in (step, ABSENT)
                or first in ours
                and not any(first in theirs.get(between, ()) for between in earlier_steps)
            ):
                yield Deviation("unordered", step, first)


def _explain(case: Case, differences: list[Difference]) -> Comparison:
    comparison = Comparison(set(), [])
    for deviation in _find_deviations(case):
        names = (entry.name for entry in differences if entry.explains and entry.explains(case, deviation))
        if name := next(names, None):
            comparison.differences.add(name)
        else:
            comparison.unexplained.append(deviation)
    return comparison


def _restate(case: Case, *differences: Difference) -> etree._Element:
    cib = deepcopy(case.cluster.cib)
    for difference in differences:
        difference.restate(case, cib)
    return cib


def compare(result: Schedule) -> Comparison:
    """Compare a plan with Pacemaker's, after as few restatements as possible. If none suffice, return the closest result."""
    cib = result.cluster.cib
    try:
        case = Case(result, read_plan(to_element(result.graph)), plan_with_pacemaker(cib))
    except PacemakerCrashError:
        return Comparison({SCHEDULER_CRASH}, [])
    differences = [entry for entry in DIFFERENCES if case.cluster.policy is QUORATE or not entry.is_live_only]
    closest = _explain(case, differences)
    if not closest.unexplained:
        return closest
    text = etree.tostring(cib)
    applicable = [entry for entry in differences if entry.restate and etree.tostring(_restate(case, entry)) != text]
    for count in range(1, len(applicable) + 1):
        for chosen in combinations(applicable, count):
            comparison = _explain(case._replace(theirs=plan_with_pacemaker(_restate(case, *chosen))), differences)
            comparison.differences.update(entry.name for entry in chosen)
            if not comparison.unexplained:
                return comparison
            closest = min(closest, comparison, key=lambda candidate: len(candidate.unexplained))
    return closest
