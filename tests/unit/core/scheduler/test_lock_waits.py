"""Test that a start that only waits for a lock leaves the lock's holder alone, and that nothing else does."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.scheduler import unpack
from quorate.model.cib.overlap import SURVIVOR_META
from tests.build import NOW, history, live_cib, op, operations, primitive
from tests.unit.core.scheduler.schedule_helpers import actions
from tests.unit.core.scheduler.under_way_helpers import Plan, begun

Ran = tuple[tuple[str, int, int], ...]
STOPPED: Ran = (("monitor", 0, 7),)
STARTED: Ran = (*STOPPED, ("start", 0, 0))
REFUSED: Ran = (*STOPPED, ("start", 0, 1))


def pair(
    holder: int, held: Ran, waiting: Ran | None, *, agent: str = "lock", inside: str = "", constraints: str = ""
) -> etree._Element:
    """Return a CIB in which `web` runs on the holder. `waiting` is None for a start that is in flight."""
    group = f'<group id="g">{primitive("lock", inside)}{primitive("web")}</group>'
    status = {
        holder: history("lock", *held) + history("web", *STARTED),
        3 - holder: history("lock", *(waiting or STOPPED)) + history("web", *STOPPED),
    }
    root = live_cib(group, constraints, nodes=2, status=status)
    if waiting is None:
        root = begun(root, ("lock", "start", f"n{3 - holder}"))
    for element in root.iterfind(".//*[@id='lock']"):
        element.attrib.update({"provider": "quorate", "type": agent})
    return root


@pytest.mark.parametrize("holder", [1, 2])
@pytest.mark.parametrize("waiting", [None, REFUSED], ids=["in flight", "failed"])
def test_the_lock_is_only_stopped_on_the_standby(holder: int, waiting: Ran | None) -> None:
    root = pair(holder, STARTED, waiting)
    assert actions(root) == {("lock_stop_0", f"n{3 - holder}")}
    assert not any(SURVIVOR_META in name for name in Plan(root).get("lock_stop_0").attributes)
    lock = unpack(root, NOW).resource_by_id["lock"]
    assert ([node.name for node in lock.running_on], lock.failed, lock.pending_task) == ([f"n{holder}"], False, None)


def test_a_move_to_the_standby_starts_the_lock_anew_before_the_service() -> None:
    plan = Plan(pair(1, STARTED, None, constraints='<rsc_location id="l" rsc="g" node="n2" score="INFINITY"/>'))
    start = plan.get("lock_start_0", "n2")
    assert plan.waits(start, plan.get("lock_stop_0", "n1")) and plan.waits(start, plan.get("lock_stop_0", "n2"))
    assert plan.waits(plan.get("web_start_0", "n2"), start) and not plan.adopted()


@pytest.mark.parametrize("holder", [1, 2])
@pytest.mark.parametrize(
    ("held", "waiting", "agent"),
    [
        (STARTED, STARTED, "lock"),
        ((*STARTED, ("monitor", 1000, 1)), None, "lock"),
        (STARTED, None, "other"),
        (STARTED, REFUSED, "other"),
    ],
    ids=["the standby got the lock", "the holder lost it", "another agent starts", "another agent failed"],
)
def test_otherwise_the_service_is_stopped(holder: int, held: Ran, waiting: Ran | None, agent: str) -> None:
    assert ("web_stop_0", f"n{holder}") in actions(pair(holder, held, waiting, agent=agent))


def test_a_stricter_on_fail_of_the_start_still_counts() -> None:
    root = pair(1, STARTED, REFUSED, inside=operations(op("lock", "start", "0s", on_fail="block")))
    assert unpack(root, NOW).resource_by_id["lock"].blocked
