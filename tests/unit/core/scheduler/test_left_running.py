"""Tests that nothing is stopped elsewhere when a node's cluster software is stopped and its services keep running."""

from __future__ import annotations

import pytest
from lxml import etree

from tests.build import history, live_cib, primitive
from tests.unit.core.scheduler.colocated_clones_helpers import clone, ordered, promotion
from tests.unit.core.scheduler.schedule_helpers import actions

LEFT = 'in_ccm="false" crmd="offline" join="down" expected="down" holding="boot-1"'
MAINTENANCE = '<instance_attributes id="m"><nvpair id="m-m" name="maintenance" value="true"/></instance_attributes>'


@pytest.mark.parametrize("maintained", [True, False], ids=["maintenance", "not-fenceable"])
@pytest.mark.parametrize("promoted", [True, False])
def test_dependents_on_another_node_keep_running(maintained: bool, promoted: bool) -> None:
    first = (
        clone("first", primitive("db"), promotable="true", promoted_max="1", clone_max="1")
        if promoted
        else primitive("first")
    )
    began = history("db", ("start", 0, 0), ("promote", 0, 0)) if promoted else history("first", ("start", 0, 0))
    order = ordered("first", "shop", f'first-action="{"promote" if promoted else "start"}" then-action="start"')
    absent = history("db" if promoted else "first", ("monitor", 0, 7))
    root = live_cib(
        first + primitive("shop"),
        order,
        nodes=2,
        options={"dc-version": "quorate-0.1.0"},
        states={1: LEFT},
        status={1: began + history("shop", ("monitor", 0, 7)), 2: absent + history("shop", ("start", 0, 0))},
    )
    if maintained:
        node = root.find(".//node[@id='1']")
        assert node is not None
        node.append(etree.fromstring(MAINTENANCE))
    assert actions(promotion(root, {1: {"master-db": "10"}})) == set()
