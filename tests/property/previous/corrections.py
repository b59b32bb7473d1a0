"""The explained differences from the previous scheduler. Any other is a fault."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from typing import NamedTuple

from lxml import etree

from quorate.campaigns.plan_checker import Violation, check_plan, parse_graph
from quorate.core.scheduler import schedule
from quorate.core.scheduler.output.scores import list_score_lines
from quorate.core.scheduler.policy import PACEMAKER
from tests.machines.previous_scheduler import plan_with_previous
from tests.property.drawn.plans import PacemakerCrashError, run_pacemaker, without_live_marks
from tests.property.previous.facts import Fact, find_changes, list_facts


class Comparison:
    """The plans of both schedulers for one input. The other judges are asked only when needed."""

    def __init__(self, cib: etree._Element, now: int) -> None:
        self.cib, self.now = cib, now
        self.result = schedule(cib, now)
        score_lines = list_score_lines(self.result.cluster, self.result.placement)
        self.facts = list_facts(self.result.graph, (line.text for line in score_lines))
        self.previous_graph, previous_scores = plan_with_previous(etree.tostring(cib), now)
        self.changes = find_changes(list_facts(self.previous_graph, previous_scores), self.facts)

    @cached_property
    def violations(self) -> set[Violation]:
        return set(check_plan(self.cib, self.now, self.result.graph).violations)

    @cached_property
    def previous_violations(self) -> set[Violation]:
        return set(check_plan(self.cib, self.now, self.previous_graph).violations)


class Correction(NamedTuple):
    name: str
    reason: str
    explain: Callable[[Comparison], set[Fact]]  # It returns the changes that the correction accounts for.


def _explain_by_checker(comparison: Comparison) -> set[Fact]:
    return comparison.changes if comparison.violations < comparison.previous_violations else set()


def _explain_by_pacemaker(comparison: Comparison) -> set[Fact]:
    """A change must also occur without the live marks. Otherwise the loss of a deliberate difference would pass."""
    cib = without_live_marks(comparison.cib)
    unmarked = comparison if comparison.result.cluster.policy is PACEMAKER else Comparison(cib, comparison.now)
    try:
        graph, scores = run_pacemaker(etree.tostring(cib), comparison.now)
    except PacemakerCrashError:
        return set()
    theirs = list_facts(parse_graph(graph), scores.splitlines())
    actions = {fact.subject for fact in theirs if fact.kind == "action"}

    def is_answered(fact: Fact) -> bool:
        if fact.kind == "order":
            return {fact.subject, fact.detail} <= actions
        return fact.subject in actions and fact.detail[0] != "." if fact.kind == "parameter" else fact.kind != "option"

    return set(filter(is_answered, unmarked.changes)) - (theirs ^ comparison.facts)


CORRECTIONS = (
    Correction("checker", "The previous plan breaks a rule that the present one keeps.", _explain_by_checker),
    Correction("pacemaker", "Pacemaker 3 agrees with the present plan on this point.", _explain_by_pacemaker),
)


def explain_changes(comparison: Comparison) -> tuple[list[str], set[Fact]]:
    """Return the names of the corrections that apply, and the changes that none of them explains."""
    names, unexplained = [], set(comparison.changes)
    for correction in CORRECTIONS:
        if unexplained and (explained := correction.explain(comparison) & unexplained):
            names.append(correction.name)
            unexplained -= explained
    return names, unexplained
