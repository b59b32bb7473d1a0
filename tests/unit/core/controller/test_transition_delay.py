"""transition-delay: more events are waited for before anything is computed, counted from the first."""

from __future__ import annotations

from .rig import ControllerRig, change, cib_with


def test_events_are_gathered_for_as_long_as_it_says() -> None:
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


def test_without_it_nothing_waits() -> None:
    rig = ControllerRig(cib_with())
    rig.all_online()
    assert len(rig.runs()) == 1
