"""With a fix of the scheduler undone, the plan checker finds the fault in drawn inputs without knowing it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from typing import Any

import pytest

from quorate.campaigns import scheduler_mutants
from quorate.campaigns.plan_checker import check_plan
from quorate.core.scheduler import schedule
from tests.property.drawn.inputs import NOW, draw_input


@pytest.mark.parametrize(
    "mutant",
    [
        scheduler_mutants.single_ordering_pass,
        scheduler_mutants.probe_blocks_standing_promotion,
        scheduler_mutants.migration_abandoned,
    ],
)
def test_the_checker_finds_a_mutant(mutant: Callable[[], list[Any]]) -> None:
    def is_found(seed: int) -> bool:
        cib = draw_input(seed).cib
        with ExitStack() as stack:
            for patch in mutant():
                stack.enter_context(patch)
            is_rejected = bool(check_plan(cib, NOW, schedule(cib, NOW).graph).violations)
        return is_rejected and not check_plan(cib, NOW, schedule(cib, NOW).graph).violations

    assert any(map(is_found, range(1000)))
