"""The developer docs name only files, tests and mutants that exist."""

from __future__ import annotations

import ast
import re
from functools import cache
from pathlib import Path

import pytest

from tests import REPO_ROOT
from tests.campaigns.addresses.mutants import BUGS as ADDRESS_BUGS
from tests.campaigns.crossed.mutants import BUGS as CROSSED_BUGS
from tests.campaigns.daily.mutants import BUGS
from tests.campaigns.group.mutants import MUTANTS as GROUP_MUTANTS
from tests.campaigns.life.mutants import BUGS as LIFE_BUGS

# Importing them registers their mutants.
from tests.campaigns.random_faults import mutants_arbitration, mutants_promises
from tests.campaigns.random_faults.mutants import MUTANTS
from tests.campaigns.watching.mutants import BUGS as SERVICES_BUGS

PAGES = [f"docs/dev/{name}.md" for name in ("safety", "departures", "rules", "scenarios", "security", "extending")]
PATH = re.compile(r"`((?:src|tests|docs|agents|demo|bench)/[\w./-]+)(?:::(\w+))?`")
BUG = re.compile(r"`([a-z]+(?:-[a-z]+)+)`")


@cache
def functions(file: Path) -> set[str]:
    """Return the names of all functions that the file defines."""
    tree = ast.parse(file.read_text())
    return {node.name for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)}


@pytest.mark.parametrize("page", PAGES)
def test_named_files_and_tests_exist(page: str):
    missing = []
    for path, test in PATH.findall((REPO_ROOT / page).read_text()):
        file = REPO_ROOT / path
        if not file.exists():
            missing.append(path)
        elif test and test not in functions(file):
            missing.append(f"{path}::{test}")
    assert not missing


def test_mutants_exist_and_each_is_named():
    assert mutants_arbitration.thinks_for_ever.__name__.replace("_", "-") in MUTANTS
    assert mutants_promises.wait_too_short.__name__.replace("_", "-") in MUTANTS
    known = set(MUTANTS) | set(BUGS) | set(LIFE_BUGS) | set(SERVICES_BUGS) | {mutant.name for mutant in GROUP_MUTANTS}
    known |= set(ADDRESS_BUGS) | set(CROSSED_BUGS)
    rows = [line for line in (REPO_ROOT / "docs/dev/rules.md").read_text().splitlines() if line.startswith("|")]
    named = {bug for row in rows for bug in BUG.findall(row.rsplit("|", 2)[1])}
    assert named <= known, named - known
    assert {*BUGS, *SERVICES_BUGS, *ADDRESS_BUGS} <= named, {*BUGS, *SERVICES_BUGS, *ADDRESS_BUGS} - named
    # These mutants have no row of their own.
    assert set(MUTANTS) - named <= {"everybody-is-dc", "fence-without-right"}


def test_every_scenario_has_a_row():
    text = (REPO_ROOT / "docs/dev/scenarios.md").read_text()
    groups = {"M": 7, "C": 3, "R": 12, "S": 13, "D": 5, "X": 4}
    for letter, count in groups.items():
        for number in range(1, count + 1):
            assert re.search(rf"^\| {letter}{number} ", text, re.MULTILINE), f"{letter}{number}"


def test_every_departure_names_a_test_or_a_parity_scenario():
    files = (REPO_ROOT / "tests/machines/parity/scenarios").iterdir()
    known = {name for file in files for name in re.findall(r"^\[(.+)\]", file.read_text(), re.MULTILINE)}
    lines = (REPO_ROOT / "docs/dev/departures.md").read_text().splitlines()
    rows = [line for line in lines if line.startswith("| ") and not line.startswith("| What differs")]
    assert rows
    for row in rows:
        scenarios = set(re.findall(r"parity `(.+?)`", row))
        assert scenarios <= known and (scenarios or PATH.search(row)), row
