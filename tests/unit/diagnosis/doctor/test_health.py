"""Tests for the finding about nodes whose health is red, and what it says about the consequences."""

from __future__ import annotations

import pytest

from quorate.diagnosis.doctor import RunningClusterFacts, Severity, examine_cluster
from quorate.diagnosis.doctor.live import HEALTH_STRATEGY_COMMAND, NODE_UNHEALTHY_CODE
from quorate.model.words import in_words

from .clusters import facts
from .states import APP, NOW, POWER, State, cluster, up

RED = {2: {"#health-disk": "red", "#health-cpu": "green", "shift": "red"}}


def told(state: State) -> list[tuple[Severity, str, tuple[str, ...]]]:
    findings = examine_cluster(
        facts(configuration=state.cib, running_cluster=RunningClusterFacts(status=state.reply()), now=NOW)
    ).findings
    return [
        (candidate.severity, in_words(candidate.problem), candidate.remedy_lines)
        for candidate in findings
        if candidate.code == NODE_UNHEALTHY_CODE
    ]


def test_red_health_has_no_effect_by_default() -> None:
    what = "n2 is not healthy (#health-disk), and its services stay there, because node-health-strategy is none"
    assert told(cluster(up("power", "app"), resources=APP + POWER, attributes=RED)) == [
        (Severity.WARNING, what, (HEALTH_STRATEGY_COMMAND,))
    ]


def test_with_a_health_strategy_only_the_cause_is_left_to_fix() -> None:
    state = cluster(up("power", "app"), resources=APP + POWER, attributes=RED, node_health_strategy="migrate-on-red")
    assert told(state) == [(Severity.WARNING, "n2 is not healthy (#health-disk)", ())]


@pytest.mark.parametrize("attributes", [{}, {1: {"#health-disk": "yellow"}}])
def test_green_and_yellow_are_no_finding(attributes: dict[int, dict[str, str]]) -> None:
    assert told(cluster(up("power", "app"), resources=APP + POWER, attributes=attributes)) == []
