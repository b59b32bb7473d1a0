"""Tests of the demo's timeline: log lines become timed steps, and repetitions are dropped."""

from __future__ import annotations

from quorate.lab.demonstration import TimelineStep, format_timeline, log_steps, switch_steps, without_repeats

LOG = """\
1970-01-01T00:00:01.000Z n2 manager notice view-changed: old
Traceback (most recent call last):
1970-01-01T00:00:10.500Z n2 manager warning view-changed: lost=n1
1970-01-01T00:00:10.600Z n2 manager info something-else: x
1970-01-01T00:00:10.700Z n2 supervisor notice dc: not the manager
"""


def test_log_steps_are_converted_to_one_clock() -> None:
    assert log_steps(LOG, since=3_000_000_000, wall_minus_boottime_ns=7_000_000_000) == [
        TimelineStep(3_500_000_000, "n2", "view-changed: lost=n1")
    ]


def test_only_the_first_of_identical_steps_is_kept() -> None:
    steps = [TimelineStep(5, "n3", "same"), TimelineStep(4, "n2", "same"), TimelineStep(6, "n2", "other")]
    assert without_repeats(steps) == [TimelineStep(4, "n2", "same"), TimelineStep(6, "n2", "other")]


def test_fence_device_events_are_formatted_as_steps() -> None:
    events = [
        {"t": 1, "event": "switch-order", "by": "n2", "action": "off", "plug": "n1"},
        {"t": 2_000_000_000, "event": "switch-order", "by": "n2", "action": "off", "plug": "n1"},
        {"t": 3_000_000_000, "event": "switch-confirmed", "by": "n2", "action": "off", "plug": "n1"},
    ]
    assert format_timeline(switch_steps(events, since=2), origin_ns=1_000_000_000).splitlines() == [
        "    +1.000 s  n2      calls the fence device: off n1",
        "    +2.000 s  switch  confirms: off n1",
    ]
