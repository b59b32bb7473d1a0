"""Tests that every constant regular expression of the package compiles, and behaves like the compiled pattern."""

from __future__ import annotations

import importlib
import pkgutil
import re

import pytest

import quorate
from quorate.model.text import patterns
from quorate.model.text.patterns import lazy_pattern


def test_every_constant_pattern_compiles() -> None:
    count = 0
    for module in pkgutil.walk_packages(quorate.__path__, "quorate."):
        if module.name.endswith("__main__"):
            continue
        for name, value in vars(importlib.import_module(module.name)).items():
            if isinstance(value, patterns._LazyPattern):
                count += 1
                assert re.compile(value.pattern, value._flags), (module.name, name)
    assert count > 50


def test_a_constant_pattern_behaves_like_the_compiled_one() -> None:
    lazy, real = lazy_pattern(r"(a+)(b?)", re.IGNORECASE), re.compile(r"(a+)(b?)", re.IGNORECASE)
    for text in ("AAb", "xab", ""):
        for method in ("match", "fullmatch", "search"):
            ours, theirs = getattr(lazy, method)(text), getattr(real, method)(text)
            assert (ours and ours.groups()) == (theirs and theirs.groups())
        assert lazy.findall(text) == real.findall(text)
        assert lazy.sub("-", text) == real.sub("-", text)
    assert lazy.pattern == real.pattern
    with pytest.raises(AttributeError):
        lazy.groupindexes  # type: ignore[attr-defined]  # noqa: B018
