"""The layout of the tests (docs/testing.md)."""

from __future__ import annotations

from tests import REPO_ROOT

UNIT = REPO_ROOT / "tests/unit"
# Directories for what is not in src/quorate, each with what it tests.
OTHER_SUBJECTS = {"agents": "agents", "bench": "bench", "machinery": "tests", "repository": "."}


def test_each_directory_of_the_unit_tests_has_its_counterpart() -> None:
    directories = {file.parent.relative_to(UNIT) for file in UNIT.rglob("test_*.py")}
    assert all(directory.parts for directory in directories), "a test file lies directly in tests/unit"
    counterparts = {
        directory: REPO_ROOT.joinpath(OTHER_SUBJECTS.get(top, f"src/quorate/{top}"), *rest)
        for directory in directories
        for top, *rest in [directory.parts]
    }
    assert [directory for directory, counterpart in counterparts.items() if not counterpart.is_dir()] == []
