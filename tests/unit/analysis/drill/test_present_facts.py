"""Tests that `quorate drill --check` is not READY while a service is down, or while something was not checked."""

from __future__ import annotations

from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from quorate.analysis.drill import check, text
from quorate.analysis.drill.for_doctor import with_node_comparison
from quorate.analysis.drill.services import find_services
from quorate.diagnosis.doctor import RunningClusterFacts
from quorate.tools.doctor.gathering import GatheredFacts
from tests.unit.diagnosis.doctor import clusters
from tests.unit.diagnosis.doctor.states import NOW
from tests.unit.diagnosis.doctor.verdict_helpers import MATRIX


@pytest.mark.parametrize(
    ("name", "unchecked", "verdict", "exit_code"),
    [
        ("all is well", (), "READY", 0),
        ("all is well", ("n3: no answer",), "UNKNOWN", 3),
        ("a service has failed on every node", (), "NOT READY", 2),
        ("the server of a group starts nowhere", (), "NOT READY", 2),
        ("constraints keep it from every node", (), "NOT READY", 2),
    ],
)
def test_equal_nodes_are_not_enough(
    monkeypatch: pytest.MonkeyPatch, name: str, unchecked: tuple[str, ...], verdict: str, exit_code: int
) -> None:
    state, more, _ = MATRIX[name]
    comparison = check.ReadinessCheckResult(
        services=find_services(state.cib, NOW), nodes=("n1", "n2"), problems=(), unchecked=unchecked, at=NOW, took_s=1
    )
    monkeypatch.setattr(check, "compare_nodes", lambda *_: comparison)
    result = check.check_readiness({}, state.reply(**more), state.cib)
    assert (text.format_summary(result).partition(":")[0], text.exit_code(result)) == (verdict, exit_code)


@pytest.mark.parametrize("agent", ['class="systemd" type="srv.mount"', 'class="ocf" provider="heartbeat" type="ZFS"'])
def test_the_doctor_starts_no_sandbox_beside_a_mount_that_it_cannot_hold(agent: str) -> None:
    given = clusters.facts(
        configuration=clusters.pair_cib(f'<primitive id="data" {agent}/>'),
        running_cluster=RunningClusterFacts(status=clusters.status(), peers={"n2": Mock()}),
    )
    gathered = with_node_comparison(GatheredFacts(facts=given, sources=""), {}, is_polled=False)
    assert not gathered.uninspected and "keep data mounted" in gathered.unchecked[0]


def test_the_doctor_starts_no_sandbox_beside_an_earlier_release():
    status = clusters.status()
    status = replace(status, nodes=(status.nodes[0], replace(status.nodes[1], relative_release="older")))
    given = clusters.facts(
        configuration=clusters.pair_cib('<primitive id="web" class="systemd" type="nginx"/>'),
        running_cluster=RunningClusterFacts(status=status, peers={"n2": Mock()}),
    )
    gathered = with_node_comparison(GatheredFacts(facts=given, sources=""), {}, is_polled=False)
    assert not gathered.uninspected and "earlier release" in gathered.unchecked[0]
