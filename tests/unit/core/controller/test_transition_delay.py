"""Tests for `transition-delay`: the scheduler run waits for further events, counted from the first one."""

from __future__ import annotations

from .rig import ControllerRig, change, cib_with


def test_events_are_collected_for_the_configured_delay() -> None:
    rig = ControllerRig(cib_with({"transition-delay": "2s"}))
    rig.all_online()
    assert rig.runs() == []
    rig.wait(2_100)
    rig.schedule()
    assert len(rig.runs()) == 1 and rig.controller.is_idle
    for _ in range(3):  # at 0, 0.9 and 1.8 s
        rig.foreign(change())
        rig.wait(900)
        if len(rig.runs()) > 1:
            break
    assert len(rig.runs()) == 2
    assert rig.controller.state_name == "S_POLICY_ENGINE"


def test_without_the_delay_nothing_waits() -> None:
    rig = ControllerRig(cib_with())
    rig.all_online()
    assert len(rig.runs()) == 1
