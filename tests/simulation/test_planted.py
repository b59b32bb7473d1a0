"""Test that every mutant still fits the code. One that only raised a TypeError would be caught, but prove nothing."""

from __future__ import annotations

import inspect

import pytest

from tests.campaigns.daily.mutants import BUGS as DAILY
from tests.campaigns.life.mutants import BUGS as LIFE
from tests.campaigns.random_faults.mutants import MUTANTS
from tests.campaigns.storage.mutants import BUGS as STORAGE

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
def test_a_mutant_accepts_the_arguments_of_the_original(name: str) -> None:
    patches = ALL[name]()
    assert patches
    for patch in patches:
        if not hasattr(patch, "getter"):
            continue  # this patches a table entry
        original = inspect.getattr_static(patch.getter(), patch.attribute)
        original = getattr(original, "__func__", original)
        new = getattr(patch.new, "__func__", patch.new)
        if not inspect.isfunction(original) or not inspect.isfunction(new):
            continue
        parameters = inspect.signature(original).parameters.values()
        keywords = {parameter.name: None for parameter in parameters if parameter.kind is parameter.KEYWORD_ONLY}
        positionals = [None for parameter in parameters if parameter.kind is parameter.POSITIONAL_OR_KEYWORD]
        inspect.signature(new).bind(*positionals, **keywords)
