"""Tests that the health summary names a promotable clone whose other instances a location keeps from promotion."""

from __future__ import annotations

import pytest

from quorate.diagnosis.doctor.summary import summarize_health
from quorate.model.cib import Cib

from .states import DB, NOW, POWER, cluster, promoted, up


@pytest.mark.parametrize(
    ("size", "location_id", "score", "expected"),
    [
        (2, "offline", "-INFINITY", "next-configured"),
        (2, "cli-ban-db-clone-on-n2", "-INFINITY", "next-banned"),
        (2, "offline", "-1", "failover-unknown"),
        (3, "offline", "-INFINITY", "failover-unknown"),
    ],
)
def test_a_ban_on_the_only_standby_is_a_risk(size: int, location_id: str, score: str, expected: str) -> None:
    state = cluster(
        up("power") + promoted("db"),
        *[up("db")] * (size - 1),
        size=size,
        resources=DB + POWER,
        constraints=f'<rsc_location id="{location_id}" rsc="db-clone"><rule id="r" role="Promoted" score="{score}">'
        '<expression id="e" attribute="#uname" operation="eq" value="n2"/></rule></rsc_location>',
        attributes={number: {"master-db": "9" if number == 1 else "5"} for number in range(1, size + 1)},
    )
    reply = state.reply()
    assert [point.code for point in summarize_health(Cib.parse(reply.cib), NOW, reply)] == [expected]
