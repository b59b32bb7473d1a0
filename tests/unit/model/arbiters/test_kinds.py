"""Tests that each kind of arbiter that a node asks has a driver and is documented."""

from __future__ import annotations

import inspect
from importlib import import_module
from importlib.util import find_spec

import pytest

from quorate.host import arbiters
from quorate.model.arbiters import POWER_BY_KIND, Nature
from tests import REPO_ROOT

PAGE = REPO_ROOT / "docs" / "concepts/quorum.md"


@pytest.mark.parametrize("kind", [kind for kind, nature in POWER_BY_KIND.items() if nature is not Nature.POSTPONE])
def test_each_kind_that_is_asked_has_a_driver(kind: str) -> None:
    module = f"{arbiters.__name__}.{kind}"
    assert find_spec(module), f"write src/quorate/host/arbiters/{kind}.py with a class Driver (docs/dev/extending.md)"
    driver = import_module(module).Driver
    assert list(inspect.signature(driver).parameters) == ["arbiter", "local_node"]
    assert all(inspect.iscoroutinefunction(getattr(driver, name)) for name in ("ask", "close"))


def test_the_page_about_quorum_says_what_each_kind_can_do() -> None:
    section = PAGE.read_text().partition("\n## Arbiters\n")[2].partition("\n## ")[0]
    missing = [kind for kind in POWER_BY_KIND if f"`{kind}`" not in section]
    assert not missing, "add them to the table of kinds in docs/concepts/quorum.md"
