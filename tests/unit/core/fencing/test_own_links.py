"""A manager of 0.3.0 has reported a dead link before its upgrade. A peer of that release relies on the report."""

import pytest

from quorate.core.fencing.race_rules import RaceRules

from .race_helpers import HEAD_START_MS, first_shot_ms, half, report_fault


@pytest.mark.parametrize(("is_peer_upgraded", "turn"), [(False, 2), (True, 0)])
def test_a_node_keeps_to_its_report_until_its_peer_is_upgraded(is_peer_upgraded, turn):
    rig = half("n1")
    rig.fencer.load_tracker.rules = RaceRules(has_plain_turns=is_peer_upgraded)
    report_fault(rig, "n1")
    assert first_shot_ms(rig) == turn * HEAD_START_MS


def test_the_report_of_the_peer_is_not_relied_on():
    rig = half("n2")
    report_fault(rig, "n1")
    assert first_shot_ms(rig) == HEAD_START_MS
