"""An executor forgets old transition keys, but none whose request may still be sent again."""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.executor import machine
from tests.rig import only

from .rig import ExecutorRig, request, result


def test_keys_are_forgotten_only_when_all_results_are_in_the_log(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine, "IDLE_SEEN_KEYS_MAX", 2)
    rig, slow_start = ExecutorRig(), request("start", resource="slow")
    slow_run = only(rig.commit(slow_start), fx.RunAgent)
    for _ in range(4):
        rig.give(ev.EntryApplied(entry=result(rig.done(request("monitor"))), view_index=0, is_own=True))
    rig.commit(slow_start)
    effects = rig.exit(slow_run)
    assert not any(isinstance(effect, fx.RunAgent) for effect in effects)
    rig.give(ev.EntryApplied(entry=result(effects), view_index=0, is_own=True))
    assert len(rig.executor._seen_keys) == 2
