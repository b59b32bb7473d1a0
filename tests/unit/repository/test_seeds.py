"""No regression test is a bare seed, which would also pass once it has lost its situation (docs/dev/simulation.md)."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest

from tests import REPO_ROOT

SAMPLE_SEED_MAX = 9
# These take the seed as their first argument.
SEEDED_CALL = re.compile(r"run_\w*seed|replay|plan_for|make_simulation|SimulatedDay|PlannedCluster")
MUTANT_NAMES = {"assert_catches", "mutant", "BUGS", "MUTANTS"}


def seed_expressions(call: ast.Call) -> Iterator[ast.expr]:
    """Yield the seeds that a call passes to a simulation, or lists as a test's parameter `seed`."""
    name = ast.unparse(call.func).rpartition(".")[2]
    if SEEDED_CALL.fullmatch(name):
        yield from call.args[:1]
    elif name == "parametrize" and "seed" in (names := re.findall(r"\w+", ast.unparse(call.args[0]))):
        for row in getattr(call.args[1], "elts", ()):
            values = row.args if isinstance(row, ast.Call) else getattr(row, "elts", [row])
            yield from (value for key, value in zip(names, values, strict=False) if key == "seed")


def bare_seeds(source: str) -> Iterator[int]:
    """Yield the chosen seeds of the tests that use no mutant."""
    for test in ast.parse(source).body:
        nodes = list(ast.walk(test)) if isinstance(test, ast.FunctionDef) and test.name.startswith("test_") else []
        if any(isinstance(node, ast.Name) and node.id in MUTANT_NAMES for node in nodes):
            continue
        for seed in (seed for node in nodes if isinstance(node, ast.Call) for seed in seed_expressions(node)):
            if isinstance(seed, ast.Constant) and isinstance(seed.value, int) and seed.value > SAMPLE_SEED_MAX:
                yield seed.value


def test_a_chosen_seed_comes_with_its_mutant() -> None:
    paths = [path for name in ("simulation", "property") for path in (REPO_ROOT / "tests" / name).glob("test_*.py")]
    assert [(path.name, seed) for path in paths for seed in bare_seeds(path.read_text())] == []


@pytest.mark.parametrize(
    ("source", "seeds"),
    [
        ("def test_it(): run_day(SimulatedDay(815, shell))", [815]),
        ("@mark.parametrize('seed', [1, 112, param(118, id='rare')])\ndef test_it(seed): ...", [112, 118]),
        ("@mark.parametrize(('nodes', 'seed'), [(32, 7108)])\ndef test_it(nodes, seed): ...", [7108]),
        ("@mark.parametrize('seed', range(20))\ndef test_it(seed): ...", []),
        ("def test_it(): assert_catches(bug(), lambda: run_seed(815).violation, 'two-owners')", []),
    ],
)
def test_a_bare_seed_would_be_found(source: str, seeds: list[int]) -> None:
    assert list(bare_seeds(source)) == seeds
