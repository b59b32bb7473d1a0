"""Tests that every mutant of the simulators can still be applied, because the code that it replaces still exists."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.campaigns.daily import mutants as daily
from tests.campaigns.life import mutants as life
from tests.campaigns.random_faults.mutants import MUTANTS
from tests.campaigns.storage import mutants as storage

BUGS = {
    f"{place} {name}": bug.make_patches
    for place, bugs in {"whole": MUTANTS, "daily": daily.BUGS, "life": life.BUGS, "storage": storage.BUGS}.items()
    for name, bug in bugs.items()
}


@pytest.mark.parametrize("name", BUGS)
def test_the_mutant_can_be_applied(name: str) -> None:
    with ExitStack() as planted:
        for patch in BUGS[name]():
            planted.enter_context(patch)
