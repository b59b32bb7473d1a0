"""Tests of the check that `quorate leave` makes before it stops a node."""

from __future__ import annotations

import time
from types import SimpleNamespace

import pytest

from quorate.cli import leave
from quorate.tools.failure import CommandFailed
from tests import build
from tests.unit.diagnosis.doctor.states import APP, POWER, cluster, up

BAN_BY_DAY = (
    '<rsc_location id="l" rsc="app"><rule id="r" score="-INFINITY">'
    '<expression id="n" attribute="#uname" operation="ne" value="n1"/>'
    '<date_expression id="e" operation="date_spec"><date_spec id="s" hours="9-16"/></date_expression>'
    "</rule></rsc_location>"
)


def test_a_ban_for_certain_hours_counts_in_local_time(monkeypatch: pytest.MonkeyPatch) -> None:
    state = cluster(up("power", "app"), resources=APP + POWER, constraints=BAN_BY_DAY)
    client = SimpleNamespace(status=state.reply, settings=build.settings(nodes=3))
    monkeypatch.setattr(time, "time", lambda: 20_000 * 86_400 + 2 * 3600)  # It is 02:00 UTC.
    monkeypatch.setenv("TZ", "UTC")
    leave._check_impact(client, "n1", force=False)
    monkeypatch.setenv("TZ", "<+08>-8")
    with pytest.raises(CommandFailed, match="app"):
        leave._check_impact(client, "n1", force=False)
