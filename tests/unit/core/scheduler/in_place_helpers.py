"""Builders for a cluster with a lost node, shared by test_in_place.py and other test files."""

from __future__ import annotations

from lxml import etree

from tests.build import history, live_cib, primitive
from tests.unit.core.scheduler.schedule_helpers import DUMMY
from tests.unit.core.scheduler.under_way_helpers import Plan

POWER = '<primitive id="power" class="stonith" type="fence_x"/>'
LOST = {3: 'in_ccm="false" crmd="offline" join="down" expected="member"'}
OPTIONS = {"fencing-enabled": "true", "dc-version": "quorate-0.1.0"}
MONITOR = '<operations><op id="{0}-m" name="monitor" interval="10s"/></operations>'
NEVER = ("monitor", 0, 7)
DIED = (("start", 0, 0), ("monitor", 10_000, 7))
STAYS = '<meta_attributes id="{0}-s"><nvpair id="{0}-s1" name="resource-stickiness" value="100"/></meta_attributes>'
POWERED = {
    node: history("power", entry).replace(DUMMY, 'class="stonith" type="fence_x"')
    for node, entry in ((1, NEVER), (2, ("start", 0, 0)), (3, NEVER))
}


def watched(name: str) -> str:
    return primitive(name, STAYS.format(name) + MONITOR.format(name))


def cluster(resources: str, status: dict[int, str], constraints: str = "", **options: str) -> etree._Element:
    """Build a three-node CIB in which n3 is lost."""
    chosen = OPTIONS | {name.replace("_", "-"): value for name, value in options.items()}
    known = {node: POWERED[node] + status.get(node, "") for node in POWERED}
    return live_cib(POWER + resources, constraints, options=chosen, status=known, states=LOST)


def waits(plan: Plan, key: str, node: str = "n1") -> bool:
    """Return whether the action is ordered after the fencing of n3."""
    fencing = next(one for one in plan.actions if one.operation == "stonith")
    assert fencing.node == "n3"
    return plan.waits(plan.get(key, node), fencing)
