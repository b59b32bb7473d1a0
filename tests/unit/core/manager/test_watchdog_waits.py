"""The wait for a lost node counts from the last moment at which its promise can have been renewed."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from quorate.core.lost_nodes.promise_expiry import last_possible_renewal_at
from quorate.core.manager.watchdog_waits import WatchdogWaits
from quorate.model.engine.group import View, ViewChanged
from quorate.model.ids import SECOND, ViewId
from quorate.model.self_fencing.promises import Promise, PromiseRecord

PROMISE = Promise(off_ms=10_000, has_watchdog=True, grace_ms=7000)
ALL, OTHERS = (1, 2, 3), (1, 2)


@pytest.mark.parametrize(
    ("nodes", "members", "is_assumed", "lost_s", "expected_at"),
    [
        pytest.param(ALL, ALL, False, 100, None, id="still-a-member"),
        pytest.param(ALL, OTHERS, False, 100, 107 * SECOND, id="engine-renews-during-the-grace"),
        pytest.param(ALL, OTHERS, False, 110, 110 * SECOND, id="lost-after-the-grace"),
        pytest.param(OTHERS, OTHERS, False, 100, 95 * SECOND, id="silent"),
        pytest.param(OTHERS, OTHERS, True, 90, 100 * SECOND, id="older-release"),
    ],
)
def test_the_last_possible_renewal(nodes, members, is_assumed, lost_s, expected_at):
    first_view = View(id=ViewId(1, 1), nodes=ALL, members=ALL, transitional=ALL)
    view = View(
        id=ViewId(1, 1, 1) if nodes == ALL else ViewId(2, 1), nodes=nodes, members=members, transitional=members
    )
    cluster = SimpleNamespace(
        log=SimpleNamespace(view=view),
        state=SimpleNamespace(record=lambda _: SimpleNamespace(id=3)),
        promises=SimpleNamespace(records={"n3": PromiseRecord(promise=PROMISE, is_assumed=is_assumed)}),
    )
    waits = WatchdogWaits(cluster, None, None, SimpleNamespace(silent_since=lambda *_: 95 * SECOND))
    waits.handle(ViewChanged(view=first_view), SimpleNamespace(now=0))
    waits.handle(ViewChanged(view=view), SimpleNamespace(now=100 * SECOND))
    departure = waits._describe_departure("n3", lost_s * SECOND, view, 120 * SECOND)
    assert last_possible_renewal_at(PROMISE, departure, view) == expected_at
