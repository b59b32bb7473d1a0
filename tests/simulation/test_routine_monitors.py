"""The manager calls no idle part while a monitor merely repeats, and that changes nothing that the cluster does."""

from __future__ import annotations

from unittest import mock

from quorate.core.manager import machine
from quorate.core.manager.routine import is_routine_step
from tests.campaigns.random_faults import self_fencing
from tests.campaigns.random_faults.campaign import run_seed

SEEDS = range(1, 5)


def trace(seed, is_routine):
    with mock.patch.object(machine, "is_routine_step", is_routine):
        result = (
            run_seed(seed, (2, 3), self_fencing.KINDS, is_self_fencing=True) if seed % 2 else run_seed(seed, (2, 3))
        )
    return result.digest, result.steps, result.violation


def test_the_skipped_parts_would_have_done_nothing():
    answers = []

    def record_answer(*arguments):
        answers.append(is_routine_step(*arguments))
        return answers[-1]

    for seed in SEEDS:
        assert trace(seed, record_answer) == trace(seed, lambda *_: False)
    assert any(answers)


def test_skipping_after_a_changed_result_would_be_noticed():
    def ignores_changed_results(manager, event, _):
        queue = manager._outputs.inner_queue
        return bool(queue) and is_routine_step(event, queue[-1])

    def is_noticed(seed):
        expected = trace(seed, is_routine_step)
        with mock.patch.object(machine.Manager, "_is_routine", ignores_changed_results):
            return trace(seed, is_routine_step) != expected

    assert any(map(is_noticed, SEEDS))
