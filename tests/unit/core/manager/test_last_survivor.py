"""The last survivor of a pair starts alone only if it will fence its silent peer first."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager.last_survivor import SURVIVOR_TIMER, LastSurvivor

READY = {
    "cluster.node": "n1",
    "cluster.electorate.names": ("n1", "n2"),
    "cluster.electorate.former": None,
    "cluster.electorate.arbiter_votes": 0,
    "cluster.log.lone_starts": 1,
    "cluster.log.has_seen_all_nodes": False,
    "cluster.log.own_disk_problem": "",
    "cluster.options.dc_deadtime_ms": 20_000,
    "cluster.options.maintenance_mode": False,
    "cluster.options.startup_fencing": True,
    "cluster.options.stonith_enabled": True,
    "cluster.situation.rights.quorate": False,
    "cluster.situation.rights.denial_reasons": (("fence", "wait-for-all"),),
    "cluster.situation.view.nodes": (1,),
    "fencer.is_reported_off.return_value": True,
    "signs.best_sign.return_value": None,
}


def fire_timer(facts):
    """Return whether the node has stopped waiting for its peer, and the types of the effects."""
    node = Mock(**facts)
    effects = LastSurvivor(node.cluster, node.fencer, node.signs).handle(
        ev.TimerFired(name=SURVIVOR_TIMER), Mock(now=0)
    )
    return node.cluster.log.stop_waiting_for_all.called, [type(effect) for effect in effects]


def test_only_the_marked_node_stops_waiting():
    assert fire_timer(READY) == (True, [fx.Report])
    assert fire_timer(READY | {"cluster.log.lone_starts": 0}) == (False, [])


@pytest.mark.parametrize(
    ("fact", "value"),
    [
        ("cluster.options.startup_fencing", False),
        ("cluster.options.stonith_enabled", False),
        ("cluster.options.maintenance_mode", True),
        ("cluster.log.own_disk_problem", "stalled"),
        ("cluster.situation.view.nodes", (1, 2)),
        ("fencer.is_reported_off.return_value", False),
        ("signs.best_sign.return_value", "ping"),
    ],
)
def test_it_keeps_waiting_while_a_lone_start_is_unsafe(fact, value):
    assert fire_timer(READY | {fact: value}) == (False, [fx.SetTimer])
