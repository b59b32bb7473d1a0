"""The feeder's main loop runs in real time, self-fences when it must, and disarms only after a clean stop."""

from __future__ import annotations

import signal
from unittest.mock import Mock

import pytest

from quorate.host.watchdog import feeder
from quorate.host.watchdog.device import HANDOVER_SIGNAL, ORPHANED_SIGNAL


def run_loop(monkeypatch, ticks):
    """Run the loop with a stand-in for all that it calls. Each tick is a signal to receive, and whether to self-fence."""
    handlers, remaining_ticks, calls = {}, list(ticks), Mock()

    def tick(now):
        number, must_self_fence = remaining_ticks.pop(0)
        if number:
            handlers[number](number, None)
        return must_self_fence

    calls.Feeder.return_value = Mock(
        tick=tick, tick_delay_ns=lambda _: 0, is_needed=lambda _: bool(remaining_ticks), close=calls.disarm
    )
    calls.realtime.become_realtime.return_value = []
    calls.signal = Mock(signal=handlers.__setitem__, SIGTERM=signal.SIGTERM)
    for name in ("Feeder", "Log", "places", "realtime", "self_fence", "signal", "watched_processes"):
        monkeypatch.setattr(feeder, name, getattr(calls, name))
    assert feeder.run(Mock(watchdog=Mock(device=""))) == 0
    assert not remaining_ticks
    return calls


def test_self_fencing_is_repeated_while_the_node_is_up(monkeypatch):
    calls = run_loop(monkeypatch, [(0, False), (0, True), (0, True), (signal.SIGTERM, False)])
    assert (calls.realtime.become_realtime.call_count, calls.self_fence.call_count, calls.disarm.call_count) == (
        1,
        2,
        1,
    )


@pytest.mark.parametrize("signals", [(ORPHANED_SIGNAL, signal.SIGTERM, 0), (HANDOVER_SIGNAL,)])
def test_the_watchdog_stays_armed_while_services_may_run(monkeypatch, signals):
    assert not run_loop(monkeypatch, [(number, False) for number in signals]).disarm.called
