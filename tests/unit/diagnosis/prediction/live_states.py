"""Builders for live states, with and without a primary that is elected through the store."""

from __future__ import annotations

from typing import Any

from quorate.diagnosis.prediction import LiveState
from quorate.model.cib import Cib
from quorate.model.settings import Settings
from quorate.model.store.won import WonKeysReport
from tests.unit.diagnosis.doctor.clusters import SETTINGS
from tests.unit.diagnosis.doctor.states import APP, NOW, POWER, State, cluster, up

LEADER = "service-main-leader"


def leader_rule(attribute: str = LEADER, operation: str = "not_defined") -> str:
    test = f'<expression id="e" attribute="{attribute}" operation="{operation}"/>'
    return f'<rsc_location id="at-primary" rsc="app"><rule id="r" score="-INFINITY">{test}</rule></rsc_location>'


def live(state: State, **more: Any) -> LiveState:
    reply = state.reply(**more)
    settings = Settings.parse(SETTINGS, "f") if len(reply.nodes) == 2 else None
    return LiveState(cib=Cib.parse(reply.cib or b""), now=NOW, status=reply, settings=settings)


def with_primary(attribute: str = LEADER, *, closed_reason: str = "", size: int = 2, **more: Any) -> LiveState:
    """Return a cluster whose `app` follows the primary on n1."""
    more = {"constraints": leader_rule(attribute), "resources": APP + POWER} | more
    state = cluster(up("app"), up("power"), size=size, attributes={1: {attribute: "1"}}, **more)
    reports = (
        ("n1", WonKeysReport(won_keys=1, attributes=(attribute,))),
        ("n2", WonKeysReport(closed_reason=closed_reason)),
    )
    return live(state, leader_keys_by_node=reports)
