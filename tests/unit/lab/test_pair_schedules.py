"""Test what `make soak ONLY=splits PART=pauses` draws, and what it excuses."""

import dataclasses

import pytest

from tests.cluster.pair_schedules import Fault, draw_schedule


def test_thirty_seeds_have_each_fault_with_the_old_release_in_each_role_and_without_it():
    schedules = map(draw_schedule, range(7, 37))
    cases = {(drawn.fault, bool(drawn.old_node), drawn.old_node == drawn.active_node) for drawn in schedules}
    assert len(cases) == 3 * len(Fault)


@pytest.mark.parametrize(
    ("fault", "old_node", "senders", "is_excused"),
    [
        (Fault.HIDDEN_PAUSE, "n1", ["n2", "n1"], True),
        (Fault.BRIEF_HEAL, "n2", ["n1", "n1", "n2"], True),
        (Fault.HIDDEN_PAUSE, "", ["n2", "n1"], False),
        (Fault.HIDDEN_PAUSE, "n2", ["n1", "n2"], False),
        (Fault.BRIEF_HEAL, "n1", ["n1", "n2", "n1"], False),
        (Fault.PAUSE, "n1", ["n2", "n1"], False),
        (Fault.SPLIT, "n1", ["n2", "n1"], False),
    ],
)
def test_only_the_known_faults_of_the_old_release_excuse_the_loss_of_both_nodes(fault, old_node, senders, is_excused):
    schedule = dataclasses.replace(draw_schedule(0), fault=fault, node="n1", old_node=old_node)
    assert schedule.is_known_harm(senders) is is_excused
