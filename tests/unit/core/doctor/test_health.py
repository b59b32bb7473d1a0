"""Nodes whose health is red: told with what follows from it, and what does not."""

from __future__ import annotations

import pytest

from quorate.core.doctor import RunningClusterFacts, Severity, examine_cluster
from quorate.core.doctor.live import HEALTH_STRATEGY_COMMAND, NODE_UNHEALTHY_CODE
from quorate.model.words import in_words

from .clusters import facts
from .states import APP, NOW, POWER, State, cluster, up

RED = {2: {"#health-disk": "red", "#health-cpu": "green", "shift": "red"}}


def told(state: State) -> list[tuple[Severity, str, tuple[str, ...]]]:
    found = examine_cluster(
        facts(configuration=state.cib, running_cluster=RunningClusterFacts(status=state.reply()), now=NOW)
    ).findings
    return [
        (each.severity, in_words(each.problem), each.remedy_lines) for each in found if each.code == NODE_UNHEALTHY_CODE
    ]


def test_nothing_follows_by_default() -> None:
    what = "n2 is not healthy (#health-disk), and its services stay there, because node-health-strategy is none"
    assert told(cluster(up("power", "app"), resources=APP + POWER, attributes=RED)) == [
        (Severity.WARNING, what, (HEALTH_STRATEGY_COMMAND,))
    ]


def test_with_a_strategy_only_the_cause_is_left_to_mend() -> None:
    state = cluster(up("power", "app"), resources=APP + POWER, attributes=RED, node_health_strategy="migrate-on-red")
    assert told(state) == [(Severity.WARNING, "n2 is not healthy (#health-disk)", ())]


@pytest.mark.parametrize("attributes", [{}, {1: {"#health-disk": "yellow"}}])
def test_green_and_yellow_are_no_finding(attributes: dict[int, dict[str, str]]) -> None:
    assert told(cluster(up("power", "app"), resources=APP + POWER, attributes=attributes)) == []
