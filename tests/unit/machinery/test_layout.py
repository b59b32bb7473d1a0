"""Checks the layout of the tests (docs/dev/testing.md)."""

from __future__ import annotations

import re

from tests import REPO_ROOT
from tests.find import COMMENT, IMPORT

UNIT = REPO_ROOT / "tests/unit"
# Directories for what is not in src/quorate, each with what it tests.
OTHER_SUBJECTS = {
    "agents": "agents",
    "bench": "bench",
    "campaigns": "tests/campaigns",
    "machinery": "tests",
    "repository": ".",
}


def test_each_directory_of_the_unit_tests_has_its_counterpart() -> None:
    directories = {file.parent.relative_to(UNIT) for file in UNIT.rglob("test_*.py")}
    assert all(directory.parts for directory in directories), "a test file lies directly in tests/unit"
    counterparts = {
        directory: REPO_ROOT.joinpath(OTHER_SUBJECTS.get(top, f"src/quorate/{top}"), *rest)
        for directory in directories
        for top, *rest in [directory.parts]
    }
    assert [directory for directory, counterpart in counterparts.items() if not counterpart.is_dir()] == []


def imports_a_test_file(source: str) -> bool:
    """Return whether the source imports a test file.

    `from MODULE import test_x` counts too, unless MODULE holds tests that several files collect (`*_cases.py`).
    """
    for module, names, plain in IMPORT.findall(source):
        imported = module if module.endswith("_cases") else f"{module} {COMMENT.sub('', names)} {plain}"
        if re.search(r"\btest_\w+", imported):
            return True
    return False


def test_an_import_of_a_test_file_is_recognized() -> None:
    assert imports_a_test_file("from .test_x import y")
    assert imports_a_test_file("from tests.property import (\n    test_x as x,\n)")
    assert imports_a_test_file("def f():\n    import tests.unit.test_x")
    assert not imports_a_test_file("from .x_cases import test_y")


def test_nothing_imports_from_a_test_file() -> None:
    """Code that several test files need belongs in a helper module next to them."""
    files = sorted((REPO_ROOT / "tests").rglob("*.py"))
    assert [str(file.relative_to(REPO_ROOT)) for file in files if imports_a_test_file(file.read_text())] == []
