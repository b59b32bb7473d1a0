"""Every planted bug still fits the code: one that only raises a TypeError would be caught, and show nothing."""

from __future__ import annotations

import inspect

import pytest

from quorate.simulation.campaigns.daily.mutants import BUGS as DAILY
from quorate.simulation.campaigns.life.mutants import BUGS as LIFE
from quorate.simulation.campaigns.random_faults.mutants import MUTANTS
from quorate.simulation.campaigns.storage.mutants import BUGS as STORAGE

ALL = {
    f"{part}:{name}": bug.make_patches
    for part, bugs in {
        "cluster": MUTANTS,
        "daily": DAILY,
        "life": LIFE,
        "storage": STORAGE,
    }.items()
    for name, bug in bugs.items()
}


@pytest.mark.parametrize("name", ALL)
def test_what_is_planted_takes_what_the_original_takes(name: str) -> None:
    patches = ALL[name]()
    assert patches
    for patch in patches:
        if not hasattr(patch, "getter"):
            continue  # an entry of a table
        original = inspect.getattr_static(patch.getter(), patch.attribute)
        original = getattr(original, "__func__", original)
        new = getattr(patch.new, "__func__", patch.new)
        if not inspect.isfunction(original) or not inspect.isfunction(new):
            continue
        given = inspect.signature(original).parameters.values()
        named = {each.name: None for each in given if each.kind is each.KEYWORD_ONLY}
        placed = [None for each in given if each.kind is each.POSITIONAL_OR_KEYWORD]
        inspect.signature(new).bind(*placed, **named)
