"""A feeder that began at a reload tells the signal to start from the signal that its supervisor has exited."""

import signal
from pathlib import Path
from unittest import mock

import pytest

from quorate.host.places import Places
from quorate.host.process.spare import START_SIGNAL
from quorate.host.watchdog import device, feeder
from quorate.model.settings import Settings
from tests.unit.tools.served_cluster import format_settings


@pytest.fixture
def blocked_start_signal():
    numbers = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, device.HANDOVER_SIGNAL, START_SIGNAL)
    handlers = {number: signal.getsignal(number) for number in numbers}
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, {START_SIGNAL})
    yield
    signal.sigtimedwait({START_SIGNAL}, 0)
    signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    for number, handler in handlers.items():
        signal.signal(number, handler)


@pytest.mark.parametrize("has_handover", [False, True])
def test_only_the_second_signal_orphans_it(tmp_path, monkeypatch, blocked_start_signal, has_handover):
    signals = iter([0, START_SIGNAL if has_handover else 0, 0, device.ORPHANED_SIGNAL, signal.SIGTERM])
    orphaned = []

    def tick(process, now):
        orphaned.append(process.is_orphaned)
        if number := next(signals):
            signal.raise_signal(number)

    monkeypatch.setattr(feeder.Feeder, "tick", tick)
    monkeypatch.setattr(feeder.Feeder, "tick_delay_ns", lambda *_: 0)
    monkeypatch.setattr(feeder.realtime, "become_realtime", lambda _: [])
    monkeypatch.setattr(feeder.places, "places", lambda _: Places(run=tmp_path, state_dir=tmp_path))
    monkeypatch.setattr(feeder, "Log", mock.Mock())
    if has_handover:
        monkeypatch.setattr(feeder, "take_over_watchdog", lambda _: None)
    else:
        signal.raise_signal(START_SIGNAL)
    settings = Settings.parse(format_settings(Path("/unused"), ("n1", "n2"), 1_000), "quorate.toml")
    feeder.run(settings, wait_for_handover=True)
    assert orphaned == [False, False, False, False, True]
