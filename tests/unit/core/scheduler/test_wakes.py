"""Tests that the scheduler is woken whenever a time-dependent input changes, so that no decision would differ between
two wakeups.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from tests.build import NOW, history, live_cib, meta, op, operations, primitive

WINDOW = 40  # seconds within which all of these change


def failed(*failures: tuple[str, int, int], kept: bool = True, **values: str) -> etree._Element:
    """Return a CIB in which `a` has failed on n1. Each failure is (operation, interval, seconds ago)."""
    inner = meta("a", failure_timeout="15s", **values) + operations(op("a"))
    root = live_cib(
        primitive("a", inner), nodes=2, status={1: history("a", ("start", 0, 0), ("monitor", 10_000, 7)), 2: ""}
    )
    state = root.find("status/node_state")
    held = etree.SubElement(etree.SubElement(state, "transient_attributes", id="1"), "instance_attributes", id="s")
    for operation, interval, ago in failures:
        for record in root.iterfind(f".//lrm_rsc_op[@operation='{operation}']"):
            record.set("last-rc-change", str(NOW - ago))
        for name, value in (("fail-count", "1"), ("last-failure", str(NOW - ago))) if kept else ():
            name = f"{name}-a#{operation}_{interval}"
            etree.SubElement(held, "nvpair", id=name, name=name, value=value)
    return root


def placed(rule: str) -> etree._Element:
    root = live_cib(primitive("a"), nodes=1, status={1: history("a", ("start", 0, 0))})
    constraints = root.find("configuration/constraints")
    location = etree.fromstring(
        f'<rsc_location id="l" rsc="a"><rule id="r" score="-INFINITY">{rule}</rule></rsc_location>'
    )
    constraints.append(location)
    return root


def date(text: str) -> etree._Element:
    return placed(f'<date_expression id="d" {text}')


def clock(seconds: int) -> str:
    from quorate.model.dates.time import format_utc_moment

    return format_utc_moment(NOW + seconds)


CASES: dict[str, Callable[[], etree._Element]] = {
    "a fail count": lambda: failed(("monitor", 10_000, 5), migration_threshold="1"),
    "a failure without a count": lambda: failed(("monitor", 10_000, 5), kept=False),
    "failures of different ages": lambda: failed(("monitor", 10_000, 2), ("start", 0, 9), migration_threshold="1"),
    "lt": lambda: date(f'operation="lt" end="{clock(7)}"/>'),
    "gt": lambda: date(f'operation="gt" start="{clock(7)}"/>'),
    "in_range": lambda: date(f'operation="in_range" start="{clock(7)}" end="{clock(19)}"/>'),
    "a duration": lambda: date(
        f'operation="in_range" start="{clock(7)}"><duration id="u" seconds="9"/></date_expression>'
    ),
    "date_spec": lambda: date('operation="date_spec"><date_spec id="s" seconds="30-39"/></date_expression>'),
}


def decided(root: etree._Element, at: int) -> tuple[list[tuple[str, str | None]], int | None]:
    graph = schedule(root, at).graph
    return sorted(
        (action.key, action.node) for synapse in graph.synapses for action in synapse.actions
    ), graph.recheck_at


@pytest.mark.parametrize("name", CASES)
def test_nothing_turns_between_two_wakes(name: str) -> None:
    root = CASES[name]()
    decisions = [decided(root, NOW + second) for second in range(WINDOW)]
    turns = [second for second in range(1, WINDOW) if decisions[second][0] != decisions[second - 1][0]]
    wakes, at = [], 0
    while (wake := decisions[at][1]) is not None and wake - NOW < WINDOW:
        at = wake - NOW
        wakes.append(at)
    assert turns and set(turns) <= set(wakes), (turns, wakes)
