"""Test that the rules for service stop hints hold when hints are lost, duplicated, late or false, and catch mutants."""

from __future__ import annotations

import pytest

from .service_news import broken
from .service_news_bugs import BUGS, planted


def test_the_rules_hold() -> None:
    assert broken(range(200)) == ""


@pytest.mark.parametrize("bug", BUGS)
def test_a_mutant_is_found(bug: str) -> None:
    with planted(bug):
        assert broken(range(400))
