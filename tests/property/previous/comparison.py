"""Compares today's plan for one input with that of the last release."""

from __future__ import annotations

from collections.abc import Callable

from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.output.scores import list_score_lines
from tests.campaigns.plan_checker import check_plan
from tests.machines.previous_scheduler import plan_with_previous
from tests.property.previous.facts import Fact, find_changes, list_facts

# The deliberate differences from the last release, by name. Each says whether it accounts for one changed fact of an
# input. Each release empties this table.
CORRECTIONS: dict[str, Callable[[etree._Element, Fact], bool]] = {}


def judge_input(cib: etree._Element, now: int, must_pass_checker: bool) -> tuple[list[str], list[str]]:
    """Return the names of the corrections, and the failures. No plan may break more rules than the previous one."""
    result = schedule(cib, now)
    facts = list_facts(result.graph, (line.text for line in list_score_lines(result.cluster, result.placement)))
    previous_graph, previous_scores = plan_with_previous(etree.tostring(cib), now)
    changes = find_changes(list_facts(previous_graph, previous_scores), facts)
    names, failures = set[str](), list[str]()
    if must_pass_checker or changes:
        violations = set(check_plan(cib, now, result.graph).violations)
        if must_pass_checker or len(violations) > len(set(check_plan(cib, now, previous_graph).violations)):
            failures += sorted(map(str, violations))
    for fact in sorted(changes):
        if name := next((name for name, explains in CORRECTIONS.items() if explains(cib, fact)), None):
            names.add(name)
        else:
            failures.append(f"{'now' if fact in facts else 'was'}: {fact}")
    return sorted(names), failures
