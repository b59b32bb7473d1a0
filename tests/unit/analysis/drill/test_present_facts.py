"""Tests that `quorate drill --check` is not READY while a service is down, or while something was not checked."""

from __future__ import annotations

import pytest

from quorate.analysis.drill import check, text
from quorate.analysis.drill.services import find_services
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
