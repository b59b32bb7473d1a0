"""Check the Promela models of self-fencing and of the fence race with Spin: one search for each line of cases.txt.

Spin translates a model into a C program that searches all its states. The program is compiled once and reads its case from the
environment. docs/dev/simulation.md says what the models cover.
"""

from __future__ import annotations

import functools
import os
import re
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import pytest

MODELS = Path(__file__).parent
MISSING_TOOLS = [tool for tool in ("spin", "gcc") if shutil.which(tool) is None]
# Each model is a single process, so partial order reduction would gain nothing. MEMLIM is in megabytes.
COMPILE = ("gcc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=6000", "-o", "pan", "pan.c")
# The options set the maximum depth, allow deadlocks (the liveness checks end the process), and omit unreached code.
SEARCH = ("./pan", "-m1000000", "-E", "-n")


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """One line of cases.txt."""

    model: str
    is_large: bool
    expected: str
    removed_rules: tuple[str, ...]
    conditions: tuple[str, ...]
    title: str


def read_cases() -> list[Case]:
    cases = []
    for line in (MODELS / "cases.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            model, expected, removed_rules, conditions, title = (field.strip() for field in line.split("|"))
            cases.append(
                Case(
                    model=model.removesuffix("*"),
                    is_large=model.endswith("*"),
                    expected=expected,
                    removed_rules=tuple(removed_rules.split()),
                    conditions=tuple(conditions.split()),
                    title=title,
                )
            )
    return cases


CASES = read_cases()


def run(command: tuple[str, ...], directory: Path, **variables: str) -> str:
    result = subprocess.run(
        command, cwd=directory, env=os.environ | variables, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


@pytest.fixture(scope="module")
def compile_model(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Path]:
    """Return a function that compiles a model once and gives the directory of its program."""

    @functools.cache
    def compile_once(model: str) -> Path:
        directory = tmp_path_factory.mktemp(model)
        for source in MODELS.glob("*.pml"):
            shutil.copy(source, directory)
        run(("spin", "-a", f"{model}.pml"), directory)
        run(COMPILE, directory)
        return directory

    return compile_once


@pytest.mark.skipif(
    bool(MISSING_TOOLS), reason=f"the model checker needs {' and '.join(MISSING_TOOLS)} (apt-get install spin gcc)"
)
@pytest.mark.parametrize(
    "case", [pytest.param(case, id=case.title, marks=[pytest.mark.soak] if case.is_large else []) for case in CASES]
)
def test_search_finds_what_the_case_expects(case: Case, compile_model: Callable[[str], Path]) -> None:
    directory = compile_model(case.model)
    switches = {"WITHOUT": f" {' '.join(case.removed_rules)} ", "WITH": f" {' '.join(case.conditions)} "}
    output = run((*SEARCH, "-w26" if case.is_large else "-w22"), directory, **switches)
    violation = re.search(r"assertion violated +!\((\w+)\)", output)
    if violation is None:
        assert "errors: 0" in output, output
        assert not re.search("too small|not completed", output), f"The search is incomplete:\n{output}"
        assert case.expected == "none", output
    elif violation[1] != case.expected:
        steps = run(("./pan", "-S", "-n"), directory, **switches).partition("spin: trail ends")[0].splitlines()
        pytest.fail("\n".join([f"Found {violation[1]} instead of {case.expected}. The last steps:", *steps[-60:]]))
    states = re.search(r"(\S+) states, stored", output)
    assert states is not None, output
    print(f" {states[1]:>10} states, {case.expected}: {case.title}")


def test_cases_and_models_have_the_same_switches() -> None:
    """A misspelt switch would silently do nothing, and a rule without a case would not be checked."""
    source = "".join(model.read_text() for model in MODELS.glob("*.pml"))
    assert {rule for case in CASES for rule in case.removed_rules} == set(re.findall(r'WITHOUT\("([^"]+)"\)', source))
    assert {condition for case in CASES for condition in case.conditions} == set(
        re.findall(r'WITH\("([^"]+)"\)', source)
    )
