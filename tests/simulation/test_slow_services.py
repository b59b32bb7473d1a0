"""Looks at slow monitors are lost, late and out of date, and the rules hold; a planted bug breaks one."""

from __future__ import annotations

import pytest

from .slow_services import broken
from .slow_services_bugs import BUGS, planted


def test_only_what_is_slow_is_told() -> None:
    assert broken(range(40)) == ""


@pytest.mark.parametrize("bug", BUGS)
def test_a_bug_in_the_rules_for_slow_services(bug: str) -> None:
    with planted(bug):
        assert broken(range(100))
