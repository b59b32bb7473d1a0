"""Calibrates the plan checker on Pacemaker's recorded plans, and applies it to quorate's plans for the same inputs."""

from __future__ import annotations

from collections import Counter
from functools import cache
from random import Random
from typing import NamedTuple

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.model.graph import Graph
from tests.campaigns.plan_checker import Cluster, Exemption, Rule, Unjudged, Verdict, check_plan, parse_graph
from tests.campaigns.plan_checker.plan import Plan
from tests.conformance.plan_checker_damage import DAMAGES
from tests.conformance.scheduler_corpus import CORPUS, needs_corpus, read_as_live, read_cases, read_time

pytestmark = needs_corpus

# The recorded plans that break a rule, with their number of violations and the reason (model-labelled).
WRONG_PLANS = {
    "group-dependents": (8, "Addresses migrate live while the file system that they need is stopped."),
    "clone-require-all-no-interleave-3": (4, "C keeps running while the only instance of B moves."),
    "cloned_start_two": (2, "A dependent that runs without its clone-min instances is not restarted after them."),
    "migrate-partial-4": (2, "A resource is rebooted after its successful migration, to reach a third node."),
    "unrunnable-2": (3, "A clone keeps running although the clone that it must run with runs nowhere."),
    "bundle-order-partial-start": (1, "galera does not wait for the promotion of redis in another bundle."),
    "bundle-order-partial-start-2": (1, "galera does not wait for the promotion of redis in another bundle."),
    "bundle-order-startup-clone-2": (12, "A clone does not wait for the promotion of redis in a bundle."),
    "cancel-behind-moving-remote": (1, "An address does not wait for the promotion in a bundle."),
}
# The faults above that a live cluster shares.
WRONG_LIVE_PLANS = {"group-dependents": 8, "clone-require-all-no-interleave-3": 4, "cloned_start_two": 2}
JUDGED_MIN = {Rule.PROGRESS: 8519, Rule.NEEDS: 9683, Rule.DEPENDENTS: 2673, Rule.EXCLUSIVE: 3181, Rule.CAUSE: 931}
EXCEPTIONS_MAX = {
    Exemption.BLOCKED_BY_DEPENDENT: 5,
    Exemption.NO_FENCING_REQUIRED: 12,
    Exemption.OPTIONAL_ORDER_OF_MIGRATION: 8,
    Exemption.PROVIDER_MOVES: 1,
    Exemption.DEPENDENT_CANNOT_STOP: 1,
    Exemption.MIGRATION_ADDS_NO_COPY: 1,
    Exemption.CONNECTION_RECOVERY: 6,
}
UNJUDGED_MAX = {
    Unjudged.SCORES: 13,
    Unjudged.NEXT_PLAN: 44,
    Unjudged.UNCLEAR_HISTORY: 6,
    Unjudged.BUNDLE: 6,
    Unjudged.CAPACITY: 6,
    Unjudged.INVALID_CONSTRAINT: 1,
    Unjudged.CONTAINER_META: 16,
}
REJECTED_MIN = {
    "drop_action": 497,
    "change_node": 412,
    "add_fencing": 642,
    "add_stop": 400,
    "add_restart": 404,
    "drop_edge": 252,
}


class Case(NamedTuple):
    cib: etree._Element
    now: int
    graph: Graph
    verdict: Verdict


@cache
def judge_recorded_plans() -> dict[str, Case]:
    cases = {}
    for name in read_cases():
        cib = etree.parse(CORPUS / "xml" / f"{name}.xml").getroot()
        now = read_time(name, cib)
        graph = parse_graph((CORPUS / "exp" / f"{name}.exp").read_bytes())
        cases[name] = Case(cib, now, graph, check_plan(cib, now, graph))
    return cases


def test_exactly_the_listed_recorded_plans_are_wrong() -> None:
    counts = Counter({name: len(case.verdict.violations) for name, case in judge_recorded_plans().items()})
    assert +counts == {name: count for name, (count, _) in WRONG_PLANS.items()}


def test_the_checker_does_not_become_more_lenient() -> None:
    verdicts = [case.verdict for case in judge_recorded_plans().values()]
    assert not Counter(JUDGED_MIN) - sum((verdict.judged for verdict in verdicts), Counter())
    assert not sum((verdict.exceptions for verdict in verdicts), Counter()) - Counter(EXCEPTIONS_MAX)
    assert not sum((verdict.unjudged for verdict in verdicts), Counter()) - Counter(UNJUDGED_MAX)


def test_exactly_the_listed_plans_of_a_live_cluster_are_wrong() -> None:
    counts = Counter()
    for name, case in judge_recorded_plans().items():
        cib = read_as_live(name).getroot()
        counts[name] = len(check_plan(cib, case.now, schedule(cib, case.now).graph).violations)
    assert +counts == WRONG_LIVE_PLANS


@pytest.mark.parametrize("damage", DAMAGES)
def test_damaged_plans_are_rejected(damage) -> None:
    rejections = []
    for name, (cib, now, graph, _) in judge_recorded_plans().items():
        if name not in WRONG_PLANS and (damaged := damage(Plan(Cluster(cib, now), graph), graph, Random(name))):
            rejections.append(bool(check_plan(cib, now, damaged).violations))
    print(f"{damage.__name__}: {sum(rejections)} of {len(rejections)} rejected")
    assert sum(rejections) >= REJECTED_MIN[damage.__name__]
