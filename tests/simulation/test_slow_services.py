"""Test that the rules for slow monitors hold when samples are lost, late or stale, and catch mutants."""

from __future__ import annotations

import pytest

from .slow_services import broken
from .slow_services_bugs import BUGS, planted


def test_only_slow_services_are_reported() -> None:
    assert broken(range(40)) == ""


@pytest.mark.parametrize("bug", BUGS)
def test_a_mutant_of_the_rules_for_slow_services_is_found(bug: str) -> None:
    with planted(bug):
        assert broken(range(100))
